//! What went wrong in a rate and what held it up, a clause each.

use s3mq_queue::WaitReason;
use s3mq_queue::storage::advice_on_slow_gets;

use super::blame::has_enough_samples;
use super::figure::latency;
use crate::measure::Stage;
use crate::model::events::ConsumerSummary;
use crate::model::result::{LatencyShift, StepReport};
use crate::model::units::grouped;

/// All notes on a rate.
pub(crate) fn notes(step: &StepReport) -> Vec<String> {
    let mut notes = step.verdict.reasons.clone();
    notes.extend(step.uncertainty_seconds().map(|seconds| {
        format!(
            "latencies are ± {:.1} ms, the uncertainty of the hosts' clocks",
            seconds * 1e3
        )
    }));
    notes.extend(counted(step.unsent, "messages were planned and not sent"));
    notes.extend(
        losses(step)
            .chain(step.kafka_limits.quota())
            .chain(obstacles(step)),
    );
    notes.extend(per_group(step, |consumer| {
        Vec::from_iter(waiting(consumer, true))
    }));
    notes
}

/// The messages that were lost, duplicated, reordered or unreadable.
pub(super) fn losses(step: &StepReport) -> impl Iterator<Item = String> {
    per_group(step, |consumer| {
        let counts = [
            counted(consumer.lost(), "committed messages were lost"),
            counted(consumer.lost_files, "data files could not be read"),
            counted(
                consumer.integrity.duplicated(),
                "messages came more than once",
            ),
            counted(
                consumer.integrity.out_of_order(),
                "messages came out of order",
            ),
            counted(
                consumer.integrity.beyond_end(),
                "messages came beyond their stream's end",
            ),
            counted(consumer.unreadable, "messages had no readable timestamp"),
        ];
        let first_lost = consumer.integrity.streams.iter().filter_map(|stream| {
            let (first, last) = stream.first_lost.first()?;
            Some(format!(
                "producer {} lost {first}-{last} first",
                stream.stream.producer
            ))
        });
        counts.into_iter().flatten().chain(first_lost).collect()
    })
}

/// What added to the latency, or distorts it.
pub(super) fn obstacles(step: &StepReport) -> impl Iterator<Item = String> {
    let of_consumers = per_group(step, |consumer| {
        let early = counted(
            consumer.negative_latencies,
            "messages seem to have come before they were due (clock)",
        );
        early.into_iter().chain(waiting(consumer, false)).collect()
    });
    let p50_us = |stage| {
        step.consumer
            .stages
            .iter()
            .find(|row| row.stage == stage)
            .map(|row| row.p50_us)
    };
    let fetched_and_stored = p50_us(Stage::Fetched)
        .zip(p50_us(Stage::Stored))
        .filter(|_| has_enough_samples(step));
    let slow_gets = fetched_and_stored
        .and_then(|(get, put)| advice_on_slow_gets(get, put))
        .map(str::to_owned);
    stalls(step)
        .into_iter()
        .chain(step.latency_shift.map(shift_in_words))
        .chain(throttling(step))
        .chain(of_consumers)
        .chain(slow_gets)
}

/// What a subscription's consumers waited for most. A wait for new messages is no obstacle, so it
/// is returned only if `idle` is set, and any other wait only if `idle` is not set.
fn waiting(consumer: &ConsumerSummary, idle: bool) -> Option<String> {
    let subscription = consumer.subscription.as_ref()?;
    subscription
        .diagnosis()
        .filter(|_| (subscription.longest_wait() == Some(WaitReason::Data)) == idle)
}

/// The notes on all consumers together or, if there are several subscriptions, on each
/// subscription.
fn per_group(
    step: &StepReport,
    notes: fn(&ConsumerSummary) -> Vec<String>,
) -> std::vec::IntoIter<String> {
    match &step.subscriptions[..] {
        [] | [_] => notes(&step.consumer),
        several => Vec::from_iter(several.iter().flat_map(|one| {
            notes(&one.summary)
                .into_iter()
                .map(|note| format!("subscription `{}`: {note}", one.name))
        })),
    }
    .into_iter()
}

/// The stalls of the store, as seen by the role with the longest one.
fn stalls(step: &StepReport) -> Option<String> {
    let (producer, consumer) = (step.producer.store_stalls, step.consumer.store_stalls);
    let stalls = if producer.longest_seconds > consumer.longest_seconds {
        producer
    } else {
        consumer
    };
    let (count, total, longest) = (stalls.count, stalls.total_seconds, stalls.longest_seconds);
    let bench = match step.bench_pause_seconds {
        // A much shorter pause of the bench doesn't explain the stall.
        pause if pause >= longest / 2.0 => {
            format!(", while the bench itself (and an embedded store) stood still for {pause:.1} s")
        }
        _ => String::new(),
    };
    let caught_up = match step.consumer.recovery_seconds {
        Some(seconds) => format!("; caught up {seconds:.1} s after its answer"),
        // Only a consumer that noticed the stall and got everything can tell.
        None if consumer.count == 0 || !step.consumer.ended.has_all() => String::new(),
        None => "; nothing was due after its answer".to_owned(),
    };
    let times = match count {
        0 => return None,
        1 => format!("for {longest:.1} s"),
        _ => format!(
            "{} times, for {total:.1} s together and {longest:.1} s at the longest",
            grouped(count)
        ),
    };
    let who = if step.has_store() {
        "the store"
    } else {
        "Kafka"
    };
    Some(format!("{who} did not answer {times}{bench}{caught_up}"))
}

fn shift_in_words(shift: LatencyShift) -> String {
    let change = if shift.by_seconds > 0.0 {
        "rose"
    } else {
        "fell"
    };
    format!(
        "after about {:.0} s, the latency {change} by {} and stayed there",
        shift.after_seconds,
        latency(shift.by_seconds.abs())
    )
}

/// How many requests the store throttled.
fn throttling(step: &StepReport) -> Option<String> {
    let rows = || {
        step.producer
            .requests
            .rows
            .iter()
            .chain(&step.consumer.requests.rows)
    };
    let (throttled, attempts) = (
        rows().map(|row| row.throttled).sum::<u64>(),
        rows().map(|row| row.attempts).sum::<u64>(),
    );
    (throttled > 0).then(|| {
        let share = 100.0 * throttled as f64 / attempts as f64;
        format!(
            "the store is throttling: it refused {} of {} requests ({share:.1} %) as too many",
            grouped(throttled),
            grouped(attempts)
        )
    })
}

fn counted(count: u64, what: &str) -> Option<String> {
    (count > 0).then(|| format!("{} {what}", grouped(count)))
}
