//! What is seen on a terminal, which `script` makes.

use crate::support::harness::{EARLY, Finished, S3mq, s3mq, s3mq_via};
use crate::support::store::Store;

const SCRIPT: &str = "/usr/bin/script";

/// This command line, on a terminal.
fn on_a_terminal(line: &str) -> S3mq {
    let path = std::env::var("PATH").unwrap_or_default();
    s3mq_via(&[SCRIPT, "-qec", line, "/dev/null"], "").env("PATH", &path)
}

/// What stays on each line of the terminal: what was written since it was cleared last, and the
/// cursor gone up.
fn lines(finished: &Finished) -> impl Iterator<Item = &str> {
    finished.stdout.lines().filter_map(|line| {
        let written = line.trim_end_matches('\r').rsplit("\u{1b}[2K").next()?;
        Some(written.trim_start_matches("\u{1b}[1A"))
    })
}

/// Events and log lines must not continue the line of the progress bar.
#[test]
#[ignore = "needs script (util-linux)"]
fn a_line_has_no_bar_before_it() {
    let store = Store::start();
    let line = format!(
        "{} producer --lake-path terminal --rate 200 --messages 400 --autocommit-duration-ms 100",
        env!("CARGO_BIN_EXE_s3mq")
    );
    let producer = on_a_terminal(&line);
    let producer = store
        .reached_by(producer)
        .env("RUST_LOG", "s3mq=debug")
        .env("NO_COLOR", "1");

    let shown = producer.env("TERM", "xterm").run();

    shown.exits(0);
    shown.check(shown.stdout.contains("producer 0: "), "there is no bar");

    // What is logged begins with the year.
    let starts = [
        "{\"event\":",
        "20",
        "note: --progress ",
        "Sent ",
        "Commit time: ",
    ];
    let is_whole =
        |line: &str| line.is_empty() || starts.iter().any(|start| line.starts_with(start));
    for line in lines(&shown) {
        shown.check(
            is_whole(line),
            format_args!("a line goes on from another: {line:?}"),
        );
    }
    shown.check(
        lines(&shown).any(|line| line.starts_with("20")),
        "nothing is logged",
    );
}

#[test]
#[ignore = "needs script (util-linux)"]
fn a_consumer_shows_its_latency_without_knowing_the_total() {
    let store = Store::start();
    let producer = store.s3mq("producer --lake-path live --rate 4k --messages 200");
    producer.run().exits(0);
    let line = format!(
        "{} consumer --lake-path live --start earliest --progress",
        env!("CARGO_BIN_EXE_s3mq")
    );
    let consumer = store.reached_by(on_a_terminal(&line));
    let shown = consumer.env("TERM", "xterm").run();
    assert!(shown.exits(0).stdout.contains("latency p50"), "{shown}");
}

/// A bar would erase what the job in the foreground prints.
#[test]
#[ignore = "needs script (util-linux)"]
fn a_background_job_erases_no_line() {
    let store = Store::start();
    for (ending, has_bar) in [("", true), ("& wait $!", false)] {
        let line = format!(
            "set -m; {} producer --lake-path job --rate 200 --messages 200 --progress {ending}",
            env!("CARGO_BIN_EXE_s3mq")
        );
        let producer = store.reached_by(on_a_terminal(&line));
        let shown = producer.env("TERM", "xterm").run();
        let erases = shown.exits(0).stdout.contains("\u{1b}[2K");
        assert_eq!(erases, has_bar, "{shown}");
    }
}

