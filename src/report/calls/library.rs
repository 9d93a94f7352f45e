//! The calls of s3mq's own client. Python and Rust are built together, because the two libraries
//! have the same options.

use std::time::Duration;

use super::Listing;
use crate::base::amounts::{counted, listed};
use crate::spec::info::RunInfo;
use crate::spec::options::{CommitInterval, DeadlineArgs, Subscribed, defaults, value_name};
use crate::spec::{RunSpec, TableSpec};
use s3mq_queue::measure::Poll;
use s3mq_queue::{DataCompression, DataEncoding, SubscriptionType};

/// An expression in Python, and its equivalent in Rust.
struct Value {
    python: String,
    rust: String,
}

impl Value {
    fn same(code: impl ToString) -> Self {
        Self {
            python: code.to_string(),
            rust: code.to_string(),
        }
    }

    fn flag(is_on: bool) -> Self {
        let python = if is_on { "True" } else { "False" };
        Self {
            python: python.to_owned(),
            rust: is_on.to_string(),
        }
    }

    fn text(text: &str) -> Self {
        Self {
            // Python understands the escapes of JSON, but not all of Rust's.
            python: serde_json::Value::from(text).to_string(),
            rust: format!("{text:?}"),
        }
    }

    /// Seconds in Python, and a `Duration` in Rust.
    fn duration(time: Duration) -> Self {
        let constructor = match time.as_micros() {
            0 => "ZERO".to_owned(),
            us if us % 1_000_000 == 0 => format!("from_secs({})", us / 1_000_000),
            us if us % 1_000 == 0 => format!("from_millis({})", us / 1_000),
            us => format!("from_micros({us})"),
        };
        let seconds = time.as_micros() as f64 / 1e6;
        Self {
            python: seconds.to_string(),
            rust: format!("Duration::{constructor}"),
        }
    }
}

/// A call whose options are keyword arguments in Python, and methods of a builder in Rust.
struct Call {
    python_function: &'static str,
    python_arguments: Vec<String>,
    rust_builder: String,
}

impl Call {
    fn new(python_function: &'static str, rust_function: &str, name: Option<&str>) -> Self {
        let name = name.map(Value::text);
        let rust_argument = name.as_ref().map_or("", |name| &name.rust);
        Self {
            python_function,
            rust_builder: format!("{rust_function}({rust_argument})"),
            python_arguments: Vec::from_iter(name.map(|name| name.python)),
        }
    }

    fn set(&mut self, option: &str, value: Value) {
        let python_option = match option {
            "subscription_type" => "type",
            option => option,
        };
        let argument = format!("{python_option}={}", value.python);
        self.python_arguments.push(argument);
        self.rust_builder += &format!("\n    .{option}({})", value.rust);
    }

    fn set_unless_default(&mut self, option: &str, time: Duration, default: Duration) {
        if time != default {
            self.set(option, Value::duration(time));
        }
    }

    fn python(&self, variable: &str) -> String {
        let arguments = self.python_arguments.join(", ");
        format!("{variable} = {}({arguments})", self.python_function)
    }

    fn rust(&self, variable: &str) -> String {
        format!(
            "let {variable} = {}\n    .open().await?;",
            self.rust_builder
        )
    }
}

/// The calls set the commit interval, and every option that differs from its default.
pub(super) fn listings(info: &RunInfo, table: &TableSpec) -> Vec<Listing> {
    let queue = queue(info);
    let producer = producer(&info.spec, table);
    let consumer = consumer(&info.spec, table);
    let python = [
        queue.python("queue"),
        producer.python("producer"),
        consumer.python("consumer"),
    ];
    let rust = [
        queue.rust("queue"),
        producer.rust("producer"),
        consumer.rust("mut consumer"),
    ];
    vec![
        Listing {
            language: "Python",
            code: python.join("\n"),
        },
        Listing {
            language: "Rust",
            code: rust.join("\n"),
        },
    ]
}

fn queue(info: &RunInfo) -> Call {
    let mut call = Call::new("s3mq.Queue", "Queue::builder", Some("orders"));
    if !info.spec.hedges() {
        call.set("hedging", Value::flag(false));
    }
    if !info.spec.uses_notifications() {
        call.set("notifications", Value::flag(false));
    }

    let given = info.deadlines.requests;
    let usual: DeadlineArgs = defaults();
    call.set_unless_default(
        "request_timeout",
        given.request_timeout_seconds.as_duration(),
        usual.request_timeout_seconds.as_duration(),
    );
    call.set_unless_default(
        "retry_timeout",
        given.retry_timeout_seconds.as_duration(),
        usual.retry_timeout_seconds.as_duration(),
    );
    call.set_unless_default(
        "stall_timeout",
        given.stall_timeout_seconds.as_duration(),
        usual.stall_timeout_seconds.as_duration(),
    );
    call
}

