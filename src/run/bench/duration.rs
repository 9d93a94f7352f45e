//! How long a rate has to run. Each producer must send at least one message, and ten messages must
//! lie beyond each percentile of the objective. To call that percentile met takes enough commits
//! too.

use super::Config;
use crate::base::exit::Failure;
use crate::base::measure::{Sections, is_supported, values_to_support};
use crate::base::units::{Rate, Seconds};
use crate::console::terminal::eprint_warning;
use crate::spec::assertion::Assertion;
use crate::spec::options::MAX_UNTIL_DECIDED;
use crate::spec::variant::distinct;
use crate::spec::{RunSpec, duration_flag, round_duration, usual_warmup_seconds};

/// An undecided run may last this many times as long as its objective needs at least.
pub(super) const PATIENCE_FACTOR: f64 = 1.5;

/// Fails if a rate yields too few messages, or if an assertion is impossible to meet at these
/// rates. `option` names the flag that gave the assertions, for the error message.
pub(crate) fn check(
    option: &str,
    assertions: &[Assertion],
    rates: &[Rate],
    spec: &RunSpec,
) -> Result<(), Failure> {
    check_each_producer_sends(assertions, rates, spec)?;

    let seconds = spec.timing.duration;
    for assertion in assertions {
        assertion
            .check(rates, &spec.timing.percentiles)
            .map_err(|error| Failure::usage(format!("{option} {error}")))?;
        if let Some(rate) = rate_with_too_few_messages(assertion, rates, spec) {
            let advice = duration_advice(assertions, rates, spec);
            return Err(Failure::usage(format!(
                "{option} '{assertion}': at {rate} a second, fewer than ten messages would lie \
                 beyond that percentile in {seconds} s; {advice}"
            )));
        }
    }
    Ok(())
}

/// Refuses rates at which a producer has no message to send. The objective isn't considered.
pub(crate) fn check_rates(rates: &[Rate], spec: &RunSpec) -> Result<(), Failure> {
    let no_assertions = [];
    check_each_producer_sends(&no_assertions, rates, spec)
}

/// Refuses rates at which a producer has no message to send. The refusal advises a duration that
/// is also long enough for the `assertions`.
fn check_each_producer_sends(
    assertions: &[Assertion],
    rates: &[Rate],
    spec: &RunSpec,
) -> Result<(), Failure> {
    let producers = u64::from(spec.topic.producers);
    let seconds = spec.timing.duration;
    for rate in rates {
        if rate.messages_in(seconds) < producers {
            let of_each = if producers == 1 {
                ""
            } else {
                "of each producer "
            };
            let advice = duration_advice(assertions, rates, spec);
            return Err(Failure::usage(format!(
                "at {rate} a second, not one message {of_each}is due in {seconds} s; {advice}"
            )));
        }
    }
    Ok(())
}

/// The first of the `rates` that measures too few messages for the assertion's percentile.
fn rate_with_too_few_messages(
    assertion: &Assertion,
    rates: &[Rate],
    spec: &RunSpec,
) -> Option<Rate> {
    let percentile = assertion.bounded_percentile()?;
    applicable_rates(assertion, rates).find(|&rate| {
        let measured = deliveries_per_second(rate, spec) * spec.timing.measured_seconds;
        !is_supported(percentile, measured as u64)
    })
}

/// Suggests a sufficient `--duration`, for the end of an error message.
fn duration_advice(assertions: &[Assertion], rates: &[Rate], spec: &RunSpec) -> String {
    match needed_duration(assertions, rates, spec) {
        Some(duration) => format!("give {}", duration_flag(duration.as_f64())),
        None => "no run is long enough".to_owned(),
    }
}

/// A round duration in which all `rates` have enough messages; `None` if no run can be that long.
pub(crate) fn needed_duration(
    assertions: &[Assertion],
    rates: &[Rate],
    spec: &RunSpec,
) -> Option<Seconds> {
    let mut seconds = 0.0_f64;
    for assertion in assertions {
        let Some(percentile) = assertion.bounded_percentile() else {
            continue;
        };
        for rate in applicable_rates(assertion, rates) {
            seconds = seconds.max(with_warmup(
                seconds_to_support(percentile, rate, spec),
                spec,
            ));
        }
    }

    // Each producer has to send at least one message.
    for rate in rates {
        seconds = seconds.max(f64::from(spec.topic.producers) / rate.per_second());
    }

    Seconds::try_from(round_duration(seconds)).ok()
}

/// How long the `rates` have to be measured until each percentile of the `assertions`, and the p99,
/// can be called met.
pub(super) fn seconds_to_decide(assertions: &[Assertion], rates: &[Rate], spec: &RunSpec) -> f64 {
    let mut seconds = 0.0_f64;
    for &rate in rates {
        seconds = seconds.max(seconds_for_upper_bound(99.0, rate, spec));
    }
    seconds.max(seconds_for_upper_bounds(assertions, rates, spec))
}

