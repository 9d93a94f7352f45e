//! Whatever is killed, stopped or interrupted: the bench ends in time, leaves no process behind and keeps
//! what was finished.

use std::fs;
use std::time::Duration;

use rustix::process::{Signal, getpid, set_child_subreaper};

use crate::support::harness::{EARLY, Finished, Running, at_once, s3mq};
use crate::support::processes::{Process, children, wait_at_most, wait_for};
use crate::support::store::Store;

/// A bench promises to notice within 5 s; a busy machine gets twice as long.
const NOTICED: Duration = Duration::from_secs(10);

/// A bench in the middle of its second rate.
struct Sweep {
    bench: Running,
    consumer: Process,
    producer: Process,
    /// The files of the first rate as they were then.
    finished: Vec<(&'static str, String)>,
}

impl Sweep {
    const FINISHED: [&str; 3] =
        ["benchmark-results/200.csv", "benchmark-results/200.json", "benchmark-results/summary.csv"];

    fn in_its_second_rate() -> Self {
        let bench = s3mq(
            "bench --range-start 200 --range-end 400 --range-step 200 --seconds-to-stream 5 \
             --autocommit-duration-ms 100 --warmup-seconds 0 --quiet",
        );
        let bench = bench.leading_a_group().spawn();
        let child = |role: &str| {
            wait_for(role, || {
                children(bench.pid())
                    .into_iter()
                    .find(|child| is_role(child, role) && child.command.contains("/400 "))
            })
        };
        let (consumer, producer) = (child("consumer"), child("producer"));
        bench.wait_for_rows("benchmark-results/400.csv");
        let finished = Self::FINISHED.map(|name| (name, fs::read_to_string(bench.path(name)).unwrap()));
        Self { bench, consumer, producer, finished: finished.into() }
    }

    /// Waits for the bench to end, and checks what is left.
    #[track_caller]
    fn ends_in_order(self) -> Finished {
        let finished = self.bench.finish_within(NOTICED);
        for child in [&self.consumer, &self.producer] {
            wait_at_most(NOTICED, "the end of a child", || child.is_gone().then_some(()));
        }
        for (name, before) in &self.finished {
            finished.check(finished.read(name) == *before, format_args!("{name} was changed"));
        }
        let files: Vec<_> = finished.files().into_iter().filter(|name| name.contains("/400.")).collect();
        let partial = !files.is_empty() && files.iter().all(|name| name.ends_with(".partial"));
        finished.check(partial, "the second rate is not only partial");
        finished
    }
}

fn is_role(child: &Process, role: &str) -> bool {
    child.command.split(' ').nth(1) == Some(role)
}

#[test]
fn a_killed_producer_ends_the_bench() {
    let sweep = Sweep::in_its_second_rate();
    sweep.producer.signal(Signal::KILL);
    sweep.ends_in_order().exits(1).complains(&["rate 400", "producer", "SIGKILL"]);
}

#[test]
fn a_killed_consumer_ends_the_bench() {
    let sweep = Sweep::in_its_second_rate();
    sweep.consumer.signal(Signal::KILL);
    sweep.ends_in_order().exits(1).complains(&["rate 400", "consumer", "SIGKILL"]);
}

#[test]
fn a_child_that_is_asked_to_end_by_somebody_else_ends_the_bench() {
    let sweep = Sweep::in_its_second_rate();
    sweep.consumer.signal(Signal::TERM);
    sweep.ends_in_order().exits(1).complains(&["rate 400", "consumer", "interrupted"]);
}

#[test]
fn an_interrupted_bench_ends_its_children() {
    at_once([Signal::INT, Signal::TERM, Signal::HUP], |signal| {
        let sweep = Sweep::in_its_second_rate();
        sweep.bench.signal(signal);
        let finished = sweep.ends_in_order();
        finished.exits(130).complains(&["interrupted"]);
        let has_row = finished.stdout.lines().any(|line| line.trim_start().starts_with("200 "));
        finished
            .check(has_row && finished.stdout.contains("Partial"), "the row of the finished rate is missing");
    });
}

#[test]
fn a_stopped_child_does_not_keep_an_interrupted_bench() {
    let sweep = Sweep::in_its_second_rate();
    sweep.producer.signal(Signal::STOP);
    sweep.bench.signal(Signal::INT);
    sweep.ends_in_order().exits(130).complains(&["interrupted"]);
}

#[test]
fn ctrl_c_on_a_terminal_reaches_the_whole_group_and_ends_the_bench_the_same() {
    let sweep = Sweep::in_its_second_rate();
    sweep.bench.signal_group(Signal::INT);
    sweep.ends_in_order().exits(130).complains(&["interrupted"]);
}

#[test]
fn a_killed_bench_leaves_no_child_and_keeps_what_was_finished() {
    let sweep = Sweep::in_its_second_rate();
    sweep.bench.signal(Signal::KILL);
    // The children notice the bench's end on their standard input.
    sweep.ends_in_order();
}

#[test]
fn a_rate_whose_consumer_gave_up_is_not_complete() {
    let bench = s3mq(
        "bench --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 5 \
         --autocommit-duration-ms 50 --drain-timeout-seconds 1",
    );
    let bench = bench.spawn();
    let child = |role: &'static str| {
        wait_for(role, || children(bench.pid()).into_iter().find(|child| is_role(child, role)))
    };
    let (consumer, producer) = (child("consumer"), child("producer"));
    bench.wait_for_rows("benchmark-results/100.csv");
    producer.signal(Signal::STOP);
    wait_for("the consumer to give up", || consumer.is_gone().then_some(()));
    producer.signal(Signal::CONT);
    let finished = bench.finish();
    finished.exits(0);
    let result = finished.result(100);
    finished.check(result["result"]["verdict"]["outcome"] == "collapsed", "the rate has not collapsed");
}

