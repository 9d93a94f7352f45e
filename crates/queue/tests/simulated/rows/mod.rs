//! Tables whose messages are rows.

mod deletion_vectors;
mod erasing;
mod following;
mod low_level;
mod writing;

use s3mq_queue::{Lake, MessageBatch, SubscriptionType};
use serde_json::{Value, json};

use crate::common::TestStore;
use crate::common::rows::*;
use crate::common::streams::{DEADLINE, prefix};

const TYPES: [SubscriptionType; 3] = [
    SubscriptionType::Exclusive,
    SubscriptionType::Shared,
    SubscriptionType::KeyShared,
];
