//! Example programs for the report. Each sends a message and receives it, with the options that a
//! bench has measured, so that a user can get the same figures in production.

mod deltalake;
#[cfg(test)]
#[expect(dead_code, reason = "the program is only compiled")]
mod deltalake_program;
mod library;
mod receiving;
mod shell;

use crate::judge::run::Run;
use crate::spec::client::Client;
use crate::spec::info::RunInfo;
use crate::spec::options::{PollPolicy, Subscribed};
use crate::spec::workload::RowsInfo;
use crate::spec::{RunSpec, TableSpec};
use s3mq_queue::DataEncoding;

/// The path of the programs' table, within the bucket that the environment names.
const TABLE: &str = "orders";
/// A program that sends rows reads its schema and its row from these files.
const SCHEMA_FILE: &str = "schema.json";
const ROW_FILE: &str = "row.json";

/// The programs for the client that ran.
#[derive(Clone, Debug)]
pub(crate) struct ExamplePrograms {
    /// The paragraph that precedes the programs, and explains how to run them.
    pub(crate) introduction: String,
    /// The name of each language, with its program.
    pub(crate) programs: Vec<(&'static str, String)>,
}

impl ExamplePrograms {
    pub(super) fn of_results(results: &crate::judge::ResultSet) -> Option<Self> {
        let mut runs = results.sweeps.iter().flat_map(|sweep| sweep.runs());
        runs.find_map(Self::of_run)
    }

    /// The programs for a run; `None` for Kafka, or if the run misses the objective.
    fn of_run(run: &Run) -> Option<Self> {
        let table = run.info.spec.table()?;
        run.assessment.passes().then(|| Self::new(&run.info, table))
    }

