//! Splits the body of a group, a task into which `new_task -n` has packed several items. Each item ends with a newline
//! or NUL.

use super::headers;
use super::message::Task;
use wq_base::group::{group_line, split_group};

impl Task {
    /// Returns the body as a single value. If `new_task -n` packed exactly one item into the body, the item's final
    /// newline or NUL is removed. Any other body is unchanged, because its final newline may be data.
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

    pub fn is_group(&self) -> bool {
        self.properties.header(headers::GROUP).is_some()
    }

    /// Like [`Self::line`], but formats the items of a group as separate words.
    pub fn items_line(&self) -> String {
        if self.is_group() {
            group_line(&self.body)
        } else {
            self.line()
        }
    }

    /// Returns the items that `new_task -n` packed into the body, without the newline or NUL that ends each item. Any
    /// other body is returned as one item.
    pub fn items(&self) -> Vec<&[u8]> {
        match self.properties.header(headers::GROUP) {
            Some(_) => split_group(&self.body),
            None => vec![&self.body],
        }
    }
}
