//! The options that give a bench's figures in production, as programs that send a message and
//! receive it.

use std::fmt::Display;
use std::time::Duration;

use crate::model::config::{CommitInterval, PollPolicy, value_name};
use crate::model::result::RunInfo;
use crate::model::workload::RowsInfo;
use s3mq_queue::command::{ConsumerSettings, ProducerSettings, SubscriptionSettings};
use s3mq_queue::{DataCompression, DataEncoding, RetentionOptions};

/// A path in the bucket that the environment names.
const TABLE: &str = "orders";
/// The files that the programs for rows read.
const SCHEMA: &str = "schema.json";
const ROW: &str = "row.json";

/// One program in three languages: shell, Python and Rust. It sets the commit interval, and every
/// non-default option.
#[derive(Clone, Debug)]
pub(crate) struct Production {
    shell: String,
    python: String,
    rust: String,
    /// Whether the commands lack a flag for one of the options.
    needs_library: bool,
    message: Message,
}

/// What the programs send.
#[derive(Clone, Debug)]
enum Message {
    Bytes { has_key: bool },
    Row { key_column: Option<String> },
}

impl Message {
    fn new(info: &RunInfo) -> Self {
        let has_key = info.run.keys.keys.is_some();
        let Some(RowsInfo { table, .. }) = &info.rows else {
            return Self::Bytes { has_key };
        };
        // The bench's own key column isn't in the user's schema. A plain name needs no quoting in
        // any of the languages.
        let is_plain = |name: &&str| {
            name.bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        };
        let mut keys = table
            .given_columns()
            .filter(is_plain)
            .filter(|name| table.schema.check_key(name).is_ok());
        Self::Row {
            key_column: has_key.then(|| keys.next().unwrap_or("COLUMN").to_owned()),
        }
    }
}

impl Production {
    pub(super) fn new(info: &RunInfo) -> Self {
        let subscribed = info
            .run
            .subscription
            .each()
            .filter_map(|one| one.settings(ConsumerSettings::default()));
        let subscriptions =
            Vec::from_iter(subscribed.map(|one| (one.name.to_string(), one.options)));
        let message = Message::new(info);
        let [python, rust] = programs(info, &message, &subscriptions);
        let lacks_flags = |(_, options): &(_, _)| {
            subscription_options(options).len() > timing_flags(options).len()
        };
        let needs_library = subscriptions.iter().any(lacks_flags)
            || info.poll.poll == PollPolicy::Fixed
            || !info.notifications
            || info.message.data_encoding != DataEncoding::Plain
            || info.run.checkpoint.checkpoint_interval
                != ProducerSettings::default().checkpoint_interval;
        Self {
            shell: commands(info, &message, &subscriptions),
            python,
            rust,
            needs_library,
            message,
        }
    }

    /// How to use the programs.
    pub(crate) fn introduction(&self) -> String {
        let lacks = if self.needs_library {
            " Only Python and Rust have all of this run's options."
        } else {
            ""
        };
        let rows = match &self.message {
            Message::Bytes { .. } => String::new(),
            Message::Row { key_column } => {
                let key = if key_column.is_some() {
                    ", and choose the key column"
                } else {
                    ""
                };
                format!(" First save your schema as {SCHEMA} and one row as {ROW}{key}.")
            }
        };
        format!(
            "With the options of this run, each program sends a message to the table {TABLE} in the bucket of your store's \
             variables, and receives it. With --follow, s3mq receive waits for more.{lacks}{rows}"
        )
    }

