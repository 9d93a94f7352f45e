//! Producers and rounds of maintenance.

use std::sync::Arc;
use std::time::Duration;

use s3mq_queue::admin::RetentionOptions;
use s3mq_queue::{Confirmation, Error, QueueProducer};
use s3mq_testkit::bucket::{Connection, Effect};
use tokio::time::{sleep, timeout};

use super::preview::RoundStart;
use super::store::version_of;
use super::{Client, World};
use crate::history::{Bursts, Cron, LARGE_BYTES, Maintainer, PassingFault, Producer};
use crate::record::{Id, Message, Moment, Record, Round};

/// A writer is starved if it takes this much longer than its own pauses.
const PATIENCE: Duration = Duration::from_secs(120);
/// A checkpoint of a long log sends up to this many requests, one after the other.
const CHECKPOINT_ROUND_TRIPS: u32 = 40;
const LARGE_MESSAGES: usize = 12;

pub(super) async fn produce(world: &World, round_trip: Duration, process: usize, plan: &Producer) {
    let patience = match plan.bursts {
        Bursts::Count(bursts) => (plan.interval + plan.silence) * bursts as u32 + PATIENCE,
        Bursts::WhileOthersWrite => Duration::MAX,
    };
    world.record().running_producers += 1;
    let outcome = timeout(patience, run_producer(world, round_trip, process, plan)).await;
    let ended_at = world.record().now();
    world.record().producer_ended_at = ended_at;
    world.record().running_producers -= 1;
    match outcome {
        Ok(Ok(())) => {}
        Ok(Err(error)) if has_lost_first_commit(world, process, &error) => {}
        Ok(Err(error)) if has_met_foreign_cleanup(world, commit_began(world, process), &error) => {}
        Ok(Err(error)) if is_denied(plan, &error) => world.record().denied_producers.push(process),
        Ok(Err(error)) => world.fail(format!("p{process} fails: {error}")),
        Err(_) => world.fail(format!("p{process} never gets its turn")),
    }
}

fn is_denied(plan: &Producer, error: &Error) -> bool {
    let effect = plan.fault.map(|passing| passing.fault.effect);
    effect == Some(Effect::Denied) && error.to_string().contains("AccessDenied")
}

/// Whether a producer rightly reports that both the file and the entry of its first commit are gone.
fn has_lost_first_commit(world: &World, process: usize, error: &Error) -> bool {
    let record = world.record();
    let Some(first) = record.messages.get(&Id { process, number: 0 }) else {
        return false;
    };
    let is_reported = error
        .to_string()
        .contains("gone that this producer committed");
    is_reported && first.is_in_lost_file && first.cleaned_at.is_some()
}

/// When the producer sent its first message that isn't committed; now if there is none.
fn commit_began(world: &World, process: usize) -> Moment {
    let mut record = world.record();
    for (id, message) in &record.messages {
        if id.process == process && message.commits.is_empty() {
            return message.sent_at;
        }
    }
    record.now()
}

/// Whether a writer reports that the log was cleaned under it, and the other client did that during
/// its work or just before it `began`. A commit or a round can't go on safely then.
fn has_met_foreign_cleanup(world: &World, began: Moment, error: &Error) -> bool {
    let cleanup_at = world.record().foreign_cleanup_at;
    let is_recent = cleanup_at.is_some_and(|at| began < at + RetentionOptions::MIN_RETENTION);
    let text = error.to_string();
    let reports = [
        "log was cleaned",
        "versions were cleaned",
        "log was deleted meanwhile",
    ];
    is_recent && reports.iter().any(|report| text.contains(report))
}

