//! Sends the events of one time zone.

use std::iter::zip;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::{AnyError, Args};
use crate::columns::OF_SOURCE;
use crate::event::{LocalEvent, Source};
use crate::stages::now_us;
use crate::tables::{self, PRODUCER_TXNS};

/// Events happen up to this long before they are sent, and so arrive a little out of order.
const MAX_DELAY_MS: i64 = 20;
/// One event in this many gets a wrong offset.
const REJECTED_ONE_IN: u32 = 1_000;
/// The maximum number of events in one commit. It splits up the backlog after an outage.
const MAX_EVENTS: u64 = 200_000;

/// Sends events until `stop` is cancelled. Each commit records the number of events so far and when
/// the next is due, so a restart continues without a gap.
pub(crate) async fn run(
    args: &Args,
    source: Source,
    stop: CancellationToken,
) -> Result<(), AnyError> {
    let queue = tables::open(args, &[], source.name()).await?;
    let mut output = tables::writer(&queue, OF_SOURCE, PRODUCER_TXNS)?
        .open()
        .await?;
    let [mut events, next_due_ns] = tables::saved(&output, PRODUCER_TXNS)?;
    // Skip the events that were due before the whole pipeline started. A producer that is restarted
    // after a crash keeps the same `started_ms`, so it leaves no gap.
    let mut next_due_ns = next_due_ns.max(args.started_ms * 1_000_000);
    let period_ns = 1_000_000_000 / i64::from(args.rate);
    let mut ticks = interval(Duration::from_millis(args.commit_interval_ms));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        let is_last = tokio::select! {
            () = stop.cancelled() => true,
            _ = ticks.tick() => false,
        };
        let now_ns = now_us() * 1_000;
        while next_due_ns <= now_ns {
            while next_due_ns <= now_ns && output.pending_messages() < MAX_EVENTS {
                let event = draw(source, args.seed, events, next_due_ns / 1_000_000);
                output.send(serde_json::to_vec(&event)?)?;
                events += 1;
                next_due_ns += period_ns;
            }
            let progress = zip(PRODUCER_TXNS, [events, next_due_ns]);
            output.commit(progress).await?;
        }
        if is_last {
            return Ok(output.close().await?);
        }
    }
}

/// Generates the event with this number and due time. The result is deterministic for a given seed.
fn draw(source: Source, seed: u64, number: i64, due_ms: i64) -> LocalEvent {
    let mut random =
        StdRng::seed_from_u64(seed.rotate_left(40) ^ (source as u64) << 39 ^ number as u64);
    let happened = DateTime::from_timestamp_millis(due_ms - random.random_range(0..=MAX_DELAY_MS));
    let local = happened
        .unwrap_or_default()
        .with_timezone(&source.time_zone());
    let mut date = local.to_rfc3339_opts(SecondsFormat::Millis, false);
    if random.random_ratio(1, REJECTED_ONE_IN) {
        // Make the event invalid, with a UTC offset that neither zone has.
        date.replace_range(date.len() - 6.., "+05:45");
    }
    LocalEvent {
        date,
        message: format!("{} {number}", source.name()),
    }
}
