//! The layout of the help. For commands with many options, `-h` fits a screen: the options of a
//! first run, one line each, and examples. `--help` has all options, grouped by topic, with the
//! text of their declarations.

use clap::{Arg, Command};

use super::options::option_named;

/// The help of one command.
struct Page {
    command: &'static str,
    /// The options that `-h` shows, with their summaries.
    options: &'static [&'static [Summary]],
    examples: &'static [&'static str],
}

/// The name of an option or a command, and the line that describes it.
type Summary = (&'static str, &'static str);

const TABLE: Summary = ("lake-path", "The queue: s3://BUCKET/PATH, or PATH");
const RATE: Summary = ("rate", "Messages a second: 500, 20k, 2M");
const DURATION: Summary = ("duration", "Length of a run");
const COMMIT: Summary = ("commit-interval", "Time between commits");
const START: Summary = ("start", "earliest, latest, snapshot, version, time");
const SLO: Summary = ("slo", "The objective: 'p99<1s', 'cost<50'");
const OUTPUT: Summary = ("output-dir", "Where results go");
const PROGRESS: Summary = ("progress", "Show progress and a summary instead of JSON");
const MODEL: Summary = (
    "store-model",
    "Imitate s3-standard, s3-express or minio-lan",
);

const RANGE: &[Summary] = &[
    ("rates", "Several rates: 10k,30k,70k"),
    ("range-start", "First rate of a sweep"),
    ("range-end", "Last rate of a sweep"),
    ("range-step", "Step between rates"),
    ("vary", "Try several values: producers=1,4,16"),
];
const MESSAGES: &[Summary] = &[
    ("message-size", "Size of a message: 300B, 1KiB"),
    ("payload-file", "Send your own messages, one a line"),
    ("schema", "Send your messages as rows of this schema"),
];
const WORKLOAD: &[Summary] = &[
    DURATION,
    ("producers", "Producer processes"),
    ("consumers", "Consumer processes"),
    ("subscription", "A consumer group; may be repeated"),
    ("retention", "How long messages are kept: 1h, 7d"),
    ("average-rate", "Average rate, for storage and cost"),
    ("prices", "The store's prices"),
    ("broker-cost-per-month", "What a broker would cost instead"),
    ("config", "Read options from a TOML file"),
];
const KAFKA: &[Summary] = &[
    ("transport", "delta, kafka, or both: delta,kafka"),
    ("kafka-bootstrap", "Kafka's brokers"),
];
const STORE: &[Summary] = &[
    ("bucket", "Your bucket"),
    ("endpoint", "URL of MinIO or another S3-compatible server"),
];