#[test]
fn an_interrupted_producer_commits_what_it_has_handed_over() {
    let store = Store::start();
    let command = "producer --lake-path cut --rate 100 --seconds-to-stream 50 --autocommit-duration-ms 100";
    let mut producer = store.s3mq(command).spawn();
    producer.wait_for_progress();
    producer.signal(Signal::TERM);
    let producer = producer.finish_within(NOTICED);
    producer.exits(130);
    let produced = producer.event("produced");
    producer.check(produced["interrupted"] == true, "it does not say that it was interrupted");
    producer.check(produced["committed"].as_u64() > Some(0), "it committed nothing");

    // The producer has ended its stream, so this consumer ends too.
    let consumer = store.s3mq("consumer --lake-path cut").run();
    consumer.exits(0);
    consumer
        .check(consumer.event("consumed")["received"] == produced["committed"], "not all of it was received");
}

#[test]
fn an_interrupted_consumer_leaves_a_partial_file() {
    let store = Store::start();
    let command = "producer --lake-path long --rate 100 --seconds-to-stream 50 --autocommit-duration-ms 100";
    let _producer = store.s3mq(command).spawn();
    let command =
        "consumer --lake-path long --output-path long.csv --raw-output-path long.raw.csv --log-frequency 1";
    let mut consumer = store.s3mq(command).spawn();
    consumer.wait_for_progress();
    consumer.signal(Signal::TERM);
    let consumer = consumer.finish_within(NOTICED);
    consumer.exits(130);
    consumer.check(
        consumer.event("consumed")["ended"] == "interrupted",
        "it does not say that it was interrupted",
    );
    consumer.check(
        consumer.files() == ["long.csv.partial", "long.raw.csv.partial"],
        "expected partial files only",
    );
    // As many lines as messages, and a header.
    let lines = consumer.event("consumed")["received"].as_u64().unwrap() as usize + 1;
    for name in ["long.csv.partial", "long.raw.csv.partial"] {
        consumer.check(consumer.read(name).lines().count() == lines, format_args!("{name} lacks lines"));
    }
}

