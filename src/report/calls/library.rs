//! Generates the example program in Python and in Rust. Both are built together, because the
//! libraries have the same options.

use std::fmt::Display;
use std::time::Duration;

use super::receiving::{self, Receiving};
use super::{Message, ROW_FILE, SCHEMA_FILE, TABLE, given_group_commit};
use crate::spec::options::{CommitInterval, Subscribed, value_name};
use crate::spec::{RunSpec, TableSpec};
use s3mq_queue::measure::Poll;
use s3mq_queue::{DataCompression, DataEncoding};

/// The types of `s3mq_queue` that the Rust program may have to import.
const RUST_TYPES: [&str; 8] = [
    "DataCompression",
    "DataEncoding",
    "Error",
    "Message",
    "Queue",
    "QueueProducer",
    "Schema",
    "SubscriptionType",
];

/// A piece of code in Python, and its equivalent in Rust.
pub(super) struct Code {
    pub(super) python: String,
    pub(super) rust: String,
}

impl Code {
    pub(super) fn new(python: impl Into<String>, rust: impl Into<String>) -> Self {
        Self {
            python: python.into(),
            rust: rust.into(),
        }
    }

    /// Code that is the same in both languages.
    fn same(code: impl Display) -> Self {
        Self::new(code.to_string(), code.to_string())
    }
}

/// The whole program in both languages. Its functions can carry any number of messages, and its
/// `main` tries them with one.
pub(super) fn program(spec: &RunSpec, table: &TableSpec, message: &Message) -> Code {
    let subscriptions = spec.subscribed();
    let mut receive_calls = Vec::new();
    for subscribed in &subscriptions {
        receive_calls.push(format!("\"{}\", 1", subscribed.name));
    }
    // All subscriptions have the same options.
    let receiving = match subscriptions.first() {
        Some(subscribed) => {
            receiving::of_subscription(&subscription(table, subscribed), subscribed)
        }
        None => {
            receive_calls.push("1".to_owned());
            let consumer = call(Code::same("queue.consumer"), &[], vec![poll_option(table)]);
            receiving::of_consumer(&consumer)
        }
    };
    let options = producer_options(spec, table, message);
    let parts = Parts {
        queue: queue(spec),
        producer: call(Code::same("queue.producer"), &[], options),
        send: send(message),
        has_rows: matches!(message, Message::Row { .. }),
        receiving,
        receive_calls,
    };
    Code {
        python: parts.python(),
        rust: parts.rust(),
    }
}

/// What differs between the programs of different runs.
struct Parts {
    queue: Code,
    producer: Code,
    send: Code,
    has_rows: bool,
    receiving: Receiving,
    /// The arguments of each call of `receive`.
    receive_calls: Vec<String>,
}

impl Parts {
    fn python(&self) -> String {
        let queue = &self.queue.python;
        let producer = &self.producer.python;
        let send = &self.send.python;
        let receive = &self.receiving.functions.python;
        let mut imports = self.receiving.imports.python.clone();
        let mut attribute = "data";
        if self.has_rows {
            imports += "from pathlib import Path\n";
            attribute = "row";
        }
        let mut program = format!(
            r#"{imports}
import s3mq

queue = {queue}

def open_producer():
    return {producer}

{receive}

def handle(message):
    print(message.{attribute})

if __name__ == "__main__":
    with open_producer() as producer:
        producer.{send}"#
        );
        for arguments in &self.receive_calls {
            program += &format!("\n    receive({arguments})");
        }
        program
    }

