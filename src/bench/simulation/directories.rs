//! Whole commands, one after the other in one output directory: what each deletes, and which runs
//! count afterwards.

use std::fs;
use std::os::unix::fs::symlink;

use super::*;
use crate::analysis::ownership::{RunDirectories, is_ours, next_invocation};
use crate::analysis::{ResultSet, rates_in};
use crate::bench::runs::Runs;
use crate::compat::formats::upgrade;
use crate::exit::Exit;
use crate::model::config::CommitInterval;
use crate::model::run::Timing;
use crate::model::units::Seconds;

fn runs(rates: &str, repeat: u16) -> Runs {
    let rates = rates.split(' ').map(|rate| rate.parse().unwrap()).collect();
    Runs {
        rates,
        objective: Vec::new(),
        repeat,
        resumes: false,
    }
}

/// Runs a command while the clock shows this `year`.
fn command_in(
    year: u32,
    directory: &Path,
    command: impl AsyncFnOnce(&mut Session, &Memory) -> Result<(), Failure>,
) -> Result<(), Failure> {
    fs::create_dir_all(directory).unwrap();
    let memory = Memory::default();
    let mut config = config_of("", directory);
    config.info.begun = format!("{year}-01-01T00:00:00Z");
    config.info.invocation = Some(next_invocation(directory, &config.info.begun));
    s3mq_testkit::run(async {
        let memory_of_roles = memory.clone();
        let mut session = Session {
            given_timing: Timing {
                duration: config.info.run.duration,
                warmup_seconds: Some(config.info.run.warmup_seconds),
                commit_interval: config.info.run.commit_interval,
                group_commit: Some(config.info.run.has_group_commit),
            },
            given_poll_interval_ms: None,
            sides: vec![Side {
                config,
                transport: Box::new(memory.clone()),
            }],
            launcher: Box::new(Fake(move |actor: Actor| {
                actor.play(memory_of_roles.clone())
            })),
            output_dir: directory.to_owned(),
            upgrade,
            has_results: false,
            directories: Vec::new(),
            earlier: PreviousResults::default(),
            outdated: Default::default(),
            stop: CancellationToken::new(),
            console: Console::new(true),
            _output_lock: tempfile::tempfile().unwrap(),
            _payload: None,
        };
        command(&mut session, &memory).await
    })
}

fn bench_in(year: u32, directory: &Path, runs: Runs) -> Result<(), Failure> {
    command_in(year, directory, async |session, _| {
        runs.run(session, |_| Ok(())).await
    })
}

#[track_caller]
fn bench(directory: &Path, rates: &str, repeat: u16) {
    bench_in(2030, directory, runs(rates, repeat)).unwrap();
}

/// The subdirectories whose runs count; an empty name is the directory itself.
fn counted(directory: &Path) -> Vec<String> {
    let found = RunDirectories::find(directory).unwrap().directories;
    found
        .iter()
        .map(|path| path.strip_prefix(directory).unwrap().display().to_string())
        .collect()
}

/// The rates of the report, which must be those of the summary.
#[track_caller]
fn reported(directory: &Path) -> Vec<String> {
    let results = ResultSet::read(&[directory.to_owned()], upgrade).unwrap();
    let rates: Vec<_> = results.sweeps[0]
        .steps()
        .map(|step| step.rate.to_string())
        .collect();

    let summary = fs::read_to_string(directory.join(SUMMARY)).unwrap();
    let rows = summary.lines().skip(1);
    let summary_rates: Vec<_> = rows.map(|row| row.split(',').next().unwrap()).collect();
    assert_eq!(rates, summary_rates);
    rates
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        assert!(is_ours(&file.path()), "{file:?}");
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

#[test]
fn saved_results_stay_and_are_not_counted() {
    let (directory, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let out = directory.path();
    bench(out, "70", 3);
    copy(&out.join("1"), &out.join("copy"));
    fs::rename(out.join("3"), elsewhere.path().join("3")).unwrap();
    symlink(elsewhere.path().join("3"), out.join("3")).unwrap();
    bench(&out.join("last-release"), "70", 1);
    bench(&out.join("2024"), "70", 1);
    copy(Path::new("tests/released/4b0107a/results"), &out.join("9"));
    bench(out, "100", 2);
    for saved in ["copy", "3", "last-release", "2024", "9"] {
        assert_eq!(reported(&out.join(saved)).len(), 1, "{saved}");
    }
    assert_eq!(counted(out), ["1", "2"]);
    assert!(
        bench_in(2030, out, runs("70", 3))
            .unwrap_err()
            .message
            .contains("3 is a link")
    );
}

#[test]
fn files_of_the_user_are_neither_deleted_nor_read_nor_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path();
    let files = "2024.json 2024.csv summary.csv search.csv invoices/2024.json invoices/report.html 1/2024.json \
                 1/report.html 1/100.consumer-notes.csv 7/100.json";
    let files = Vec::from_iter(files.split(' ').map(|name| out.join(name)));
    for file in &files {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "{}").unwrap();
    }
    bench(out, "100", 2);
    assert_eq!(counted(out), ["1", "2"]);
    assert_eq!(reported(&out.join("1")), ["100"]);
    for (repeat, file) in [(1, "summary.csv"), (7, "7/100.json")] {
        let refused = bench_in(2030, out, runs("100", repeat)).unwrap_err();
        assert!(
            refused.exit == Exit::Usage && refused.message.contains(file),
            "{refused:?}"
        );
    }
    assert!(files.iter().all(|file| fs::read(file).unwrap() == b"{}"));
}

