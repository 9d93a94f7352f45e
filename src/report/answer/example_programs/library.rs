//! Generates the example program in Python and in Rust. Both are built together, because the
//! libraries have the same options.

use std::fmt::Display;
use std::time::Duration;

use super::{Message, ROW_FILE, SCHEMA_FILE, Subscription, TABLE};
use crate::spec::info::RunInfo;
use crate::spec::options::{CommitInterval, value_name};
use s3mq_queue::command::SubscriptionOptions;
use s3mq_queue::{DataCompression, DataEncoding};

/// The types of `s3mq_queue` that the Rust program may have to import.
const RUST_TYPES: [&str; 6] = [
    "DataCompression",
    "DataEncoding",
    "Error",
    "Queue",
    "Schema",
    "SubscriptionType",
];

/// A piece of code in Python, and its equivalent in Rust.
pub(super) struct Code {
    pub(super) python: String,
    pub(super) rust: String,
}

impl Code {
    fn new(python: impl Into<String>, rust: impl Into<String>) -> Self {
        Self {
            python: python.into(),
            rust: rust.into(),
        }
    }

    /// Code that is the same in both languages.
    fn same(code: impl Display) -> Self {
        Self::new(code.to_string(), code.to_string())
    }

    /// Adds a line to the Python program.
    fn python_line(&mut self, line: &str) {
        self.python += &format!("\n{line}");
    }

    /// Adds a line to the body of Rust's `main`.
    fn rust_line(&mut self, line: &str) {
        self.rust += &format!("\n    {line}");
    }
}

/// The whole program in both languages.
pub(super) fn program(info: &RunInfo, message: &Message, subscriptions: &[Subscription]) -> Code {
    let mut body = Code::same("");
    add_queue(&mut body, info);
    add_producer(&mut body, info, message);
    for subscription in subscriptions {
        add_subscription(&mut body, info, message, subscription);
    }
    if subscriptions.is_empty() {
        add_consumer(&mut body, info, message);
    }

    Code {
        python: python_script(&body.python, message),
        rust: rust_main(&body.rust, message),
    }
}

/// Adds the statement that opens the queue.
fn add_queue(body: &mut Code, info: &RunInfo) {
    let mut options = Vec::new();
    if !info.spec.hedges() {
        options.push(disabled("hedging"));
    }
    if !info.spec.uses_notifications() {
        options.push(disabled("notifications"));
    }
    let queue = call(Code::new("s3mq.Queue", "Queue::builder"), &[TABLE], options);

    body.python_line(&format!("queue = {}", queue.python));
    body.rust_line(&format!("let queue = {}.open().await?;", queue.rust));
}

/// Adds the statements that send one message.
fn add_producer(body: &mut Code, info: &RunInfo, message: &Message) {
    let options = producer_options(info, message);
    let producer = call(Code::same("queue.producer"), &[], options);
    let send = match message {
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
    };

    body.python_line(&format!("with {} as producer:", producer.python));
    body.python_line(&format!("    producer.{}", send.python));

    body.rust_line(&format!("let producer = {}.open().await?;", producer.rust));
    body.rust_line(&format!("producer.{}.await?;", send.rust));
    body.rust_line("producer.close().await?;");
}