#[test]
fn a_second_interruption_ends_at_once() {
    let store = Store::start();
    let command = "producer --lake-path stuck --rate 100 --seconds-to-stream 50 --autocommit-duration-ms 100";
    let mut producer = store.s3mq(command).spawn();
    producer.wait_for_progress();
    // From now on nothing can be committed, and a single interruption would wait for a while.
    store.signal(Signal::STOP);
    while !producer.has_ended() {
        producer.signal(Signal::INT);
        std::thread::sleep(Duration::from_millis(20));
    }
    let producer = producer.finish();
    producer.exits(130);
    // The message differs from the message of a producer that gave up waiting.
    producer.complains(&["interrupted a second time"]);
}

#[test]
fn a_second_interruption_ends_a_bench_at_once_and_its_children_with_it() {
    let store = Store::start();
    let command = "bench --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 50 --quiet";
    let mut bench = store.s3mq(command).spawn();
    wait_for("data", || store.keys().iter().any(|key| key.ends_with(".parquet")).then_some(()));
    let roles = children(bench.pid());
    // From now on nothing can be brought to its end, and a single interruption would wait for a while.
    store.signal(Signal::STOP);
    while !bench.has_ended() {
        bench.signal(Signal::INT);
        std::thread::sleep(Duration::from_millis(20));
    }
    let finished = bench.finish();
    finished.exits(130);
    finished.complains(&["interrupted a second time"]);
    assert_eq!(roles.len(), 2);
    wait_at_most(NOTICED, "the end of the roles", || roles.iter().all(Process::is_gone).then_some(()));
}

#[test]
fn a_killed_bench_leaves_no_stopped_child_either() {
    // The kernel continues stopped processes that are orphaned, but not under a supervisor that adopts them and
    // is of their session, as we are now.
    set_child_subreaper(Some(getpid())).unwrap();
    let sweep = Sweep::in_its_second_rate();
    sweep.consumer.signal(Signal::STOP);
    sweep.producer.signal(Signal::STOP);
    sweep.bench.signal(Signal::KILL);
    sweep.ends_in_order();
}

#[test]
fn a_broken_pipe_is_no_failure() {
    for command in
        ["bench --range-start 100 --range-end 200 --range-step 100 --seconds-to-stream 1", "bench --help"]
    {
        let finished = s3mq(command).read_one_line_only().run();
        finished.exits(0);
        finished.check(finished.complaints().is_empty(), "it complains");
    }
}

#[test]
fn trace_logging_does_not_block() {
    // The requests of a preload are as many on every machine.
    let bench = "bench --rate 200 --seconds-to-stream 1 --preload-versions 10 --checkpoint-interval 0";
    let finished = s3mq(bench).env("RUST_LOG", "trace").run();
    finished.exits(0);
    for role in ["[consumer]", "[producer]"] {
        let logged = finished.stderr.lines().any(|line| line.starts_with(role));
        finished.check(logged, format_args!("no line of the {role} was passed on"));
    }
    // More than any pipe holds.
    finished.check(finished.stderr.len() > 1 << 20, format_args!("{} bytes only", finished.stderr.len()));
}

#[test]
fn an_interruption_during_the_warm_up_says_why_there_is_no_report() {
    let running =
        s3mq("bench --rate 100 --duration 600 --warmup-seconds 300 --quiet --output-dir out").spawn();
    wait_for("the rate to begin", || running.path("out/100.csv.partial").exists().then_some(()));
    running.signal(Signal::INT);
    running.finish().exits(130).complains(&["interrupted", "warm-up", "no report"]);
}

