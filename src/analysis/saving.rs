//! The single changes that would lower a bill, each with its amount and its drawback.

use std::fmt;

use serde::Serialize;

use super::figure::dollars;
use super::{Assertion, Deployment, RunContext, Traffic, unmet};
use crate::model::config::{KAFKA_ACK_INTERVAL, KAFKA_LEASE};
use crate::model::cost::{Load, Prices};
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;

/// A smaller share of the bill, or fewer dollars a month, aren't worth a drawback.
const MIN_SHARE: f64 = 0.1;
const MIN_USD: f64 = 1.0;
/// The share of a latency's limit that a longer commit interval may use up.
const USABLE_LATENCY: f64 = 0.9;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "change", rename_all = "snake_case")]
pub(crate) enum Change {
    /// The lease and the interval of acknowledgements of a consumer group on Kafka.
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

/// What a change would save, with all other settings as they are.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Saving {
    #[serde(flatten)]
    pub(crate) change: Change,
    /// The least and the most that is saved. They differ in a plan, which doesn't know how often
    /// consumers poll.
    pub(crate) usd_per_month: [f64; 2],
    /// Whether group commit is on. In a bench, its default depends on the interval and the
    /// producers.
    #[serde(skip)]
    keeps_group_commit: bool,
}

impl RunContext {
    /// The changes that would lower the bill of a rate, the largest saving first. Empty unless the
    /// run reached a steady state, and meets every limit other than the cost.
    pub(crate) fn savings(&self, step: &StepReport) -> Vec<Saving> {
        let limits = Vec::from_iter(
            self.objective
                .iter()
                .filter(|one| one.max_usd().is_none())
                .cloned(),
        );
        let is_steady = step.verdict.outcome == Outcome::Sustained && step.has_steady_state();
        if step.bill.is_none() || !is_steady || unmet(&limits, step).is_some() {
            return Vec::new();
        }
        let deployment = self.deployment.paced_like(step);
        let spare = spare_seconds(&limits, step.rate, |limit, _| limit.highest_seconds(step));
        let traffic = Traffic::billed(step, &deployment);
        deployment.savings(
            traffic,
            |_, measured| measured,
            deployment.billed_rate(step.rate),
            spare,
        )
    }
}

impl Deployment {
    /// The changes that are worth making, the largest saving first. `traffic` is the traffic at the
    /// billed `rate`. `at_most` gives the upper bound of the traffic, before and after a change.
    /// The commit interval may grow by `spare_seconds`.
    pub(super) fn savings(
        &self,
        traffic: Traffic,
        at_most: fn(&Self, Traffic) -> Traffic,
        rate: Rate,
        spare_seconds: Option<f64>,
    ) -> Vec<Saving> {
        let bills_of = |deployment: &Self, traffic| {
            [traffic, at_most(deployment, traffic)]
                .map(|traffic| deployment.charges(&traffic).total())
        };
        let bills = bills_of(self, traffic);
        let saving = |change| {
            let changed = self.with(change)?;
            let after = match (change, self.zstd_share) {
                (Change::Compression, Some(share)) => compressed(traffic, share),
                _ => traffic.changed((self, rate), (&changed, rate)),
            };
            let after = bills_of(&changed, after);
            let mut usd_per_month = [0, 1].map(|end| bills[end] - after[end]);
            usd_per_month.sort_by(f64::total_cmp);
            (usd_per_month[0] >= MIN_USD.max(MIN_SHARE * bills[0])).then_some(Saving {
                change,
                usd_per_month,
                keeps_group_commit: self.is_group,
            })
        };
        let mut savings = Vec::from_iter(self.changes(rate, spare_seconds).filter_map(saving));
        savings.sort_by(|a, b| b.usd_per_month[0].total_cmp(&a.usd_per_month[0]));
        savings
    }

    fn changes(&self, rate: Rate, spare_seconds: Option<f64>) -> impl Iterator<Item = Change> {
        let timing = self
            .subscription
            .as_ref()
            .map(|(options, _)| Change::KafkaTiming {
                lease_seconds: options.lease.max(KAFKA_LEASE).as_secs(),
                ack_interval_ms: options.ack_interval.max(KAFKA_ACK_INTERVAL).as_millis() as u64,
            });
        let interval = spare_seconds.filter(|_| !self.is_auto).and_then(|spare| {
            let ms = ((self.commit_seconds + spare) * 1e3) as u64;
            let commit_interval_ms = ms - ms % if ms < 200 { 10 } else { 100 };
            (commit_interval_ms as f64 > self.commit_seconds * 1e3)
                .then_some(Change::LongerInterval { commit_interval_ms })
        });
        // Group commit adds a listing and the wait for the slowest producer.
        let has_time = spare_seconds.is_none_or(|spare| spare > 0.0);
        let half = (self.producers / self.tables).div_ceil(2) * self.tables;
        let changes = [
            timing,
            (!self.is_group && self.suits_group_commit(rate) && has_time)
                .then_some(Change::GroupCommit),
            interval,
            (half < self.producers).then_some(Change::FewerProducers { producers: half }),
            self.zstd_share.map(|_| Change::Compression),
            self.is_on_s3_standard.then_some(Change::Express),
        ];
        changes.into_iter().flatten()
    }

