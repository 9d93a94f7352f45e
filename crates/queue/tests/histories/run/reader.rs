//! A consumer without a subscription.

use std::time::Duration;

use s3mq_queue::admin::Loss;
use s3mq_queue::{Error, ErrorKind, StartAt};
use tokio::time::timeout;

use super::{POLL_INTERVAL, World};
use crate::record::{Id, Reading};

/// A reader's `max_inflight_bytes`. A data file with large messages doesn't fit.
pub(crate) const READER_WINDOW_BYTES: usize = 1 << 20;
const PATIENCE: Duration = Duration::from_secs(60);

/// Reads up to the version that is the latest when the consumer opens.
pub(super) async fn read(world: &World, round_trip: Duration, start: StartAt) {
    let mut reading = Reading::default();
    reading.opening.start = world.record().note(format!("a reader starts at {start:?}"));
    if !matches!(start, StartAt::Version(_)) {
        reading.needs_log_since = reading.opening.start;
    }
    match timeout(PATIENCE, read_into(&mut reading, world, round_trip, start)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) if is_cleaned_away(&error) => {
            world.record().note(format!("a reader ends: {error}"));
            reading.has_fallen_behind = true;
        }
        Ok(Err(error)) => world.fail(format!("a reader fails: {error}")),
        Err(_) => world.fail("a reader never catches up"),
    }
    let ids: Vec<Id> = reading.messages.iter().map(|(id, _)| *id).collect();
    world.record().note(format!("a reader has got {ids:?}"));
    world.record().readings.push(reading);
}

fn is_cleaned_away(error: &Error) -> bool {
    error.kind() == ErrorKind::Broken && error.to_string().contains("the oldest that is left")
}

async fn read_into(
    reading: &mut Reading,
    world: &World,
    round_trip: Duration,
    start: StartAt,
) -> Result<(), Error> {
    let client = world.connect(round_trip).await;
    let builder = client
        .queue
        .consumer()
        .start(start)
        .poll_interval(POLL_INTERVAL)
        .max_inflight_bytes(READER_WINDOW_BYTES)
        .ignore_removes(world.history.ignores_removes)
        .skip_change_commits(!world.history.ignores_removes);
    let mut consumer = builder.open().await?;
    reading.opening.end = world.record().now();
    consumer.end_after(consumer.latest_version().unwrap());

    loop {
        match consumer.receive_batch(usize::MAX).await {
            Ok(batch) => {
                let ids: Vec<Id> = batch.data().map(|data| world.identify(data)).collect();
                reading.batches.push(ids.clone());
                reading
                    .messages
                    .extend(ids.into_iter().zip(batch.positions()));
            }
            Err(error) if error.kind() == ErrorKind::Closed => return Ok(()),
            Err(error) => match error.loss() {
                Some(loss @ Loss::File { .. }) => reading.losses.push(loss),
                _ => return Err(error),
            },
        }
    }
}
