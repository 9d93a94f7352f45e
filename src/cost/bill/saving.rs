//! Suggests changes of settings that would lower a bill, each with its saving and its drawback.

use std::fmt;

use serde::Serialize;

use super::doubt::BillRange;
use crate::base::amounts::dollars;
use crate::base::units::Rate;
use crate::cost::{Deployment, PricedTraffic};
use crate::spec::GroupCommit;
use crate::spec::options::{KAFKA_ACK_INTERVAL, KAFKA_LEASE};
use crate::spec::prices::Prices;
use crate::spec::store::StoreKind;

/// A change is suggested only if it saves at least this fraction of the bill.
const MIN_SHARE: f64 = 0.1;
/// A change is suggested only if it saves at least this many dollars a month.
const MIN_USD: f64 = 1.0;
/// A suggested commit interval may raise the latency to at most this fraction of its limit.
const USABLE_LATENCY: f64 = 0.9;

/// A change of settings that may lower a bill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "change", rename_all = "snake_case")]
pub(crate) enum Change {
    /// Use the same lease and acknowledgement interval as a consumer group on Kafka.
    KafkaTiming {
        lease_seconds: u64,
        ack_interval_ms: u64,
    },
    GroupCommit,
    LongerInterval {
        commit_interval_ms: u64,
    },
    FewerProducers {
        producers: u16,
    },
    Compression,
    Express,
}

/// The amount that one change would save, if all other settings stay the same.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Saving {
    #[serde(flatten)]
    pub(crate) change: Change,
    /// The lower and upper bound of the saving. They differ only for a plan, which doesn't know how
    /// often consumers poll.
    pub(crate) usd_per_month: [f64; 2],
    /// The value of `--group-commit` that the suggested options name, if group commit is on now.
    /// They name it because another interval or number of producers can change a bench's default.
    #[serde(skip)]
    group_commit: Option<bool>,
}

/// An upper limit on a latency, which a longer commit interval must respect.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LatencyLimit {
    /// The rate to which the limit applies; `None` for all rates.
    pub(crate) rate: Option<Rate>,
    pub(crate) max_seconds: f64,
    /// The fraction of a commit interval that this latency spends waiting for the next commit. For
    /// example, the mean latency includes half an interval.
    pub(crate) share_of_interval: f64,
}

impl LatencyLimit {
    /// Whether the wait for a commit alone takes up about all of the allowed latency.
    pub(crate) fn rules_out(self, commit_seconds: f64) -> bool {
        /// Adds 10 % to the wait, to allow for the store's own latency.
        const HEADROOM: f64 = 1.1;
        self.max_seconds < self.share_of_interval * commit_seconds * HEADROOM
    }

    /// By how many seconds the commit interval may grow, if the latency is now `seconds`.
    pub(crate) fn spare_seconds(self, seconds: f64) -> f64 {
        (USABLE_LATENCY * self.max_seconds - seconds) / self.share_of_interval
    }
}

impl PricedTraffic {
    /// The changes that are worth making, the largest saving first. The commit interval may grow by
    /// `spare_seconds`, which is `None` if nothing limits the latency.
    pub(crate) fn savings(&self, spare_seconds: Option<f64>) -> Vec<Saving> {
        let bill = self.source.bill(&self.deployment, self.traffic);
        let min_usd = MIN_USD.max(MIN_SHARE * bill.lowest);

        let mut savings = Vec::new();
        for change in self.deployment.changes(self.rate, spare_seconds) {
            if let Some(saving) = self.saving(change, &bill)
                && saving.least_usd() >= min_usd
            {
                savings.push(saving);
            }
        }
        savings.sort_by(|a, b| b.least_usd().total_cmp(&a.least_usd()));
        savings
    }

    /// How much a change would take off the bill `before`; `None` if the change doesn't apply.
    fn saving(&self, change: Change, before: &BillRange) -> Option<Saving> {
        let changed = self.deployment.with_change(change)?;
        let traffic = if change == Change::Compression {
            self.traffic.with_larger_files(self.deployment.zstd_share?)
        } else {
            self.traffic
                .projected(self.deployment.at(self.rate), changed.at(self.rate))
        };
        let after = self.source.bill(&changed, traffic);

        let mut usd_per_month = [before.lowest - after.lowest, before.highest - after.highest];
        usd_per_month.sort_by(f64::total_cmp);
        let is_turned_on = self.deployment.group_commit == GroupCommit::On;
        Some(Saving {
            change,
            usd_per_month,
            group_commit: changed.group_commit.as_option().filter(|_| is_turned_on),
        })
    }
}