#[test]
#[ignore = "needs script (util-linux)"]
fn a_role_ends_with_a_summary_for_people() {
    let store = Store::start();
    for (role, summary) in [
        (
            "producer --rate 4k --messages 2k",
            ["Sent 2,000 of 2,000 messages in ", "Commit time: mean "],
        ),
        (
            "consumer --start earliest",
            ["Received 2,000 messages, ", "Latency"],
        ),
    ] {
        let line = format!(
            "stty rows 24 cols 200; {} {role} --lake-path summed",
            env!("CARGO_BIN_EXE_s3mq")
        );

        let shown = store
            .reached_by(on_a_terminal(&line))
            .env("TERM", "dumb")
            .run();

        shown.exits(0);
        let mut last_lines = shown.stdout.lines().rev();
        for start in summary.iter().rev() {
            let line = last_lines.next().unwrap_or_default();
            shown.check(line.starts_with(start), start);
        }
    }
}

/// A terminal that can't move its cursor.
#[test]
#[ignore = "needs script (util-linux)"]
fn a_dumb_terminal_has_lines_alone() {
    let store = Store::start();
    let line = format!(
        "{} producer --lake-path dumb --rate 200 --messages 400",
        env!("CARGO_BIN_EXE_s3mq")
    );
    let producer = on_a_terminal(&line);
    let shown = store
        .reached_by(producer)
        .env("TERM", "dumb")
        .env("RUST_LOG", "s3mq=debug")
        .run();
    shown
        .exits(0)
        .check(!shown.stdout.contains('\u{1b}'), "an escape sequence");
}

/// If the terminal doesn't know its width, `COLUMNS` gives it.
#[test]
#[ignore = "needs script (util-linux)"]
fn tables_are_as_wide_as_the_terminal() {
    struct Case {
        terminal_size: &'static str,
        columns_variable: &'static str,
        expected_width: usize,
    }
    // The column of dollars makes the table too wide for the narrow terminals.
    let bench = format!(
        "bench --rate 200 --duration 1 --warmup-seconds 0 --commit-interval 50ms --quiet \
         --prices s3-standard {EARLY}"
    );
    let program = env!("CARGO_BIN_EXE_s3mq");
    let cases = [
        Case {
            terminal_size: "rows 24 cols 45",
            columns_variable: "200",
            expected_width: 45,
        },
        Case {
            terminal_size: "rows 0 cols 0",
            columns_variable: "46",
            expected_width: 46,
        },
        Case {
            terminal_size: "rows 0 cols 0",
            columns_variable: "",
            expected_width: 100,
        },
    ];

    for case in cases {
        let width = case.expected_width;
        let line = format!("stty {}; {program} {bench}", case.terminal_size);

        let shown = on_a_terminal(&line)
            .env("COLUMNS", case.columns_variable)
            .run();

        shown.exits(0);
        let mut table = lines(&shown)
            .skip_while(|line| !line.contains("  verdict"))
            .take(2)
            .peekable();
        shown.check(
            table
                .peek()
                .is_some_and(|head| head.contains("p50") == (width > 60)),
            format_args!("which columns there are at a width of {width}"),
        );
        shown.check(
            table.all(|line| line.chars().count() <= width),
            format_args!("more than {width} columns"),
        );
    }
}

#[test]
#[ignore = "needs script (util-linux)"]
fn progress_is_gone_when_the_answer_comes() {
    let bench = "bench --range-start 100 --range-end 200 --range-step 100 --duration 1";
    let line = format!(
        "stty rows 24 cols 100; {} {bench}",
        env!("CARGO_BIN_EXE_s3mq")
    );
    let shown = on_a_terminal(&line).env("TERM", "xterm").run();
    shown
        .exits(0)
        .check(shown.stdout.contains("rate 100: "), "no progress is shown");
    // Each line of the progress is cleared after it was last drawn.
    let (_, after) = shown.stdout.rsplit_once("rate 100: ").unwrap();
    shown.check(
        after.matches("\u{1b}[2K").count() >= 3,
        "the progress stays",
    );
    shown.check(
        shown
            .stdout
            .trim_end()
            .ends_with("Report: benchmark-results/report.html"),
        "the answer isn't last",
    );
}

