//! Looks up the named placeholders of `--fields` in a JSON body.

use crate::path::{Modifier, split_modifier};
use crate::rules::Rules;
use serde::Deserializer as _;
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde_json::Deserializer;
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};
use wq_base::command_text::{Destination, Part, word_at};
use wq_base::escape;

/// The maximum number of field names that an error message lists, and also the maximum number of characters of each.
const MAX_LISTED: usize = 40;

/// The deepest level of JSON nesting that [`Fields::texts`] visits. It is limited because each level parses the
/// nested text again.
const MAX_DEPTH: usize = 8;

/// The text of a valid JSON object or array, in which fields are looked up. Values stay unparsed, so that numbers are
/// passed on exactly as written. Each lookup scans the text again, because a lookup table for many small members would
/// take many times as much memory as the text.
pub(crate) struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    pub(crate) fn parse(body: &'a [u8]) -> Result<Self, String> {
        let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);

        let mut parser = Deserializer::from_slice(body);
        let parsed = parser.deserialize_map(EachMember(|_: &str, _| {}));
        parsed.and_then(|()| parser.end()).map_err(|error| {
            let text = "the body is not a JSON object, which --fields needs";
            // Omit serde's message for valid JSON of the wrong type, because it would quote the whole body.
            if error.is_data() {
                text.to_owned()
            } else {
                format!("{text}: {error}")
            }
        })?;

        Ok(Self(body))
    }

    /// Returns `value` as `Fields` if it is a JSON object or array, and otherwise `None`. The field names of an array
    /// are its indexes.
    fn nested(value: &'a RawValue) -> Option<Self> {
        let json = value.get();
        json.starts_with(['{', '['])
            .then_some(Self(json.as_bytes()))
    }

    fn for_each(&self, visit: impl FnMut(&str, &'a RawValue)) {
        // The JSON was validated, so this can fail only on a nested key that is not valid text. The members after such
        // a key count as missing.
        let _ = Deserializer::from_slice(self.0).deserialize_any(EachMember(visit));
    }

    /// Whether `placeholder`, the text between a pair of braces, names a field of this JSON object.
    pub(crate) fn contains(&self, placeholder: &str) -> bool {
        let names = [placeholder, split_modifier(placeholder).0];
        names.iter().any(|name| self.find("", name, None).is_ok())
    }

    /// Whether this JSON object has a key that is exactly `name`.
    pub(crate) fn has_key(&self, name: &str) -> bool {
        let mut is_found = false;
        self.for_each(|key, _| is_found |= key == name);
        is_found
    }

    /// Returns the strings among the values, nested values included.
    pub(crate) fn texts(&self) -> Vec<String> {
        let mut texts = Vec::new();
        self.add_texts(MAX_DEPTH, &mut texts);
        texts
    }

    /// Returns each value of this object, as a placeholder would pass it.
    pub(crate) fn all_values(&self) -> Vec<Vec<u8>> {
        let mut values = Vec::new();
        self.for_each(|_, value| {
            let text = serde_json::from_str(value.get()).unwrap_or_else(|_| value.get().to_owned());
            values.push(text.into_bytes());
        });
        values
    }

    fn add_texts(&self, depth: usize, texts: &mut Vec<String>) {
        self.for_each(|_, value| match Self::nested(value) {
            Some(nested) if depth > 0 => nested.add_texts(depth - 1, texts),
            Some(_) => {}
            None => texts.extend(serde_json::from_str::<String>(value.get()).ok()),
        });
    }

    /// Returns the value of the JSON field that `placeholder` names, with any path modifier applied. `word` is the
    /// position of the placeholder's word in the command, if it has one.
    pub(crate) fn value(
        &self,
        placeholder: &str,
        word: Option<usize>,
        rules: Rules,
    ) -> Result<Vec<u8>, String> {
        let (name, modifier) = match self.member(placeholder)? {
            Some(_) => (placeholder, Modifier::Whole),
            None => split_modifier(placeholder),
        };
        let json = self.find("", name, word)?.get();

        let text: String = match json {
            // Refuse `null` instead of treating it as empty, which would turn `{directory}/` into the root directory.
            "null" => return Err(format!("the field `{name}` is null")),
            _ if json.starts_with('"') => serde_json::from_str(json)
                .map_err(|error| format!("the field `{name}` is not valid text: {error}"))?,
            _ => json.to_owned(),
        };

        Ok(modifier.apply(text.as_bytes(), rules).to_vec())
    }

    /// Looks up a field by a dotted `path`, such as `a.b`. A key that itself contains the dots takes precedence over
    /// nested objects. `prefix`, the path of this object, and `word` are for the error message.
    fn find(&self, prefix: &str, path: &str, word: Option<usize>) -> Result<&'a RawValue, String> {
        if let Some(value) = self.member(path)? {
            return Ok(value);
        }

        for (dot, _) in path.rmatch_indices('.') {
            if let Some(nested) = self.member(&path[..dot])?.and_then(Self::nested) {
                let (parent, rest) = path.split_at(dot + 1);
                return nested.find(&format!("{prefix}{parent}"), rest, word);
            }
        }

        let field = describe_missing(&format!("{prefix}{path}"), word);
        let present = self.list_names(prefix);
        // Text such as jq's `{a: .b}` was hardly meant as a field.
        let advice = if path.contains(':') {
            "; if the braces are text, double them"
        } else {
            ""
        };
        Err(format!(
            "the task has no {field}{advice}; fields present: {present}"
        ))
    }

    /// Returns the member with exactly this `name`, or else the member whose name differs only in case. Fails if
    /// several members differ only in case and none matches exactly.
    fn member(&self, name: &str) -> Result<Option<&'a RawValue>, String> {
        let lowercase = name.to_lowercase();
        let mut similar = BTreeMap::new();
        self.for_each(|key, value| {
            if key.eq_ignore_ascii_case(&lowercase)
                || !key.is_ascii() && key.to_lowercase() == lowercase
            {
                similar.insert(key.to_owned(), value);
            }
        });

        match similar.get(name) {
            Some(value) => Ok(Some(value)),
            None if similar.len() <= 1 => Ok(similar.into_values().next()),
            None => Err(format!(
                "the field `{name}` is ambiguous: {}",
                list("", similar.keys(), similar.len())
            )),
        }
    }

    /// Lists the first field names in alphabetical order, for an error message.
    fn list_names(&self, prefix: &str) -> String {
        let mut first = BTreeSet::new();
        let mut count = 0;
        self.for_each(|key, _| {
            count += usize::from(first.insert(key.to_owned()));
            if first.len() > MAX_LISTED {
                first.pop_last();
            }
        });

        list(prefix, first.iter(), count)
    }
}

