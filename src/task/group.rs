//! The groups of `new_task -n`, whose bodies are terminated lines.

use super::headers;
use super::message::Task;

impl Task {
    /// Returns the body as a single value. If the body is a group of one item, its terminator is
    /// removed. Any other body is unchanged, because its final newline may be data.
    pub fn item(&self) -> &[u8] {
        match &self.body[..] {
            [item @ .., end @ (b'\n' | b'\0')]
                if self.properties.header(headers::GROUP).is_some() && !item.contains(end) =>
            {
                item
            }
            body => body,
        }
    }

    /// Returns the items of a group without their terminators. A body that is not a group is returned as one item.
    pub fn items(&self) -> Vec<&[u8]> {
        match &self.body[..] {
            [items @ .., end @ (b'\n' | b'\0')]
                if self.properties.header(headers::GROUP).is_some() =>
            {
                items.split(|byte| byte == end).collect()
            }
            body => vec![body],
        }
    }
}