    fn new(info: &RunInfo, table: &TableSpec) -> Self {
        match table.client() {
            Client::S3mq => {
                let queue = QueuePrograms::new(info, table);
                Self {
                    introduction: queue.introduction(),
                    programs: vec![
                        ("Shell", queue.shell),
                        ("Python", queue.python),
                        ("Rust", queue.rust),
                    ],
                }
            }
            Client::Deltalake => Self {
                introduction: deltalake::introduction(),
                programs: vec![("Rust", deltalake::program(&info.spec.topic, table))],
            },
        }
    }
}

/// One program for s3mq's queue, in three languages: shell, Python and Rust. It sets the
/// commit interval, and every non-default option.
#[derive(Clone, Debug)]
struct QueuePrograms {
    shell: String,
    python: String,
    rust: String,
    /// Whether the run used an option for which the shell commands have no flag.
    needs_library: bool,
    /// Whether the run had a limit that only a bench can set.
    needs_bench: bool,
    message: Message,
}

/// The kind of message that the example programs send.
#[derive(Clone, Debug)]
enum Message {
    Bytes { has_key: bool },
    Row { key_column: Option<String> },
}

impl Message {
    fn new(info: &RunInfo) -> Self {
        let has_key = info.spec.has_keys();
        let Some(RowsInfo { table, .. }) = info.spec.rows() else {
            return Self::Bytes { has_key };
        };
        if !has_key {
            return Self::Row { key_column: None };
        }

        if let Some(column) = table.given_key().filter(|name| needs_no_quoting(name)) {
            return Self::Row {
                key_column: Some(column.to_owned()),
            };
        }

        // The bench's own key column isn't in the user's schema, so the programs take the first of
        // the user's columns that can be a key.
        let key_column = table
            .given_columns()
            .find(|name| needs_no_quoting(name) && table.schema.check_key(name).is_ok())
            .unwrap_or("COLUMN");
        Self::Row {
            key_column: Some(key_column.to_owned()),
        }
    }
}

/// Whether a column's name can be written as it is in all three languages.
fn needs_no_quoting(name: &str) -> bool {
    name.bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// The choice of group commit that a program has to name; `None` if the default makes it.
fn given_group_commit(spec: &RunSpec) -> Option<bool> {
    let has_rivals = spec.topic.producers > spec.topic.tables;
    let given = spec.group_commit().as_option();
    given.filter(|is_on| *is_on || has_rivals)
}

/// Whether a subscription has an option for which `s3mq receive` has no flag.
fn needs_library(settings: &Subscribed) -> bool {
    let options = library::subscription_options(settings);
    settings.receivers > 1 || options.len() > shell::timing_flags(settings).len()
}

fn needs_bench(settings: &Subscribed) -> bool {
    let defaults = settings.with_defaults();
    settings.max_entries != defaults.max_entries
        || settings.max_read_bytes != defaults.max_read_bytes
        || settings.max_ack_holes != defaults.max_ack_holes
}

impl QueuePrograms {
    fn new(info: &RunInfo, table: &TableSpec) -> Self {
        let subscriptions = info.spec.subscribed();
        let message = Message::new(info);
        let program = library::program(&info.spec, table, &message);
        let needs_library = subscriptions.iter().any(needs_library)
            || table.poll == PollPolicy::Fixed
            || !info.spec.uses_notifications()
            || table.data_encoding != DataEncoding::Plain
            || table.given_checkpoint_interval.is_some();

        Self {
            shell: shell::commands(info, table, &message),
            python: program.python,
            rust: program.rust,
            needs_library,
            needs_bench: subscriptions.iter().any(needs_bench),
            message,
        }
    }

    fn introduction(&self) -> String {
        let mut text = format!(
            "With the options of this run, each program sends a message to the table {TABLE} in \
             the bucket of your store's variables, and receives it. With --follow, s3mq receive \
             waits for more."
        );
        if self.needs_library {
            text += " Only Python and Rust have all of this run's options.";
        }
        if self.needs_bench {
            text += " Only a bench has --max-entries, --max-read-bytes and --max-ack-holes.";
        }
        if let Message::Row { key_column } = &self.message {
            text += &format!(" First save your schema as {SCHEMA_FILE} and one row as {ROW_FILE}");
            if key_column.is_some() {
                text += ", and choose the key column";
            }
            text += ".";
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::tests::{info_of, rows_of};
    use crate::spec::workload::KeyColumn;

    fn programs_for(flags: &str) -> QueuePrograms {
        let info = info_of(flags);
        QueuePrograms::new(&info, info.spec.table().unwrap())
    }

    #[track_caller]
    fn assert_contains(program: &str, parts: &[&str]) {
        for part in parts {
            assert!(program.contains(part), "no {part} in\n{program}");
        }
    }

    #[test]
    fn the_commit_interval_is_always_named() {
        let plain = programs_for("");
        let shell = "printf 'paid\\n' | s3mq send --lake-path orders --commit-interval 1000ms\ns3mq receive --lake-path orders";
        assert_eq!(plain.shell, shell);
        assert!(!plain.needs_library);
        assert_contains(
            &plain.python,
            &[
                "queue.producer(commit_interval=1)",
                "queue.consumer(commit_interval=1)",
            ],
        );

        assert_contains(
            &programs_for("--subscription a").python,
            &[r#"subscribe(name, type="exclusive", commit_interval=1)"#],
        );

        let auto = programs_for("--autocommit-duration-ms auto");
        assert_contains(&auto.shell, &["--commit-interval auto\n"]);
        assert_contains(
            &auto.python,
            &[
                "producer(commit_interval=0)",
                "consumer(commit_interval=0.01)",
            ],
        );
        assert_contains(
            &auto.rust,
            &[
                "use s3mq_queue::{Error, Message, Queue, QueueProducer};",
                "(Duration::ZERO)",
                "(Duration::from_millis(10))",
            ],
        );
    }

    #[test]
    fn the_options_of_a_run_are_named() {
        let all = programs_for(
            "--group-commit --autocommit-duration-ms 500 --retention 1h --data-compression zstd --keys 5 --subscription a \
             --subscription-type key_shared",
        );

        let shell = [
            r"printf 'ann\tpaid\n' | s3mq send --lake-path orders --commit-interval 500ms --key-delimiter '\t' --group-commit --data-compression zstd",
            "s3mq receive --lake-path orders --subscription=a --subscription-type key_shared",
            "s3mq maintain --lake-path orders --retention 3600s --every 360s",
        ];
        assert_eq!(all.shell, shell.join("\n"));
        assert_contains(
            &all.python,
            &[
                r#"producer(commit_interval=0.5, group_commit=True, keys=True, compression="zstd", retention="3600s")"#,
                r#"send(b"paid", key="ann")"#,
                r#"subscribe(name, type="key_shared", commit_interval=0.5)"#,
            ],
        );
        assert_contains(
            &all.rust,
            &[
                "{DataCompression, Error, Message, Queue, QueueProducer, SubscriptionType}",
                ".group_commit(true).keys(true).compression(DataCompression::Zstd).retention(Duration::from_secs(3600))",
                ".subscription_type(SubscriptionType::KeyShared).commit_interval(Duration::from_millis(500))",
            ],
        );
    }

    #[test]
    fn rows_are_sent_with_the_schema_and_a_key_column_of_the_user() {
        let keyed = |column| {
            let mut info = info_of("--keys 5");
            info.spec.topic.features.rows = Some(rows_of(column, KeyColumn::Added));
            QueuePrograms::new(&info, info.spec.table().unwrap())
        };

        let rows = keyed("id");

        assert_contains(
            &rows.introduction(),
            &["schema.json", "row.json", "key column"],
        );
        assert_contains(
            &rows.shell,
            &[
                "cat row.json | s3mq send ",
                " --schema schema.json --key id\n",
            ],
        );
        assert_contains(
            &rows.python,
            &[
                r#"schema=Path("schema.json").read_bytes(), key="id")"#,
                r#"send(Path("row.json").read_bytes())"#,
            ],
        );
        assert_contains(
            &rows.rust,
            &[
                "{Message, Queue, QueueProducer, Schema}",
                r#".schema(Schema::from_json(std::fs::read("schema.json")?)?).key("id").open()"#,
            ],
        );

        assert_contains(&keyed("$id").shell, &[" --key COLUMN\n"]);
    }

    #[test]
    fn options_without_a_flag_are_left_to_the_library() {
        let timing = "--lease-seconds 45 --ack-interval-ms 5000";
        let timed = programs_for(&format!("--subscription a {timing}"));
        assert!(timed.shell.ends_with(timing), "{timed:?}");
        assert!(!timed.needs_library, "{timed:?}");

        let polling = programs_for("--poll fixed");
        assert_contains(
            &polling.python,
            &[
                "consumer(poll_interval=0.1)",
                r#"Queue("orders", notifications=False)"#,
            ],
        );
        assert_contains(
            &polling.rust,
            &[r#"Queue::builder("orders").notifications(false)"#],
        );
        assert!(polling.needs_library);

        let limits = programs_for(
            "--subscription a --ack-interval-ms 200 --lease-seconds 10 --nack-delay-ms 50 --ack-timeout-seconds 5 \
             --max-redeliveries 3",
        );
        assert_contains(
            &limits.python,
            &["lease=10, nack_delay=0.05, ack_timeout=5, max_redeliveries=3)"],
        );
        assert_contains(
            &limits.rust,
            &[
                ".nack_delay(Duration::from_millis(50)).ack_timeout(Duration::from_secs(5)).max_redeliveries(3)",
            ],
        );
        assert!(limits.needs_library);
    }

    #[test]
    fn group_commit_is_named_only_if_it_was_given() {
        assert!(
            !programs_for("--producers 6")
                .python
                .contains("group_commit")
        );
        let off = programs_for("--producers 6 --group-commit=false");
        assert_contains(&off.python, &["group_commit=False"]);
    }

    #[test]
    fn the_programs_have_as_many_handlers_as_the_run() {
        let flags = "--subscription a --receivers 8 --subscription-type";

        let by_key = programs_for(&format!("{flags} key_shared --receiver-queue-size 50"));
        let shared = programs_for(&format!("{flags} shared"));

        assert_contains(&by_key.python, &["[Inbox(50) for _ in range(8)]"]);
        assert_contains(&by_key.rust, &["in 0..8", "channel::<Message>(50)"]);
        assert_contains(&shared.python, &["[Inbox(1)] * 8"]);
        assert_contains(&shared.rust, &["handlers.len() == 8"]);
        assert!(by_key.needs_library && shared.needs_library);
    }

    #[test]
    fn each_subscription_has_its_command_and_its_calls() {
        let two = programs_for("--subscription a --subscription b");
        for name in ["a", "b"] {
            assert_contains(
                &two.shell,
                &[&format!(
                    "\ns3mq receive --lake-path orders --subscription={name} "
                )],
            );
            assert_contains(&two.rust, &[&format!("receive(&queue, \"{name}\", 1)")]);
        }
    }
}