fn producer(spec: &RunSpec, table: &TableSpec) -> Call {
    let mut call = Call::new("queue.producer", "queue.producer", None);
    let interval = match table.commit_interval {
        CommitInterval::Ms(ms) => Duration::from_millis(ms),
        CommitInterval::Auto => Duration::ZERO,
    };
    call.set("commit_interval", Value::duration(interval));
    // A single producer joins no group by itself, so it needn't be told to stay out of one.
    if let Some(is_on) = spec.group_commit().as_option()
        && (is_on || spec.topic.producers > 1)
    {
        call.set("group_commit", Value::flag(is_on));
    }

    if let Some(rows) = spec.rows() {
        call.set("schema", Value::same("schema"));
        if let Some(column) = rows.table.given_key() {
            call.set("key", Value::text(column));
        } else if spec.has_keys() {
            // The bench's own key column isn't in the user's schema.
            call.set("key", Value::same("key_column"));
        }
    } else {
        call.set("keys", Value::flag(spec.has_keys()));
    }

    let compression = spec.topic.compression;
    if compression != DataCompression::None {
        let value = Value {
            python: format!("{:?}", value_name(&compression)),
            rust: format!("DataCompression::{compression:?}"),
        };
        call.set("compression", value);
    }
    let encoding = table.data_encoding;
    if encoding != DataEncoding::Plain {
        let value = Value {
            python: format!("{:?}", value_name(&encoding)),
            rust: format!("DataEncoding::{encoding:?}"),
        };
        call.set("encoding", value);
    }

    if let Some(versions) = table.given_checkpoint_interval {
        call.set("checkpoint_interval", Value::same(versions));
    }
    if let Some(retention) = spec.retention() {
        let value = Value {
            // Python refuses a small number without a unit.
            python: format!("\"{retention}s\""),
            ..Value::duration(retention.as_duration())
        };
        call.set("retention", value);
    }
    call
}

/// All subscriptions of a run have the same options, so the first stands for them.
fn consumer(spec: &RunSpec, table: &TableSpec) -> Call {
    let mut call = match spec.subscribed().first() {
        Some(subscribed) => subscription(subscribed),
        None => Call::new("queue.consumer", "queue.consumer", None),
    };
    match table.polling() {
        Poll::Fixed { interval } => call.set("poll_interval", Value::duration(interval)),
        Poll::Adaptive { expected } => call.set("commit_interval", Value::duration(expected)),
    }
    call
}

fn subscription(given: &Subscribed) -> Call {
    let name = given.name.to_string();
    let mut call = Call::new("queue.subscribe", "queue.subscription", Some(&name));
    let kind = given.subscription_type;
    let value = Value {
        python: format!("\"{kind}\""),
        rust: format!("SubscriptionType::{kind:?}"),
    };
    call.set("subscription_type", value);

    let usual = given.with_defaults();
    call.set_unless_default("ack_interval", given.ack_interval, usual.ack_interval);
    call.set_unless_default("nack_delay", given.nack_delay, usual.nack_delay);
    if let Some(lease) = given.lease {
        call.set("lease", Value::duration(lease));
    }
    if let Some(timeout) = given.ack_timeout {
        call.set("ack_timeout", Value::duration(timeout));
    }
    if let Some(redeliveries) = given.max_redeliveries {
        call.set("max_redeliveries", Value::same(redeliveries));
    }
    call
}

pub(super) fn notes(spec: &RunSpec) -> Vec<String> {
    let subscriptions = spec.subscribed();
    let mut notes = vec![roles(spec, &subscriptions)];
    if let Some(subscribed) = subscriptions.first() {
        if subscribed.receivers > 1 && subscribed.subscription_type == SubscriptionType::KeyShared {
            notes.push(format!(
                "Each key had one handler, for which up to {} could wait. Retry inside such a \
                 handler, because after a `nack` the waiting messages would overtake.",
                counted(subscribed.receiver_queue_size as u64, "message")
            ));
        }
        if has_limits_of_bench(subscribed) {
            let note = "The calls lack `--max-entries`, `--max-read-bytes` and `--max-ack-holes`, \
                        which only a bench can set.";
            notes.push(note.to_owned());
        }
    }
    if let Some(rows) = spec.rows() {
        let mut note = "Set `schema` to the schema of your rows".to_owned();
        if spec.has_keys() && rows.table.given_key().is_none() {
            note += ", and `key_column` to the name of the column with their keys";
        }
        notes.push(note + ".");
    }
    notes.push(
        "Replace `orders` with your table's path or URL. For the rest of a program, see \
         `examples/service.py`, `examples/quickstart.rs` and `examples/subscription.rs` in s3mq's \
         source."
            .to_owned(),
    );
    notes
}

/// Says how many producers, consumers and handlers the bench ran.
fn roles(spec: &RunSpec, subscriptions: &[Subscribed]) -> String {
    let producers = counted(spec.topic.producers.into(), "producer");
    let mut consumers = counted(spec.consumers().into(), "consumer");
    if subscriptions.len() > 1 {
        let names = spec.subscription_names().iter();
        let names: Vec<_> = names.map(|name| format!("`{name}`")).collect();
        consumers += &format!(" in each of the subscriptions {}", listed(&names));
    }
    let handlers = subscriptions.first().map_or(1, |first| first.receivers);
    let handlers = counted(handlers as u64, "handler");
    format!("The bench ran {producers} and {consumers}, with {handlers} in each consumer.")
}

fn has_limits_of_bench(given: &Subscribed) -> bool {
    let usual = given.with_defaults();
    given.max_entries != usual.max_entries
        || given.max_read_bytes != usual.max_read_bytes
        || given.max_ack_holes != usual.max_ack_holes
}