/// Adds the statements that receive one message from a subscription and acknowledge it.
fn add_subscription(
    body: &mut Code,
    info: &RunInfo,
    message: &Message,
    subscription: &Subscription,
) {
    let kind = subscription.settings.subscription_type;
    let type_option = Code {
        python: format!("type=\"{kind}\""),
        rust: format!(".subscription_type(SubscriptionType::{kind:?})"),
    };
    let mut options = vec![type_option, poll_option(info)];
    options.extend(subscription_options(&subscription.settings));
    let function = Code::new("queue.subscribe", "queue.subscription");
    let Code { python, rust } = call(function, &[&subscription.name], options);

    body.python_line(&format!("with {python} as subscription:"));
    body.python_line("    message = next(subscription)");
    body.python_line(&format!("    print(message.{})", python_attribute(message)));
    body.python_line("    message.ack()");

    body.rust_line(&format!("let mut subscription = {rust}.open().await?;"));
    body.rust_line("let message = subscription.receive().await?;");
    body.rust_line(r#"println!("{}", String::from_utf8_lossy(message.data()));"#);
    body.rust_line("message.ack();");
    body.rust_line("subscription.close().await?;");
}

/// Adds the statements that receive one message without a subscription.
fn add_consumer(body: &mut Code, info: &RunInfo, message: &Message) {
    let Code { python, rust } = call(Code::same("queue.consumer"), &[], vec![poll_option(info)]);
    let attribute = python_attribute(message);

    body.python_line(&format!("with {python} as consumer:"));
    body.python_line(&format!("    print(next(consumer).{attribute})"));

    body.rust_line(&format!("let mut consumer = {rust}.open().await?;"));
    body.rust_line(r#"println!("{}", String::from_utf8_lossy(consumer.receive().await?.data()));"#);
}

/// The attribute that holds the content of a received message in Python.
fn python_attribute(message: &Message) -> &'static str {
    match message {
        Message::Bytes { .. } => "data",
        Message::Row { .. } => "row",
    }
}

/// Puts the imports before `body`, which begins with a line break.
fn python_script(body: &str, message: &Message) -> String {
    match message {
        Message::Bytes { .. } => format!("import s3mq\n{body}"),
        Message::Row { .. } => format!("from pathlib import Path\n\nimport s3mq\n{body}"),
    }
}

/// Wraps `body`, which begins with a line break, in `main`, and imports the types that it names.
fn rust_main(body: &str, message: &Message) -> String {
    let error = match message {
        Message::Bytes { .. } => "Error",
        // A program for rows reads files, so it can fail with an I/O error too.
        Message::Row { .. } => "Box<dyn std::error::Error>",
    };
    let imports: Vec<_> = RUST_TYPES
        .into_iter()
        .filter(|name| *name == error || body.contains(&format!("{name}::")))
        .collect();
    format!(
        "use std::time::Duration;\n\n\
         use s3mq_queue::{{{}}};\n\n\
         #[tokio::main]\n\
         async fn main() -> Result<(), {error}> {{{body}\n    Ok(())\n}}",
        imports.join(", ")
    )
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
fn poll_option(info: &RunInfo) -> Code {
    let interval = info.spec.polling().interval();
    if info.spec.polls_at_fixed_times() {
        option("poll_interval", duration(interval))
    } else {
        option("commit_interval", duration(interval))
    }
}

/// The producer's commit interval, and its options that differ from their defaults.
fn producer_options(info: &RunInfo, message: &Message) -> Vec<Code> {
    let spec = &info.spec;
    let interval = match spec.commit_interval() {
        CommitInterval::Ms(ms) => Duration::from_millis(ms),
        CommitInterval::Auto => Duration::ZERO,
    };
    let mut options = vec![option("commit_interval", duration(interval))];
    if spec.has_group_commit() {
        options.push(enabled("group_commit"));
    } else if spec.group_commit_pays() {
        options.push(disabled("group_commit"));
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

    let compression = info.spec.topic.compression;
    if compression != DataCompression::None {
        let value = Code {
            python: format!("{:?}", value_name(&compression)),
            rust: format!("DataCompression::{compression:?}"),
        };
        options.push(option("compression", value));
    }
    let encoding = info.spec.format_args().data_encoding;
    if encoding != DataEncoding::Plain {
        let value = Code {
            python: format!("{:?}", value_name(&encoding)),
            rust: format!("DataEncoding::{encoding:?}"),
        };
        options.push(option("encoding", value));
    }

    if let Some(checkpoint_interval) = spec.given_checkpoint_interval() {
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
pub(super) fn subscription_options(settings: &SubscriptionOptions) -> Vec<Code> {
    let defaults = SubscriptionOptions::default();
    let mut options = Vec::new();
    if settings.ack_interval != defaults.ack_interval {
        options.push(option("ack_interval", duration(settings.ack_interval)));
    }
    if settings.lease != defaults.lease {
        options.push(option("lease", duration(settings.lease)));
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
