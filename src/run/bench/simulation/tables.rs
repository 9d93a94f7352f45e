//! One rate over Delta tables on the embedded store, on a paused clock. A request takes no time,
//! unless a fault rule delays it.

use std::sync::Mutex;

use crate::results::files::rate_json;
use s3mq_queue::storage;
use s3mq_server::Server;
use s3mq_testkit::{S3, run_seeded, set_round_trip};
use serde_json::Value;

use super::*;
use crate::base::units::Seconds;
use crate::cost::Saving;
use crate::judge::Run;
use crate::transport::delta::{Table, Tables, connect_store};

pub(super) struct Bench {
    pub(super) rate: Rate,
    pub(super) info: RunInfo,
    pub(super) payload_path: Option<PathBuf>,
    store: S3,
    seed: u64,
}

impl Bench {
    pub(super) fn at(rate: u32, flags: &str) -> Self {
        // Checkpoints are off, because they need a child process.
        let info = info_of(&format!("--checkpoint-interval 0 {flags}"));
        let rate = rate.to_string().parse().unwrap();
        Self {
            rate,
            info,
            payload_path: None,
            store: S3::default(),
            seed: 0,
        }
    }

    /// Seeds the world, and with it the random draws of the fault rules.
    pub(super) fn seeded(self, seed: usize) -> Self {
        Self {
            seed: seed as u64,
            ..self
        }
    }

    /// Adds a fault rule. Its times count from about 50 ms before the first message is due.
    pub(super) fn rule(self, rule: &str) -> Self {
        Self {
            store: self.store.rule(rule),
            ..self
        }
    }

    /// Delays the requests that match, once the tables are open.
    pub(super) fn delaying(self, method: &str, key: &str, ms: u32) -> Self {
        self.rule(&format!(
            "method = '{method}'\nkey = '{key}'\nafter = 0.04\naction = 'delay'\ndelay_ms = {ms}"
        ))
    }

    pub(super) fn drain_seconds(mut self, seconds: u32) -> Self {
        self.info.deadlines.drain_timeout_seconds = Seconds::whole(seconds);
        self
    }

    pub(super) fn unhedged(mut self) -> Self {
        self.info.spec.queue_mut().unwrap().hedging = false;
        self
    }

    /// Runs the bench to its end, which it must reach.
    pub(super) fn run(&self) -> Finished {
        let SweepEnd {
            steps,
            error,
            failures,
        } = run_seeded(self.seed, self.sweep());
        assert!(error.is_empty(), "{error}: {failures:?}");
        let file: Value = serde_json::from_slice(&rate_json(&self.info, &steps[0])).unwrap();
        let run = Run::just_measured(&self.info, steps[0].clone());
        Finished {
            result: file["result"].clone(),
            summary: report::summary_json(&run).into(),
            step: steps[0].clone(),
            savings: run.savings(),
            text: findings_text(&self.info, &steps),
        }
    }

    /// Runs the bench until all roles have ended. Returns the roles that failed.
    pub(super) fn failures(&self) -> Vec<Failed> {
        run_seeded(self.seed, self.sweep()).failures
    }

    /// Starts the store.
    pub(super) async fn serve(&self) -> (Server, storage::Config) {
        set_round_trip(Duration::ZERO);
        let server = self.store.start().await;
        let keys = server.credentials();
        let timeouts = self.info.deadlines.requests;
        let store = storage::Config::of_server(
            &server.endpoint(),
            "s3mq",
            &keys.access_key,
            &keys.secret_key,
        );
        let store = store.unwrap().with_timeouts(
            timeouts.request_timeout_seconds.as_duration(),
            timeouts.retry_timeout_seconds.as_duration(),
            timeouts.stall_timeout_seconds.as_duration(),
        );
        (server, store)
    }

