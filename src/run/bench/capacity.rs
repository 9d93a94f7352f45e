//! Runs the rates that a [`Search`] asks for, to find the highest that meets the objective.

use std::path::Path;

use tokio::time::Instant;

use super::earlier::{check_sweep, refuse_foreign};
use super::{Beginning, BenchError, Config, Session, duration};
use crate::base::exit::Failure;
use crate::base::units::{Rate, Seconds};
use crate::console::terminal::eprint_warning;
use crate::judge::{Found, Search, objective_in_words};
use crate::results::Attempt;
use crate::results::files::PartialFile;
use crate::results::files::ownership::SEARCH;
use crate::spec::assertion::Assertion;
use crate::spec::duration_flag;
use crate::spec::{GivenTiming, RunSpec, TransportKind};

/// A confirmation run lasts this many times as long as a trial run.
const CONFIRMATION_FACTOR: f64 = 3.0;
/// The first rate that is tried, in messages a second.
const FIRST_RATE: f64 = 1_000.0;

/// The bounds of a search.
pub(crate) struct Capacity {
    /// The rate that the search begins with.
    pub(crate) first: Rate,
    /// The highest rate that may be tried.
    max: Rate,
    /// The duration of a run that tries a rate.
    short: Seconds,
    /// The duration of a run that confirms a rate.
    long: Seconds,
    /// How long the whole search may take.
    max_time: Seconds,
}

impl Capacity {
    /// Derives the bounds of the search. The callback `max_rate` returns the highest rate allowed
    /// for a run of a given duration, if there is such a rate.
    pub(crate) fn new(
        spec: &RunSpec,
        max_seconds: Seconds,
        max_rate: impl FnOnce(Seconds) -> Option<Rate>,
    ) -> Result<Self, Failure> {
        let short = spec.timing.duration;
        let long =
            Seconds::try_from(short.as_f64() * CONFIRMATION_FACTOR).map_err(Failure::usage)?;
        if max_seconds < short {
            return Err(Failure::usage(format!(
                "--max-seconds {max_seconds} is too short for even one run of --duration {short}; \
                 raise it"
            )));
        }
        let max = max_rate(long).unwrap_or(Rate::MAX);
        let first = Rate::try_from(FIRST_RATE).map_err(Failure::usage)?.min(max);
        Ok(Self {
            first,
            max,
            short,
            long,
            max_time: max_seconds,
        })
    }

    /// Refuses a latency objective that no rate can meet, because waiting for the next commit
    /// already exceeds it.
    pub(crate) fn check(objective: &[Assertion], spec: &RunSpec) -> Result<(), Failure> {
        let interval = spec.batch_interval();
        let Some(limit) = objective
            .iter()
            .find(|assertion| assertion.is_below_commit_wait(interval))
        else {
            return Ok(());
        };
        Err(Failure::usage(format!(
            "'{limit}' (--slo, --assert): a message may wait {} ms for its commit alone; give a \
             shorter --commit-interval",
            interval.as_millis()
        )))
    }

    /// Searches the capacity of one transport after the other, and passes each to `on_found`.
    pub(crate) async fn run(
        &self,
        session: &mut Session,
        objective: &[Assertion],
        on_found: impl Fn(TransportKind, Found),
    ) -> Result<(), Failure> {
        let mut sweeps = Vec::new();
        for variant in &session.variants {
            let mut sweep = variant.in_directory(&variant.info.origin.variant.directory());
            // No rate is planned, since the search chooses each from the results so far.
            sweep.rates.clear();
            refuse_foreign([sweep.output.output_dir.join(SEARCH)])?;
            sweeps.push(sweep);
        }
        session.prepare(&sweeps, Beginning::New).await?;

        for sweep in &sweeps {
            session.console.note(&format!(
                "looking for the highest rate that is {}",
                objective_in_words(objective)
            ));
            if let Some(found) = self.search(session, sweep, objective).await? {
                on_found(sweep.info.spec.transport(), found);
            }
        }
        Ok(())
    }

    /// Warns that the search stops because a run at `rate` would have too few messages. Suggests a
    /// longer duration, and a proportionally longer time limit for the search.
    fn warn_of_too_few_messages(&self, objective: &[Assertion], rate: Rate, spec: &RunSpec) {
        let mut warning = format!(
            "the search stops, since a run at {} messages/s would have too few messages",
            rate.grouped()
        );
        if let Some(needed) = duration::needed_duration(objective, &[rate], spec) {
            let scaled_seconds = self.max_time.as_f64() * needed.as_f64() / self.short.as_f64();
            let max_seconds = scaled_seconds.min(Seconds::MAX.as_f64());
            let flag = duration_flag(needed.as_f64());
            warning += &format!("; give {flag} --max-seconds {max_seconds:.0}");
        }
        eprint_warning(&warning);
    }

    /// Runs rates until the search is over or has to stop. Returns `None` if no rate meets the
    /// objective, or a rate is lossy.
    async fn search(
        &self,
        session: &mut Session,
        sweep: &Config,
        objective: &[Assertion],
    ) -> Result<Option<Found>, Failure> {
        let mut search = Search::new(self.first, self.max);
        let mut attempts = Vec::new();
        let deadline = Instant::now() + self.max_time.as_duration();
        while let Some(probe) = search.next() {
            let rate = probe.rate;
            let length = if probe.is_long { self.long } else { self.short };
            let spec = &sweep.info.spec;
            if duration::check("--slo", objective, &[rate], spec).is_err() {
                self.warn_of_too_few_messages(objective, rate, spec);
                break;
            }
            if Instant::now() + length.as_duration() > deadline {
                if Search::replay(&attempts).is_none() {
                    warn_that_time_is_up(rate);
                }
                break;
            }

            let timing = GivenTiming {
                duration: length,
                ..session.given_timing
            };
            let mut config = sweep.retimed(timing)?;
            config.rates = vec![rate];
            check_sweep(&config)?;
            session.check_topics(&config).await?;
            let run = &session.run(&config, rate).await?;

            let why_unmet = run.assessment.why_unmet();
            if let Some(reason) = &why_unmet {
                session.console.note(&format!("rate {rate}: {reason}"));
            }
            search.record(probe, why_unmet.is_none());
            attempts.push(Attempt::new(run, length.as_f64()));
            write_attempts(&config.output.output_dir, &attempts).map_err(BenchError::Results)?;

            // A lossy rate ends the search, because a lower rate would not make up for the loss.
            if run.measured.is_lossy() {
                return Ok(None);
            }
        }
        Ok(Search::replay(&attempts))
    }
}

fn warn_that_time_is_up(next_rate: Rate) {
    eprint_warning(&format!(
        "the search stops before {} messages/s, since its time is up; raise --max-seconds",
        next_rate.grouped()
    ));
}

/// Writes the CSV file that lists the runs of the search so far.
fn write_attempts(output_dir: &Path, attempts: &[Attempt]) -> std::io::Result<()> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for attempt in attempts {
        writer.serialize(attempt)?;
    }
    let text = writer.into_inner().map_err(|error| error.into_error())?;
    PartialFile::write_whole(&output_dir.join(SEARCH), &text)
}
