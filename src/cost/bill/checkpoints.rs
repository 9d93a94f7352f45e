//! Finds out whether checkpoints are a large part of a bill, and what would make them cheaper.

use std::fmt;

use super::monthly::PricedTraffic;
use super::{Deployment, Traffic};
use crate::base::amounts::dollars;
use crate::base::units::Seconds;
use crate::results::cost::Load;
use crate::spec::prices::GIGABYTE;

/// Checkpoints are named if they are more than this fraction of the bill.
const MIN_SHARE: f64 = 0.25;
const HOUR_SECONDS: u32 = 3_600;
/// It takes up to this many rounds to expire a message, clean its log entry and delete its file.
const ROUNDS_TO_DELETE: u32 = 4;
/// The longest interval that is advised. Producers stop writing extra checkpoints two days after
/// the last round, which would make queries slower.
const MAX_HOURS_BETWEEN_ROUNDS: u32 = 24;

/// Checkpoints that are a large part of a bill.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct CostlyCheckpoints {
    usd_per_month: f64,
    /// The change that saves most; `None` if no change saves anything.
    cheaper: Option<CheaperCheckpoints>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct CheaperCheckpoints {
    remedy: Remedy,
    usd_per_month: f64,
}

/// A way to write fewer checkpoints.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Remedy {
    RarerRounds { hours: u32 },
    NoExtraCheckpoints { checkpoint_interval: u64 },
}

impl PricedTraffic {
    /// Returns `None` unless checkpoints are more than a quarter of the bill.
    pub(crate) fn costly_checkpoints(&self) -> Option<CostlyCheckpoints> {
        let deployment = &self.deployment;
        let usd_per_month = deployment.checkpoints_usd(&self.traffic);
        if usd_per_month <= MIN_SHARE * self.cost.low_usd || deployment.client.ages() {
            return None;
        }

        let mut cheaper = None;
        let mut least_usd = usd_per_month;
        for remedy in deployment.checkpoint_remedies() {
            let usd = deployment.following(remedy).checkpoints_usd(&self.traffic);
            if usd < least_usd {
                least_usd = usd;
                cheaper = Some(CheaperCheckpoints {
                    remedy,
                    usd_per_month: usd,
                });
            }
        }
        Some(CostlyCheckpoints {
            usd_per_month,
            cheaper,
        })
    }
}

impl Deployment {
    /// What a month of storing and transferring the checkpoints costs.
    fn checkpoints_usd(&self, traffic: &Traffic) -> f64 {
        let storage_usd =
            self.checkpoints(traffic).bytes / GIGABYTE * self.tariff.prices.storage_gb_month;
        // The only bytes that are counted for retention are those of checkpoints.
        let retention = self.retention_load(traffic);
        let transfers = Load {
            bytes_sent: retention.bytes_sent,
            bytes_received: retention.bytes_received,
            ..Load::default()
        };
        storage_usd + self.usd_per_month(transfers, Load::default())
    }

    fn checkpoint_remedies(&self) -> Vec<Remedy> {
        let mut remedies = vec![Remedy::NoExtraCheckpoints {
            checkpoint_interval: self.checkpoint_interval,
        }];
        // The wait for rounds should add only a tenth to a message's life.
        let tenth_seconds = self.retention_seconds().unwrap_or(0.0) / 10.0;
        let hours = tenth_seconds as u32 / ROUNDS_TO_DELETE / HOUR_SECONDS;
        let hours = hours.min(MAX_HOURS_BETWEEN_ROUNDS);
        if hours > 1 {
            remedies.push(Remedy::RarerRounds { hours });
        }
        remedies
    }

    fn following(&self, remedy: Remedy) -> Self {
        let mut changed = self.clone();
        match remedy {
            Remedy::RarerRounds { hours } => {
                changed.round_interval = Some(Seconds::whole(hours * HOUR_SECONDS));
            }
            Remedy::NoExtraCheckpoints { .. } => changed.makes_extra_checkpoints = false,
        }
        changed
    }
}

/// Formats a clause with the cost, its reason and the remedy.
impl fmt::Display for CostlyCheckpoints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let usd = dollars(self.usd_per_month);
        write!(
            f,
            "{usd} of the store's cost is for checkpoints, which each list all data files"
        )?;
        let Some(cheaper) = self.cheaper else {
            return Ok(());
        };
        let usd = dollars(cheaper.usd_per_month);
        match cheaper.remedy {
            Remedy::RarerRounds { hours } => write!(
                f,
                ". They cost {usd} if the producers leave retention to `s3mq maintain`, with \
                 --every {hours}h, but messages stay up to {} h longer",
                ROUNDS_TO_DELETE * hours
            ),
            Remedy::NoExtraCheckpoints {
                checkpoint_interval,
            } => write!(
                f,
                ". They cost {usd} with --checkpoint-interval {checkpoint_interval}, but queries \
                 get slower"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::plan_of;
    use crate::spec::info::RunInfo;
    use crate::spec::tests::info_of;

    fn priced(info: &RunInfo) -> PricedTraffic {
        plan_of(info, None, "100".parse().unwrap()).costs.store
    }

    #[test]
    fn checkpoints_are_named_only_where_they_are_over_a_quarter_of_the_bill() {
        for (flags, is_named) in [
            ("", false),
            ("--retention 30d", false),
            ("--retention 365d", true),
        ] {
            let info = info_of(&format!("--message-size 1kB {flags}"));
            let named = priced(&info).costly_checkpoints();
            assert_eq!(named.is_some(), is_named, "{flags}: {named:?}");
        }
    }

    #[test]
    fn daily_rounds_keep_a_24th_of_the_hourly_rounds_checkpoints() {
        let info = info_of("--message-size 1kB --retention 365d");
        let costly = priced(&info).costly_checkpoints().unwrap();
        let cheaper = costly.cheaper.unwrap();
        assert_eq!(cheaper.remedy, Remedy::RarerRounds { hours: 24 });
        let ratio = costly.usd_per_month / cheaper.usd_per_month;
        assert!((ratio - 24.0).abs() < 1e-6, "{ratio}");
    }

    #[test]
    fn a_plan_with_the_advised_interval_has_the_promised_cost() {
        let with_dear_storage = |flags: &str| {
            let mut info = info_of(&format!(
                "--autocommit-duration-ms 100 --retention 1d {flags}"
            ));
            info.pricing.prices.storage_gb_month = 1_000.0;
            priced(&info)
        };
        let costly = with_dear_storage("").costly_checkpoints().unwrap();
        assert!(costly.to_string().contains("--checkpoint-interval 1000,"));

        let followed = with_dear_storage("--checkpoint-interval 1000");
        let usd = followed.deployment.checkpoints_usd(&followed.traffic);
        assert_eq!(costly.cheaper.unwrap().usd_per_month, usd);
    }
}
