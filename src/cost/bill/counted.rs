//! Calculates the `cost` fields of a result. They cover the requests that a run counted, and the
//! storage of its data files. `mod.rs` calculates the complete monthly bill, which also includes
//! costs that a short run can't show.

use std::time::Duration;

use crate::base::units::Seconds;
use crate::cost::time::{HOURS_A_MONTH, MONTH_SECONDS};
use crate::cost::{Deployment, Traffic};
use crate::results::cost::{Cost, Load};
use crate::results::events::MaintenanceRound;
use crate::results::result::StepReport;
use crate::spec::info::RunInfo;
use crate::spec::options::DELETED_FILE_RETENTION;
use crate::spec::prices::{GIGABYTE, Prices};
use s3mq_queue::ConsumerBuilder;

impl Traffic {
    /// The cost of this traffic, and of an idle consumer that polls once every `idle_pause`.
    pub(crate) fn cost(
        &self,
        prices: &Prices,
        kms_per_million: Option<f64>,
        idle_pause: Duration,
    ) -> Cost {
        let usd_per_kms_call = kms_per_million.unwrap_or(0.0) / 1e6;
        let kms_calls = self.kms_loads();
        let usd_per_second = prices.usd_per_second(self.loads.total())
            + kms_calls.total().requests() * usd_per_kms_call;
        let consumer_usd_per_second = prices.usd_per_second(self.loads.consumers())
            + kms_calls.consumers().requests() * usd_per_kms_call;
        let usd_per_million_messages = if self.messages > 0.0 {
            Some(usd_per_second / self.messages * 1e6)
        } else {
            None
        };

        let gigabytes_per_month = self.files.bytes * MONTH_SECONDS / GIGABYTE;
        let idle_load = Load {
            gets: times_per_second(idle_pause),
            lists: times_per_second(ConsumerBuilder::IDLE_LIST_INTERVAL),
            ..Load::default()
        };

        Cost {
            requests_usd_per_hour: usd_per_second * 3600.0,
            requests_usd_per_month: usd_per_second * MONTH_SECONDS,
            consumer_usd_per_month: consumer_usd_per_second * MONTH_SECONDS,
            requests_usd_per_million_messages: usd_per_million_messages,
            storage_usd_per_month: gigabytes_per_month * prices.storage_gb_month,
            retention_usd_per_month: None,
            idle_usd_per_month: prices.usd_per_second(idle_load) * MONTH_SECONDS,
            machines_usd_per_month: prices.machines_hour * HOURS_A_MONTH,
        }
    }
}

fn times_per_second(interval: Duration) -> f64 {
    interval.as_secs_f64().max(1e-9).recip()
}

/// Calculates the steady-state cost of a measured step. For Kafka, the cost is just the broker
/// price that the user gave.
pub(crate) fn steady_cost(info: &RunInfo, step: &StepReport) -> Cost {
    let Some(deployment) = Deployment::of_run(info) else {
        return Cost {
            machines_usd_per_month: info.pricing.broker_usd_per_month.unwrap_or(0.0),
            ..Cost::default()
        };
    };

    let prices = &info.pricing.prices;
    let traffic = Traffic::billed(step, &deployment);
    let mut cost = traffic.cost(
        prices,
        info.price_basis.kms_per_million,
        deployment.idle_pause,
    );

    let consumers = info.spec.topic.consumers;
    if let Some(subscription) = info.spec.subscribed().first() {
        let requests = subscription.requests_a_second(consumers, Duration::MAX);
        cost = cost.with_subscription(prices, requests.map(|count| count / f64::from(consumers)));
    }

    if let Some(retention) = info.spec.topic.features.retention {
        let seconds = step.producer.sending_seconds;
        cost = cost.with_retention(prices, retention, &step.retention, seconds);
    }
    cost
}

impl Cost {
    /// Adds the requests of a consumer's subscription to the cost of an idle consumer. The array
    /// gives the PUTs, GETs and LISTs a second that the consumer sends even if no messages arrive.
    pub(crate) fn with_subscription(self, prices: &Prices, [puts, gets, lists]: [f64; 3]) -> Self {
        let usd =
            ((puts + lists) * prices.put_list_per_million + gets * prices.get_per_million) / 1e6;
        Self {
            idle_usd_per_month: self.idle_usd_per_month + usd * MONTH_SECONDS,
            ..self
        }
    }

