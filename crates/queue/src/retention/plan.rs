//! What a round does to the table. A round carries its plan out, and a preview describes it.
//!
//! The log's cut isn't in the plan, since a long log is cut while it is being listed. A preview runs
//! the same listing without its writes (`log_cleanup`).

use super::age::{self, ByAge};
use super::cutoffs::Cutoffs;
use super::{RetentionOptions, compaction};
use crate::error::CoreError;
use crate::log::entry::LiveFile;
use crate::log::lake::Lake;
use crate::table::key_forms::is_data_file;

/// Which files of a table a plan needs. All others stay as they are.
#[derive(Clone, Copy, Debug)]
pub(super) struct Selection {
    /// No file expires that was committed at this time or later, in Unix milliseconds.
    young_from_ms: i64,
    compacts: bool,
}

impl Selection {
    /// For a round that can't change the table.
    pub(super) const NONE_OF_OURS: Self = Self {
        young_from_ms: i64::MIN,
        compacts: false,
    };

    pub(super) fn new(options: &RetentionOptions, now_ms: i64) -> Self {
        Self {
            young_from_ms: Cutoffs::by_age(options, now_ms).messages_ms,
            compacts: options.compact,
        }
    }

    /// Another client's file is always included, since it may hold older files back.
    pub(super) fn includes(self, path: &str, committed_ms: i64) -> bool {
        self.compacts || committed_ms < self.young_from_ms || !is_data_file(path)
    }
}

pub(super) struct RoundPlan<'a> {
    /// The files that leave the table, the oldest first.
    pub expired: Vec<&'a LiveFile>,
    /// The selected files that stay.
    pub kept: Vec<&'a LiveFile>,
    /// The groups of kept files that are compacted, each by one commit.
    pub merges: Vec<Vec<&'a LiveFile>>,
}

impl<'a> RoundPlan<'a> {
    /// Plans for the [selected](Selection) `files` of a `version`, which are sorted with the oldest
    /// first. Writes nothing.
    pub(super) async fn new(
        lake: &Lake,
        version: u64,
        files: &'a [LiveFile],
        cutoffs: &Cutoffs,
        options: &RetentionOptions,
    ) -> Result<Self, CoreError> {
        let ByAge { expired, kept } = age::split(lake, files, cutoffs.messages_ms).await?;
        let mut merges = Vec::new();
        if options.compact {
            merges = compaction::plan_merges(lake, version, &kept, options.files_a_commit).await?;
        }
        Ok(Self {
            expired,
            kept,
            merges,
        })
    }
}
