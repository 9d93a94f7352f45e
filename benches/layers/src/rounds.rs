//! Runs the measurements in this order: the store's round trips, a trial that chooses the size of
//! the flood, the rounds of the flood and of the paced job, and the round trips again.

use std::future::pending;
use std::sync::Arc;

use super::args::Args;
use super::clients::{Client, Library};
use super::job::{Job, Layer, Load, Outcome};
use super::report::{Report, RoundTripRow, Rounds};
use super::{queue_loop, raw_loop, service, single_calls};
use s3mq::cli::{Failure, say};
use s3mq::layers::grouped;
use s3mq_clock::Anchor;
use s3mq_queue::admin::s3::measure_round_trips;
use s3mq_queue::storage::{LakePath, Store, Trip};
use s3mq_queue::{Error, Queue};

/// How many round trips of each kind are measured, before and after the rounds.
const ROUND_TRIPS: usize = 50;
/// The number of batches with which the trial's flood begins.
const TRIAL_BATCHES: u64 = 8;
/// A trial that lasts this long is enough to measure a layer's speed.
const TRIAL_SECONDS: f64 = 0.5;
/// The safety factor on a flood's number of messages, so that a run lasts at least `--seconds` even
/// if it is faster than estimated.
const MARGIN: f64 = 1.2;
/// The maximum number of attempts at a round of the flood. A round is repeated with more messages
/// if one of its runs was too short.
const MAX_TRIES: usize = 5;

/// Measures the layers on `store`, which has passed its preflight.
pub(super) async fn measure(args: &Arc<Args>, store: &Store) -> Result<Report, Failure> {
    let bench = Bench { args, store };
    let mut round_trips = bench.round_trips("before").await?;
    let flood_job = bench.flood_job().await?;
    let flood = bench.rounds(flood_job).await?;
    let paced = bench.rounds(bench.paced_job()).await?;
    round_trips.extend(bench.round_trips("after").await?);
    Ok(Report::new(args, store, round_trips, &flood, &paced))
}

/// The requests whose round trips are measured.
const TRIPS: [Trip; 5] = [
    Trip::Put,
    Trip::ConditionalPut,
    Trip::Get,
    Trip::AbsentGet,
    Trip::List,
];

/// The result of one layer in one round.
struct Run {
    layer: Layer,
    outcome: Outcome,
}

struct Bench<'a> {
    args: &'a Arc<Args>,
    store: &'a Store,
}

