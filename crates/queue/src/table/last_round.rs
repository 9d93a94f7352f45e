//! The last round of retention that ran to its end. It is recorded in the maintainer's lease, which
//! takes no further request. The record is a hint, and releases up to 0.1.7 drop it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::key_forms::MAINTAINER;
use crate::error::CoreError;
use crate::lease::LeaseObject;
use crate::log::lake::Lake;

/// A table counts as maintained for this long after a round, which allows for a daily schedule.
const MAINTAINED_FOR: Duration = Duration::from_secs(2 * 86_400);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LastRound {
    /// When the round ended, in Unix milliseconds of the store's clock.
    pub ended_ms: i64,
    /// The log was checked for gaps up to this version.
    pub checked_version: u64,
    pub retention_seconds: u64,
    /// How much of the log the round has kept. It exceeds the retention if a subscription is
    /// behind.
    pub kept_seconds: u64,
    /// Whether the round has kept unacknowledged messages. Releases before 0.2.0 don't say.
    #[serde(default)]
    pub keeps_unacknowledged: bool,
}

impl LastRound {
    /// The last round, if it is so recent that further rounds are to be expected.
    pub(crate) async fn if_recent(lake: &Lake) -> Option<Self> {
        let round = MaintenanceState::read(lake).await.ok()?.last_round?;
        (round.age(lake) < MAINTAINED_FOR).then_some(round)
    }

    pub(crate) fn age(&self, lake: &Lake) -> Duration {
        Duration::from_millis(lake.store().now_ms().abs_diff(self.ended_ms))
    }
}

/// What the maintainer's lease says.
#[derive(Debug, Default)]
pub(crate) struct MaintenanceState {
    pub is_running: bool,
    pub last_round: Option<LastRound>,
}

impl MaintenanceState {
    pub(crate) async fn read(lake: &Lake) -> Result<Self, CoreError> {
        let lease = LeaseObject::<()>::new(lake.store(), lake.prefix().join(MAINTAINER));
        let Some((record, version)) = lease.read_once().await? else {
            return Ok(Self::default());
        };
        Ok(Self {
            is_running: record.holder.is_some() && version.age <= record.duration(),
            last_round: serde_json::from_value(record.report).ok(),
        })
    }
}