    fn rust(&self) -> String {
        let queue = &self.queue.rust;
        let producer = &self.producer.rust;
        let send = &self.send.rust;
        let receive = &self.receiving.functions.rust;
        let mut receive_calls = String::new();
        for arguments in &self.receive_calls {
            receive_calls += &format!("    receive(&queue, {arguments}).await?;\n");
        }
        // A program for rows reads files, so it can fail with an I/O error too.
        let error = if self.has_rows {
            "Box<dyn std::error::Error>"
        } else {
            "Error"
        };
        let body = format!(
            r#"type Result<T> = std::result::Result<T, {error}>;

async fn open_queue() -> Result<Queue> {{
    let queue = {queue}.open().await?;
    Ok(queue)
}}

async fn open_producer(queue: &Queue) -> Result<QueueProducer> {{
    let producer = {producer}.open().await?;
    Ok(producer)
}}

{receive}

async fn handle(message: &Message) {{
    println!("{{}}", String::from_utf8_lossy(message.data()));
}}

#[tokio::main]
async fn main() -> Result<()> {{
    let queue = open_queue().await?;
    let producer = open_producer(&queue).await?;
    producer.{send}.await?;
    producer.close().await?;
{receive_calls}    Ok(())
}}"#
        );

        let mut types = Vec::from(RUST_TYPES);
        types.retain(|name| body.contains(name) && !(self.has_rows && *name == "Error"));
        let types = types.join(", ");
        let imports = &self.receiving.imports.rust;
        format!("use std::time::Duration;\n\nuse s3mq_queue::{{{types}}};\n{imports}\n{body}")
    }
}

/// The expression that prepares the queue.
fn queue(spec: &RunSpec) -> Code {
    let mut options = Vec::new();
    if !spec.hedges() {
        options.push(disabled("hedging"));
    }
    if !spec.uses_notifications() {
        options.push(disabled("notifications"));
    }
    call(Code::new("s3mq.Queue", "Queue::builder"), &[TABLE], options)
}