fn seconds_for_upper_bounds(assertions: &[Assertion], rates: &[Rate], spec: &RunSpec) -> f64 {
    let mut seconds = 0.0_f64;
    for assertion in assertions {
        let Some(percentile) = assertion
            .percentile()
            .filter(|&percentile| percentile < 100.0)
        else {
            continue;
        };
        for rate in applicable_rates(assertion, rates) {
            seconds = seconds.max(seconds_for_upper_bound(percentile, rate, spec));
        }
    }
    seconds
}

fn seconds_for_upper_bound(percentile: f64, rate: Rate, spec: &RunSpec) -> f64 {
    let sections = Sections::new(spec.batch_interval(), spec.topic.arrival.pacing());
    let for_commits = sections.seconds_for_commits(1.0 - percentile / 100.0);
    for_commits.max(seconds_to_support(percentile, rate, spec))
}

/// The limit of a run that lasts until its objective is decided, unless the user has given a
/// length.
pub(crate) fn default_limit(assertions: &[Assertion], rates: &[Rate], spec: &RunSpec) -> Seconds {
    let seconds = PATIENCE_FACTOR * seconds_to_decide(assertions, rates, spec);
    Seconds::try_from(seconds.ceil().max(MAX_UNTIL_DECIDED.as_f64())).unwrap_or(Seconds::MAX)
}

/// Warns if some of the `sweeps` are too short to call their objective met, whatever they measure.
pub(super) fn warn_if_too_short(sweeps: &[Config]) {
    let mut too_short = Vec::new();
    let mut advised_seconds = 0.0_f64;
    for Config { info, rates, .. } in sweeps {
        let spec = &info.spec;
        let needed = seconds_for_upper_bounds(&info.goals.conditions(), rates, spec);
        // The tolerance is for rounding errors.
        if spec.timing.measured_seconds < needed - 1e-6 {
            too_short.push(spec.timing.duration.to_string());
            advised_seconds = advised_seconds.max(with_warmup(needed, spec));
        }
    }
    if !too_short.is_empty() && advised_seconds <= Seconds::MAX.as_f64() {
        eprint_warning(&format!(
            "a run of {} s has too few commits to call the objective met, so it can only be missed \
             or undecided; give {}",
            distinct(too_short).join(" or "),
            duration_flag(advised_seconds)
        ));
    }
}

/// How long a rate has to be measured until ten messages lie beyond `percentile`.
fn seconds_to_support(percentile: f64, rate: Rate, spec: &RunSpec) -> f64 {
    values_to_support(percentile) / deliveries_per_second(rate, spec)
}

/// The length of a run that measures for this many seconds.
fn with_warmup(measured: f64, spec: &RunSpec) -> f64 {
    // Up to one commit interval is excluded at each end of the measured period.
    let after_warmup = measured + 2.0 * spec.batch_interval().as_secs_f64();
    // The warm-up is a share of the whole run, and not of the time after it.
    let joining = spec.time_to_join().unwrap_or_default().as_secs_f64();
    let default_warmup = usual_warmup_seconds(after_warmup / 0.9).max(joining);
    let warmup = spec.timing.warmup_seconds.max(default_warmup);
    after_warmup + warmup
}

/// The `rates` that an assertion applies to.
fn applicable_rates(assertion: &Assertion, rates: &[Rate]) -> impl Iterator<Item = Rate> {
    rates
        .iter()
        .copied()
        .filter(|&rate| assertion.applies_to(rate))
}

fn deliveries_per_second(rate: Rate, spec: &RunSpec) -> f64 {
    rate.per_second() * f64::from(spec.consumer_groups())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::tests::info_of;

    #[test]
    fn a_refusal_names_a_duration_that_is_accepted() {
        struct Case {
            rate: &'static str,
            limit: &'static str,
            flags: &'static str,
            advised: &'static str,
        }
        let usual = Case {
            rate: "20",
            limit: "p99<1s",
            flags: "",
            advised: "60s",
        };
        let cases = [
            Case {
                flags: "--autocommit-duration-ms 5s",
                advised: "70s",
                ..usual
            },
            Case {
                flags: "--warmup-seconds 15",
                advised: "70s",
                ..usual
            },
            Case {
                flags: "--consumers 2",
                advised: "30s",
                ..usual
            },
            Case {
                rate: "1",
                advised: "18m",
                ..usual
            },
            Case {
                rate: "0.1",
                limit: "lost=0",
                flags: "--producers 3",
                advised: "30s",
            },
            usual,
        ];

        for Case {
            rate,
            limit,
            flags,
            advised,
        } in cases
        {
            let checked = |duration: &str| {
                let run = info_of(&format!("--seconds-to-stream {duration} {flags}")).spec;
                check(
                    "--slo",
                    &[limit.parse().unwrap()],
                    &[rate.parse().unwrap()],
                    &run,
                )
                .map_err(|failure| failure.message)
            };

            let refusal = checked("20s").unwrap_err();

            let advice = format!("give --duration {advised}");
            assert!(refusal.ends_with(&advice), "rate {rate} {flags}: {refusal}");
            assert_eq!(checked(advised), Ok(()), "rate {rate} {flags}");
        }
    }
}