    async fn sweep(&self) -> SweepEnd {
        let (server, store) = self.serve().await;
        let tables = Tables::new(
            connect_store(store.clone()).await.unwrap(),
            "t".parse().unwrap(),
            Some(server),
        );

        let began = Instant::now();
        let failures = Arc::new(Mutex::new(Vec::new()));
        let launcher =
            Fake(|actor: Actor| play_role(actor, store.clone(), began, failures.clone()));

        let directory = tempfile::tempdir().unwrap();
        let mut config = Config {
            rates: vec![self.rate],
            info: self.info.clone(),
            payload_path: self.payload_path.clone(),
            ..config_of("", directory.path())
        };
        // Some rules leave a store on which no table can be emptied.
        config.output.keep_data = true;
        let SweepOutcome { steps, error } =
            run_sweep(&config, &tables, &launcher, &CancellationToken::new()).await;
        let failures = std::mem::take(&mut *failures.lock().unwrap());
        SweepEnd {
            steps,
            error,
            failures,
        }
    }
}

/// Runs a role on its table. If the role fails, it is added to `failures`.
async fn play_role(
    actor: Actor,
    config: storage::Config,
    began: Instant,
    failures: Arc<Mutex<Vec<Failed>>>,
) {
    let kind = actor.role.kind;
    let path = actor.role.topic.parse().unwrap();
    let store = connect_store(config)
        .await
        .unwrap()
        .with_hedging(actor.role.spec.hedges());
    let table = Table::new(&store, &path, Vec::new()).unwrap();

    // The connection stays open for a while after a failure, because the bench would end the other
    // roles as soon as it noticed.
    let _connection = actor.connection();
    if let Err(failure) = Box::pin(actor.play_on(&table)).await {
        let seconds = began.elapsed().as_secs_f64();
        failures.lock().unwrap().push(Failed {
            kind,
            seconds,
            message: failure.message,
        });
        sleep(Duration::from_secs(5)).await;
    }
}

/// How a simulated sweep has ended.
struct SweepEnd {
    steps: Vec<StepReport>,
    /// The error of the sweep, which is empty after a success.
    error: String,
    failures: Vec<Failed>,
}

#[derive(Debug)]
pub(super) struct Failed {
    pub(super) kind: Kind,
    /// When the role failed, in seconds since the start of the store.
    pub(super) seconds: f64,
    pub(super) message: String,
}

/// A rate as users see it.
pub(super) struct Finished {
    /// The `result` object of the rate's JSON file.
    pub(super) result: Value,
    /// The rate's line of `--json`.
    pub(super) summary: Value,
    pub(super) step: StepReport,
    pub(super) savings: Vec<Saving>,
    text: String,
}

impl Finished {
    /// The number at this JSON pointer of the result.
    #[track_caller]
    pub(super) fn number(&self, pointer: &str) -> f64 {
        let Some(number) = self.result.pointer(pointer).and_then(Value::as_f64) else {
            panic!("no number at {pointer} of {}", self.result)
        };
        number
    }

    #[track_caller]
    pub(super) fn has(&self, pointer: &str, range: std::ops::RangeInclusive<f64>) {
        let number = self.number(pointer);
        assert!(
            range.contains(&number),
            "{pointer} is {number}, not {range:?}\n{}",
            self.text
        );
    }

    /// Checks that the number at `pointer` differs from `expected` by at most the share
    /// `tolerance`.
    #[track_caller]
    pub(super) fn has_about(&self, pointer: &str, expected: f64, tolerance: f64) {
        let least = (1.0 - tolerance) * expected;
        let most = (1.0 + tolerance) * expected;
        self.has(pointer, least..=most);
    }

    #[track_caller]
    pub(super) fn says(&self, words: &str) {
        assert!(
            self.text.contains(words),
            "`{words}` is not in\n{}",
            self.text
        );
    }

    #[track_caller]
    pub(super) fn is(&self, outcome: &str) {
        assert_eq!(
            self.result["verdict"]["outcome"], outcome,
            "{}",
            self.result["verdict"]
        );
    }

    /// Checks that each message came once and in order.
    #[track_caller]
    pub(super) fn received(&self, messages: u64) {
        assert_eq!(self.result["consumer"]["received"], messages);
        for stream in self.result["consumer"]["integrity"]["streams"]
            .as_array()
            .unwrap()
        {
            for wrong in ["lost", "duplicated", "out_of_order", "beyond_end"] {
                assert_eq!(stream[wrong], 0, "{stream}");
            }
        }
    }
}
