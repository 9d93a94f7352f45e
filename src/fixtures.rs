//! Results for tests to start from.

use std::time::Duration;

use crate::base::measure::{Bounds, CommitHistory, Integrity, Latencies, Percentiles};
use crate::base::units::Rate;
use crate::cost::plan::{Plan, RatePlan};
use crate::cost::{Stored, Traffic};
use crate::judge::{Kind, ResultSet, Run, Sweep};
use crate::report::answer::Answer;
use crate::results::cost::bill::Loads;
use crate::results::cost::{Cost, Load};
use crate::results::events::{
    Consumed, ConsumerSummary, PauseSummary, Produced, ProducerEpoch, ProducerSummary, Requests,
};
use crate::results::fleet::FleetReport;
use crate::results::old_causes::restore_causes;
use crate::results::result::{Outcome, Process, RssGrowth, StepReport, Verdict};
use crate::spec::TransportKind;
use crate::spec::client::Client;
use crate::spec::info::RunInfo;
use crate::spec::prices::Prices;
use crate::spec::tests::info_of;
use crate::spec::variant::VariedOption;
use crate::spec::workload::Records;

impl Default for Integrity<ProducerEpoch> {
    fn default() -> Self {
        Self {
            streams: Vec::new(),
        }
    }
}

/// The cost of a producer and of a `consumer`'s requests, and of an idle consumer that polls once
/// every `idle_pause`.
pub(crate) fn counted_cost(
    prices: &Prices,
    producer: &ProducerSummary,
    consumer: &Requests,
    idle_pause: Duration,
) -> Cost {
    let seconds = producer.sending_seconds.max(1e-9);
    let traffic = Traffic {
        loads: Loads {
            commits: Load::per_second(&producer.running_requests, seconds)
                + Load::per_second(&producer.checkpoint_requests, seconds),
            finding_commits: Load::per_second(consumer, seconds),
            ..Loads::default()
        },
        messages: producer.committed as f64 / seconds,
        files: Stored {
            bytes: producer.file_bytes as f64 / seconds,
            objects: 0.0,
        },
        ..Traffic::default()
    };
    traffic.cost(prices, None, idle_pause)
}

/// A collapsed rate, whose only planned message was never sent.
pub(crate) fn nothing_measured() -> StepReport {
    let requests = Requests::default();
    let prices = Prices::named("s3-standard").unwrap().unwrap();
    let producer = ProducerSummary {
        planned: 1,
        ..Default::default()
    };
    StepReport {
        rate: "1".parse().unwrap(),
        transport: TransportKind::Delta,
        client: Some(Client::S3mq),
        fleet: None,
        verdict: Verdict {
            outcome: Outcome::Collapsed,
            harness_bound: false,
            reasons: Vec::new(),
        },
        cost: counted_cost(&prices, &producer, &requests, Duration::ZERO),
        bill: None,
        causes: Vec::new(),
        lost_is_incomplete: false,
        fewer_commits: None,
        polling_usd_per_month: None,
        thirds_usd_per_month: None,
        loads: None,
        tentative: false,
        confidence_intervals: Vec::new(),
        round_trips_us: None,
        bandwidth_limit: None,
        client_limit: None,
        latency_shift: None,
        aging: None,
        kafka_batches: None,
        whole_file_factor: None,
        first_due_us: None,
        unsent: 1,
        timeline_start_us: None,
        marks: Vec::new(),
        retention: Vec::new(),
        faults: Vec::new(),
        bench_pause_seconds: 0.0,
        machine_load: None,
        workers: Vec::new(),
        hashing_seconds: None,
        rss_growth: RssGrowth {
            producer: None,
            consumer: None,
        },
        pause_effect: None,
        lost_leases: Vec::new(),
        kafka_limits: Default::default(),
        producer,
        consumer: ConsumerSummary::default(),
        subscriptions: Vec::new(),
        producers: Vec::new(),
        consumers: Vec::new(),
    }
}

/// A sustained rate whose p99 has a confidence interval from `low_ms` to `high_ms`.
pub(crate) fn with_p99(low_ms: u64, p99_ms: u64, high_ms: Option<u64>) -> StepReport {
    let mut latencies = Latencies::default();
    latencies.record(1_000 * p99_ms as i64, 5_000);

    let mut step = nothing_measured();
    step.consumer.percentiles = Percentiles::default().of(&latencies);
    step.consumer.latency = latencies.summary();
    step.verdict.outcome = Outcome::Sustained;
    step.unsent = 0;
    step.confidence_intervals = vec![Bounds {
        percentile: 99.0,
        low_us: 1_000 * low_ms,
        high_us: high_ms.map(|ms| 1_000 * ms),
        needs_seconds: 25.0,
    }];
    step
}