#[test]
#[ignore = "needs script (util-linux)"]
fn answers_warnings_and_errors_fit_the_terminal() {
    for (command, words) in [
        (
            "plan --rate 100 --message-size 1000 --payload text --data-compression zstd",
            "warning: ",
        ),
        ("plan --rate 100 --commit-interval auto", "error: "),
    ] {
        let line = format!(
            "stty rows 24 cols 80; {} {command}",
            env!("CARGO_BIN_EXE_s3mq")
        );
        let shown = on_a_terminal(&line).run();
        shown.check(shown.stdout.contains(words), words);
        shown.check(
            lines(&shown).all(|line| line.chars().count() <= 80),
            "more than 80 columns",
        );
    }
}

const GREEN: &str = "\u{1b}[32m";
const RED: &str = "\u{1b}[31m";
const YELLOW: &str = "\u{1b}[33m";
const RESET: &str = "\u{1b}[0m";

fn without_colours(text: &str) -> String {
    let mut plain = text.replace("\r\n", "\n");
    for code in [GREEN, RED, YELLOW, RESET] {
        plain = plain.replace(code, "");
    }
    plain
}

#[test]
#[ignore = "needs script (util-linux)"]
fn only_a_terminal_gets_colours_and_they_move_no_word() {
    let results = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/results/reference");
    for (command, coloured) in [
        (format!("report {results}"), format!("{GREEN}sustained")),
        (
            format!("compare {results}/delta {results}/delta"),
            YELLOW.to_owned(),
        ),
        (
            "plan --rate 100 --slo cost<1".to_owned(),
            format!("{RED}✗{RESET} These"),
        ),
    ] {
        let line = format!(
            "stty rows 24 cols 200; {} {}",
            env!("CARGO_BIN_EXE_s3mq"),
            command.replace('<', "\\<")
        );
        let terminal = || on_a_terminal(&line).env("TERM", "xterm");

        let shown = terminal().run();
        let declined = terminal().env("NO_COLOR", "1").run();
        let piped = s3mq(&command).env("TERM", "xterm").run();

        shown
            .exits(0)
            .check(shown.stdout.contains(&coloured), "no colour");
        for plain in [&declined, &piped] {
            plain
                .exits(0)
                .check(!plain.stdout.contains('\u{1b}'), "an escape code");
        }
        assert_eq!(
            without_colours(&shown.stdout),
            without_colours(&declined.stdout)
        );
    }
}

#[test]
#[ignore = "needs script (util-linux)"]
fn the_line_that_ends_a_run_has_the_colour_of_its_verdict() {
    let line = format!(
        "stty rows 24 cols 100; {} bench --rates 100,200 --duration 1 --commit-interval 50ms",
        env!("CARGO_BIN_EXE_s3mq")
    );

    let shown = on_a_terminal(&line).env("TERM", "xterm").run();

    // The verdict of so short a run depends on the machine.
    let starts = [GREEN, RED, YELLOW].map(|colour| format!("rate 100: {colour}"));
    let has_colour = starts.iter().any(|start| shown.stdout.contains(start));
    shown.exits(0).check(has_colour, "no colour");
}

#[test]
fn a_coloured_answer_escapes_the_names_that_it_quotes() {
    let plan = s3mq("plan --rate 100 --slo cost<1 --prices prices.toml");
    let prices = "name = \"a\\u001b[2Jb\"\nas_of = '2027'\nput_list_per_million = 5\n\
                  get_per_million = 1\nstorage_gb_month = 1";
    std::fs::write(plan.path("prices.toml"), prices).unwrap();

    let shown = plan.env("CLICOLOR_FORCE", "1").run();

    shown
        .exits(0)
        .check(shown.stdout.starts_with(RED), "no colour");
    let plain = without_colours(&shown.stdout);
    shown.check(plain.contains(r"a\u001b[2Jb"), "the name is not shown");
    shown.check(!plain.contains('\u{1b}'), "the screen is cleared");
}
