//! How long a rate has to run to have enough messages: one of each producer, and ten beyond each
//! percentile of the objective.

use crate::analysis::Assertion;
use crate::exit::Failure;
use crate::measure::{is_supported, values_to_support};
use crate::model::config::RunArgs;
use crate::model::units::{Rate, Seconds};

/// Refuses rates with too few messages, and assertions that no run of the rates can meet. `option`
/// is the one that has the assertions.
pub(crate) fn check(
    option: &str,
    assertions: &[Assertion],
    rates: &[Rate],
    run: &RunArgs,
) -> Result<(), Failure> {
    let advice = || match needed(assertions, rates, run) {
        Some(needed) => format!("give {}", flag(needed)),
        None => "no run is long enough".to_owned(),
    };
    let (producers, seconds) = (u64::from(run.processes.producers), run.seconds_to_stream);
    if let Some(rate) = rates
        .iter()
        .find(|rate| rate.messages_in(seconds) < producers)
    {
        let each = if producers == 1 {
            ""
        } else {
            "of each producer "
        };
        return Err(Failure::usage(format!(
            "at {rate} a second, not one message {each}is due in {seconds} s; {}",
            advice()
        )));
    }
    for one in assertions {
        one.check(rates, run.percentiles())
            .map_err(|error| Failure::usage(format!("{option} {error}")))?;
        let measured = |rate| (deliveries_a_second(rate, run) * run.measured_seconds) as u64;
        if let Some((rate, _)) =
            limits(one, rates).find(|&(rate, percentile)| !is_supported(percentile, measured(rate)))
        {
            return Err(Failure::usage(format!(
                "{option} '{one}': at {rate} a second, fewer than ten messages would lie beyond that percentile in {seconds} s; {}",
                advice()
            )));
        }
    }
    Ok(())
}

/// A round duration in which all `rates` have enough messages; `None` if no run can be that long.
pub(crate) fn needed(assertions: &[Assertion], rates: &[Rate], run: &RunArgs) -> Option<Seconds> {
    let measured = assertions.iter().flat_map(|one| limits(one, rates));
    let with_warmup = measured.map(|(rate, percentile)| {
        // At either end, up to a commit interval isn't measured.
        let seconds = values_to_support(percentile) / deliveries_a_second(rate, run)
            + 2.0 * run.commit.interval().as_secs_f64();
        // The default warm-up is a tenth of the run, and at most 30 s.
        seconds
            + run
                .warmup_seconds
                .unwrap_or(0.0)
                .max((seconds / 9.0).min(30.0))
    });
    let one_each = rates
        .iter()
        .map(|rate| f64::from(run.processes.producers) / rate.per_second());
    let seconds = with_warmup.chain(one_each).fold(0.0, f64::max);
    let unit = if seconds > 120.0 { 60.0 } else { 10.0 };
    Seconds::try_from((seconds / unit).ceil() * unit).ok()
}

/// The flag for a duration that [`needed`] gives.
pub(crate) fn flag(duration: Seconds) -> String {
    match duration.as_f64() {
        seconds @ ..120.0 => format!("--duration {seconds}s"),
        seconds => format!("--duration {}m", seconds / 60.0),
    }
}

/// Each of the `rates` at which an assertion limits a percentile, with that percentile.
fn limits<'a>(
    assertion: &'a Assertion,
    rates: &'a [Rate],
) -> impl Iterator<Item = (Rate, f64)> + 'a {
    let concerned = rates
        .iter()
        .filter(|&&rate| assertion.applies_to(Some(rate)));
    concerned.filter_map(|&rate| Some((rate, assertion.bounded_percentile()?)))
}

fn deliveries_a_second(rate: Rate, run: &RunArgs) -> f64 {
    rate.per_second() * f64::from(run.consumer_groups())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::tests::info_of;

    #[test]
    fn a_refusal_names_a_duration_that_is_accepted() {
        for (rate, limit, flags, duration) in [
            ("20", "p99<1s", "", "60s"),
            ("20", "p99<1s", "--autocommit-duration-ms 5s", "70s"),
            ("20", "p99<1s", "--warmup-seconds 15", "70s"),
            ("20", "p99<1s", "--consumers 2", "30s"),
            ("1", "p99<1s", "", "18m"),
            ("0.1", "lost=0", "--producers 3", "30s"),
        ] {
            let checked = |duration: &str| {
                let run = info_of(&format!("--seconds-to-stream {duration} {flags}")).run;
                check(
                    "--slo",
                    &[limit.parse().unwrap()],
                    &[rate.parse().unwrap()],
                    &run,
                )
                .map_err(|failure| failure.message)
            };
            let refusal = checked("20s").unwrap_err();
            assert!(
                refusal.ends_with(&format!("give --duration {duration}")),
                "{flags}: {refusal}"
            );
            assert_eq!(checked(duration), Ok(()), "{flags}");
        }
    }
}
