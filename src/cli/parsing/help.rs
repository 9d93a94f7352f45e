//! The layout of the help. For commands with many options, `-h` fits a screen: the options of a
//! first run, one line each, and examples. `--help` has all options, grouped by topic, with the
//! text of their fields. The declaration of an option has its heading and its line in `-h`.

use std::ffi::OsString;

use clap::{Arg, Command};

use super::options::variable_of;
use crate::cli::declarations::{Heading, declaration_of};

/// The examples of a command whose `-h` shows only some of its options.
struct Page {
    command: &'static str,
    examples: &'static [&'static str],
}

/// The name of a command, and the line that describes it.
type Summary = (&'static str, &'static str);

const PAGES: [Page; 17] = [
    Page {
        command: "bench",
        examples: &[
            "s3mq bench --rate 10k --duration 10s",
            "s3mq bench --rates 10k,30k,70k --commit-interval 100ms,1s --duration 30s",
            "s3mq bench --bucket my-bucket --rate 5k --commit-interval fit --slo 'p99<1s'",
            "s3mq bench --bucket my-bucket --rate 5k --transport delta,kafka --kafka-bootstrap \
             kafka:9092",
        ],
    },
    Page {
        command: "plan",
        examples: &[
            "s3mq plan --rate 20k --message-size 300B --retention 7d",
            "s3mq plan --rate 20k --vary prices=s3-standard,s3-express",
        ],
    },
    Page {
        command: "capacity",
        examples: &[
            "s3mq capacity --slo 'p99<2s'",
            "s3mq capacity --bucket my-bucket --message-size 1KiB --max-rate 500k",
        ],
    },
    Page {
        command: "producer",
        examples: &[
            "s3mq producer --lake-path s3://my-bucket/test --rate 10k --duration 1m --progress",
            "s3mq producer --lake-path s3://my-bucket/test --rate max --messages 1M",
        ],
    },
    Page {
        command: "consumer",
        examples: &[
            "s3mq consumer --lake-path s3://my-bucket/test --output-path latency.csv --progress",
            "s3mq consumer --lake-path s3://my-bucket/test --start latest --producers 3",
        ],
    },
    Page {
        command: "send",
        examples: &[
            "s3mq send --lake-path s3://my-bucket/orders < orders.jsonl",
            "s3mq send --lake-path s3://my-bucket/users -K '\\t' < users.tsv",
        ],
    },
    Page {
        command: "receive",
        examples: &[
            "s3mq receive --lake-path s3://my-bucket/orders --count 10",
            "s3mq receive --lake-path s3://my-bucket/orders --start latest --follow --format json",
            "s3mq receive --lake-path s3://my-bucket/orders --subscription billing >> \
             billing.jsonl",
        ],
    },
    Page {
        command: "check",
        examples: &["s3mq check --bucket my-bucket"],
    },
    Page {
        command: "report",
        examples: &[
            "s3mq report minio-results s3-results",
            "s3mq report --output latency.svg",
        ],
    },
    Page {
        command: "compare",
        examples: &["s3mq compare before after --fail-on 'p99>10%'"],
    },
    Page {
        command: "stats",
        examples: &["s3mq stats --lake-path s3://my-bucket/orders --watch"],
    },
    Page {
        command: "subscription",
        examples: &[
            "s3mq subscription list --lake-path s3://my-bucket/orders",
            "s3mq subscription seek --lake-path orders --subscription billing --to 2h",
        ],
    },
    Page {
        command: "maintain",
        examples: &[
            "s3mq maintain --lake-path s3://my-bucket/orders --retention 7d --dry-run",
            "s3mq maintain --lake-path s3://my-bucket/orders --retention 7d --every 1h",
        ],
    },
    Page {
        command: "backup",
        examples: &[
            "s3mq backup --lake-path s3://my-bucket/orders --to backups/monday",
            "s3mq backup --lake-path s3://my-bucket/orders --to s3://my-backups/monday",
        ],
    },
    Page {
        command: "clean",
        examples: &["s3mq clean --lake-path s3://my-bucket/orders"],
    },
    Page {
        command: "worker",
        examples: &["s3mq worker --run s3://my-bucket/runs/1"],
    },
    Page {
        command: "preload",
        examples: &["s3mq preload --lake-path s3://my-bucket/test --versions 10k"],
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
            ("backup", "Copy a queue while it is in use"),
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
An option can also be given as the environment variable that its help names. A flag overrides \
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
    let name = command.get_name().to_owned();
    let command = command.mut_args(|option| placed(option, &name));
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
    command
        .after_help(format!("{pointer}\n\n{examples}"))
        .after_long_help(examples)
}

/// Puts an option under its heading in the command's help, or hides it.
fn placed(option: Arg, command: &str) -> Arg {
    let declaration = declaration_of(&option);
    if declaration.is_hidden_in(command) {
        return option.hide(true);
    }
    match declaration.heading_in(command) {
        Some(Heading::General) | None => option,
        Some(heading) => option.help_heading(<&str>::from(heading)),
    }
}

/// The definition that prints the help for which the `typed` words ask.
pub(super) fn for_line(definition: Command, typed: &[OsString]) -> Command {
    let definition = definition.mut_subcommands(|command| {
        let name = command.get_name().to_owned();
        command.mut_args(|option| with_variable(option, &name))
    });
    if typed.iter().any(|word| word == "-h") {
        return shortened(definition);
    }
    definition
}

/// Names the option's environment variable in its help, if the `command` reads it.
fn with_variable(mut option: Arg, command: &str) -> Arg {
    let Some(name) = option.get_long() else {
        return option;
    };
    if !declaration_of(&option).reads_variable_in(command) {
        return option;
    }
    let note = format!("[env: {}]", variable_of(name));
    if let Some(help) = option.get_long_help() {
        let help = format!("{help} {note}");
        option = option.long_help(help);
    }
    let help = option.get_help().cloned().unwrap_or_default();
    option.help(format!("{help} {note}"))
}

/// Makes the short help of each command fit a screen.
fn shortened(definition: Command) -> Command {
    // The width is fixed, because in a narrow terminal clap would give every option two lines.
    definition
        .term_width(100)
        .mut_subcommands(|command| match page_of(&command) {
            Some(page) => command.mut_args(|option| summarized(option, page.command)),
            None => command,
        })
}

/// Reduces an option's short help to its summary in the `command`. Hides an option that has none.
fn summarized(option: Arg, command: &str) -> Arg {
    if option.is_positional() {
        return option;
    }
    let Some(summary) = declaration_of(&option).summary_in(command) else {
        return option.hide_short_help(true);
    };
    let has_value = option.get_action().takes_values();
    with_hidden_aliases(option)
        .help(summary)
        .help_heading(None)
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
    use super::*;
    use crate::cli::{Cli, declarations};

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
            for option in declarations::all() {
                let name = option.name;
                let Some(summary) = option.summary_in(page.command) else {
                    continue;
                };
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
    fn the_short_help_of_bench_names_all_three_candidates() {
        let help = short_help("bench");
        assert!(help.contains("--client "), "{help}");
        assert!(help.contains("--transport "), "{help}");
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
}
