//! Looks up the named placeholders of `--fields` in a JSON body.

use super::path::{WHOLE, split_modifier};
use crate::base::escape;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// How many field names an error lists, and how many characters of each.
const MAX_LISTED: usize = 40;

/// The members of a JSON object or array. Values stay unparsed, so numbers keep their spelling.
pub struct Fields<'a>(BTreeMap<String, &'a RawValue>);

impl<'a> Fields<'a> {
    pub fn parse(body: &'a [u8]) -> Result<Self, String> {
        let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
        serde_json::from_slice(body).map(Self).map_err(|error| {
            let text = "the body is not a JSON object, which --fields needs";
            // A type error would quote the whole body.
            if error.is_data() {
                text.to_owned()
            } else {
                format!("{text}: {error}")
            }
        })
    }

    /// The members of a nested object, or the elements of an array by index.
    fn nested(value: &'a RawValue) -> Option<Self> {
        if let Ok(members) = serde_json::from_str(value.get()) {
            return Some(Self(members));
        }
        let elements: Vec<&RawValue> = serde_json::from_str(value.get()).ok()?;
        let members = elements
            .into_iter()
            .enumerate()
            .map(|(index, value)| (index.to_string(), value));
        Some(Self(members.collect()))
    }

    /// The text that replaces `{placeholder}`.
    pub fn value(&self, placeholder: &str) -> Result<Vec<u8>, String> {
        let (name, modifier) = match self.member(placeholder)? {
            Some(_) => (placeholder, WHOLE),
            None => split_modifier(placeholder),
        };
        let json = self.find("", name)?.get();
        let text: String = match json {
            // An empty string could turn `{directory}/` into the root directory.
            "null" => return Err(format!("the field `{name}` is null")),
            _ if json.starts_with('"') => serde_json::from_str(json)
                .map_err(|error| format!("the field `{name}` is not valid text: {error}"))?,
            _ => json.to_owned(),
        };
        Ok(modifier(text.as_bytes()).to_vec())
    }

    /// Resolves a dotted `path` below `prefix`. A key that contains the dots takes precedence.
    fn find(&self, prefix: &str, path: &str) -> Result<&'a RawValue, String> {
        if let Some(value) = self.member(path)? {
            return Ok(value);
        }
        for (dot, _) in path.rmatch_indices('.') {
            if let Some(nested) = self.member(&path[..dot])?.and_then(Self::nested) {
                let (parent, rest) = path.split_at(dot + 1);
                return nested.find(&format!("{prefix}{parent}"), rest);
            }
        }
        let present = list(prefix, self.0.keys());
        Err(format!(
            "the task has no field `{prefix}{path}`; fields present: {present}"
        ))
    }

    /// The member with exactly this name, or else the only one that differs in case.
    fn member(&self, name: &str) -> Result<Option<&'a RawValue>, String> {
        if let Some(value) = self.0.get(name) {
            return Ok(Some(value));
        }
        let lowercase = name.to_lowercase();
        let similar: Vec<&String> = self
            .0
            .keys()
            .filter(|key| key.to_lowercase() == lowercase)
            .collect();
        match similar[..] {
            [] => Ok(None),
            [key] => Ok(Some(self.0[key])),
            _ => Err(format!(
                "the field `{name}` is ambiguous: {}",
                list("", similar.into_iter())
            )),
        }
    }
}

fn list<'k>(prefix: &str, keys: impl ExactSizeIterator<Item = &'k String>) -> String {
    let count = keys.len();
    let show = |key| escape(format!("{prefix}{key:.MAX_LISTED$}").as_bytes());
    let names = keys
        .take(MAX_LISTED)
        .map(show)
        .collect::<Vec<_>>()
        .join(", ");
    match count {
        0 => "none".to_owned(),
        1..=MAX_LISTED => names,
        _ => format!("{names} and {} more", count - MAX_LISTED),
    }
}
