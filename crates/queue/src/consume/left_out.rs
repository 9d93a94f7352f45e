//! Warnings about data that a consumer doesn't deliver: columns other than `data` in a table that
//! is read as bytes, and versions that delete or update rows.

use std::sync::{Arc, Once};

use crate::data::columns::Layout;
use crate::error::shortened;
use crate::log::lake::Lake;
use crate::storage::remedy::Remedy;

/// Warns that a version with `files` data files was skipped. The warning can't say whether new rows
/// were skipped, since the log doesn't tell new rows from rewritten rows.
pub(super) fn warn_of_skipped(lake: &Lake, version: u64, files: usize) {
    let added = match files {
        0 => "it adds no rows".to_owned(),
        1 => "any new rows in its data file are not delivered".to_owned(),
        _ => format!("any new rows in its {files} data files are not delivered"),
    };
    tracing::warn!(
        "skipped version {version} of {}, which deletes, updates or restores rows; {added}",
        lake.describe()
    );
}

/// A warning that is given only once across all clones, because a subscription reopens its table
/// many times.
#[derive(Clone, Debug)]
pub(crate) struct LeftOutWarning(Arc<Once>);

impl LeftOutWarning {
    pub(super) fn new() -> Self {
        Self(Arc::new(Once::new()))
    }

    /// Warns if reading the table as bytes leaves anything out: other columns, or the `nulls` rows
    /// of a batch whose `data` is null.
    pub(super) fn check(&self, lake: &Lake, layout: &Layout, nulls: u64) {
        let Layout::Bytes(layout) = layout else {
            return;
        };
        if layout.left_out.is_empty() && nulls == 0 {
            return;
        }
        self.0.call_once(|| {
            let columns = if layout.left_out.is_empty() {
                String::new()
            } else {
                let names = shortened(&layout.left_out.join(", "));
                format!("its other columns ({names}) and ")
            };
            tracing::warn!(
                "{} is read as the bytes in its column `data`, which leaves out {columns}any row \
                 whose `data` is null; for whole rows, use {} (a subscription then needs a new \
                 name)",
                lake.describe(),
                lake.store().words(Remedy::Rows)
            );
        });
    }
}
