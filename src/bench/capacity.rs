//! Runs the rates that a [`Search`] asks for, to find the highest that meets the objective.

use std::path::Path;

use tokio::time::Instant;

use super::duration::{check, flag, needed};
use super::earlier::{check_sweep, refuse_foreign};
use super::runs::refuse_lossy;
use super::{BenchError, Config, PreviousResults, Session};
use crate::analysis::{Assertion, Attempt, Found, RunContext, Search, in_words, unmet};
use crate::exit::{Exit, Failure};
use crate::model::config::RunArgs;
use crate::model::result::{StepReport, TransportKind};
use crate::model::units::{Rate, Seconds};
use crate::output::PartialFile;
use crate::output::console::warn;

/// A run that confirms a rate is this many times as long as the others.
const CONFIRMATION: f64 = 3.0;
/// The first rate that is tried, in messages a second.
const FIRST: f64 = 1_000.0;

/// The bounds of a search.
pub(crate) struct Capacity {
    pub(crate) first: Rate,
    max: Rate,
    short: Seconds,
    long: Seconds,
    max_time: Seconds,
}

impl Capacity {
    /// `max_rate` returns the highest rate that may run for the given time, if there is one.
    pub(crate) fn new(
        run: &RunArgs,
        max_seconds: Seconds,
        max_rate: impl FnOnce(Seconds) -> Option<Rate>,
    ) -> Result<Self, Failure> {
        let short = run.seconds_to_stream;
        let long = Seconds::try_from(short.as_f64() * CONFIRMATION).map_err(Failure::usage)?;
        if max_seconds < short {
            return Err(Failure::usage(format!(
                "--max-seconds {max_seconds} is too short for even one run of --duration {short}; raise it"
            )));
        }
        let max = max_rate(long).unwrap_or(Rate::MAX);
        let first = Rate::try_from(FIRST).map_err(Failure::usage)?.min(max);
        Ok(Self {
            first,
            max,
            short,
            long,
            max_time: max_seconds,
        })
    }

    /// Refuses an objective that the commit interval leaves no room for, whatever the rate.
    pub(crate) fn check(objective: &[Assertion], run: &RunArgs) -> Result<(), Failure> {
        let interval = run.commit.interval();
        let Some(limit) = objective
            .iter()
            .find(|one| one.is_below_commit_wait(interval))
        else {
            return Ok(());
        };
        Err(Failure::usage(format!(
            "'{limit}' (--slo, --assert): a message may wait {} ms for its commit alone; give a shorter \
             --commit-interval",
            interval.as_millis()
        )))
    }

    /// Searches the capacity of the only transport, passes it to `found`, and gives the answer.
    pub(crate) async fn run(
        &self,
        session: &mut Session,
        objective: &[Assertion],
        found: impl Fn(TransportKind, Found),
    ) -> Result<(), Failure> {
        session.earlier = PreviousResults::all(&session.output_dir, &[])?;
        let searched = self
            .find(session, objective)
            .await
            .map(|capacity| found(session.config().info.transport(), capacity));
        let is_over =
            |failure: &Failure| matches!(failure.exit, Exit::AssertionFailed | Exit::Lossy);
        session.conclude_or_warn(
            objective,
            searched.as_ref().is_err_and(|failure| !is_over(failure)),
        );
        searched
    }

    pub(super) async fn find(
        &self,
        session: &mut Session,
        objective: &[Assertion],
    ) -> Result<Found, Failure> {
        let output_dir = session.config().output.output_dir.clone();
        refuse_foreign([output_dir.join(Attempt::FILE)])?;
        session.console.note(&format!(
            "looking for the highest rate that is {}",
            in_words(objective)
        ));
        let mut steps = Vec::new();
        let found = self.search(session, objective, &mut steps).await?;
        steps.iter().try_for_each(refuse_lossy)?;
        let goal = if objective.is_empty() {
            "is sustained"
        } else {
            "meets the objective"
        };
        let message = format!(
            "no rate that was tried {goal}; the results are in {}",
            output_dir.display()
        );
        found.ok_or(Failure {
            exit: Exit::AssertionFailed,
            message,
        })
    }

    /// Advises longer runs, and enough time for as many of them.
    fn options_for(&self, length: Seconds) -> String {
        let seconds = (self.max_time.as_f64() * length.as_f64() / self.short.as_f64())
            .min(Seconds::MAX.as_f64());
        format!("; give {} --max-seconds {seconds:.0}", flag(length))
    }

    async fn search(
        &self,
        session: &mut Session,
        objective: &[Assertion],
        steps: &mut Vec<StepReport>,
    ) -> Result<Option<Found>, Failure> {
        let (mut search, mut attempts) = (Search::new(self.first, self.max), Vec::new());
        let until = Instant::now() + self.max_time.as_duration();
        while let Some(probe) = search.next() {
            let length = if probe.is_long { self.long } else { self.short };
            let (run, rate) = (&session.config().info.run, probe.rate.grouped());
            if check("", objective, &[probe.rate], run).is_err() {
                let advice = needed(objective, &[probe.rate], run)
                    .map(|length| self.options_for(length))
                    .unwrap_or_default();
                warn(&format!(
                    "the search stops, since a run at {rate} messages/s would have too few messages{advice}"
                ));
                break;
            }
            if Instant::now() + length.as_duration() > until {
                if Search::replay(&attempts).is_none() {
                    warn(&format!(
                        "the search stops before {rate} messages/s, since its time is up; raise --max-seconds"
                    ));
                }
                break;
            }
            let config = Config {
                rates: vec![probe.rate],
                ..session.config_with(|run| run.seconds_to_stream = length)?
            };
            check_sweep(&config)?;
            session.sweep(&config, steps).await?;
            let Some(step) = steps.iter().find(|step| step.rate == probe.rate) else {
                break;
            };
            let unmet = unmet(objective, step);
            unmet
                .iter()
                .for_each(|why| session.console.note(&format!("rate {}: {why}", probe.rate)));
            search.record(probe, unmet.is_none());
            attempts.push(Attempt::new(
                step,
                length.as_f64(),
                unmet,
                &RunContext::new(&config.info),
            ));
            write_attempts(&config.output.output_dir, &attempts).map_err(BenchError::Results)?;
            // Messages were lost, duplicated or reordered. A lower rate would not make up for that.
            if refuse_lossy(step).is_err() {
                break;
            }
        }
        Ok(Search::replay(&attempts))
    }
}

fn write_attempts(output_dir: &Path, attempts: &[Attempt]) -> std::io::Result<()> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    attempts
        .iter()
        .try_for_each(|attempt| writer.serialize(attempt))?;
    let text = writer.into_inner().map_err(|error| error.into_error())?;
    PartialFile::write_whole(&output_dir.join(Attempt::FILE), &text)
}