const PAGES: [Page; 17] = [
    Page {
        command: "bench",
        options: &[
            WORKLOAD,
            RANGE,
            KAFKA,
            MESSAGES,
            STORE,
            &[
                ("prefix", "Path in the bucket"),
                ("dry-run", "Only estimate the time, requests and storage"),
            ],
            &[
                RATE,
                COMMIT,
                SLO,
                OUTPUT,
                MODEL,
                ("assert", "Exit with 4 unless this holds: 'p99<1s'"),
            ],
        ],
        examples: &[
            "s3mq bench --rate 10k --duration 10s",
            "s3mq bench --rates 10k,30k,70k --commit-interval 100ms,1s --duration 30s",
            "s3mq bench --bucket my-bucket --rate 5k --commit-interval 200ms --assert 'p99<1s'",
            "s3mq bench --bucket my-bucket --rate 5k --transport delta,kafka --kafka-bootstrap \
             kafka:9092",
        ],
    },
    Page {
        command: "plan",
        options: &[
            WORKLOAD,
            RANGE,
            MESSAGES,
            &[
                RATE,
                COMMIT,
                ("group-commit", "Let one producer commit for all"),
                ("data-compression", "none, lz4 or zstd"),
                ("compression-ratio", "How well your messages compress: 4"),
                ("chart", "Draw the cost against the throughput"),
            ],
        ],
        examples: &[
            "s3mq plan --rate 20k --message-size 300B --retention 7d",
            "s3mq plan --rate 20k --vary prices=s3-standard,s3-express",
        ],
    },
    Page {
        command: "capacity",
        options: &[
            WORKLOAD,
            MESSAGES,
            STORE,
            KAFKA,
            &[
                SLO,
                COMMIT,
                OUTPUT,
                MODEL,
                ("max-rate", "Highest rate to try"),
                ("max-seconds", "Time limit of the search"),
            ],
        ],
        examples: &[
            "s3mq capacity --slo 'p99<2s'",
            "s3mq capacity --bucket my-bucket --message-size 1KiB --max-rate 500k",
        ],
    },
    Page {
        command: "tune",
        options: &[
            WORKLOAD,
            MESSAGES,
            STORE,
            &[
                RATE,
                SLO,
                OUTPUT,
                MODEL,
                ("commit-intervals", "What to try"),
                ("max-seconds", "Time limit of each confirming run"),
            ],
        ],
        examples: &[
            "s3mq tune --rate 20k --slo 'p99<1s'",
            "s3mq tune --bucket my-bucket --rate 5k --slo 'p99<500ms' --commit-intervals \
             100ms,200ms,400ms",
        ],
    },
    Page {
        command: "producer",
        options: &[
            MESSAGES,
            STORE,
            &[
                TABLE,
                DURATION,
                COMMIT,
                ("rate", "Messages a second: 500, 20k, or max"),
                ("messages", "How many to send, instead of a duration"),
                PROGRESS,
                ("keys", "Give messages one of this many keys"),
            ],
        ],
        examples: &[
            "s3mq producer --lake-path s3://my-bucket/test --rate 10k --duration 1m --progress",
            "s3mq producer --lake-path s3://my-bucket/test --rate max --messages 1M",
        ],
    },
    Page {
        command: "consumer",
        options: &[
            STORE,
            &[
                TABLE,
                START,
                PROGRESS,
                ("commit-interval", "The producers' time between commits"),
                ("output-path", "Write latency percentiles to this CSV file"),
                ("expected-messages", "Stop after this many messages"),
                ("producers", "Or after this many producers have ended"),
                (
                    "subscription",
                    "Acknowledge and discard this subscription's messages",
                ),
            ],
        ],
        examples: &[
            "s3mq consumer --lake-path s3://my-bucket/test --output-path latency.csv --progress",
            "s3mq consumer --lake-path s3://my-bucket/test --start latest --producers 3",
        ],
    },
    Page {
        command: "send",
        options: &[
            STORE,
            &[
                TABLE,
                COMMIT,
                ("format", "lines or length-prefixed"),
                ("key-delimiter", "Split each message into key and data here"),
                ("schema", "Create a queue of rows with these columns"),
                ("add-columns", "Add the columns that the queue lacks"),
                ("rejected", "Save lines that don't fit here, and go on"),
                ("data-compression", "none, lz4 or zstd"),
                ("group-commit", "Share commits with other senders"),
            ],
        ],
        examples: &[
            "s3mq send --lake-path s3://my-bucket/orders < orders.jsonl",
            "s3mq send --lake-path s3://my-bucket/users -K '\\t' < users.tsv",
        ],
    },
    Page {
        command: "receive",
        options: &[
            STORE,
            &[
                TABLE,
                START,
                ("count", "Stop after this many messages"),
                ("follow", "Wait for new messages"),
                ("format", "lines, length-prefixed or json"),
                (
                    "key-delimiter",
                    "Print keys too, followed by this delimiter",
                ),
                ("subscription", "Read and acknowledge as this subscription"),
            ],
        ],
        examples: &[
            "s3mq receive --lake-path s3://my-bucket/orders --count 10",
            "s3mq receive --lake-path s3://my-bucket/orders --start latest --follow --format json",
            "s3mq receive --lake-path s3://my-bucket/orders --subscription billing >> \
             billing.jsonl",
        ],
    },
    Page {
        command: "check",
        options: &[
            STORE,
            KAFKA,
            &[
                ("prefix", "Where to write test objects"),
                ("create-bucket", "Create the bucket if it doesn't exist"),
                ("config", "Read options from a TOML file"),
            ],
        ],
        examples: &["s3mq check --bucket my-bucket"],
    },
    Page {
        command: "report",
        options: &[&[
            ("output", "The file to write: .html, .svg or .md"),
            ("markdown", "Print Markdown for a pull request"),
        ]],
        examples: &[
            "s3mq report minio-results s3-results",
            "s3mq report --output latency.svg",
        ],
    },
    Page {
        command: "compare",
        options: &[&[
            ("fail-on", "Exit with 4 if a figure got worse: 'p99>10%'"),
            ("force", "Also compare runs with different settings"),
            ("markdown", "Print Markdown for a pull request"),
        ]],
        examples: &["s3mq compare before after --fail-on 'p99>10%'"],
    },
    Page {
        command: "stats",
        options: &[
            STORE,
            &[
                TABLE,
                ("subscription", "Show only this subscription"),
                ("watch", "Print the figures every second"),
                ("json", "Print a line of JSON for each subscription"),
            ],
        ],
        examples: &["s3mq stats --lake-path s3://my-bucket/orders --watch"],
    },
    Page {
        command: "subscription",
        options: &[
            STORE,
            &[
                TABLE,
                ("subscription", "The subscription to move or delete"),
                ("to", "earliest, latest, snapshot, version, time"),
            ],
        ],
        examples: &[
            "s3mq subscription list --lake-path s3://my-bucket/orders",
            "s3mq subscription seek --lake-path orders --subscription billing --to 2h",
        ],
    },
    Page {
        command: "maintain",
        options: &[
            STORE,
            &[
                TABLE,
                ("retention", "How long messages are kept: 1h, 7d"),
                ("dry-run", "Only say what would expire"),
                (
                    "keep-unacknowledged",
                    "Keep what a subscription hasn't acknowledged",
                ),
                ("compact", "Merge small data files, for faster queries"),
                ("every", "Keep running, with this pause between rounds"),
            ],
        ],
        examples: &[
            "s3mq maintain --lake-path s3://my-bucket/orders --retention 7d --dry-run",
            "s3mq maintain --lake-path s3://my-bucket/orders --retention 7d --every 1h",
        ],
    },
    Page {
        command: "clean",
        options: &[
            STORE,
            &[
                TABLE,
                ("prefix", "Delete all queues in this prefix, real ones too"),
                ("run", "Delete what a bench with workers has left"),
                ("yes", "Don't prompt for confirmation"),
            ],
        ],
        examples: &["s3mq clean --lake-path s3://my-bucket/orders"],
    },
    Page {
        command: "worker",
        options: &[
            STORE,
            &[
                ("run", "The path that the bench was given"),
                ("role", "Take only this role: producer or consumer"),
                ("name", "Name of this worker in results"),
            ],
        ],
        examples: &["s3mq worker --run s3://my-bucket/runs/1"],
    },
    Page {
        command: "preload",
        options: &[
            STORE,
            &[
                TABLE,
                ("versions", "How many versions to add"),
                ("producers", "Imitate this many producers"),
            ],
        ],
        examples: &["s3mq preload --lake-path s3://my-bucket/test --versions 10k"],
    },
];

