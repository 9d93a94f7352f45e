//! Invented benches of 10,000 messages of 100 bytes a second, against `--slo 'p99<1s'`.

use std::path::{Path, PathBuf};

use crate::base::exit::Failure;
use crate::base::system::machine::MachineLoad;
use crate::fixtures::{costing, with_p99};
use crate::judge::ResultSet;
use crate::report::answer::Answer;
use crate::results::RunResult;
use crate::results::experiment::Experiment;
use crate::results::record::{Ending, Record, RunRecord, RunState, SweepRecord};
use crate::results::result::StepReport;
use crate::results::sweep::StoredSweep;
use crate::spec::TransportKind;
use crate::spec::client::Client;
use crate::spec::info::RunInfo;
use crate::spec::kafka::KafkaInfo;
use crate::spec::options::CommitInterval;
use crate::spec::store::StoreKind;
use crate::spec::tests::{info_of, put_on_kafka};
use crate::spec::variant::{VariedOption, distinct};

const OBJECTIVE: [&str; 2] = ["sustained", "p99<1s"];

#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    /// `None` for Kafka.
    pub(super) client: Option<Client>,
    pub(super) interval_ms: u64,
    pub(super) p99_ms: u64,
    /// The bill of a store.
    pub(super) usd: f64,
    pub(super) load: Option<MachineLoad>,
}

pub(super) const OURS: Candidate = Candidate {
    client: Some(Client::S3mq),
    interval_ms: 200,
    p99_ms: 400,
    usd: 100.0,
    load: None,
};
pub(super) const LIBRARY: Candidate = Candidate {
    client: Some(Client::Deltalake),
    p99_ms: 700,
    usd: 200.0,
    ..OURS
};
pub(super) const KAFKA: Candidate = Candidate {
    client: None,
    p99_ms: 10,
    ..OURS
};

#[derive(Clone, Debug)]
pub(super) struct Bench {
    /// The further options of the topic.
    pub(super) flags: String,
    pub(super) store: StoreKind,
    pub(super) broker_usd: Option<f64>,
    pub(super) candidates: Vec<Candidate>,
}

impl Bench {
    pub(super) fn answer(&self) -> Answer {
        ResultSet::of(&self.experiment()).answer().unwrap()
    }

    pub(super) fn outcome(&self) -> Result<(), Failure> {
        let experiment = self.experiment();
        ResultSet::of(&experiment).outcome(&experiment)
    }

    pub(super) fn experiment(&self) -> Experiment {
        let mut record = Record {
            objective: OBJECTIVE.map(str::to_owned).into(),
            ending: Some(Ending::Finished),
            ..Record::default()
        };
        let mut sweeps = Vec::new();
        for &candidate in &self.candidates {
            let run = RunResult {
                info: self.info(candidate),
                result: self.step(candidate),
                missing: Default::default(),
                // A chart reads the histograms beside this file.
                file: Path::new(env!("CARGO_MANIFEST_DIR"))
                    .join("tests/results/reference/delta/10000.json"),
            };
            let variant = run.info.origin.variant.clone();
            let planned = SweepRecord {
                directory: variant.directory(),
                variant,
                repetition: None,
                runs: vec![RunRecord {
                    rate: run.result.rate,
                    state: RunState::Finished,
                    error: None,
                    loss: None,
                }],
            };
            sweeps.push(StoredSweep {
                directory: planned.path_in(Path::new("results")),
                rates: vec![run.clone()],
                finished: vec![run],
                has_interrupted_run: false,
                attempts: Vec::new(),
                notes: Vec::new(),
            });
            record.sweeps.push(planned);
        }
        Experiment {
            directory: PathBuf::from("results"),
            record,
            sweeps,
            is_outdated: false,
            damage: Vec::new(),
            notes: Vec::new(),
        }
    }

    pub(super) fn info(&self, candidate: Candidate) -> RunInfo {
        let mut info = info_of(&format!(
            "--message-size 100 --autocommit-duration-ms {} --client {} {}",
            candidate.interval_ms,
            candidate.client.unwrap_or_default(),
            self.flags
        ));
        info.environment.store_traits.kind = self.store;
        info.price_basis.priced_store = Some(StoreKind::Aws);
        info.price_basis.region = Some("us-east-1".to_owned());
        info.pricing.broker_usd_per_month = self.broker_usd;

        let Some(client) = candidate.client else {
            let cluster = KafkaInfo {
                replication_factor: 1,
                durability: "one replica without fsync".to_owned(),
                ..KafkaInfo::default()
            };
            put_on_kafka(&mut info, cluster);
            info.origin.variant.options = vec![VariedOption::transport(TransportKind::Kafka)];
            return info;
        };
        let options = &mut info.origin.variant.options;
        options.push(VariedOption::client(client));
        let intervals = distinct(self.candidates.iter().map(|other| other.interval_ms));
        if intervals.len() > 1 {
            options.push(VariedOption::interval(CommitInterval::Ms(
                candidate.interval_ms,
            )));
        }
        info
    }

    fn step(&self, candidate: Candidate) -> StepReport {
        let p99_ms = candidate.p99_ms;
        let latencies = with_p99(p99_ms * 9 / 10, p99_ms, Some(p99_ms * 11 / 10));
        let mut step = StepReport {
            rate: "10000".parse().unwrap(),
            consumer: latencies.consumer,
            confidence_intervals: latencies.confidence_intervals,
            client: candidate.client,
            machine_load: candidate.load,
            ..costing(candidate.usd)
        };
        if candidate.client.is_none() {
            step.transport = TransportKind::Kafka;
        }
        step
    }
}