/// A serde visitor that calls its function with each key of an object, or each index of an array, and the value there.
struct EachMember<F>(F);

impl<'a, F: FnMut(&str, &'a RawValue)> Visitor<'a> for EachMember<F> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut members: A) -> Result<(), A::Error> {
        while let Some((key, value)) = members.next_entry::<String, _>()? {
            self.0(&key, value);
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'a>>(mut self, mut elements: A) -> Result<(), A::Error> {
        let mut key = String::new();
        let mut index = 0_usize;
        while let Some(value) = elements.next_element()? {
            key.clear();
            let _ = write!(key, "{index}");
            self.0(&key, value);
            index += 1;
        }
        Ok(())
    }
}

/// Names a field that the task lacks. Its `name` is then known only from the command, where it may be any text in braces,
/// such as JSON with a key. A name that the task has is part of the input, which is not secret.
fn describe_missing(name: &str, word: Option<usize>) -> String {
    if Part::Name.may_quote(name.as_bytes(), Destination::Stored) {
        return format!("field `{name}`");
    }

    match word {
        Some(position) => format!("field for the text in braces in {}", word_at(position)),
        None => "field for a text in braces".to_owned(),
    }
}

/// Joins the first `MAX_LISTED` of `keys` for an error message, and says how many of the `count` keys are left out.
fn list<'k>(prefix: &str, keys: impl Iterator<Item = &'k String>, count: usize) -> String {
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