async fn run_producer(
    world: &World,
    round_trip: Duration,
    process: usize,
    plan: &Producer,
) -> Result<(), Error> {
    let began = world.record().now();
    let client = world.connect(round_trip).await;
    let mut builder = client.queue.producer().commit_interval(plan.interval);
    if let Some(group_commit) = plan.group_commit {
        builder = builder.group_commit(group_commit);
    }
    if let Some(interval) = world.history.checkpoint_interval {
        builder = builder.checkpoint_interval(interval);
    }
    if plan.runs_retention {
        builder = builder
            .retention(world.history.retention)
            .keep_unacknowledged(world.history.keeps_unacknowledged);
    }
    let producer = world
        .count_requests(&client, "opening a producer", builder.open())
        .await?;

    if let Some(passing) = plan.fault {
        impose(world, client.connection.clone(), passing);
    }

    let mut confirmations = Vec::new();
    let sending = send_bursts(world, &client, &producer, plan, process, &mut confirmations);
    let sent = sending.await;

    let close = async move { producer.close().await };
    let closed = client.end(plan.ending, close).await;
    for (number, confirmation) in confirmations.iter().enumerate() {
        if closed.is_some() || confirmation.is_committed() {
            let outcome = confirmation.version().await;
            let mut record = world.record();
            let message = record.message(Id { process, number });
            match outcome {
                Ok(version) => message.confirmed_in = Some(version),
                Err(error) => message.has_surely_failed = !error.is_in_doubt(),
            }
        }
    }
    sent?;
    if closed.transpose()?.is_some() {
        record_upkeep(world, process, plan, began);
    }
    Ok(())
}

/// Lets a fault come and go. The oracle allows for it as for an outage.
fn impose(world: &World, connection: Arc<Connection<Record>>, passing: PassingFault) {
    let begins_at = world.record().now() + passing.begins_after;
    let mut ends_at = begins_at + passing.length;
    if let Effect::Delayed(delay) = passing.fault.effect {
        ends_at += delay;
    }
    world.record().outages.push(begins_at..ends_at);
    tokio::spawn(async move {
        sleep(passing.begins_after).await;
        connection.set_fault(Some(passing.fault));
        sleep(passing.length).await;
        connection.set_fault(None);
    });
}

async fn send_bursts(
    world: &World,
    client: &Client,
    producer: &QueueProducer,
    plan: &Producer,
    process: usize,
    confirmations: &mut Vec<Confirmation>,
) -> Result<(), Error> {
    while has_more_to_send(world, plan, confirmations.len()) {
        for _ in 0..plan.messages_per_burst {
            let number = confirmations.len();
            confirmations.push(send(world, producer, plan, Id { process, number }).await?);
        }
        if !plan.silence.is_zero() {
            world
                .count_requests(client, "a quiet producer's commit", producer.flush())
                .await?;
        }
        sleep(plan.interval + plan.silence).await;
    }
    Ok(())
}

fn has_more_to_send(world: &World, plan: &Producer, sent: usize) -> bool {
    match plan.bursts {
        Bursts::Count(bursts) => sent < bursts * plan.messages_per_burst,
        Bursts::WhileOthersWrite => world.writers_left.get() > 0,
    }
}

async fn send(
    world: &World,
    producer: &QueueProducer,
    plan: &Producer,
    id: Id,
) -> Result<Confirmation, Error> {
    let mut content = format!("{id:?}").into_bytes();
    if let Some(first) = plan.large_from
        && (first..first + LARGE_MESSAGES).contains(&id.number)
    {
        content.resize(LARGE_BYTES, b' ');
    }
    let key = id.number.checked_rem(plan.keys).map(|key| key.to_string());
    let message = Message {
        key: key.clone(),
        bytes: content.len(),
        trouble: plan.troubles.get(&id.number).copied(),
        sent_at: world.record().now(),
        ..Message::default()
    };
    world.record().messages.insert(id, message);
    producer.send_all([(key.as_deref(), &content[..])]).await
}