/// The producer's call that sends one message.
fn send(message: &Message) -> Code {
    match message {
        Message::Bytes { has_key: true } => Code::new(
            r#"send(b"paid", key="ann")"#,
            r#"send_keyed("ann", "paid")"#,
        ),
        Message::Bytes { has_key: false } => Code::new(r#"send(b"paid")"#, r#"send("paid")"#),
        Message::Row { .. } => {
            let row = read_file(ROW_FILE);
            Code {
                python: format!("send({})", row.python),
                rust: format!("send({})", row.rust),
            }
        }
    }
}

/// The expression that prepares a consumer of the subscription in the variable `name`.
fn subscription(table: &TableSpec, subscribed: &Subscribed) -> Code {
    let kind = subscribed.subscription_type;
    let mut code = Code {
        python: format!("queue.subscribe(name, type=\"{kind}\""),
        rust: format!("queue.subscription(name).subscription_type(SubscriptionType::{kind:?})"),
    };
    let mut options = vec![poll_option(table)];
    options.extend(subscription_options(subscribed));
    for option in options {
        code.python += &format!(", {}", option.python);
        code.rust += &option.rust;
    }
    code.python += ")";
    code
}

/// Generates a call of `function` with string literals as its `arguments`. The `options` become
/// keyword arguments in Python, and builder methods in Rust.
fn call(function: Code, arguments: &[&str], options: Vec<Code>) -> Code {
    let literals: Vec<_> = arguments.iter().map(|text| format!("{text:?}")).collect();
    let mut rust = format!("{}({})", function.rust, literals.join(", "));
    let mut python_arguments = literals;
    for option in options {
        python_arguments.push(option.python);
        rust += &option.rust;
    }
    let python = format!("{}({})", function.python, python_arguments.join(", "));
    Code { python, rust }
}

/// Generates an expression that reads `file` as bytes.
fn read_file(file: &str) -> Code {
    Code {
        python: format!("Path({file:?}).read_bytes()"),
        rust: format!("std::fs::read({file:?})?"),
    }
}

/// An expression for a duration: seconds in Python, and a `Duration` in Rust.
fn duration(time: Duration) -> Code {
    let constructor = match time.as_micros() {
        0 => "ZERO".to_owned(),
        us if us % 1_000_000 == 0 => format!("from_secs({})", us / 1_000_000),
        us if us % 1_000 == 0 => format!("from_millis({})", us / 1_000),
        us => format!("from_micros({us})"),
    };
    let seconds = time.as_micros() as f64 / 1e6;
    Code {
        python: seconds.to_string(),
        rust: format!("Duration::{constructor}"),
    }
}

/// Generates an option for [`call`]: `name=value` in Python, and `.name(value)` in Rust.
fn option(name: &str, value: Code) -> Code {
    Code {
        python: format!("{name}={}", value.python),
        rust: format!(".{name}({})", value.rust),
    }
}

fn enabled(name: &str) -> Code {
    option(name, Code::new("True", "true"))
}

fn disabled(name: &str) -> Code {
    option(name, Code::new("False", "false"))
}

/// The option that tells a consumer when to poll.
fn poll_option(table: &TableSpec) -> Code {
    match table.polling() {
        Poll::Fixed { interval } => option("poll_interval", duration(interval)),
        Poll::Adaptive { expected } => option("commit_interval", duration(expected)),
    }
}

/// The producer's commit interval, and its options that differ from their defaults.
fn producer_options(spec: &RunSpec, table: &TableSpec, message: &Message) -> Vec<Code> {
    let interval = match table.commit_interval {
        CommitInterval::Ms(ms) => Duration::from_millis(ms),
        CommitInterval::Auto => Duration::ZERO,
    };
    let mut options = vec![option("commit_interval", duration(interval))];
    match given_group_commit(spec) {
        Some(true) => options.push(enabled("group_commit")),
        Some(false) => options.push(disabled("group_commit")),
        None => {}
    }

    match message {
        Message::Bytes { has_key: false } => {}
        Message::Bytes { has_key: true } => options.push(enabled("keys")),
        Message::Row { key_column } => {
            let mut schema = read_file(SCHEMA_FILE);
            schema.rust = format!("Schema::from_json({})?", schema.rust);
            options.push(option("schema", schema));
            if let Some(column) = key_column {
                options.push(option("key", Code::same(format!("{column:?}"))));
            }
        }
    }

    let compression = spec.topic.compression;
    if compression != DataCompression::None {
        let value = Code {
            python: format!("{:?}", value_name(&compression)),
            rust: format!("DataCompression::{compression:?}"),
        };
        options.push(option("compression", value));
    }
    let encoding = table.data_encoding;
    if encoding != DataEncoding::Plain {
        let value = Code {
            python: format!("{:?}", value_name(&encoding)),
            rust: format!("DataEncoding::{encoding:?}"),
        };
        options.push(option("encoding", value));
    }

    if let Some(checkpoint_interval) = table.given_checkpoint_interval {
        options.push(option(
            "checkpoint_interval",
            Code::same(checkpoint_interval),
        ));
    }
    if let Some(retention) = spec.retention() {
        let value = Code {
            // Python refuses a small number without a unit.
            python: format!("\"{retention}s\""),
            ..duration(retention.as_duration())
        };
        options.push(option("retention", value));
    }
    options
}

/// Generates an option for each timing or redelivery setting that differs from its default.
pub(super) fn subscription_options(settings: &Subscribed) -> Vec<Code> {
    let defaults = settings.with_defaults();
    let mut options = Vec::new();
    if settings.ack_interval != defaults.ack_interval {
        options.push(option("ack_interval", duration(settings.ack_interval)));
    }
    if let Some(lease) = settings.lease {
        options.push(option("lease", duration(lease)));
    }
    if settings.nack_delay != defaults.nack_delay {
        options.push(option("nack_delay", duration(settings.nack_delay)));
    }
    if settings.ack_timeout != defaults.ack_timeout
        && let Some(timeout) = settings.ack_timeout
    {
        options.push(option("ack_timeout", duration(timeout)));
    }
    if let Some(max) = settings.max_redeliveries {
        options.push(option("max_redeliveries", Code::same(max)));
    }
    options
}
