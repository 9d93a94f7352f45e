//! The metrics of a queue. The roles of `s3mq bench` serve some of them too.

#![allow(missing_docs, reason = "each metric has its help text")]

use super::page::Kind::{Max, Min, Sum, Total};
use super::page::Metric;

pub const MESSAGES: Metric = Metric {
    name: "s3mq_messages_total",
    kind: Total,
    help: "Messages that this process has sent or received",
};

pub const PENDING: Metric = Metric {
    name: "s3mq_producer_pending",
    kind: Sum,
    help: "Messages that wait for their commit",
};

pub const FAILED: Metric = Metric {
    name: "s3mq_producer_failed_total",
    kind: Total,
    help: "Messages whose commit has failed",
};

pub const GROUP_COMMIT: Metric = Metric {
    name: "s3mq_producer_group_commit",
    kind: Max,
    help: "1 while a producer takes part in group commit",
};

pub const REJECTED: Metric = Metric {
    name: "s3mq_producer_rejected_total",
    kind: Total,
    help: "Lines that were saved to the file of --rejected",
};

pub const LAG: Metric = Metric {
    name: "s3mq_lag_seconds",
    kind: Max,
    help: "Age of the last delivered message; 0 while no message waits",
};

pub const HAS_TABLE: Metric = Metric {
    name: "s3mq_consumer_has_table",
    kind: Min,
    help: "0 while a consumer waits for its table to be created",
};

pub const CONSUMER_PERMITS: Metric = Metric {
    name: "s3mq_consumer_permits",
    kind: Sum,
    help: "Messages that the program is waiting for",
};

pub const CONSUMER_WAITED: Metric = Metric {
    name: "s3mq_consumer_waited_seconds_total",
    kind: Total,
    help: "Time that delivery has waited, by reason",
};

pub const BACKLOG: Metric = Metric {
    name: "s3mq_subscription_backlog",
    kind: Max,
    help: "Unacknowledged messages of the whole subscription",
};

pub const CONSUMERS: Metric = Metric {
    name: "s3mq_subscription_consumers",
    kind: Max,
    help: "Consumers whose lease holds",
};

pub const ACKNOWLEDGED: Metric = Metric {
    name: "s3mq_subscription_acknowledged_total",
    kind: Total,
    help: "Messages acknowledged",
};

pub const REFUSED: Metric = Metric {
    name: "s3mq_subscription_refused_total",
    kind: Total,
    help: "Messages refused or dropped",
};

pub const REDELIVERED: Metric = Metric {
    name: "s3mq_subscription_redelivered_total",
    kind: Total,
    help: "Messages redelivered",
};

pub const BURIED: Metric = Metric {
    name: "s3mq_subscription_dead_lettered_total",
    kind: Total,
    help: "Messages moved to the dead-letter table",
};

pub const CURSOR_WRITES: Metric = Metric {
    name: "s3mq_subscription_cursor_writes_total",
    kind: Total,
    help: "Writes of the cursor",
};

pub const WAITS: Metric = Metric {
    name: "s3mq_subscription_waits_total",
    kind: Total,
    help: "Times that delivery had to wait",
};

pub const UNACKNOWLEDGED: Metric = Metric {
    name: "s3mq_subscription_unacknowledged",
    kind: Sum,
    help: "Messages delivered and not yet acknowledged",
};

pub const OLDEST: Metric = Metric {
    name: "s3mq_subscription_oldest_unacknowledged_seconds",
    kind: Max,
    help: "Age of the oldest unacknowledged message",
};

pub const AWAITING: Metric = Metric {
    name: "s3mq_subscription_waiting_to_come_again",
    kind: Sum,
    help: "Messages awaiting redelivery",
};

pub const PERMITS: Metric = Metric {
    name: "s3mq_subscription_permits",
    kind: Sum,
    help: "Messages that the program is waiting for",
};

pub const WAITED: Metric = Metric {
    name: "s3mq_subscription_waited_seconds_total",
    kind: Total,
    help: "Total time that delivery has waited, by reason: for new messages (data), the store \
           (reads), a free handler (permits), a key or a backoff (keys), acknowledgements, or the \
           lease",
};

pub const IS_ANSWERING: Metric = Metric {
    name: "s3mq_store_answering",
    kind: Min,
    help: "0 while the store doesn't answer",
};

pub const UNANSWERED: Metric = Metric {
    name: "s3mq_store_unanswered_seconds_total",
    kind: Total,
    help: "Total time for which the store has not answered",
};

pub const REQUESTS: Metric = Metric {
    name: "s3mq_store_requests_total",
    kind: Total,
    help: "Requests with their retries, by purpose",
};

pub const FAILED_REQUESTS: Metric = Metric {
    name: "s3mq_store_failed_requests_total",
    kind: Total,
    help: "Requests that got no answer or an error, by purpose",
};