impl Deployment {
    /// The changes that are possible, whether or not they save anything.
    fn changes(&self, rate: Rate, spare_seconds: Option<f64>) -> impl Iterator<Item = Change> {
        let mut changes = Vec::new();
        if let Some(subscription) = &self.subscription {
            let lease = subscription
                .settings
                .lease
                .unwrap_or_default()
                .max(KAFKA_LEASE);
            let ack_interval = subscription.settings.ack_interval.max(KAFKA_ACK_INTERVAL);
            changes.push(Change::KafkaTiming {
                lease_seconds: lease.as_secs(),
                ack_interval_ms: ack_interval.as_millis() as u64,
            });
        }

        // Group commit adds latency, because it lists files and waits for the slowest producer. It
        // is suggested only if the objective leaves time for that.
        let has_time = spare_seconds.is_none_or(|spare| spare > 0.0);
        if !self.has_group_commit(rate.per_second()) && self.suits_group_commit(rate) && has_time {
            changes.push(Change::GroupCommit);
        }
        if let Some(spare_seconds) = spare_seconds {
            changes.extend(self.longer_interval(spare_seconds));
        }

        let half = (self.producers / self.tables).div_ceil(2) * self.tables;
        if half < self.producers {
            changes.push(Change::FewerProducers { producers: half });
        }
        if self.zstd_share.is_some() {
            changes.push(Change::Compression);
        }
        // Express charges more for bytes, so messages that compress too well would flatter it.
        let is_on_s3_standard =
            self.tariff.is_on_priced_store && self.tariff.priced_store == Some(StoreKind::Aws);
        if is_on_s3_standard && self.messages.obstacle().is_none() {
            changes.push(Change::Express);
        }
        changes.into_iter()
    }

    /// The change to the longest commit interval that is a round number and adds at most
    /// `spare_seconds`; `None` if the interval can't grow.
    fn longer_interval(&self, spare_seconds: f64) -> Option<Change> {
        if self.has_auto_interval {
            return None;
        }
        let longest_ms = ((self.commit_seconds + spare_seconds) * 1e3) as u64;
        let step_ms = if longest_ms < 200 { 10 } else { 100 };
        let commit_interval_ms = longest_ms - longest_ms % step_ms;

        let is_longer = commit_interval_ms as f64 > self.commit_seconds * 1e3;
        is_longer.then_some(Change::LongerInterval { commit_interval_ms })
    }

    /// This deployment after a change; `None` if the change doesn't apply to it.
    fn with_change(&self, change: Change) -> Option<Self> {
        let mut changed = self.clone();
        match change {
            Change::KafkaTiming { .. } => {
                let settings = &mut changed.subscription.as_mut()?.settings;
                settings.lease = settings.lease.max(Some(KAFKA_LEASE));
                settings.ack_interval = settings.ack_interval.max(KAFKA_ACK_INTERVAL);
            }
            Change::GroupCommit => changed.group_commit = GroupCommit::On,
            Change::LongerInterval { commit_interval_ms } => {
                changed.commit_seconds = commit_interval_ms as f64 / 1e3;
                if !self.polls_at_fixed_times {
                    let growth = changed.commit_seconds / self.commit_seconds;
                    changed.idle_pause = self.idle_pause.mul_f64(growth);
                }
            }
            Change::FewerProducers { producers } => {
                changed.set_producers(producers);
                // Group commit only adds a LIST to each commit of a lone producer.
                if !changed.shares_tables() {
                    changed.group_commit = GroupCommit::Off;
                }
            }
            // Compression changes only the traffic.
            Change::Compression => {}
            Change::Express => {
                changed.tariff.prices = Prices::named("s3-express").ok().flatten()?;
                changed.tariff.priced_store = Some(StoreKind::Express);
                // KMS costs are negligible, since S3 Express always uses a bucket key.
                changed.tariff.kms_per_million = None;
            }
        }
        Some(changed)
    }
}

impl Change {
    fn name(self) -> &'static str {
        match self {
            Self::KafkaTiming { .. } => "Kafka's timing",
            Self::GroupCommit => "Group commit",
            Self::LongerInterval { .. } => "A longer interval",
            Self::FewerProducers { .. } => "Fewer producers",
            Self::Compression => "Compression",
            Self::Express => "S3 Express",
        }
    }

    fn drawback(self) -> &'static str {
        match self {
            Self::KafkaTiming { .. } => {
                "a crashed consumer's messages wait until its lease expires"
            }
            Self::GroupCommit => "each producer waits for the slowest",
            Self::LongerInterval { .. } => "messages wait longer, close to the objective",
            Self::FewerProducers { .. } => "each has to send more",
            Self::Compression => "producers and consumers need more processor time",
            Self::Express => "it keeps the messages in a single zone",
        }
    }
}

impl Saving {
    fn least_usd(self) -> f64 {
        let [least, _] = self.usd_per_month;
        least
    }