/// The results of the finished runs are kept, are printed, and can be reported.
#[test]
fn an_interrupted_search_or_set_of_runs_keeps_what_is_finished() {
    for (command, directory, first) in [
        ("capacity --autocommit-duration-ms 50", "capacity-results", "search.csv"),
        ("tune --rate 1000 --commit-intervals 50,100,200", "tune-results", "50ms/summary.csv"),
        ("bench --rate 1000 --repeat 9 --autocommit-duration-ms 50", "benchmark-results", "1/summary.csv"),
    ] {
        let running = s3mq(&format!("{command} --seconds-to-stream 2 --quiet {EARLY}")).spawn();
        wait_for("a finished rate", || running.path(&format!("{directory}/{first}")).exists().then_some(()));
        running.signal(Signal::INT);
        let finished = running.finish_within(NOTICED);
        finished.exits(130).complains(&["interrupted"]);
        finished.check(finished.stdout.contains("Partial"), "the answer is not marked");
        s3mq(&format!("report {directory}")).in_directory_of(&finished).run().exits(0);
    }
}

/// Each command replaces the answer of another only with a finished rate of its own.
#[test]
fn an_interruption_gives_the_figures_so_far_and_leaves_the_earlier_answer() {
    let commands = [
        ("bench --rate 1000 --duration 50", "1000.csv"),
        ("bench --rate 1000 --duration auto --slo p99.9<60s --percentiles 50,99,99.9", "1000.csv"),
        ("bench --rate 1000 --duration 50 --repeat 2", "1/1000.csv"),
        ("tune --rate 1000 --duration 50 --commit-intervals 100,200", "100ms/1000.csv"),
        ("capacity --duration 50", "1000.csv"),
    ];
    at_once(commands, |(command, rows)| {
        let first =
            s3mq("bench --rate 1000 --duration 1 --commit-interval 100ms --quiet --output-dir out").run();
        let earlier: Vec<_> =
            first.exits(0).files().into_iter().map(|name| (first.read(&name), name)).collect();
        let second = s3mq(&format!("{command} --warmup-seconds 0 --quiet --output-dir out"));
        let second = second.in_directory_of(&first).spawn();
        second.wait_for_rows(&format!("out/{rows}"));
        second.signal(Signal::INT);
        let second = second.finish();
        second.exits(130).complains(&["interrupted"]);
        second.check(second.stdout.contains("out/report.partial.html"), "no report of its own");
        second.check(second.read("out/report.partial.html").contains("(partial, "), "no figures");
        for (text, name) in &earlier {
            second.check(second.read(name) == *text, format_args!("{name} has changed"));
        }
        let third =
            s3mq("tune --rate 500 --duration 1 --commit-intervals 100 --quiet --output-dir out").arg(EARLY);
        let third = third.in_directory_of(&first).run();
        let is_earlier = |name: &String| name.ends_with("/1000.json") || name.ends_with("partial.html");
        third.exits(0).check(!third.files().iter().any(is_earlier), "the earlier answer is still there");
    });
}

#[test]
fn a_resumed_sweep_does_not_answer_with_a_later_bench_that_was_interrupted() {
    let sweep = "bench --range-start 1000 --range-end 2000 --range-step 1000 --warmup-seconds 0 --quiet";
    let short = format!("{sweep} --duration 1 --commit-interval 100ms");
    let first = s3mq(&short).run();
    let second = s3mq(&format!("{sweep} --duration 50")).in_directory_of(first.exits(0)).spawn();
    second.wait_for_rows("benchmark-results/1000.csv");
    second.signal(Signal::INT);
    second.finish().exits(130);
    let resumed = s3mq(&format!("{short} --resume")).in_directory_of(&first).run();
    let is_whole = resumed.stdout.contains("2,000") && !resumed.stdout.contains("artial");
    resumed.exits(0).check(is_whole, "not the answer of the sweep");
}

#[test]
fn a_search_for_the_capacity_leaves_results_below_its_directory() {
    let first = s3mq("bench --rate 1000 --duration 1 --quiet --output-dir out/before").run();
    let search =
        s3mq("capacity --duration 1 --quiet --output-dir out").in_directory_of(first.exits(0)).spawn();
    wait_for("a finished rate", || search.path("out/search.csv").exists().then_some(()));
    search.signal(Signal::INT);
    let search = search.finish();
    search.check(search.files().iter().any(|name| name.ends_with("before/1000.json")), "they are gone");
}