    fn with(&self, change: Change) -> Option<Self> {
        let mut changed = self.clone();
        match change {
            Change::KafkaTiming { .. } => {
                let (options, _) = changed.subscription.as_mut()?;
                options.lease = options.lease.max(KAFKA_LEASE);
                options.ack_interval = options.ack_interval.max(KAFKA_ACK_INTERVAL);
            }
            Change::GroupCommit => changed.is_group = true,
            Change::LongerInterval { commit_interval_ms } => {
                changed.commit_seconds = commit_interval_ms as f64 / 1e3;
                if !self.polls_at_fixed_times {
                    changed.idle_pause = self
                        .idle_pause
                        .mul_f64(changed.commit_seconds / self.commit_seconds);
                }
            }
            Change::FewerProducers { producers } => changed.producers = producers,
            Change::Compression => {}
            // A directory bucket always has a bucket key.
            Change::Express => {
                (changed.prices, changed.kms_per_million) =
                    (Prices::named("s3-express").ok()??, None)
            }
        }
        Some(changed)
    }
}

/// The same traffic with data files of a `share` of their size.
fn compressed(mut traffic: Traffic, share: f64) -> Traffic {
    let shrunk = |load: Load| Load {
        bytes_sent: load.bytes_sent * share,
        bytes_received: load.bytes_received * share,
        ..load
    };
    (traffic.loads.uploads, traffic.loads.downloads) = (
        shrunk(traffic.loads.uploads),
        shrunk(traffic.loads.downloads),
    );
    traffic.files.bytes *= share;
    traffic
}

/// By how many seconds the commit interval can grow within the limits of the latency in
/// `objective`; `None` if there are none. `latency` returns the present value of a limited figure,
/// given the share of the interval that it waits for.
pub(super) fn spare_seconds(
    objective: &[Assertion],
    rate: Rate,
    latency: impl Fn(&Assertion, f64) -> Option<f64>,
) -> Option<f64> {
    let spare = objective
        .iter()
        .filter(|one| one.applies_to(Some(rate)))
        .filter_map(|one| {
            let (share, limit) = one.share_of_interval().zip(one.max_seconds())?;
            Some(
                latency(one, share)
                    .map_or(0.0, |seconds| (USABLE_LATENCY * limit - seconds) / share),
            )
        });
    spare.reduce(f64::min)
}

impl Saving {
    /// The options of a bench that make the change.
    pub(crate) fn options(self) -> String {
        let group = if self.keeps_group_commit {
            " --group-commit"
        } else {
            ""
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
        let (name, drawback) = match self.change {
            Change::KafkaTiming { .. } => (
                "Kafka's timing",
                "a crashed consumer's messages wait until its lease expires",
            ),
            Change::GroupCommit => ("Group commit", "each producer waits for the slowest"),
            Change::LongerInterval { .. } => (
                "A longer interval",
                "messages wait longer, close to the objective",
            ),
            Change::FewerProducers { .. } => ("Fewer producers", "each has to send more"),
            Change::Compression => (
                "Compression",
                "producers and consumers need more processor time",
            ),
            Change::Express => ("S3 Express", "it keeps the messages in a single zone"),
        };
        let amount = match self.usd_per_month.map(|usd| dollars(usd.round())) {
            [least, most] if least == most => format!("about {least}"),
            [least, most] => format!("{least} to {most}"),
        };
        // `--prices s3-express` only changes the prices, so name what the user really has to
        // change.
        let how = if matches!(self.change, Change::Express) {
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
    use crate::analysis::plan::Plan;
    use crate::model::config::defaults;
    use crate::model::result::RunInfo;
    use crate::model::store::{StoreKind, StoreTraits};
    use crate::model::tests::info_of;

    fn planned(info: &RunInfo, rate: &str) -> Option<Saving> {
        Plan::new(info, None, &[rate.parse().unwrap()], 1, &defaults(), true)
            .unwrap()
            .rates[0]
            .saving
    }

    #[test]
    fn group_commit_is_for_producers_that_send_in_every_interval() {
        for (flags, rate, is_considered) in [
            ("--producers 3", "1500", true),
            ("--producers 3", "9", false),
            ("--producers 3 --arrival burst", "1500", false),
            ("--producers 3 --tables 3", "1500", false),
        ] {
            let deployment =
                Deployment::new(&info_of(&format!("--autocommit-duration-ms 500 {flags}")));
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
        let info = RunInfo {
            objective: vec!["p99<5s".to_owned()],
            ..info_of("--autocommit-duration-ms 500 --message-size 1000")
        };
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
            let info = RunInfo {
                objective,
                ..info_of("--autocommit-duration-ms 500")
            };
            let expected =
                interval_ms.map(|commit_interval_ms| Change::LongerInterval { commit_interval_ms });
            assert_eq!(
                planned(&info, "100").map(|saving| saving.change),
                expected,
                "{:?}",
                info.objective
            );
        }
    }

    #[test]
    fn a_planned_saving_is_the_difference_of_two_plans() {
        let plan = |producers: u16| {
            let groups = "--subscription a,b --subscription-type key_shared --consumers 2 --lease-seconds 45";
            let timing = "--ack-interval-ms 5000 --autocommit-duration-ms 500 --group-commit=false";
            let info = info_of(&format!(
                "--producers {producers} --arrival burst {groups} {timing}"
            ));
            Plan::new(
                &info,
                None,
                &["1500".parse().unwrap()],
                1,
                &defaults(),
                true,
            )
            .unwrap()
            .rates
            .remove(0)
        };
        let (before, after) = (plan(3), plan(2));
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
            let info = RunInfo {
                store_traits,
                priced_store: Some(StoreKind::Aws),
                ..info_of("")
            };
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
