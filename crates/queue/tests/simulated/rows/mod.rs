//! Tables whose messages are rows.

mod deletion_vectors;
mod erasing;
mod following;
mod writing;

use s3mq_queue::{MessageBatch, Queue, SubscriptionType};
use serde_json::{Value, json};

use crate::common::TestStore;
use crate::common::rows::*;
use crate::support::{DEADLINE, assert_error, key_in, new_queue, prefix};

/// Opens a queue without a table yet, as a program does.
async fn open_new_queue(store: &TestStore, name: &str) -> Queue {
    queue(store, &new_queue(store, name)).await
}

const TYPES: [SubscriptionType; 3] = [
    SubscriptionType::Exclusive,
    SubscriptionType::Shared,
    SubscriptionType::KeyShared,
];
