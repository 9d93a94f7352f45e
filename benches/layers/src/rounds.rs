//! The sequence of measurements: round trips, a trial that sizes the flood, the rounds of both
//! jobs, round trips again.

use std::future::pending;
use std::sync::Arc;

use super::clients::Client;
use super::job::{Job, Layer, Outcome};
use super::page::ms;
use super::report::{Report, RoundTripRow, Rounds};
use super::{Args, queue_loop, raw_loop, service, single_calls};
use s3mq::cli::{Failure, say};
use s3mq::units::grouped;
use s3mq_clock::Anchor;
use s3mq_queue::storage::{Store, round_trips};
use s3mq_queue::{Lake, QueueError};

/// How many round trips of each kind are measured, before and after the rounds.
const ROUND_TRIPS: usize = 50;
/// The number of batches with which the trial's flood begins.
const TRIAL_BATCHES: u64 = 8;
/// A trial that lasts this long is enough to measure a layer's speed.
const TRIAL_SECONDS: f64 = 0.5;
/// The factor by which the flood is larger than the measured speed requires.
const MARGIN: f64 = 1.2;
/// How often a round of the flood is tried, each time with more messages, if its runs are too
/// short.
const MAX_TRIES: usize = 5;

/// Measures the layers on `store`, which has passed its preflight.
pub(super) async fn measure(args: &Arc<Args>, store: &Store) -> Result<Report, Failure> {
    let bench = Bench { args, store };
    let mut round_trips = bench.round_trips("before").await?;
    let flood = bench.rounds("flood", bench.trial().await?).await?;
    let paced = bench.rounds("paced", bench.paced()).await?;
    round_trips.extend(bench.round_trips("after").await?);
    Ok(Report::new(args, store, round_trips, &flood, &paced))
}

type Round = Vec<(Layer, Outcome)>;

struct Bench<'a> {
    args: &'a Arc<Args>,
    store: &'a Store,
}

