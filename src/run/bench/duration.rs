//! How long a rate has to run to have enough messages. Each producer must send at least one
//! message, and ten messages must lie beyond each percentile of the objective.

use crate::base::exit::Failure;
use crate::base::measure::{is_supported, values_to_support};
use crate::base::units::{Rate, Seconds};
use crate::spec::assertion::Assertion;
use crate::spec::{RunSpec, usual_warmup_seconds};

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
        Some(duration) => format!("give {}", duration_flag(duration)),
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
            seconds = seconds.max(seconds_to_support(percentile, rate, spec));
        }
    }

    // Each producer has to send at least one message.
    for rate in rates {
        seconds = seconds.max(f64::from(spec.topic.producers) / rate.per_second());
    }

    let unit = if seconds > 120.0 { 60.0 } else { 10.0 };
    Seconds::try_from((seconds / unit).ceil() * unit).ok()
}

/// How long a rate has to run, including its warm-up, until ten messages lie beyond `percentile`.
fn seconds_to_support(percentile: f64, rate: Rate, spec: &RunSpec) -> f64 {
    let measured = values_to_support(percentile) / deliveries_per_second(rate, spec);
    // Up to one commit interval is excluded at each end of the measured period.
    let after_warmup = measured + 2.0 * spec.batch_interval().as_secs_f64();
    // The warm-up is a share of the whole run, and not of the time after it.
    let joining = spec.time_to_join().unwrap_or_default().as_secs_f64();
    let default_warmup = usual_warmup_seconds(after_warmup / 0.9).max(joining);
    let warmup = spec.timing.warmup_seconds.max(default_warmup);
    after_warmup + warmup
}

/// Formats a result of [`needed_duration`] as a `--duration` flag.
pub(crate) fn duration_flag(duration: Seconds) -> String {
    let seconds = duration.as_f64();
    if seconds < 120.0 {
        format!("--duration {seconds}s")
    } else {
        format!("--duration {}m", seconds / 60.0)
    }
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
