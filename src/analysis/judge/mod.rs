//! Judges results: each run against its objective, and runs against each other.

pub(super) mod assertion;
pub(super) mod assessment;
pub(super) mod catch_up;
pub(super) mod compare;
pub(super) mod conclusion;
pub(super) mod contest;
pub(super) mod context;
pub(super) mod costs;
pub(super) mod currency;
pub(super) mod difference;
pub(super) mod figure;
pub(super) mod floor;
pub(super) mod gates;
pub(super) mod lead;
pub(super) mod machine;
pub(super) mod marks;
pub(super) mod naming;
pub(super) mod objective;
pub(super) mod result_set;
pub(super) mod search;
pub(super) mod sweep;
pub(super) mod variants;
pub(super) mod welch;
pub(super) mod workload;