    /// Each program after the name of its language.
    pub(crate) fn programs(&self) -> [(&'static str, &str); 3] {
        [
            ("Shell", &self.shell),
            ("Python", &self.python),
            ("Rust", &self.rust),
        ]
    }
}

fn commands(
    info: &RunInfo,
    message: &Message,
    subscriptions: &[(String, SubscriptionSettings)],
) -> String {
    let run = &info.run;
    let table = format!(
        "--lake-path {TABLE}{}",
        if info.hedging { "" } else { " --no-hedging" }
    );
    let (input, flags) = match message {
        Message::Bytes { has_key: false } => (r"printf 'paid\n'".to_owned(), String::new()),
        Message::Bytes { has_key: true } => (
            r"printf 'ann\tpaid\n'".to_owned(),
            r" --key-delimiter '\t'".to_owned(),
        ),
        Message::Row { key_column } => {
            let key = key_column
                .as_ref()
                .map(|column| format!(" --key {column}"))
                .unwrap_or_default();
            (format!("cat {ROW}"), format!(" --schema {SCHEMA}{key}"))
        }
    };
    let interval = match run.commit.autocommit_duration_ms {
        CommitInterval::Ms(ms) => format!("{ms}ms"),
        CommitInterval::Auto => "auto".to_owned(),
    };
    let mut send = format!("{input} | s3mq send {table} --commit-interval {interval}{flags}");
    if run.group_commit.is_on() {
        send += " --group-commit";
    }
    if info.message.data_compression != DataCompression::None {
        send += &format!(
            " --data-compression {}",
            value_name(&info.message.data_compression)
        );
    }
    let mut lines = vec![send];
    lines.extend(subscriptions.iter().map(|(name, options)| {
        let (kind, timing) = (options.subscription_type, timing_flags(options).concat());
        // A name may begin with a hyphen.
        format!("s3mq receive {table} --subscription={name} --subscription-type {kind}{timing}")
    }));
    lines.extend(
        subscriptions
            .is_empty()
            .then(|| format!("s3mq receive {table}")),
    );
    lines.extend(run.retention.retention.map(|kept| {
        let every = RetentionOptions::pause_for(kept.as_duration()).as_secs_f64();
        format!("s3mq maintain {table} --retention {kept}s --every {every}s")
    }));
    lines.join("\n")
}

fn programs(
    info: &RunInfo,
    message: &Message,
    subscriptions: &[(String, SubscriptionSettings)],
) -> Code {
    let off = [
        (info.hedging, "hedging"),
        (info.notifications, "notifications"),
    ];
    let off = off
        .iter()
        .filter(|(is_on, _)| !is_on)
        .map(|(_, name)| option(name, "False", "false"));
    let queue = call(["s3mq.Queue", "Queue::builder"], Some(TABLE), off);
    let producer = call(["queue.producer"; 2], None, producer_options(info, message));
    let send = match message {
        Message::Bytes { has_key: true } => [
            r#"send(b"paid", key="ann")"#,
            r#"send_keyed("ann", "paid")"#,
        ]
        .map(str::to_owned),
        Message::Bytes { has_key: false } => {
            [r#"send(b"paid")"#, r#"send("paid")"#].map(str::to_owned)
        }
        Message::Row { .. } => content_of(ROW).map(|content| format!("send({content})")),
    };
    let is_row = matches!(message, Message::Row { .. });
    let (import, field) = if is_row {
        ("from pathlib import Path\n\n", "row")
    } else {
        ("", "data")
    };
    let mut python = format!(
        "{import}import s3mq\n\nqueue = {}\nwith {} as producer:\n    producer.{}",
        queue[0], producer[0], send[0]
    );
    let mut rust = vec![
        format!("let queue = {}.open().await?;", queue[1]),
        format!("let producer = {}.open().await?;", producer[1]),
        format!("producer.{}.await?;", send[1]),
        "producer.close().await?;".to_owned(),
    ];

    let interval = Duration::from_micros((info.poll_interval_ms * 1e3).round() as u64);
    let poll = time(
        if info.poll.poll == PollPolicy::Fixed {
            "poll_interval"
        } else {
            "commit_interval"
        },
        interval,
    );
    for (name, options) in subscriptions {
        let kind = options.subscription_type;
        let kind = [
            format!("type=\"{kind}\""),
            format!(".subscription_type(SubscriptionType::{kind:?})"),
        ];
        let options = [kind, poll.clone()]
            .into_iter()
            .chain(subscription_options(options));
        let [in_python, in_rust] = call(
            ["queue.subscribe", "queue.subscription"],
            Some(name),
            options,
        );
        python += &format!(
            "\nwith {in_python} as subscription:\n    message = next(subscription)\n    print(message.{field})\n    message.ack()"
        );
        rust.push(format!("let mut subscription = {in_rust}.open().await?;"));
        let receive = [
            "let message = subscription.receive().await?;",
            r#"println!("{}", String::from_utf8_lossy(message.data()));"#,
            "message.ack();",
            "subscription.close().await?;",
        ];
        rust.extend(receive.map(str::to_owned));
    }
    if subscriptions.is_empty() {
        let [in_python, in_rust] = call(["queue.consumer"; 2], None, [poll]);
        python += &format!("\nwith {in_python} as consumer:\n    print(next(consumer).{field})");
        rust.push(format!("let mut consumer = {in_rust}.open().await?;"));
        rust.push(
            r#"println!("{}", String::from_utf8_lossy(consumer.receive().await?.data()));"#
                .to_owned(),
        );
    }
    [python, rust_main(&rust.join("\n    "), is_row)]
}

/// A program with these statements, which imports what they name.
fn rust_main(statements: &str, reads_files: bool) -> String {
    let error = if reads_files {
        "Box<dyn std::error::Error>"
    } else {
        "Error"
    };
    let is_used = |name: &&str| *name == error || statements.contains(&format!("{name}::"));
    let names = [
        "DataCompression",
        "DataEncoding",
        "Error",
        "Queue",
        "Schema",
        "SubscriptionType",
    ]
    .into_iter()
    .filter(is_used);
    format!(
        "use std::time::Duration;\n\nuse s3mq_queue::{{{}}};\n\n#[tokio::main]\nasync fn main() -> Result<(), {error}> {{\n    \
         {statements}\n    Ok(())\n}}",
        Vec::from_iter(names).join(", ")
    )
}

/// A piece of code in Python, and its equivalent in Rust.
type Code = [String; 2];

/// Python's function with keyword arguments, and Rust's builder with methods. Both may take a
/// `name` first.
fn call(
    [python, rust]: [&str; 2],
    name: Option<&str>,
    options: impl IntoIterator<Item = Code>,
) -> Code {
    let (keywords, methods): (Vec<_>, String) = options.into_iter().map(<(_, _)>::from).unzip();
    let name = name.map(|name| format!("{name:?}"));
    let arguments = Vec::from_iter(name.iter().cloned().chain(keywords)).join(", ");
    [
        format!("{python}({arguments})"),
        format!("{rust}({}){methods}", name.unwrap_or_default()),
    ]
}

fn content_of(file: &str) -> Code {
    [
        format!("Path({file:?}).read_bytes()"),
        format!("std::fs::read({file:?})?"),
    ]
}

fn option(name: &str, python: impl Display, rust: impl Display) -> Code {
    [format!("{name}={python}"), format!(".{name}({rust})")]
}

fn time(name: &str, time: Duration) -> Code {
    let rust = match time.as_micros() {
        0 => "ZERO".to_owned(),
        us if us % 1_000_000 == 0 => format!("from_secs({})", us / 1_000_000),
        us if us % 1_000 == 0 => format!("from_millis({})", us / 1_000),
        us => format!("from_micros({us})"),
    };
    option(
        name,
        time.as_micros() as f64 / 1e6,
        format!("Duration::{rust}"),
    )
}

fn producer_options(info: &RunInfo, message: &Message) -> Vec<Code> {
    let run = &info.run;
    let (compression, encoding) = (info.message.data_compression, info.message.data_encoding);
    let checkpoints = run.checkpoint.checkpoint_interval;
    let interval = match run.commit.autocommit_duration_ms {
        CommitInterval::Ms(ms) => Duration::from_millis(ms),
        CommitInterval::Auto => Duration::ZERO,
    };
    let (schema, key) = match message {
        Message::Bytes { has_key } => (None, has_key.then(|| option("keys", "True", "true"))),
        Message::Row { key_column } => {
            let [python, rust] = content_of(SCHEMA);
            let key = key_column
                .as_ref()
                .map(|column| option("key", format!("{column:?}"), format!("{column:?}")));
            (
                Some(option(
                    "schema",
                    python,
                    format!("Schema::from_json({rust})?"),
                )),
                key,
            )
        }
    };
    let options = [
        Some(time("commit_interval", interval)),
        run.group_commit
            .is_on()
            .then(|| option("group_commit", "True", "true")),
        schema,
        key,
        (compression != DataCompression::None).then(|| {
            option(
                "compression",
                format!("{:?}", value_name(&compression)),
                format!("DataCompression::{compression:?}"),
            )
        }),
        (encoding != DataEncoding::Plain).then(|| {
            option(
                "encoding",
                format!("{:?}", value_name(&encoding)),
                format!("DataEncoding::{encoding:?}"),
            )
        }),
        (checkpoints != ProducerSettings::default().checkpoint_interval)
            .then(|| option("checkpoint_interval", checkpoints, checkpoints)),
        run.retention
            .retention
            .map(|kept| time("retention", kept.as_duration())),
    ];
    options.into_iter().flatten().collect()
}

/// The flags of `receive` for the times that aren't the default.
fn timing_flags(options: &SubscriptionSettings) -> Vec<String> {
    let flags = |options: &SubscriptionSettings| {
        [
            format!(" --lease-seconds {}", options.lease.as_secs_f64()),
            format!(" --ack-interval-ms {}", options.ack_interval.as_millis()),
        ]
    };
    let defaults = flags(&SubscriptionSettings::default());
    flags(options)
        .into_iter()
        .filter(|flag| !defaults.contains(flag))
        .collect()
}

/// The times and limits that aren't the default.
fn subscription_options(options: &SubscriptionSettings) -> Vec<Code> {
    let times = |options: &SubscriptionSettings| {
        [
            ("ack_interval", Some(options.ack_interval)),
            ("lease", Some(options.lease)),
            ("nack_delay", Some(options.nack_delay)),
            ("ack_timeout", options.ack_timeout),
        ]
    };
    let defaults = times(&SubscriptionSettings::default());
    let changed = times(options)
        .into_iter()
        .filter(|time| !defaults.contains(time));
    let times = changed.filter_map(|(name, given)| Some(time(name, given?)));
    times
        .chain(
            options
                .max_redeliveries
                .map(|most| option("max_redeliveries", most, most)),
        )
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::tests::{info_of, rows_of};

    fn production(flags: &str) -> Production {
        Production::new(&info_of(flags))
    }

    #[track_caller]
    fn has(program: &str, parts: &[&str]) {
        for part in parts {
            assert!(program.contains(part), "no {part} in\n{program}");
        }
    }

    #[test]
    fn the_commit_interval_is_always_named() {
        let plain = production("");
        let shell = "printf 'paid\\n' | s3mq send --lake-path orders --commit-interval 1000ms\ns3mq receive --lake-path orders";
        assert_eq!((&*plain.shell, plain.needs_library), (shell, false));
        has(
            &plain.python,
            &[
                "queue.producer(commit_interval=1)",
                "queue.consumer(commit_interval=1)",
            ],
        );
        has(
            &production("--subscription a").python,
            &[r#"subscribe("a", type="exclusive", commit_interval=1)"#],
        );
        let auto = production("--autocommit-duration-ms auto");
        has(&auto.shell, &["--commit-interval auto\n"]);
        has(
            &auto.python,
            &[
                "producer(commit_interval=0)",
                "consumer(commit_interval=0.01)",
            ],
        );
        has(
            &auto.rust,
            &[
                "use s3mq_queue::{Error, Queue};",
                "(Duration::ZERO)",
                "(Duration::from_millis(10))",
            ],
        );
    }

    #[test]
    fn what_a_bench_chose_itself_is_named_too() {
        let all = production(
            "--producers 6 --autocommit-duration-ms 500 --retention 1h --data-compression zstd --keys 5 --subscription a \
             --subscription-type key_shared",
        );
        let shell = [
            r"printf 'ann\tpaid\n' | s3mq send --lake-path orders --commit-interval 500ms --key-delimiter '\t' --group-commit --data-compression zstd",
            "s3mq receive --lake-path orders --subscription=a --subscription-type key_shared",
            "s3mq maintain --lake-path orders --retention 3600s --every 360s",
        ];
        assert_eq!(all.shell, shell.join("\n"));
        has(
            &all.python,
            &[
                r#"producer(commit_interval=0.5, group_commit=True, keys=True, compression="zstd", retention=3600)"#,
                r#"send(b"paid", key="ann")"#,
                r#"subscribe("a", type="key_shared", commit_interval=0.5)"#,
            ],
        );
        has(
            &all.rust,
            &[
                "{DataCompression, Error, Queue, SubscriptionType}",
                ".group_commit(true).keys(true).compression(DataCompression::Zstd).retention(Duration::from_secs(3600))",
                ".subscription_type(SubscriptionType::KeyShared).commit_interval(Duration::from_millis(500))",
            ],
        );
    }

    #[test]
    fn rows_are_sent_with_the_schema_and_a_key_column_of_the_user() {
        let keyed = |column| {
            Production::new(&RunInfo {
                rows: Some(rows_of(column, true)),
                ..info_of("--keys 5")
            })
        };
        let rows = keyed("id");
        has(
            &rows.introduction(),
            &["schema.json", "row.json", "key column"],
        );
        has(
            &rows.shell,
            &[
                "cat row.json | s3mq send ",
                " --schema schema.json --key id\n",
            ],
        );
        has(
            &rows.python,
            &[
                r#"schema=Path("schema.json").read_bytes(), key="id")"#,
                r#"send(Path("row.json").read_bytes())"#,
            ],
        );
        has(
            &rows.rust,
            &[
                "{Queue, Schema}",
                r#".schema(Schema::from_json(std::fs::read("schema.json")?)?).key("id").open()"#,
            ],
        );
        has(&keyed("$id").shell, &[" --key COLUMN\n"]);
    }

    #[test]
    fn options_without_a_flag_are_left_to_the_library() {
        let timing = "--lease-seconds 45 --ack-interval-ms 5000";
        let timed = production(&format!("--subscription a {timing}"));
        assert!(
            timed.shell.ends_with(timing) && !timed.needs_library,
            "{timed:?}"
        );
        let polling = production("--poll fixed");
        has(
            &polling.python,
            &[
                "consumer(poll_interval=0.1)",
                r#"Queue("orders", notifications=False)"#,
            ],
        );
        has(
            &polling.rust,
            &[r#"Queue::builder("orders").notifications(false)"#],
        );
        let limits = production(
            "--subscription a --ack-interval-ms 200 --lease-seconds 10 --nack-delay-ms 50 --ack-timeout-seconds 5 \
             --max-redeliveries 3",
        );
        has(
            &limits.python,
            &["lease=10, nack_delay=0.05, ack_timeout=5, max_redeliveries=3)"],
        );
        has(
            &limits.rust,
            &[
                ".nack_delay(Duration::from_millis(50)).ack_timeout(Duration::from_secs(5)).max_redeliveries(3)",
            ],
        );
        assert!(polling.needs_library && limits.needs_library);
    }

    #[test]
    fn each_subscription_has_its_command_and_its_calls() {
        let two = production("--subscription a --subscription b");
        for name in ["a", "b"] {
            has(
                &two.shell,
                &[&format!(
                    "\ns3mq receive --lake-path orders --subscription={name} "
                )],
            );
            has(&two.rust, &[&format!("queue.subscription(\"{name}\")")]);
        }
    }
}
