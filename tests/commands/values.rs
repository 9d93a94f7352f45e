//! Each kind of value is read in one way. The tests walk clap's definition, so they cover new
//! options too.

use std::any::TypeId;
use std::collections::HashSet;
use std::fs;
use std::num::NonZeroU16;
use std::path::PathBuf;

use clap::{Arg, CommandFactory};
use s3mq::cli::Cli;
use s3mq::fuzz::{Rate, Seconds};
use s3mq_queue::admin::s3::user_text::{path_warning, printable};
use s3mq_queue::storage::{Backend, Config, LakePath, Overrides, Prefix};

use crate::support::harness::{Finished, S3mq, s3mq};
use crate::support::store::Store;

const PASSWORD: &str = "Hunter2";
/// Like many secret keys, this one has a slash.
const SECRET_URL: &str = "http://me:Hunter2/Hunter2@127.0.0.1:1/a/path/that/an/error/may/shorten";

/// An option, and a command that has it.
struct CommandOption {
    command: String,
    name: String,
    definition: Arg,
}

/// The options of all commands. An option that several commands share comes once.
fn all_options() -> Vec<CommandOption> {
    let mut seen = HashSet::new();
    let mut options = Vec::new();
    for command in Cli::command().get_subcommands() {
        for option in command.get_arguments() {
            let help = option.get_help().map(ToString::to_string);
            if let Some(name) = option.get_long()
                && seen.insert((name.to_owned(), help))
            {
                options.push(CommandOption {
                    command: command.get_name().to_owned(),
                    name: name.to_owned(),
                    definition: option.clone(),
                });
            }
        }
    }
    options
}

fn options_where(is_wanted: impl Fn(&CommandOption) -> bool) -> Vec<CommandOption> {
    let mut options = all_options();
    options.retain(is_wanted);
    assert!(options.len() > 3);
    options
}

impl CommandOption {
    fn is<T: 'static>(&self) -> bool {
        self.definition.get_value_parser().type_id() == TypeId::of::<T>()
    }

    fn is_number(&self) -> bool {
        self.is::<u8>()
            || self.is::<u16>()
            || self.is::<u32>()
            || self.is::<u64>()
            || self.is::<usize>()
            || self.is::<i32>()
            || self.is::<f64>()
            || self.is::<NonZeroU16>()
            || self.is::<Rate>()
            || self.is::<Seconds>()
            || self.has_numeric_value_name()
    }

    /// Finds the numbers whose type is private to s3mq.
    fn has_numeric_value_name(&self) -> bool {
        let numeric = [
            "BYTES",
            "COUNT",
            "MS",
            "MS|auto",
            "MS,MS...|auto",
            "RATIO",
            "SHARE",
            "USD",
            "WHERE",
        ];
        let names = self.definition.get_value_names().unwrap_or_default();
        names.iter().any(|name| numeric.contains(&name.as_str()))
    }

    fn takes_value(&self) -> bool {
        self.definition.get_action().takes_values()
    }

    /// Only the command line names what `clean` deletes.
    fn has_variable(&self) -> bool {
        let names_data = ["lake-path", "prefix", "run", "results"].contains(&self.name.as_str());
        self.command != "clean" || !names_data
    }

    fn variable(&self) -> String {
        format!("S3MQ_{}", self.name.to_uppercase().replace('-', "_"))
    }

    /// Has the command parse a value. An unknown flag follows, so the command never runs.
    fn parse(&self, value: &str) -> Finished {
        s3mq(&self.command)
            .arg(format!("--{}={value}", self.name))
            .arg("--the-end")
            .run()
    }

    #[track_caller]
    fn assert_accepts(&self, value: &str) {
        self.parse(value)
            .refuses(&["unexpected argument '--the-end'"]);
    }

    fn printed_from_variable(&self, value: &str) -> Finished {
        s3mq("bench --print-config")
            .env(&self.variable(), value)
            .run()
    }

    fn printed_from_file(&self, value: &str) -> Finished {
        printing(&format!("{} = {value}", self.name)).run()
    }
}

/// A bench that reads this file, and prints its options.
fn printing(file: &str) -> S3mq {
    let bench = s3mq("bench --config topic.toml --print-config");
    fs::write(bench.path("topic.toml"), file).unwrap();
    bench
}

/// The help of each command, if all variables are `value`.
fn helps_with_variables(value: &str) -> Vec<String> {
    let options = options_where(|option| option.name != "key-delimiter");
    let mut commands: Vec<_> = options.iter().map(|option| &option.command).collect();
    commands.dedup();

    let mut helps = Vec::new();
    for command in commands {
        let mut help = s3mq(command).arg("--help");
        for option in &options {
            help = help.env(&option.variable(), value);
        }
        helps.push(help.run().exits(0).stdout.clone());
    }
    helps
}