/// A sustained 1 MiB a second for 30 s on MinIO, which costs `usd` a month.
pub(crate) fn costing(usd: f64) -> StepReport {
    let mut step = with_p99(200, 250, Some(300));
    step.rate = "1024".parse().unwrap();
    step.cost = Cost {
        machines_usd_per_month: usd,
        ..Cost::default()
    };
    step.producer.committed = 30 * 1_024;
    step.producer.data_bytes = 30 << 20;
    step.producer.file_bytes = 31 << 20;
    step.producer.sending_seconds = 30.0;
    step.producer.store_server = Some("MinIO".to_owned());
    step
}

/// A sustained rate on two tables of 1,000 and 3,000 messages a second. After its pause, the
/// consumer of the first table received `messages` in `seconds`.
pub(crate) fn paused(messages: u64, seconds: f64, usual_latency_ms: u64) -> StepReport {
    let mut step = nothing_measured();
    step.verdict.outcome = Outcome::Sustained;
    step.consumer.pause = Some(PauseSummary {
        ended_us: 0,
        seconds: 12.0,
        behind_messages: 12_000,
        behind_seconds: 12.0,
        usual_latency_us: usual_latency_ms * 1_000,
        messages,
        messages_per_second: (messages > 0).then_some(messages as f64 / seconds),
        caught_up_seconds: Some(seconds),
        peak_rss_bytes: 0,
    });

    let account = Consumed {
        summary: step.consumer.clone(),
        sample: None,
    };
    step.consumers.push(Process {
        name: String::new(),
        number: 1,
        table: 1,
        account,
    });

    for (table, rate) in [(1, 1e3), (2, 3e3)] {
        let summary = ProducerSummary {
            achieved_rate: Some(rate),
            ..step.producer.clone()
        };
        let account = Produced {
            by: ProducerEpoch {
                producer: 0,
                epoch: Default::default(),
            },
            summary,
            times: None,
        };
        step.producers.push(Process {
            name: String::new(),
            number: table,
            table,
            account,
        });
    }
    step
}

/// The plan of one rate, within the objective of `info`.
pub(crate) fn plan_of(info: &RunInfo, records: Option<&Records>, rate: Rate) -> RatePlan {
    let objective = info.goals.conditions();
    let limits: Vec<_> = objective
        .iter()
        .filter_map(crate::spec::assertion::Assertion::latency_limit)
        .collect();
    Plan::new(info, info.spec.table().unwrap(), records, &[rate], &limits)
        .unwrap()
        .rates
        .remove(0)
}

/// A run with this objective, of messages of 1 KiB that are committed as fast as possible.
pub(crate) fn info_with_objective(objective: &[&str]) -> RunInfo {
    let mut info = info_of("--autocommit-duration-ms auto --message-size 1024");
    info.goals.objective = objective.iter().map(ToString::to_string).collect();
    info
}

pub(crate) fn judged(step: &StepReport, objective: &[&str]) -> Run {
    run_of(step, &info_with_objective(objective))
}

/// Judges a result, which may have its reasons only in words.
fn run_of(step: &StepReport, info: &RunInfo) -> Run {
    let mut step = step.clone();
    restore_causes(&mut step);
    let mut run = Run::just_measured(info, step);
    // Tests give a step on Kafka the description of the store's run.
    if !run.measured.has_store() {
        run.deployment = None;
    }
    run
}

pub(crate) fn sweep_of<'a>(
    name: &str,
    steps: impl IntoIterator<Item = &'a StepReport>,
    info: &RunInfo,
) -> Sweep {
    let mut runs = Vec::new();
    for step in steps {
        runs.push(run_of(step, info));
    }
    let mut sweep = Sweep::new(runs);
    sweep.name = name.to_owned();
    sweep
}

/// Makes two sweeps the variants of a bench on a store and on Kafka, in that order.
pub(crate) fn as_transports(mut sweeps: Vec<Sweep>) -> Vec<Sweep> {
    sweeps[0].variant.options = vec![VariedOption::transport(TransportKind::Delta)];
    sweeps[1].variant.options = vec![VariedOption::transport(TransportKind::Kafka)];
    sweeps
}

/// The answer for sweeps that have no record.
pub(crate) fn answer_of(kind: Kind, sweeps: Vec<Sweep>) -> Answer {
    ResultSet::concluded(kind, sweeps, &[]).answer().unwrap()
}

/// A fleet whose clocks may shift a latency by this much.
pub(crate) fn uncertain_fleet(uncertainty_ms: u64) -> FleetReport {
    FleetReport {
        hosts: Vec::new(),
        requests: Requests::default(),
        uncertainty_us: uncertainty_ms * 1_000,
    }
}

/// Ten commits in each of these `seconds`. `commit_ms` gives their time in each second.
pub(crate) fn commit_history(seconds: u64, commit_ms: impl Fn(u64) -> u64) -> CommitHistory {
    let mut history = CommitHistory::default();
    for second in 0..seconds {
        let mut commit_times = Latencies::default();
        commit_times.record(1_000 * commit_ms(second) as i64, 10);
        history.add_interval(&commit_times, &Latencies::default());
    }
    history
}