struct OptionGroup {
    heading: &'static str,
    options: &'static [&'static str],
}

/// The headings of `--help`, each with its options. Other options stay under the heading that
/// precedes their declaration.
const GROUPS: [OptionGroup; 9] = [
    OptionGroup {
        heading: "Objective",
        options: &["assert", "slo", "baseline", "fail-on"],
    },
    OptionGroup {
        heading: "Workload",
        options: &[
            "duration",
            "messages",
            "producers",
            "consumers",
            "tables",
            "arrival",
            "seed",
            "schedule-share",
            "consumer-pause",
        ],
    },
    OptionGroup {
        heading: "Messages",
        options: &["keys", "key-distribution", "partition-by"],
    },
    OptionGroup {
        heading: "Table",
        options: &[
            "commit-interval",
            "client",
            "group-commit",
            "checkpoint-interval",
            "retention",
            "preload-versions",
            "prefix",
            "keep-data",
            "append-to-existing",
            "data-encoding",
            "data-compression",
        ],
    },
    OptionGroup {
        heading: "Measurement",
        options: &[
            "interval-seconds",
            "percentiles",
            "warmup-seconds",
            "log-frequency",
        ],
    },
    OptionGroup {
        heading: "Timeouts",
        options: &[
            "wait-timeout-seconds",
            "drain-timeout-seconds",
            "grace-seconds",
            "request-timeout-seconds",
            "retry-timeout-seconds",
            "stall-timeout-seconds",
        ],
    },
    OptionGroup {
        heading: "Output",
        options: &[
            "output-dir",
            "output-path",
            "raw-output",
            "raw-output-path",
            "hlog-output-path",
            "json",
            "tag",
            "verbose",
            "quiet",
        ],
    },
    OptionGroup {
        heading: "Cost",
        options: &["average-rate", "prices", "broker-cost-per-month"],
    },
    OptionGroup {
        heading: "Embedded store",
        options: &["data-dir", "store-model", "faults", "delay"],
    },
];