/// Records the checkpoint and the round of retention that a closed producer has to leave behind.
fn record_upkeep(world: &World, process: usize, plan: &Producer, began: Moment) {
    let bucket = &mut *world.bucket.lock();
    let record = &mut bucket.ledger;
    let span = began..record.note(format!("p{process} has closed"));

    let has_rival = record
        .messages
        .iter()
        .any(|(id, message)| id.process != process && span.contains(&message.committed_at()));
    // A checkpoint is skipped while the previous one is being written.
    let checkpoint_time = CHECKPOINT_ROUND_TRIPS * world.history.processes[process].round_trip;
    let outruns_checkpoints = world
        .history
        .checkpoint_interval
        .is_some_and(|versions| plan.interval * (versions as u32) < checkpoint_time);
    // A checkpoint is left to the writer of the version at which it is due. Another producer may
    // still be writing it, or may have been killed after its end marker.
    if !has_rival
        && !outruns_checkpoints
        && record.running_producers == 1
        && record.producer_ended_at <= began
        && record.last_change_at < began
    {
        let log = bucket.objects.keys().filter(|key| key.starts_with("t/"));
        let newest = log.rev().take_while(|key| !key.contains(".checkpoint."));
        let entries = newest.filter_map(|key| version_of("t", key));
        record.entries_to_open.push(entries.count());
    }

    let mut processes = world.history.processes.iter().enumerate();
    let is_held_up =
        processes.any(|(number, other)| number != process && other.may_hold_up_rounds());
    if plan.runs_retention && !is_held_up {
        let slack = 2 * RetentionOptions::pause_for(world.history.retention);
        record.rounds.push(Round { span, slack });
    }
}

pub(super) async fn maintain_on_schedule(world: &World, round_trip: Duration, cron: Cron) {
    let mut schedule = tokio::time::interval(cron.pause);
    for _ in 0..cron.rounds {
        schedule.tick().await;
        maintain(world, round_trip, &Maintainer::default()).await;
    }
}

pub(super) async fn maintain(world: &World, round_trip: Duration, plan: &Maintainer) {
    let client = world.connect(round_trip).await;
    let is_beside_busy_producer = world.history.has_busy_producer();
    let options = RetentionOptions {
        retention: world.history.retention,
        deleted_file_retention: world.history.deleted_file_retention,
        compact: plan.merges.is_some(),
        // Beside a busy producer, small groups would need dozens of turns.
        files_a_commit: match plan.merges {
            Some(files) if is_beside_busy_producer => 100 * files,
            Some(files) => files,
            None => RetentionOptions::FILES_A_COMMIT,
        },
        keep_unacknowledged: world.history.keeps_unacknowledged,
        clear_append_only: false,
    };

    world
        .round_starts
        .borrow_mut()
        .push(RoundStart::now(world, &options));
    let began = world.record().note("a round begins");
    let mut round = Box::pin(client.queue.maintain(&options));
    let mut outcome = timeout(plan.killed_after.unwrap_or(PATIENCE), &mut round).await;
    // A round that merges hundreds of small groups is slow, but isn't starved.
    while outcome.is_err() && plan.killed_after.is_none() && has_recent_change(world) {
        outcome = timeout(PATIENCE, &mut round).await;
    }
    match outcome {
        Ok(Ok(_)) => {
            let span = began..world.record().note("a round ends");
            let slack = Duration::ZERO;
            world.record().rounds.push(Round { span, slack });
        }
        Ok(Err(error))
            if is_conflict(&error)
                || has_met_foreign_cleanup(world, began, &error)
                || has_lost_its_checkpoint(world, began, &error) =>
        {
            world.record().note(format!("a round gives up: {error}"));
        }
        Ok(Err(error)) => world.fail(format!("a round fails: {error}")),
        Err(_) if plan.killed_after.is_some() => {}
        Err(_) => world.fail("a round never gets its turn"),
    }
}

/// Whether the store has damaged a round's own checkpoint since the round `began`. The round can't
/// know the table's files then, and the next round replaces the checkpoint.
fn has_lost_its_checkpoint(world: &World, began: Moment, error: &Error) -> bool {
    let damaged_at = world.record().checkpoint_damaged_at;
    damaged_at.is_some_and(|at| began < at) && error.to_string().contains("can't be read")
}

fn has_recent_change(world: &World) -> bool {
    let mut record = world.record();
    record.now() - record.last_change_at < PATIENCE
}

/// Whether a round has met another round, or a deletion by the other client.
fn is_conflict(error: &Error) -> bool {
    let text = error.to_string();
    text.contains("already maintaining") || text.contains("may have removed files")
}
