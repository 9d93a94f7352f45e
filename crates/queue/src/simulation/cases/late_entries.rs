//! Consumers that have fallen behind retention, and meet an entry in the cleaned part of the log.

use super::*;
use crate::consume::tail::LogTail;

/// The only version with messages. The next version ends their stream.
const WITH_MESSAGES: u64 = 1;

/// Lets a consumer pause before `awaited` until the log is cleaned, and then writes a late entry
/// for the version `late`. Returns the consumer, and the version at which the log really begins.
async fn fall_behind(world: &mut World, awaited: u64, late: u64) -> (LogTail, u64) {
    world.produce_batches(Frozen::No, 1, SECOND).await;
    sleep(8 * SECOND).await;
    let lake = world.lake.bound_to_one_table();
    crate::table::open::open(&lake).await.unwrap();
    let entry = lake.read_entry(WITH_MESSAGES).await.unwrap().unwrap();
    let options = ConsumerOptions::default();
    let paused = LogTail::new(
        lake.clone(),
        Some(0),
        awaited,
        &options,
        false,
        Arc::default(),
    );

    for _ in 0..4 {
        world.round(Unacknowledged::Expire).await;
        advance(8 * RETENTION).await;
    }
    let oldest = world.versions()[0];
    assert!(oldest > awaited);
    lake.write_entry(late, entry).await.unwrap();
    (paused, oldest)
}

fn take_back(world: &World, late: u64) {
    let key = world.lake.entry_key(late).to_string();
    world.bucket.lock().objects.remove(&key);
}

#[test]
fn a_late_entry_does_not_hide_the_loss_of_its_version() {
    simulate(0, async |world| {
        let (mut paused, oldest) = fall_behind(world, WITH_MESSAGES, WITH_MESSAGES).await;
        let options = ConsumerOptions {
            start: Start::Version(WITH_MESSAGES),
            ..ConsumerOptions::default()
        };
        let of_paused = paused.next().await.err();
        let of_restarted = Consumer::open(&world.lake, options).await.err();
        for error in [of_paused, of_restarted] {
            let Some(CoreError::CleanedAway { gone, .. }) = error else {
                panic!("no loss is reported: {error:?}");
            };
            assert_eq!(gone, WITH_MESSAGES..=oldest - 1);
        }
        take_back(world, WITH_MESSAGES);
    })
    .unwrap();
}

#[test]
fn a_consumer_that_has_missed_nothing_passes_over_a_late_entry() {
    let awaited = WITH_MESSAGES + 1;
    for late in [awaited - 1, awaited] {
        simulate(0, async |world| {
            let (mut paused, oldest) = fall_behind(world, awaited, late).await;
            let (version, _) = paused.next().await.unwrap().unwrap();
            assert_eq!(version, oldest);
            take_back(world, late);
        })
        .unwrap();
    }
}