/// The headings of `s3mq --help`, each with its commands and their summaries. A line fits 80
/// columns.
const COMMANDS: [(&str, &[Summary]); 6] = [
    (
        "Measure",
        &[
            (
                "bench",
                "Measure latency, cost and losses at one rate or several",
            ),
            ("capacity", "Find the highest rate that meets an objective"),
            (
                "tune",
                "Find the cheapest commit interval that meets an objective",
            ),
            (
                "plan",
                "Estimate the cost on S3 and on Kafka, without a store",
            ),
            (
                "profile",
                "Describe an existing Kafka topic as a file for --config",
            ),
            ("check", "Test that a store can carry a queue"),
        ],
    ),
    (
        "Read results",
        &[
            ("report", "Draw results as one HTML file"),
            (
                "compare",
                "Tell whether one set of runs is better than another",
            ),
            (
                "merge",
                "Add up the interval logs (.hlog) of several runs or hosts",
            ),
        ],
    ),
    (
        "Use a queue",
        &[
            ("send", "Send messages from standard input to a queue"),
            ("receive", "Print a queue's messages"),
            (
                "schema",
                "Propose the columns of a queue from a sample of JSON",
            ),
        ],
    ),
    (
        "Operate a queue",
        &[
            (
                "stats",
                "Show the backlogs and consumers of a queue's subscriptions",
            ),
            ("subscription", "List, move or delete subscriptions"),
            ("maintain", "Delete old messages"),
            ("clean", "Delete whole queues"),
        ],
    ),
    (
        "Run a part of a bench",
        &[
            ("producer", "Send test messages at a rate"),
            ("consumer", "Measure the latency of test messages"),
            (
                "worker",
                "Run producers and consumers for a bench on another host",
            ),
            ("preload", "Age a queue by adding many versions"),
            ("serve", "Run the embedded S3 server"),
        ],
    ),
    (
        "Other",
        &[
            ("completions", "Print the completion script of a shell"),
            ("help", "Print the help of a command"),
        ],
    ),
];

/// The end of `s3mq --help`.
pub(crate) const GENERAL: &str = "\
Every option can also be given as the environment variable that its help names. A flag overrides \
the variable, and an empty variable counts as not set. RUST_LOG chooses what is logged to \
standard error [default: s3mq=warn].

Exit codes:
  0    success
  1    runtime failure
  2    bad usage or configuration
  3    committed messages were lost, unreadable, duplicated or reordered
  4    a condition of --assert, --slo or --fail-on failed
  130  interrupted";

/// Lists the commands by purpose. clap has only one heading for all commands.
pub(crate) fn with_grouped_commands(definition: Command) -> Command {
    let header = *definition.get_styles().get_header();
    let literal = *definition.get_styles().get_literal();

    let mut template = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (heading, commands) in COMMANDS {
        template += &format!("\n{header}{heading}:{header:#}\n");
        for (name, summary) in commands {
            template += &format!("  {literal}{name:12}{literal:#}  {summary}\n");
        }
    }
    definition.help_template(format!(
        "{template}\n{header}Options:{header:#}\n{{options}}{{after-help}}"
    ))
}

fn page_of(command: &Command) -> Option<&'static Page> {
    PAGES.iter().find(|page| page.command == command.get_name())
}

/// Groups the options of a command and adds its examples.
pub(crate) fn arranged(command: Command) -> Command {
    let Some(page) = page_of(&command) else {
        return command;
    };
    let header = command.get_styles().get_header();
    let examples = format!(
        "{header}Examples:{header:#}\n  {}",
        page.examples.join("\n  ")
    );
    let pointer = format!(
        "`s3mq {} --help` lists all options and their environment variables.",
        page.command
    );
    let command = command
        .after_help(format!("{pointer}\n\n{examples}"))
        .after_long_help(examples);
    // The groups are those of a workload. `clean --prefix`, for example, means something else.
    let has_workload = ["commit-interval", "start"]
        .iter()
        .any(|name| option_named(&command, name).is_some());
    if has_workload {
        command.mut_args(with_heading)
    } else {
        command
    }
}

/// Puts an option under the heading of its group, if it is in one of the [`GROUPS`].
fn with_heading(option: Arg) -> Arg {
    let name = option.get_long().unwrap_or_default();
    match GROUPS.iter().find(|group| group.options.contains(&name)) {
        Some(group) => option.help_heading(group.heading),
        None => option,
    }
}