impl Bench<'_> {
    fn print_progress(&self, line: &str) {
        if !self.args.quiet {
            say(line);
        }
    }

    fn job(&self, load: Load, messages: u64) -> Job {
        Job {
            args: self.args.clone(),
            load,
            messages,
            anchor: Anchor::now(),
        }
    }

    /// Rounds a number of messages up to whole batches, and to at least [`TRIAL_BATCHES`] batches.
    fn whole_batches(&self, messages: f64) -> u64 {
        let batch_messages = self.args.batch_messages;
        ((messages / batch_messages as f64).ceil() as u64).max(TRIAL_BATCHES) * batch_messages
    }

    /// Returns a paced job that lasts for `--seconds` after its warm-up.
    fn paced_job(&self) -> Job {
        let rate = self.args.rate.per_second();
        let job = self.job(Load::Paced, 0);
        // The job has one extra batch, because measuring only begins when the first batch arrives.
        // The remaining messages last for the warm-up and the measured seconds.
        let seconds = self.args.seconds.as_f64() + self.args.warmup().as_secs_f64();
        Job {
            messages: job.batch_messages() + (rate * seconds).ceil() as u64,
            ..job
        }
    }

    /// Returns a flood that lasts long enough even for the fastest layer.
    async fn flood_job(&self) -> Result<Job, Failure> {
        let mut max_speed = 0f64;
        for layer in self.args.layers() {
            max_speed = max_speed.max(self.trial_speed(layer).await?);
        }
        let needed_messages = max_speed * self.args.seconds.as_f64() * MARGIN;
        let job = self.job(Load::Flood, self.whole_batches(needed_messages));

        let speed = grouped(max_speed as u64);
        let messages = grouped(job.messages);
        self.print_progress(&format!(
            "trial: {speed} messages/s at most, so a flood is {messages} messages"
        ));
        Ok(job)
    }

    /// Measures a layer's messages a second, with ever larger floods until one lasts long enough.
    async fn trial_speed(&self, layer: Layer) -> Result<f64, Failure> {
        let min_seconds = TRIAL_SECONDS.min(self.args.seconds.as_f64());
        let mut job = self.job(Load::Flood, TRIAL_BATCHES * self.args.batch_messages);
        loop {
            let outcome = self.run_layer(layer, &job).await?;
            if outcome.seconds >= min_seconds {
                return Ok(outcome.messages_per_second);
            }
            job.messages *= 4;
        }
    }

    /// Runs all rounds of a job.
    async fn rounds(&self, mut job: Job) -> Result<Rounds, Failure> {
        let mut outcomes: [Vec<Outcome>; Layer::COUNT] = Default::default();
        for round in 0..usize::from(self.args.rounds) {
            for Run { layer, outcome } in self.long_enough_round(round, &mut job).await? {
                outcomes[layer as usize].push(outcome);
            }
        }
        Ok(Rounds { job, outcomes })
    }

    /// Runs a round. If a layer finishes a flood in less than `--seconds`, raises `job.messages`
    /// and repeats the round. Later rounds keep the larger size.
    async fn long_enough_round(&self, round: usize, job: &mut Job) -> Result<Vec<Run>, Failure> {
        let min_seconds = self.args.seconds.as_f64();
        for _ in 0..MAX_TRIES {
            let runs = self.round(round, job).await?;
            let shortest = runs
                .iter()
                .map(|run| run.outcome.seconds)
                .fold(f64::INFINITY, f64::min);
            if job.is_paced() || shortest >= min_seconds {
                return Ok(runs);
            }
            self.print_progress(&format!(
                "a run lasted {shortest:.2} s only; once more with a larger flood"
            ));
            job.messages =
                self.whole_batches(job.messages as f64 * min_seconds / shortest * MARGIN);
        }
        Err(Failure::runtime(format!(
            "a run was shorter than {min_seconds} s, however large it was made: \
             the store gets faster meanwhile; try again when it is at rest"
        )))
    }

    /// Runs each layer once. The order rotates by one layer each round.
    async fn round(&self, round: usize, job: &Job) -> Result<Vec<Run>, Failure> {
        let layers = self.args.layers();
        let mut runs = Vec::new();
        for &layer in layers.iter().cycle().skip(round).take(layers.len()) {
            let outcome = self.run_layer(layer, job).await?;
            if layer.has_figures() {
                self.print_progress(&format!(
                    "{}, round {}: {}, {}",
                    job.load.name(),
                    round + 1,
                    layer.name(),
                    describe_outcome(&outcome)
                ));
            }
            runs.push(Run { layer, outcome });
        }
        Ok(runs)
    }

    /// Runs a layer once. The layer's directory is emptied and marked as ours before the run, and
    /// is emptied again after a run that succeeds.
    async fn run_layer(&self, layer: Layer, job: &Job) -> Result<Outcome, Failure> {
        self.refuse_too_large(job)?;
        let prefix = self.args.prefix.child(layer.name());
        let queue = Queue::at(self.store, prefix.clone())?;
        if let Some(foreign) = queue.empty_directory().await? {
            return Err(Error::foreign_objects(queue.url(), foreign).into());
        }
        queue.mark_directory().await?;

        let job = Job {
            anchor: Anchor::now(),
            ..job.clone()
        };
        let outcome = match layer {
            Layer::RawSdk => raw_loop::run(self.client(layer, Library::AwsSdk), job).await,
            Layer::Raw => raw_loop::run(self.client(layer, Library::ObjectStore), job).await,
            Layer::Queue | Layer::Exclusive | Layer::KeyShared => {
                queue_loop::run(&queue, job, layer).await
            }
            Layer::Service => {
                let path = LakePath {
                    bucket: None,
                    prefix,
                };
                service::run(self.store, path, job).await
            }
            Layer::SingleCalls => single_calls::run(&queue, job).await,
        };
        let outcome = outcome.map_err(|Failure { exit, message }| Failure {
            exit,
            message: format!("the layer {} failed: {message}", layer.name()),
        })?;

        queue.empty_directory().await?;
        Ok(outcome)
    }

    /// A client for plain requests in the layer's directory.
    fn client(&self, layer: Layer, library: Library) -> Client {
        Client {
            store: self.store.clone(),
            prefix: self.args.prefix.child(layer.name()),
            library,
        }
    }

    /// Refuses a job whose messages would make the embedded store use more than half of the
    /// available memory.
    fn refuse_too_large(&self, job: &Job) -> Result<(), Failure> {
        // The bytes that a batch's Parquet file adds to each message, measured with messages of 17
        // bytes.
        const OVERHEAD_BYTES: u64 = 5;
        let bytes = job.messages * (job.message_bytes() as u64 + OVERHEAD_BYTES);
        let Some(memory_bytes) = s3mq_limits::memory_bytes() else {
            return Ok(());
        };
        let max_bytes = memory_bytes / 2;
        if self.args.is_embedded() && bytes > max_bytes {
            return Err(Failure::usage(format!(
                "a flood would put {} MB into the embedded store, which may have {} MB; \
                 lower --seconds",
                grouped(bytes >> 20),
                grouped(max_bytes >> 20)
            )));
        }
        Ok(())
    }

    /// Measures the store's own round trips, with bodies as large as the batches of both jobs.
    async fn round_trips(&self, when: &str) -> Result<Vec<RoundTripRow>, Failure> {
        let mut rows = Vec::new();
        for load in [Load::Paced, Load::Flood] {
            let body_bytes = self.job(load, 0).batch_bytes();
            let trips = measure_round_trips(
                &TRIPS,
                self.store,
                &self.args.prefix,
                ROUND_TRIPS,
                body_bytes,
                pending(),
            )
            .await?;
            for trip in trips.into_iter().flatten() {
                // LIST is left out, since a consumer sends it only if no commits come.
                if trip.request == "LIST" {
                    continue;
                }
                rows.push(RoundTripRow {
                    when: when.to_owned(),
                    body_bytes,
                    request: trip.request.to_owned(),
                    count: trip.sorted_us.len(),
                    p50_us: trip.percentile_us(50.0),
                    p99_us: trip.percentile_us(99.0),
                });
            }
        }
        Ok(rows)
    }
}

/// Formats microseconds as milliseconds.
fn ms(us: u64) -> String {
    format!("{:.2}", us as f64 / 1e3)
}

/// The main figures of a run, for its line of progress.
fn describe_outcome(outcome: &Outcome) -> String {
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