    /// The command-line options that apply the change to a bench.
    fn options(self) -> String {
        let group = match self.group_commit {
            Some(true) => " --group-commit",
            Some(false) => " --group-commit=false",
            None => "",
        };
        match self.change {
            Change::KafkaTiming {
                lease_seconds,
                ack_interval_ms,
            } => {
                format!("--lease-seconds {lease_seconds} --ack-interval-ms {ack_interval_ms}")
            }
            Change::GroupCommit => "--group-commit".to_owned(),
            Change::LongerInterval { commit_interval_ms } => {
                format!("--commit-interval {commit_interval_ms}ms{group}")
            }
            Change::FewerProducers { producers } => format!("--producers {producers}{group}"),
            Change::Compression => "--data-compression zstd".to_owned(),
            Change::Express => "--prices s3-express".to_owned(),
        }
    }
}

impl fmt::Display for Saving {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.change.name();
        let drawback = self.change.drawback();
        let [least, most] = self.usd_per_month.map(|usd| dollars(usd.round()));
        let amount = if least == most {
            format!("about {least}")
        } else {
            format!("{least} to {most}")
        };

        // `--prices s3-express` only changes the prices, so name what the user really has to
        // change.
        let how = if self.change == Change::Express {
            "a directory bucket".to_owned()
        } else {
            self.options()
        };
        write!(
            f,
            "{name} ({how}) would save {amount} a month, but {drawback}."
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::plan_of;
    use crate::spec::info::RunInfo;
    use crate::spec::store::StoreTraits;
    use crate::spec::tests::info_of;

    fn planned(info: &RunInfo, rate: &str) -> Option<Saving> {
        plan_of(info, None, rate.parse().unwrap()).saving
    }

    #[test]
    fn group_commit_is_for_producers_that_send_in_every_interval() {
        for (flags, rate, is_considered) in [
            ("--producers 3", "1500", true),
            ("--producers 3", "9", false),
            ("--producers 3 --arrival burst", "1500", false),
            ("--producers 1", "1500", false),
        ] {
            let deployment = Deployment::of_flags(&format!("--autocommit-duration-ms 500 {flags}"));
            let mut changes = deployment.changes(rate.parse().unwrap(), None);
            assert_eq!(
                changes.any(|change| change == Change::GroupCommit),
                is_considered,
                "{rate}, {flags}"
            );
            let mut at_the_limit = deployment.changes(rate.parse().unwrap(), Some(-0.05));
            assert!(at_the_limit.all(|change| change != Change::GroupCommit));
        }
    }

    #[test]
    fn a_plan_allows_the_store_more_time_for_full_files() {
        let mut info = info_of("--autocommit-duration-ms 500 --message-size 1000");
        info.goals.objective = vec!["p99<5s".to_owned()];
        let commit_interval_ms = 3_500;
        assert_eq!(
            planned(&info, "2000").map(|saving| saving.change),
            Some(Change::LongerInterval { commit_interval_ms })
        );
    }

    #[test]
    fn the_interval_grows_only_within_the_limits_of_the_latency() {
        for (objective, interval_ms) in [
            ("", None),
            ("cost<5", None),
            ("p99<1s", None),
            ("7:p99<5s", None),
            ("p99<5s", Some(4_000)),
            ("p99<5s p50<1s", Some(800)),
        ] {
            let objective = objective.split_whitespace().map(str::to_owned).collect();
            let mut info = info_of("--autocommit-duration-ms 500");
            info.goals.objective = objective;
            let expected =
                interval_ms.map(|commit_interval_ms| Change::LongerInterval { commit_interval_ms });
            assert_eq!(
                planned(&info, "100").map(|saving| saving.change),
                expected,
                "{:?}",
                info.goals.objective
            );
        }
    }

    #[test]
    fn a_planned_saving_is_the_difference_of_two_plans() {
        let plan = |producers: u16| {
            let groups = "--subscription a,b --subscription-type key_shared --consumers 2 \
                          --lease-seconds 45";
            let timing = "--ack-interval-ms 5000 --autocommit-duration-ms 500 --group-commit=false";
            let info = info_of(&format!(
                "--producers {producers} --arrival burst {groups} {timing}"
            ));
            plan_of(&info, None, "1500".parse().unwrap())
        };

        let before = plan(3);
        let after = plan(2);

        let saving = before.saving.unwrap();
        assert_eq!(saving.change, Change::FewerProducers { producers: 2 });
        for end in [0, 1] {
            let saved = before.bill[end].usd_per_month - after.bill[end].usd_per_month;
            assert!(
                (saving.usd_per_month[end] / saved - 1.0).abs() < 0.01,
                "${saved}: {saving}"
            );
        }
    }

    #[test]
    fn express_is_suggested_only_on_s3() {
        for (kind, is_named) in [(StoreKind::Aws, true), (StoreKind::Other, false)] {
            let store_traits = StoreTraits {
                kind,
                ..Default::default()
            };
            let mut info = info_of("");
            info.environment.store_traits = store_traits;
            info.price_basis.priced_store = Some(StoreKind::Aws);
            let said = planned(&info, "100")
                .map(|saving| saving.to_string())
                .unwrap_or_default();
            assert_eq!(
                said.contains("S3 Express") && said.ends_with("a single zone."),
                is_named,
                "{said}"
            );
        }
    }
}