    /// Adjusts the cost for a table that removes messages after `retention`. This lowers the cost
    /// of storage, and adds the requests of the maintenance `rounds`, which ran within `seconds`.
    pub(crate) fn with_retention(
        self,
        prices: &Prices,
        retention: Seconds,
        rounds: &[MaintenanceRound],
        seconds: f64,
    ) -> Self {
        let rounds_usd: f64 = rounds
            .iter()
            .map(|round| prices.of(&round.maintained.requests))
            .sum();
        let retention_usd_per_month = if rounds.is_empty() {
            None
        } else {
            Some(rounds_usd / seconds.max(1e-9) * MONTH_SECONDS)
        };

        let kept_seconds = retention.as_f64() + DELETED_FILE_RETENTION.as_f64();
        Self {
            retention_usd_per_month,
            storage_usd_per_month: self.storage_usd_per_month * kept_seconds / MONTH_SECONDS,
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cost::traffic::EntryReads;
    use crate::fixtures::{counted_cost, nothing_measured};
    use crate::results::cost::bill::Loads;
    use crate::results::events::{ProducerSummary, Purpose, Requests};
    use crate::spec::prices::PriceFile;
    use crate::spec::store::StoreKind;
    use s3mq_queue::storage::RequestRow;

    fn standard() -> Prices {
        Prices::named("s3-standard").unwrap().unwrap()
    }

    /// Successful requests without bodies, given as the number of attempts for each purpose.
    fn requests(counts: &[(Purpose, u64)]) -> Requests {
        let mut rows = Vec::new();
        for &(purpose, attempts) in counts {
            rows.push(RequestRow {
                purpose,
                attempts,
                failed: 0,
                bytes_sent: 0,
                throttled: 0,
                bytes_received: 0,
            });
        }
        Requests { rows }
    }

    #[test]
    fn prices_ten_commits_a_second() {
        // 20 PUTs, 25 GETs a second: 100 + 10 millionths of a dollar.
        let producer = ProducerSummary {
            running_requests: requests(&[(Purpose::DataPut, 10), (Purpose::CommitPut, 10)]),
            sending_seconds: 1.0,
            committed: 10_000,
            file_bytes: 1_000,
            ..nothing_measured().producer
        };
        let consumer = requests(&[
            (Purpose::CommitGetHit, 10),
            (Purpose::CommitGetMiss, 5),
            (Purpose::DataGet, 10),
        ]);
        let cost_of =
            |producer| counted_cost(&standard(), producer, &consumer, Duration::from_millis(10));

        let cost = cost_of(&producer);

        assert!(
            (cost.requests_usd_per_hour - 0.000_110 * 3600.0).abs() < 1e-9,
            "{cost:?}"
        );
        assert!((cost.requests_usd_per_month - 0.396 * 730.0).abs() < 1e-6);
        assert!((cost.consumer_usd_per_month - 0.000_010 * 3600.0 * 730.0).abs() < 1e-6);
        assert!((cost.requests_usd_per_million_messages.unwrap() - 0.011).abs() < 1e-12);
        // 100 GETs and a fifth of a LIST a second.
        assert!((cost.idle_usd_per_month - (40e-6 + 5e-6 / 60.0) * 730.0 * 3600.0).abs() < 1e-9);

        let mut checkpoint_requests =
            requests(&[(Purpose::Checkpoint, 2), (Purpose::CommitGetHit, 25)]);
        checkpoint_requests.rows[0].bytes_sent = 1_000;
        let with_checkpoints = cost_of(&ProducerSummary {
            checkpoint_requests,
            ..producer.clone()
        });
        let more = with_checkpoints.requests_usd_per_hour - cost.requests_usd_per_hour;
        assert!((more - 0.000_020 * 3600.0).abs() < 1e-9, "{more}");

        assert!(
            (cost.storage_usd_per_month - 1_000.0 * 730.0 * 3600.0 / 1_073_741_824.0 * 0.023).abs()
                < 1e-9
        );
    }

    #[test]
    fn bytes_have_a_price_where_the_store_asks_for_one() {
        let mut sent = requests(&[(Purpose::DataPut, 1_000_000), (Purpose::DataGet, 1_000_000)]);
        sent.rows[0].bytes_sent = 10 << 30;
        sent.rows[1].bytes_received = 20 << 30;
        let of = |name| Prices::named(name).unwrap().unwrap().of(&sent);

        assert!((of("s3-standard") - 5.4).abs() < 1e-9);
        assert!(
            (of("s3-express") - (1.13 + 0.03 + 0.032 + 0.012)).abs() < 1e-9,
            "{}",
            of("s3-express")
        );
    }

    #[test]
    fn failed_attempts_are_not_billed() {
        let mut sent = requests(&[(Purpose::DataPut, 4_000_000), (Purpose::Delete, 1_000_000)]);
        sent.rows[0].failed = 3_000_000;
        sent.rows[0].bytes_sent = 40 << 30;

        let usd = Prices::named("s3-express").unwrap().unwrap().of(&sent);
        assert!((usd - (1.13 + 0.032)).abs() < 1e-9, "{usd}");
    }

    #[test]
    fn own_machines_have_a_fixed_cost() {
        let prices = Prices::named("own-machines=4x0.35").unwrap().unwrap();
        let sent = requests(&[(Purpose::DataPut, 1_000_000)]);

        let cost = counted_cost(
            &prices,
            &nothing_measured().producer,
            &sent,
            Duration::from_secs(1),
        );

        assert!(
            (cost.usd_per_month() - 4.0 * 0.35 * 730.0).abs() < 1e-9,
            "{cost:?}"
        );
    }

    #[test]
    fn malformed_own_machines_are_refused_with_an_example() {
        for wrong in [
            "own-machines",
            "own-machines=4",
            "own-machines=0x1",
            "own-machines=4xnan",
            "own-machines=1x-1",
        ] {
            let error = Prices::named(wrong).unwrap_err();
            assert!(error.contains("own-machines=4x0.35"), "{wrong}");
        }

        assert_eq!(Prices::named("other"), Ok(None));
    }

    #[test]
    fn kms_is_paid_for_each_object_and_not_for_a_poll() {
        let traffic = Traffic {
            loads: Loads {
                commits: Load {
                    puts: 20.0,
                    ..Load::default()
                },
                finding_commits: Load {
                    gets: 50.0,
                    ..Load::default()
                },
                ..Loads::default()
            },
            entry_reads: EntryReads {
                producers: 0.0,
                consumers: 20.0,
            },
            ..Traffic::default()
        };
        let [plain, kms] =
            [None, Some(3.0)].map(|kms| traffic.cost(&standard(), kms, Duration::from_secs(1)));
        assert!(
            (kms.usd_per_month() - plain.usd_per_month() - 40.0 * 3e-6 * MONTH_SECONDS).abs()
                < 1e-6
        );
    }

    #[test]
    fn a_price_file_may_have_kafka_and_kms_with_or_without_a_store() {
        let own = toml::to_string(&Prices {
            name: "mine".to_owned(),
            ..standard()
        })
        .unwrap();
        let more = "kms_per_million = 1\n[kafka]\nzones = 2\n";

        for (text, name) in [
            (format!("{own}{more}"), "mine"),
            (more.to_owned(), "S3 Express One Zone, us-east-1"),
        ] {
            let file = PriceFile::parse(&text).unwrap();
            assert_eq!(
                file.for_store(StoreKind::Express).unwrap().prices.name,
                name
            );
            assert_eq!(file.kafka.zones.get(), 2, "{name}");
            assert_eq!(file.kms_per_million(StoreKind::R2), Some(1.0), "{name}");
        }
    }

    #[test]
    fn a_wrong_price_file_is_refused_on_one_line() {
        for (text, words) in [
            ("", "missing field `name`"),
            ("[kafka]\nzones = 0", "at line 2"),
            ("[kafka]\nzone = 2", "unknown field `zone`"),
            (
                "[kafka]\ndisk_gb_month = -1",
                "`kafka.disk_gb_month` must be",
            ),
            ("kms_per_million = nan", "`kms_per_million` must be"),
            ("[kafak]\nzones = 2", "unknown field `kafak`"),
        ] {
            let error = PriceFile::parse(text).unwrap_err().to_string();
            assert!(error.contains(words), "{text}: {error}");
            assert!(!error.contains('\n'), "{text}: {error}");
        }
    }

    #[test]
    fn a_price_table_is_read_or_refused_on_one_line() {
        let standard = standard();
        assert!(
            Prices::NAMES
                .iter()
                .all(|name| Prices::named(name).is_ok_and(|prices| prices.is_some()))
        );
        let text = toml::to_string(&standard).unwrap();
        assert_eq!(Prices::parse(&text).unwrap(), standard);
        for broken in [
            "",
            "x",
            &text.replace("0.4", "-0.4"),
            &text.replace("0.4", "nan"),
            &format!("{text}more = 1"),
        ] {
            let error = Prices::parse(broken).unwrap_err();
            assert!(!error.contains('\n'), "{error}");
        }
    }
}
