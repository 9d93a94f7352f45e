//! The store damages a checkpoint that the table can do without.

use std::mem;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::World;
use crate::history::{MILLISECOND, SECOND};

/// A checkpoint as it was before the damage.
struct Original {
    key: String,
    body: Bytes,
}

pub(super) async fn damage_newest_checkpoint(world: &World) {
    // The other client may clean the log up to any checkpoint.
    if world.history.has_foreign_cleanup() {
        return;
    }
    let Some(original) = damage_unless_alone(world) else {
        return;
    };

    // A round checks a checkpoint, and deletes the log before it a few round trips later. No client
    // can notice damage in between, so such damage is undone.
    let first_key = first_log_key(world);
    let deadline = Instant::now() + SECOND;
    while Instant::now() < deadline {
        sleep(MILLISECOND).await;
        if first_log_key(world) != first_key {
            undo(world, original);
            return;
        }
    }
}

fn damage_unless_alone(world: &World) -> Option<Original> {
    let bucket = &mut *world.bucket.lock();
    let mut checkpoints = bucket
        .objects
        .iter_mut()
        .filter(|(key, _)| key.starts_with("t/") && key.contains(".checkpoint."));
    let (key, newest) = checkpoints.next_back()?;
    let _older = checkpoints.next()?;

    let at = bucket.ledger.note(format!("the store damages {key}"));
    bucket.ledger.checkpoint_damaged_at = Some(at);
    let zeros = Bytes::from(vec![0; newest.body.len()]);
    Some(Original {
        key: key.clone(),
        body: mem::replace(&mut newest.body, zeros),
    })
}

fn first_log_key(world: &World) -> Option<String> {
    let bucket = world.bucket.lock();
    let mut keys = bucket.objects.keys();
    keys.find(|key| key.starts_with("t/_delta_log/")).cloned()
}

fn undo(world: &World, Original { key, body }: Original) {
    let bucket = &mut *world.bucket.lock();
    // A round may have replaced or deleted the checkpoint meanwhile.
    if let Some(object) = bucket.objects.get_mut(&key)
        && object.body.iter().all(|&byte| byte == 0)
    {
        object.body = body;
        bucket.ledger.note(format!("the damage to {key} is undone"));
    }
}
