//! Short notes on a step's failures and delays. Each note is one clause.

use s3mq_queue::WaitReason;

use crate::base::amounts::latency;
use crate::base::units::grouped;
use crate::judge::run::Run;
use crate::results::events::ConsumerSummary;
use crate::results::hosts::delaying_pause_seconds;
use crate::results::result::{LatencyShift, StepReport};

/// Collects all notes on a step, beginning with the reasons for its verdict.
pub(crate) fn notes(run: &Run) -> Vec<String> {
    let mut notes = run.assessment.reasons();
    if let Some(seconds) = run.measured.uncertainty_seconds() {
        notes.push(format!(
            "latencies are ± {}, the uncertainty of the hosts' clocks",
            latency(seconds)
        ));
    }
    notes.extend(note_if_any(
        run.measured.unsent,
        "messages were planned and not sent",
    ));
    notes.extend(losses(&run.measured));
    notes.extend(run.measured.kafka_limits.quota());
    notes.extend(obstacles(&run.measured));
    notes.extend(per_subscription(&run.measured, longest_wait));
    notes
}

/// Returns notes on the messages that were lost, duplicated, reordered or unreadable.
pub(crate) fn losses(step: &StepReport) -> impl Iterator<Item = String> {
    per_subscription(step, consumer_losses).into_iter()
}

fn consumer_losses(consumer: &ConsumerSummary) -> Vec<String> {
    let mut notes = Vec::new();
    if consumer.lost() > 0 {
        let lost = consumer.lost_in_words();
        notes.push(format!("{lost} committed messages were lost"));
    }
    let counts = [
        note_if_any(consumer.lost_files, "data files could not be read"),
        note_if_any(
            consumer.removed_versions(),
            "versions were deleted before they were read",
        ),
        note_if_any(
            consumer.integrity.duplicated(),
            "messages came more than once",
        ),
        note_if_any(
            consumer.integrity.out_of_order(),
            "messages came out of order",
        ),
        note_if_any(
            consumer.integrity.beyond_end(),
            "messages came beyond their stream's end",
        ),
        note_if_any(consumer.unreadable, "messages had no readable timestamp"),
    ];
    notes.extend(counts.into_iter().flatten());

    for stream in &consumer.integrity.streams {
        if let Some((first, last)) = stream.first_lost.first() {
            let producer = stream.stream.producer;
            notes.push(format!("producer {producer} lost {first}-{last} first"));
        }
    }
    notes
}

/// Returns notes on anything that raised or distorted the latency, such as stalls and throttling.
pub(crate) fn obstacles(step: &StepReport) -> impl Iterator<Item = String> {
    let mut notes = Vec::new();
    notes.extend(stalls(step));
    notes.extend(step.latency_shift.map(shift_in_words));
    notes.extend(throttling(step));
    notes.extend(per_subscription(step, negative_latencies));
    notes.into_iter()
}

fn negative_latencies(consumer: &ConsumerSummary) -> Option<String> {
    note_if_any(
        consumer.negative_latencies,
        "messages seem to have come before they were due (clock)",
    )
}

/// Says what a subscription's consumers waited for most. That is no obstacle by itself, since a
/// healthy consumer has a longest wait too.
fn longest_wait(consumer: &ConsumerSummary) -> Option<String> {
    consumer.subscription.as_ref()?.diagnosis()
}

/// Returns a note for each subscription whose consumers mostly weren't allowed to deliver.
pub(super) fn blocked_deliveries(step: &StepReport) -> Vec<String> {
    per_subscription(step, |consumer| {
        let subscription = consumer.subscription.as_ref()?;
        match subscription.longest_wait()? {
            WaitReason::Acknowledgements | WaitReason::Lease => subscription.diagnosis(),
            _ => None,
        }
    })
}

/// Calls `notes_on` for each subscription, and prefixes its notes with the subscription's name.
/// With at most one subscription, it is called once for all consumers, and no prefix is added.
fn per_subscription<Notes: IntoIterator<Item = String>>(
    step: &StepReport,
    notes_on: fn(&ConsumerSummary) -> Notes,
) -> Vec<String> {
    if step.subscriptions.len() <= 1 {
        return notes_on(&step.consumer).into_iter().collect();
    }

    let mut notes = Vec::new();
    for subscription in &step.subscriptions {
        for note in notes_on(&subscription.summary) {
            notes.push(format!("subscription `{}`: {note}", subscription.name));
        }
    }
    notes
}

/// Returns a note on the store's stalls. It uses the figures of the producers or of the consumers,
/// whichever saw the longest stall.
fn stalls(step: &StepReport) -> Option<String> {
    let producer = step.producer.store_stalls;
    let consumer = step.consumer.store_stalls;
    let stalls = if producer.longest_seconds > consumer.longest_seconds {
        producer
    } else {
        consumer
    };
    let longest = stalls.longest_seconds;

    let server = if step.has_store() {
        "the store"
    } else {
        "Kafka"
    };
    let how_long = match stalls.count {
        0 => return None,
        1 => format!("for {longest:.1} s"),
        count => format!(
            "{} times, for {:.1} s together and {longest:.1} s at the longest",
            grouped(count),
            stalls.total_seconds
        ),
    };
    let mut note = format!("{server} did not answer {how_long}");

    // A pause of the bench is mentioned only if it is long enough to explain the stall.
    let pause = delaying_pause_seconds(step.bench_pause_seconds, step.fleet.as_ref());
    if pause >= longest / 2.0 {
        note += &format!(
            ", while the bench itself (and an embedded store) stood still for {pause:.1} s"
        );
    }

    if let Some(seconds) = step.consumer.recovery_seconds {
        note += &format!("; the messages that it held up had arrived {seconds:.1} s later");
    } else if consumer.count > 0 && step.consumer.ended.has_all() {
        // The consumer noticed the stall and received all messages, yet recorded no recovery time.
        // So no message can have been due after the stall.
        note += "; nothing was due after its answer";
    }
    Some(note)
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

/// Returns a note if the store throttled any requests.
fn throttling(step: &StepReport) -> Option<String> {
    let mut throttled = 0;
    let mut attempts = 0;
    for requests in [&step.producer.requests, &step.consumer.requests] {
        for row in &requests.rows {
            throttled += row.throttled;
            attempts += row.attempts;
        }
    }
    if throttled == 0 {
        return None;
    }

    let share = 100.0 * throttled as f64 / attempts as f64;
    Some(format!(
        "the store is throttling: it refused {} of {} requests ({share:.1} %) as too many",
        grouped(throttled),
        grouped(attempts)
    ))
}

/// A note that begins with `count`; `None` if the count is 0.
fn note_if_any(count: u64, what: &str) -> Option<String> {
    if count == 0 {
        return None;
    }
    Some(format!("{} {what}", grouped(count)))
}