impl Bench<'_> {
    fn say(&self, line: &str) {
        if !self.args.quiet {
            say(line);
        }
    }

    fn job(&self, is_paced: bool, messages: u64) -> Job {
        Job {
            args: self.args.clone(),
            is_paced,
            messages,
            anchor: Anchor::now(),
        }
    }

    /// The number of messages, rounded up to whole batches, of which there are at least
    /// [`TRIAL_BATCHES`].
    fn whole_batches(&self, messages: f64) -> u64 {
        let batch_messages = self.args.batch_messages;
        ((messages / batch_messages as f64).ceil() as u64).max(TRIAL_BATCHES) * batch_messages
    }

    fn paced(&self) -> Job {
        let rate = self.args.rate.per_second();
        let job = self.job(true, 0);
        // The first batch opens the window. The messages after it last for the warm-up and the
        // measured seconds.
        let seconds = self.args.seconds.as_f64() + self.args.warmup().as_secs_f64();
        Job {
            messages: job.batch_messages() + (rate * seconds).ceil() as u64,
            ..job
        }
    }

    /// Returns a flood that lasts long enough even for the fastest layer.
    async fn trial(&self) -> Result<Job, Failure> {
        let least = self.args.seconds.as_f64();
        let mut fastest = 0f64;
        for layer in self.args.layers() {
            let mut job = self.job(false, TRIAL_BATCHES * self.args.batch_messages);
            let outcome = loop {
                let outcome = self.carry(layer, &job).await?;
                if outcome.seconds >= TRIAL_SECONDS.min(least) {
                    break outcome;
                }
                job.messages *= 4;
            };
            fastest = fastest.max(outcome.messages_per_second);
        }
        let job = self.job(false, self.whole_batches(fastest * least * MARGIN));
        let (speed, messages) = (grouped(fastest as u64), grouped(job.messages));
        self.say(&format!(
            "trial: {speed} messages/s at most, so a flood is {messages} messages"
        ));
        Ok(job)
    }

    /// Runs all rounds of a job.
    async fn rounds(&self, name: &str, mut job: Job) -> Result<Rounds, Failure> {
        let mut outcomes: [Vec<Outcome>; Layer::COUNT] = Default::default();
        for round in 0..usize::from(self.args.rounds) {
            for (layer, outcome) in self.long_round(name, round, &mut job).await? {
                outcomes[layer as usize].push(outcome);
            }
        }
        Ok(Rounds { job, outcomes })
    }

    /// Runs a round, again with a larger flood if a run was too short. Later rounds keep that size.
    async fn long_round(&self, name: &str, round: usize, job: &mut Job) -> Result<Round, Failure> {
        let least = self.args.seconds.as_f64();
        for _ in 0..MAX_TRIES {
            let runs = self.round(name, round, job).await?;
            let shortest = runs
                .iter()
                .map(|(_, run)| run.seconds)
                .fold(f64::INFINITY, f64::min);
            if job.is_paced || shortest >= least {
                return Ok(runs);
            }
            self.say(&format!(
                "a run lasted {shortest:.2} s only; once more with a larger flood"
            ));
            job.messages = self.whole_batches(job.messages as f64 * least / shortest * MARGIN);
        }
        Err(Failure::runtime(format!(
            "a run was shorter than {least} s, however large it was made: the store gets faster meanwhile; try again \
             when it is at rest"
        )))
    }

    /// Runs each layer once. Each round begins with the next layer.
    async fn round(&self, name: &str, round: usize, job: &Job) -> Result<Round, Failure> {
        let (layers, mut runs) = (self.args.layers(), Vec::new());
        for &layer in layers.iter().cycle().skip(round).take(layers.len()) {
            let outcome = self.carry(layer, job).await?;
            if layer.has_figures() {
                self.say(&format!(
                    "{name}, round {}: {}, {}",
                    round + 1,
                    layer.name(),
                    in_words(&outcome)
                ));
            }
            runs.push((layer, outcome));
        }
        Ok(runs)
    }

    /// Runs a layer once, in a directory that has nothing but the marker before and is empty
    /// afterwards.
    async fn carry(&self, layer: Layer, job: &Job) -> Result<Outcome, Failure> {
        self.refuse_too_large(job)?;
        let prefix = self.args.prefix.child(layer.name());
        let lake = Lake::new(self.store, prefix.clone())?;
        if let Some(foreign) = s3mq_queue::empty_directory(&lake).await? {
            return Err(QueueError::Foreign {
                place: lake.describe(),
                foreign,
            }
            .into());
        }
        s3mq_queue::mark_directory(&lake).await?;
        let job = Job {
            anchor: Anchor::now(),
            ..job.clone()
        };
        let outcome = match layer {
            Layer::RawSdk | Layer::Raw => {
                raw_loop::run(
                    Client {
                        store: self.store.clone(),
                        prefix,
                        layer,
                    },
                    job,
                )
                .await
            }
            Layer::Queue | Layer::Exclusive | Layer::KeyShared => {
                queue_loop::run(lake.clone(), job, layer).await
            }
            Layer::Service => service::run(lake.clone(), job).await,
            Layer::SingleCalls => single_calls::run(lake.clone(), job).await,
        };
        let outcome = outcome.map_err(|Failure { exit, message }| Failure {
            exit,
            message: format!("the layer {} failed: {message}", layer.name()),
        })?;
        s3mq_queue::empty_directory(&lake).await?;
        Ok(outcome)
    }

    /// Refuses a job that would take more than half of the memory in the embedded store.
    fn refuse_too_large(&self, job: &Job) -> Result<(), Failure> {
        // The bytes that a batch's Parquet file adds to each message, measured with messages of 17
        // bytes.
        const OVERHEAD_BYTES: u64 = 5;
        let bytes = job.messages * (job.message_bytes() as u64 + OVERHEAD_BYTES);
        match s3mq_limits::memory_bytes().map(|memory| memory / 2) {
            Some(max_bytes) if self.args.is_embedded() && bytes > max_bytes => {
                Err(Failure::usage(format!(
                    "a flood would put {} MB into the embedded store, which may have {} MB; lower --seconds",
                    grouped(bytes >> 20),
                    grouped(max_bytes >> 20)
                )))
            }
            _ => Ok(()),
        }
    }

    /// Measures the store's own round trips, with bodies as large as the batches of both jobs.
    async fn round_trips(&self, when: &str) -> Result<Vec<RoundTripRow>, Failure> {
        let mut rows = Vec::new();
        for is_paced in [true, false] {
            let body_bytes = self.job(is_paced, 0).batch_bytes();
            let trips = round_trips(
                self.store,
                &self.args.prefix,
                ROUND_TRIPS,
                body_bytes,
                pending(),
            )
            .await?;
            // Leave out LIST, which a consumer sends only if no commits come.
            let trips = trips
                .into_iter()
                .flatten()
                .filter(|trip| trip.request != "LIST");
            rows.extend(trips.map(|trip| RoundTripRow {
                when: when.to_owned(),
                body_bytes,
                request: trip.request.to_owned(),
                count: trip.sorted_us.len(),
                p50_us: trip.percentile_us(50.0),
                p99_us: trip.percentile_us(99.0),
            }));
        }
        Ok(rows)
    }
}

fn in_words(outcome: &Outcome) -> String {
    match &outcome.latency {
        Some(latency) => format!(
            "p50 {} ms, p99 {} ms",
            ms(latency.p50_us),
            ms(latency.p99_us)
        ),
        None => {
            let speed = grouped(outcome.messages_per_second as u64);
            format!("{speed} messages/s for {:.1} s", outcome.seconds)
        }
    }
}