/// The definition for a command line with `-h`, which parses like the full definition. It is
/// separate because clap can't hide variables in the short help alone.
pub(crate) fn shortened(definition: Command) -> Command {
    // The width is fixed, because in a narrow terminal clap would give every option two lines.
    definition
        .term_width(100)
        .mut_subcommands(|command| match page_of(&command) {
            Some(page) => command.mut_args(|option| summarized(option, page)),
            None => command,
        })
}

/// Reduces an option's short help to its summary on the `page`. Hides an option that has none.
fn summarized(option: Arg, page: &Page) -> Arg {
    if option.is_positional() {
        return option;
    }
    let mut summaries = page.options.iter().copied().flatten();
    let Some((_, summary)) = summaries.find(|(name, _)| option.get_long() == Some(name)) else {
        return option.hide_short_help(true);
    };
    let has_value = option.get_action().takes_values();
    with_hidden_aliases(option)
        .help(summary)
        .help_heading(None)
        .hide_env(true)
        .hide_possible_values(has_value)
}

/// Hides the other names of an option, because only `--help` has room for them.
fn with_hidden_aliases(option: Arg) -> Arg {
    let aliases = option.get_all_aliases().unwrap_or_default().into_iter();
    let aliases: Vec<&'static str> = aliases.map(|alias| &*alias.to_owned().leak()).collect();
    option.alias(None::<&str>).aliases(aliases)
}

#[cfg(test)]
mod tests {
    use clap::Args;

    use super::*;
    use crate::cli::Cli;
    use crate::model::config::SubscriptionArgs;

    fn short_help(command: &str) -> String {
        let help = shortened(Cli::definition()).try_get_matches_from(["s3mq", command, "-h"]);
        help.unwrap_err().to_string()
    }

    #[test]
    fn every_short_help_fits_a_screen() {
        for (command, _) in COMMANDS.iter().flat_map(|(_, commands)| *commands) {
            let help = short_help(command);
            assert!(help.lines().count() <= 45, "{help}");
        }
    }

    #[test]
    fn a_short_help_has_its_options_and_ends_with_examples() {
        for page in &PAGES {
            let help = short_help(page.command);
            assert!(
                help.trim_end().ends_with(page.examples.last().unwrap()),
                "{help}"
            );
            for (name, summary) in page.options.iter().copied().flatten() {
                let is_shown = |line: &str| {
                    line.replace('[', " ").contains(&format!("--{name} ")) && line.contains(summary)
                };
                assert!(help.lines().any(is_shown), "--{name} in {help}");
            }
        }
    }

    #[test]
    fn the_short_help_of_bench_says_where_it_writes_and_how_to_preview() {
        let help = short_help("bench");
        assert!(help.contains("--prefix "), "{help}");
        assert!(help.contains("--dry-run"), "{help}");
    }

    #[test]
    fn every_command_is_in_one_group() {
        let mut definition = Cli::definition();
        let help = definition.render_long_help().to_string();
        assert!(help.contains("<COMMAND>\n\nMeasure:\n  bench "), "{help}");
        let shown = definition
            .get_subcommands()
            .filter(|command| !command.is_hide_set());
        let mut defined = Vec::from_iter(shown.map(Command::get_name));
        let mut listed = Vec::from_iter(
            COMMANDS
                .iter()
                .flat_map(|(_, commands)| *commands)
                .map(|(name, _)| *name),
        );
        defined.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, defined);
    }

    #[test]
    fn the_examples_parse() {
        for example in PAGES.iter().flat_map(|page| page.examples) {
            let words = shlex::Shlex::new(example).take_while(|word| !word.starts_with(['<', '>']));
            Cli::definition().try_get_matches_from(words).unwrap();
        }
    }

    /// The heading of a flattened group also applies to the options that are declared after it.
    #[test]
    fn only_the_options_of_subscriptions_are_under_their_heading() {
        let own = SubscriptionArgs::augment_args(Command::new(""));
        for option in Cli::definition()
            .get_subcommands()
            .flat_map(Command::get_arguments)
        {
            if option.get_help_heading() == Some("Subscription") && !option.is_hide_set() {
                assert!(
                    own.get_arguments()
                        .any(|own| own.get_id() == option.get_id()),
                    "{}",
                    option.get_id()
                );
            }
        }
    }
}