#[test]
fn every_number_has_the_same_spellings() {
    for option in options_where(CommandOption::is_number) {
        let number = if option.is::<Seconds>() {
            "10_000"
        } else {
            "0_1"
        };
        option.assert_accepts(&format!("\u{feff} {number}.0 \r"));
    }
    s3mq("serve --max-memory-mib=512M --the-end")
        .run()
        .refuses(&["MiB"]);
    s3mq("plan --rate 1 --assert lost<1,5")
        .run()
        .refuses(&["no count"]);
    s3mq("plan --rate 1 --assert lost<12,345 --assert lost<1k --assert cost<1,000")
        .run()
        .exits(0);
}

#[test]
fn every_choice_may_have_capital_letters_and_spaces() {
    for option in options_where(CommandOption::takes_value) {
        if let Some(choice) = option.definition.get_possible_values().first() {
            option.assert_accepts(&format!(" {} \r", choice.get_name().to_uppercase()));
        }
    }
    s3mq("plan --rate 1 --arrival")
        .arg("poisson ")
        .env("S3MQ_DATA_COMPRESSION", "zstd ")
        .run()
        .exits(0);
    printing("arrival = 'poisson '").run().exits(0);
    s3mq("plan --rate 1 --prices R2 --store-model S3-Express")
        .run()
        .exits(0);
}

#[test]
fn every_switch_is_the_same_in_a_variable_and_in_a_file() {
    for option in options_where(|option| option.command == "bench" && option.is::<bool>()) {
        for (meaning, word, number) in [("true", "Yes", "1"), ("false", "off", "0")] {
            let expected = option.printed_from_file(meaning).exits(0).stdout.clone();
            for printed in [
                option.printed_from_variable(word),
                option.printed_from_file(&format!("'{word}'")),
                option.printed_from_file(number),
            ] {
                printed.check(printed.stdout == expected, &option.name);
            }
        }
    }
}

#[test]
fn the_switches_of_all_commands_have_one_parser() {
    for option in options_where(CommandOption::is::<bool>) {
        if option.takes_value() {
            option.assert_accepts("Yes ");
        } else if option.has_variable() {
            let command = s3mq(&option.command).env(&option.variable(), "perhaps");
            command.run().refuses(&["must be true or false"]);
        }
    }
}

#[test]
fn a_switch_that_is_off_overrides_only_itself() {
    let printed = printing("repeat = 5\nquiet = true")
        .env("S3MQ_RESUME", "0")
        .env("S3MQ_QUIET", "0")
        .run();
    for line in ["repeat = 5\n", "quiet = false\n"] {
        printed.check(printed.stdout.contains(line), line);
    }
}

#[test]
fn a_variable_may_come_from_a_windows_file() {
    let bench = s3mq("bench --print-config").env("S3MQ_REPEAT", "\u{feff}7\r\n");
    let printed = bench.run();
    printed.check(printed.stdout.contains("repeat = 7\n"), "the value");

    let store = Store::start();
    let mut send = s3mq("send").env("\u{feff}S3MQ_LAKE_PATH", "orders\r");
    for (name, value) in store.variables() {
        send = send.env(name, &format!("{value}\r\n"));
    }
    send.args(["-K", ":\r", "--quiet\r"])
        .stdin_of("ann:\rpaid\n")
        .run()
        .exits(0);
    let received = store.s3mq("receive --lake-path orders -K =").run();
    assert_eq!(received.stdout, "ann=paid\n");
}

#[test]
fn the_library_trims_its_variables_too() {
    let config = Config::resolve(Backend::Minio, &Overrides::default(), |name| match name {
        "MINIO_S3_ENDPOINT" => Some("\u{feff}http://127.0.0.1:1\r".to_owned()),
        _ => Some("word\r\n".to_owned()),
    });
    assert_eq!(
        config.unwrap().describe(),
        "bucket `word` at http://127.0.0.1:1"
    );
}

#[test]
fn no_output_is_called_dash() {
    let inputs = [
        "ca-cert",
        "faults",
        "kafka-properties",
        "payload-file",
        "schema",
    ];
    for option in options_where(CommandOption::is::<PathBuf>) {
        if !inputs.contains(&option.name.as_str()) {
            option.parse("-").refuses(&["standard output"]);
            option.assert_accepts("./-");
        }
    }
}

