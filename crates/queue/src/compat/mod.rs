//! The low-level API as it was released, so that programs which use it keep compiling.
//!
//! The options and errors here are frozen: a new field or variant would break their users. Each
//! wrapper converts them to and from the private types, which may change, and leaves all the work
//! to the layers below. New features go to `queue`.
//!
//! The rest of the crate depends on this module in two places:
//!
//! - The source of an `Error` is the released error.
//! - A connection without a custom wording of remedies uses the one from [`Remedy::set_wording`].

/// Builds `Self` from the fields of the same names in another struct.
///
/// `with_fields!(from => a, b; c: 1)` is `Self { a: from.a, b: from.b, c: 1 }`.
macro_rules! with_fields {
    ($from:ident => $($field:ident),*; $($rest:tt)*) => {{
        #[allow(clippy::needless_update, reason = "private options gain fields")]
        let options = Self { $($field: $from.$field,)* $($rest)* };
        options
    }};
    ($from:expr => $($fields:tt)*) => {{
        let from = $from;
        with_fields!(from => $($fields)*)
    }};
}

mod consumer;
mod errors;
mod lake;
mod producer;
pub(crate) mod storage;
mod subscription;
mod tables;

use std::sync::OnceLock;

pub use self::consumer::*;
pub use self::errors::*;
pub use self::lake::*;
pub use self::producer::*;
pub use self::subscription::*;
pub use self::tables::*;
use crate::storage::remedy::{Remedy, Wording};

static WORDING: OnceLock<Wording> = OnceLock::new();

impl Remedy {
    /// Sets how this process's error messages phrase remedies, so that they can name the program's
    /// settings, such as its command-line options. Call it at startup, since an error's text is
    /// fixed when the error occurs. Only the first call counts.
    pub fn set_wording(wording: fn(Remedy) -> Option<&'static str>) {
        let _ = WORDING.set(wording);
    }

    /// The remedy's text for a connection without a custom wording.
    pub(crate) fn default_words(self) -> &'static str {
        WORDING
            .get()
            .and_then(|wording| wording(self))
            .unwrap_or(self.library_words())
    }
}