#[test]
fn only_the_runs_of_the_latest_bench_count() {
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path();
    bench(out, "100", 3);
    bench(out, "100", 1);
    assert_eq!(counted(out), [""]);
    bench(out, "100", 2);
    assert_eq!(counted(out), ["1", "2"]);
    assert!(!out.join("3").exists() && rates_in(out).is_empty());
    bench(&out.join("1"), "100", 1);
    assert!(
        RunDirectories::find(out)
            .unwrap_err()
            .to_string()
            .contains("1 is of another bench")
    );
    bench(&out.join("2"), "100", 1);
    assert_eq!(counted(out), ["1", "2"]);
}

#[test]
fn the_latest_bench_counts_whatever_the_clock_did() {
    let directory = tempfile::tempdir().unwrap();
    copy(
        Path::new("tests/released/4ea5684/results"),
        directory.path(),
    );
    for (year, rate) in [(2001, "10"), (2040, "20"), (2040, "30"), (2030, "40")] {
        bench_in(year, directory.path(), runs(rate, 1)).unwrap();
        assert_eq!(reported(directory.path()), [rate]);
    }
}

#[test]
fn a_resumed_sweep_is_reported_and_judged_with_all_of_its_rates() {
    let directory = tempfile::tempdir().unwrap();
    bench(directory.path(), "100 200", 1);
    let resumed = Runs {
        resumes: true,
        objective: vec!["achieved>150".parse().unwrap()],
        ..runs("200 300", 1)
    };
    assert_eq!(
        bench_in(2020, directory.path(), resumed).unwrap_err().exit,
        Exit::AssertionFailed
    );
    assert_eq!(reported(directory.path()), ["100", "200", "300"]);
}

#[test]
fn a_tuning_replaces_an_earlier_one_and_leaves_repeated_runs() {
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path();
    bench(out, "100", 2);
    for intervals in [[10, 20], [20, 50]].map(|ms| ms.map(CommitInterval::Ms)) {
        let (rate, max) = ("100".parse().unwrap(), Seconds::whole(1));
        command_in(2030, out, async |session, _| {
            tune::run(session, rate, &intervals, max, |_| ()).await
        })
        .unwrap();
    }
    assert_eq!(counted(out), ["20ms", "50ms"]);
    assert!(!out.join("10ms").exists() && out.join("2/100.json").exists());
}

#[test]
fn a_transport_that_had_finished_no_rate_joins_the_resumed_bench() {
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path();
    for resumes in [false, true] {
        let ran = command_in(2030, out, async |session, memory| {
            let mut config = session.config().clone();
            let kafka = serde_json::json!({ "librdkafka_version": "", "brokers": 1, "partitions": 1,
                "replication_factor": 1, "settings": {}, "durability": "", "is_durable": false });
            config.info.kafka = serde_json::from_value(kafka).unwrap();
            session.sides.push(Side {
                config,
                transport: Box::new(memory.clone()),
            });
            both::sweep(
                session,
                &Runs {
                    resumes,
                    ..runs("100", 1)
                },
            )
            .await
        });
        assert_eq!(ran, Ok(()));
        assert_eq!(counted(out), ["delta", "kafka"]);
        fs::remove_dir_all(out.join("kafka")).unwrap();
    }
}

#[test]
fn the_histogram_log_of_another_tool_is_not_replaced() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(
        directory.path().join("100.hlog"),
        "#[Logged with jHiccup]\n",
    )
    .unwrap();
    assert!(
        bench_in(2030, directory.path(), runs("100", 1))
            .unwrap_err()
            .message
            .contains("100.hlog")
    );
}

#[test]
fn a_run_that_is_added_to_a_repeat_is_not_dropped() {
    let directory = tempfile::tempdir().unwrap();
    bench(directory.path(), "100", 2);
    bench_in(2031, &directory.path().join("3"), runs("100", 1)).unwrap();
    assert!(
        RunDirectories::find(directory.path())
            .is_err_and(|error| error.to_string().contains("3 is of another bench"))
    );
}
