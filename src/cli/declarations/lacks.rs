//! What the client `deltalake` can't do.

use super::BesideOurs::{LeftOut, Refused, Shared};
use super::Lack;

pub(super) const COST_LIMITS: Lack = Lack {
    reason: "whose commits slow down as the log grows, so no run predicts its monthly cost",
    beside_ours: LeftOut("a check of its cost"),
};

pub(super) const AUTO_DURATION: Lack = Lack {
    reason: "whose latency may rise as long as a run lasts",
    beside_ours: Shared,
};

pub(super) const GROUP_COMMIT: Lack = Lack {
    reason: "whose producers each commit alone",
    beside_ours: LeftOut("group commit"),
};

pub(super) const RETENTION: Lack = Lack {
    reason: "which expires no messages",
    beside_ours: LeftOut("retention"),
};

pub(super) const ROWS: Lack = Lack {
    reason: "which sends no typed rows",
    beside_ours: LeftOut("typed rows"),
};

pub(super) const SUBSCRIPTIONS: Lack = Lack {
    reason: "which has no subscriptions",
    beside_ours: LeftOut("subscriptions (one plain consumer stands for each)"),
};

pub(super) const OTHER_TABLES: Lack = Lack {
    reason: "which writes only to its own tables",
    beside_ours: Refused,
};

pub(super) const READING_OPTIONS: Lack = Lack {
    reason: "which only reads the added files one after another",
    beside_ours: Refused,
};
