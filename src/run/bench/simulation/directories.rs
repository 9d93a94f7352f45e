//! Whole commands, one after the other in one output directory: what each deletes, and which runs
//! count afterwards.

use std::fs;
use std::os::unix::fs::symlink;

use super::*;
use crate::base::exit::Exit;
use crate::judge::ResultSet;
use crate::results::files::ownership::{SUMMARY, is_ours, next_invocation, rates_in};
use crate::results::read_error::ReadError;
use crate::results::{Experiment, Figures, Finder};
use crate::run::bench::sweep::SweepOptions;
use crate::spec::GivenTiming;
use crate::spec::setting::Setting;
use crate::spec::variant::VariedOption;

fn runs(repeat: u16) -> SweepOptions {
    SweepOptions {
        repeat,
        resumes: false,
    }
}

/// The configuration of a command that begins while the clock shows this `year`.
fn config_in(year: u32, directory: &Path, rates: &str) -> Config {
    fs::create_dir_all(directory).unwrap();
    let mut config = config_of("", directory);
    config.rates = rates.split(' ').map(|rate| rate.parse().unwrap()).collect();
    config.info.origin.begun = format!("{year}-01-01T00:00:00Z");
    config.info.origin.invocation = Some(next_invocation(directory, &config.info.origin.begun));
    config
}

fn bench_of(variants: Vec<Config>, options: SweepOptions) -> Result<(), Failure> {
    let memory = Memory::default();
    let config = variants[0].clone();
    s3mq_testkit::run(async {
        let mut session = Session {
            given_timing: GivenTiming {
                poll_interval_ms: None,
                duration: config.info.spec.timing.duration,
                warmup_seconds: Some(config.info.spec.timing.warmup_seconds),
                usual_warmup_seconds: None,
                commit_interval: config.info.spec.stored_table().commit_interval,
                group_commit: config.info.spec.group_commit().as_option(),
            },

            variants,
            transports: vec![Box::new(memory.clone())],
            launcher: Box::new(Fake(move |actor: Actor| actor.play(memory.clone()))),
            recorder: Recorder::new(CommandKind::Bench, &config, str::to_owned),
            stop: CancellationToken::new(),
            console: Console::new(true),
            _output_lock: tempfile::tempfile().unwrap(),
            _payloads: Vec::new(),
        };
        let ran = sweep::run(&mut session, options).await;
        session.end(ran).await
    })
}

fn bench_in(year: u32, directory: &Path, rates: &str, repeat: u16) -> Result<(), Failure> {
    bench_of(vec![config_in(year, directory, rates)], runs(repeat))
}

fn find(directory: &Path) -> Result<Vec<Experiment>, ReadError> {
    let figures = Figures::OnlyFinished;
    Finder { figures }.require(directory)
}

#[track_caller]
fn bench(directory: &Path, rates: &str, repeat: u16) {
    bench_in(2030, directory, rates, repeat).unwrap();
}

/// The subdirectories whose runs count; an empty name is the directory itself.
fn counted(directory: &Path) -> Vec<String> {
    let found = find(directory).unwrap();
    found
        .iter()
        .flat_map(|experiment| &experiment.sweeps)
        .map(|sweep| {
            sweep
                .directory
                .strip_prefix(directory)
                .unwrap()
                .display()
                .to_string()
        })
        .collect()
}

/// The rates of the report, which must be those of the summary.
#[track_caller]
fn reported(directory: &Path) -> Vec<String> {
    let results = ResultSet::read(&[directory.to_owned()]).unwrap();
    let rates: Vec<_> = results.sweeps[0]
        .runs()
        .map(|step| step.rate().to_string())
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
    let directory = tempfile::tempdir().unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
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

    let refused = bench_in(2030, out, "70", 3).unwrap_err();
    assert!(refused.message.contains("3 is a link"), "{refused:?}");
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
        let refused = bench_in(2030, out, "100", repeat).unwrap_err();
        assert_eq!(refused.exit, Exit::Usage, "{refused:?}");
        assert!(refused.message.contains(file), "{refused:?}");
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
    assert!(!out.join("3").exists());
    assert_eq!(rates_in(out), []);

    bench(&out.join("1"), "100", 1);
    let error = find(out).err().unwrap().to_string();
    assert!(error.contains("1 is of another bench"), "{error}");

    bench(&out.join("2"), "100", 1);
    // The directory is now a group of two benches.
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
        bench_in(year, directory.path(), rate, 1).unwrap();
        assert_eq!(reported(directory.path()), [rate]);
    }
}

#[test]
fn a_resumed_sweep_is_reported_and_judged_with_all_of_its_rates() {
    let directory = tempfile::tempdir().unwrap();
    bench(directory.path(), "100 200", 1);
    let mut config = config_in(2020, directory.path(), "200 300");
    config.info.goals.objective = vec!["achieved>150".to_owned()];
    let resumed = SweepOptions {
        resumes: true,
        repeat: 1,
    };
    assert_eq!(
        bench_of(vec![config], resumed).unwrap_err().exit,
        Exit::AssertionFailed
    );
    assert_eq!(reported(directory.path()), ["100", "200", "300"]);
}

#[test]
fn benches_of_the_same_second_are_moved_to_folders_of_their_own() {
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path();

    bench(out, "100", 2);
    bench(out, "200", 1);
    bench(out, "300", 1);

    assert_eq!(reported(out), ["300"]);
    assert!(out.join("earlier/2030-01-01T000000Z/2/100.json").exists());
    assert!(out.join("earlier/2030-01-01T000001Z/200.json").exists());
}

#[test]
fn a_transport_that_had_finished_no_rate_joins_the_resumed_bench() {
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path();
    for resumes in [false, true] {
        let mut delta = config_in(2030, out, "100");
        let mut kafka = delta.clone();
        delta.info.origin.variant.options = vec![VariedOption::new(Setting::Transport, "delta")];
        kafka.info.origin.variant.options = vec![VariedOption::new(Setting::Transport, "kafka")];
        let cluster = serde_json::json!({ "librdkafka_version": "", "brokers": 1, "partitions": 1,
            "replication_factor": 1, "settings": {}, "durability": "", "is_durable": false });
        crate::spec::tests::put_on_kafka(&mut kafka.info, serde_json::from_value(cluster).unwrap());

        let ran = bench_of(vec![delta, kafka], SweepOptions { resumes, repeat: 1 });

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

    let refused = bench_in(2030, directory.path(), "100", 1).unwrap_err();

    assert!(refused.message.contains("100.hlog"), "{refused:?}");
}

#[test]
fn a_run_that_is_added_to_a_repeat_is_not_dropped() {
    let directory = tempfile::tempdir().unwrap();
    bench(directory.path(), "100", 2);
    bench_in(2031, &directory.path().join("3"), "100", 1).unwrap();
    assert!(
        find(directory.path())
            .is_err_and(|error| error.to_string().contains("3 is of another bench"))
    );
}
