//! The variables of one connection.

use std::collections::BTreeMap;
use std::fmt;

use super::user_text::trim_file_marks;

/// The process's environment, with values that take precedence over it.
#[derive(Clone, Default)]
pub(crate) struct Variables(BTreeMap<&'static str, String>);

impl Variables {
    /// Overrides a variable. An empty value hides the environment's value.
    pub(crate) fn set(&mut self, name: &'static str, value: &str) {
        self.0.insert(name, value.to_owned());
    }

    /// The value of a variable; `None` if it is unset or empty.
    pub(crate) fn get(&self, name: &str) -> Option<String> {
        match self.given(name) {
            Some(text) => value_in(text),
            None => value_in(&s3mq_seam::variable(name)?),
        }
    }

    /// The value that takes precedence over the environment, if any.
    pub(crate) fn given(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }
}

/// The value that a variable's text stands for; `None` if it is empty.
pub(super) fn value_in(text: &str) -> Option<String> {
    match trim_file_marks(text) {
        "" => None,
        value => Some(value.to_owned()),
    }
}

/// Shows only the names, because some values are secrets.
impl fmt::Debug for Variables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}