#[test]
fn every_place_in_a_bucket_gets_a_warning_for_its_quotes() {
    for option in options_where(|option| option.is::<LakePath>() || option.is::<Prefix>()) {
        let required = match option.command.as_str() {
            "preload" => "--versions 1",
            "bench" if option.name == "run" => "--workers 1",
            _ => "",
        };
        // The command ends after the warning, because it has no store and no rate.
        let command = s3mq(&format!("{} {required}", option.command));
        let finished = if option.has_variable() {
            command.env(&option.variable(), "'orders'").run()
        } else {
            command.arg(format!("--{}='orders'", option.name)).run()
        };
        finished.check(
            finished.stderr.contains("the quotes in `'orders'`"),
            "a warning",
        );
    }
    for path in ["orders ", "a/ b", "“orders”", "or\u{200b}ders"] {
        assert!(path_warning(path).is_some(), "{path}");
    }
    assert_eq!(path_warning("R&D/ann's orders"), None);
}

#[track_caller]
fn assert_no_password(finished: &Finished) {
    let output = finished.stdout.clone() + &finished.stderr;
    finished.check(!output.contains(PASSWORD), "the password is printed");
}

#[test]
#[ignore = "slow"]
fn no_option_repeats_a_password() {
    for option in options_where(CommandOption::takes_value) {
        assert_no_password(&option.parse(SECRET_URL));
        if option.command == "bench" {
            assert_no_password(&option.printed_from_variable(SECRET_URL));
            assert_no_password(&option.printed_from_file(&format!("'{SECRET_URL}'")));
        }
    }
    assert!(!helps_with_variables(SECRET_URL).concat().contains(PASSWORD));
    for command in [
        "",
        "plan",
        "merge",
        "report",
        "plan --config",
        "plan --rate 1 --prices",
    ] {
        assert_no_password(&s3mq(command).arg(SECRET_URL).run());
    }
}

#[test]
fn a_refused_value_is_shown_without_secrets_and_with_escapes() {
    for (value, shown) in [
        ("s3://key:7/a@b@bucket/orders", "s3://***@bucket/orders"),
        ("https://token@host", "https://***@host"),
        ("me:a b@host:9092", "***@host:9092"),
        ("https://host/a?X-Amz-Signature=1", "https://host/a?***"),
        ("s3://bucket/12:00/ann@home", "s3://bucket/12:00/ann@home"),
        ("http://host:9000/ann@home", "http://host:9000/ann@home"),
    ] {
        assert_eq!(printable(value), shown);
    }
    let refusal = |command, value| s3mq(command).arg(value).run().exits(2).stderr.clone();
    snapshot!([
        refusal("receive --lake-path", "s3://me:Hunter2@bucket/orders"),
        refusal("plan --rate", "1\u{a0}000"),
        refusal("plan --arrival", "poi\rsson"),
        refusal("plan", "\r"),
    ]);
}

#[test]
fn a_misplaced_secret_is_not_repeated() {
    for secret in [
        "sasl.password=a Hunter2",
        "MINIO_S3_SECRET_ACCESS_KEY=Hunter2",
        "http://127.0.0.1:1/a?X-Amz-Signature=Hunter2",
    ] {
        for command in [
            "plan",
            "report",
            "plan --rate",
            "plan --config",
            "plan --rate 1 --payload-file",
            "bench --print-config --transport kafka --kafka-properties",
        ] {
            assert_no_password(&s3mq(command).arg(secret).run());
        }
    }

    for flags in [
        "--kafka-config sasl.password Hunter2",
        "--endpoint 127.0.0.1:1?a=Hunter2",
        "--endpoint http://me:12/Hunter2@127.0.0.1:1",
    ] {
        assert_no_password(&s3mq(&format!("bench --print-config {flags}")).run());
    }

    let warning = path_warning("me:Hunter2@bucket/q").unwrap();
    assert!(warning.contains("credentials in `***@bucket/q`"));
}

#[test]
fn the_password_in_a_tag_does_not_reach_the_results() {
    let line = ["s3mq", "bench", "--rate=1", "--tag=db=pg://me:Hunter2@host"];
    let matches = Cli::command().try_get_matches_from(line).unwrap();
    let bench = matches.subcommand_matches("bench").unwrap();
    let (_, value) = bench.get_one::<(String, String)>("tags").unwrap();
    assert_eq!(value, "pg://***@host");
}

#[test]
fn a_value_that_only_resembles_a_secret_is_shown() {
    for value in [
        "img=docker://app:1.2@sha256:ab",
        "p99:1s@1000",
        "p99:1s@20k",
        "a/12:00/ann@home ",
        "key=id",
    ] {
        assert_eq!(printable(value), value);
    }
}

#[test]
fn the_help_has_the_values_of_a_boolean_and_no_escape_sequences() {
    let helps = helps_with_variables("\u{1b}[31mPainted").concat();
    assert!(!helps.contains("Painted"));
    assert!(helps.contains("[possible values: true, false]"));
}

#[test]
fn a_path_whose_backslashes_became_escapes_gets_advice() {
    let printed = printing(r#"output-dir = "out\results\new""#).run();
    printed.check(printed.stderr.contains("single quotes"), "the advice");
}
