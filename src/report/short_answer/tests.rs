//! The limits of a short answer, on stored results.

use std::path::PathBuf;

use super::*;
use crate::base::measure::Stage;
use crate::base::system::machine::MachineLoad;
use crate::cost::{Deployment, MonthlyCost, Stored};
use crate::fixtures::{as_transports, uncertain_fleet};
use crate::judge::doubt::DoubtKind;
use crate::judge::{Comparison, Found, Kind, ResultSet, Run, RunSet, Sweep};
use crate::report::markdown;
use crate::results::RunResult;
use crate::results::events::{Purpose, SubscriptionSummary};
use crate::results::experiment::Unfinished;
use crate::results::kafka_limits::KafkaLimits;
use crate::results::old_causes::restore_causes;
use crate::results::result::Outcome;
use crate::spec::options::CommitInterval;
use crate::spec::prices::GIGABYTE;
use crate::spec::store::StoreKind;
use crate::spec::variant::VariedOption;
use s3mq_queue::WaitReason;

/// The indices of the sweeps in the reference results.
const STORE_SWEEP: usize = 0;
const KAFKA_SWEEP: usize = 1;

/// Reads the results in these directories of the repository.
fn stored(directories: &[&str]) -> ResultSet {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    let paths: Vec<_> = directories.iter().map(|name| root.join(name)).collect();
    ResultSet::read(&paths).unwrap()
}

fn reference() -> ResultSet {
    stored(&["tests/results/reference"])
}

/// A copy of `sweep` under another name, with `change` applied to each rate.
fn changed(sweep: &Sweep, name: &str, change: impl Fn(&mut RunResult)) -> Sweep {
    let mut rates = Vec::new();
    for run in &sweep.rates {
        let mut stored = RunResult {
            info: run.info.clone(),
            result: run.measured.clone(),
            missing: run.missing.clone(),
            file: run.file.clone(),
        };
        change(&mut stored);
        restore_causes(&mut stored.result);
        let goals = stored.info.goals.clone();
        rates.push(Run::new(stored, &goals));
    }
    Sweep {
        name: name.to_owned(),
        set: name.to_owned(),
        ..Sweep::new(rates)
    }
}

/// Makes `sweeps` the commit intervals of one bench.
fn as_intervals(mut sweeps: Vec<Sweep>) -> Vec<Sweep> {
    for sweep in &mut sweeps {
        let interval = VariedOption::interval(sweep.info().spec.commit_interval().unwrap());
        sweep.variant.options = vec![interval];
    }
    sweeps
}

/// Asserts that an answer keeps within its limits. Returns its text with each sentence on one line.
#[track_caller]
fn within_limits(answer: &Answer) -> String {
    let text = render(
        answer,
        &["Report: benchmark-results/report.html".to_owned()],
        MAX_COLUMNS,
    )
    .to_string();
    let narrow = render(answer, &[], 80).to_string();
    assert!(
        narrow.lines().all(|line| line.chars().count() <= 80),
        "too wide for 80 columns:\n{narrow}"
    );

    let paragraphs: Vec<_> = text.split("\n\n").collect();
    // A wide table continues in a second paragraph.
    let [verdict, ref table @ .., rest] = paragraphs[..] else {
        panic!("{text}")
    };
    let table = table.join("\n\n");
    assert!(verdict.starts_with(['✓', '✗', '?', '•']), "{text}");
    assert!(table.lines().count() > 1, "{text}");
    let headline = answer.headline();
    let last_line = headline.lines().last().unwrap();
    assert!(last_line.split(". ").count() <= 2, "{text}");
    assert!(
        answer.mark() != '?' || headline.contains(", since "),
        "{text}"
    );

    let max_lines = if answer.has_several_systems() { 15 } else { 12 };
    // A caveat is never cut, so only an answer without remarks may be longer.
    let remarks = answer.sentences().remarks;
    let has_remark = remarks
        .iter()
        .any(|remark| rest.contains(&wrapped(remark, MAX_COLUMNS)));
    assert!(
        text.lines().count() - table.lines().count() <= max_lines || !has_remark,
        "too many lines:\n{text}"
    );
    assert!(
        text.lines().all(|line| line.chars().count() <= 100),
        "too wide:\n{text}"
    );
    assert!(answer.sentences().remarks.len() <= 3, "{text}");
    assert!(
        rest.contains(" bytes") || rest.contains("sizes"),
        "no size of the messages:\n{text}"
    );

    text.replace("\n  ", " ")
}

/// The answer for a reference sweep's first rate after a `change`.
fn first_rate(sweep: usize, change: impl Fn(&mut RunResult)) -> Answer {
    let mut sweep = reference().sweeps[sweep].clone();
    sweep.rates.truncate(1);
    let sweep = changed(&sweep, "", change);
    ResultSet::concluded(Kind::Sweep, vec![sweep], &[])
        .answer()
        .unwrap()
}

fn overload(rate: &mut RunResult) {
    rate.result.machine_load = Some(MachineLoad {
        busy_share: 1.0,
        others_share: 0.93,
    });
}

fn shorten_run(rate: &mut RunResult) {
    rate.result.tentative = true;
    rate.result.producer.files = 3;
    for bounds in &mut rate.result.confidence_intervals {
        bounds.high_us = None;
    }
}

fn throttle_consumer_cpu(rate: &mut RunResult) {
    let resources = &mut rate.result.consumers[0].account.summary.resources;
    resources.cpu_quota = Some(0.5);
    resources.throttled_share = Some(0.35);
    rate.result.verdict.harness_bound = true;
}

fn throttle_kafka(rate: &mut RunResult) {
    if rate.result.has_store() {
        return;
    }
    let limits = KafkaLimits {
        held_back_ms: 200,
        throttled_ms: 900,
        throttled_total_ms: 9_000,
    };
    rate.result.kafka_limits = limits;
    rate.result.verdict.harness_bound |= limits.client_limit().is_some();
}

fn grow_backlog(rate: &mut RunResult) {
    let reason = "the backlog grows: the latency rises by 250 ± 10 ms a second, so messages \
                  arrive at 80 % of the rate";
    rate.result.verdict.reasons.insert(0, reason.to_owned());
    rate.result.verdict.outcome = Outcome::Degrading;
}

/// Something that can be wrong with a run.
struct Trouble {
    cause: fn(&mut RunResult),
    /// The words that the answer must then contain; empty if it needn't mention the trouble.
    words: &'static str,
}

const TROUBLES: [Trouble; 9] = [
    Trouble {
        cause: |rate| rate.info.environment.store_traits.kind = StoreKind::Embedded,
        words: "this is a ",
    },
    Trouble {
        cause: |rate| rate.info.environment.store_traits.is_modelled = true,
        words: "simulation",
    },
    Trouble {
        cause: |rate| rate.info.environment.store_traits.has_faults = true,
        words: "faults were injected",
    },
    Trouble {
        cause: shorten_run,
        words: "too short",
    },
    Trouble {
        cause: throttle_consumer_cpu,
        words: "this machine may be the limit",
    },
    Trouble {
        cause: overload,
        words: "",
    },
    Trouble {
        cause: throttle_kafka,
        words: "",
    },
    Trouble {
        cause: grow_backlog,
        words: "undecided (",
    },
    Trouble {
        cause: |rate| rate.result.verdict.outcome = Outcome::Lossy,
        words: "messages were lost",
    },
];

#[test]
fn every_kind_of_answer_is_short_whatever_went_wrong() {
    let reference = reference();
    let [store, kafka] = &reference.sweeps[..] else {
        panic!()
    };

    let alone = (0..TROUBLES.len()).map(|one| &TROUBLES[one..=one]);
    for troubles in alone.chain((0..=TROUBLES.len()).map(|count| &TROUBLES[..count])) {
        for objective in [
            "",
            "p99<500ms",
            "p99<125ms",
            "p99<50ms cost<100000",
            "p50<1s max<9s lost=0",
        ] {
            let sweep = |sweep, name, interval_ms| {
                changed(sweep, name, |rate| {
                    rate.info.goals.objective =
                        objective.split_whitespace().map(str::to_owned).collect();
                    if let Some(table) = rate.info.spec.table_mut() {
                        table.commit_interval = CommitInterval::Ms(interval_ms);
                    }
                    for Trouble { cause, .. } in troubles {
                        cause(rate);
                    }
                })
            };
            let one_rate = |mut sweep: Sweep| {
                sweep.rates.truncate(1);
                sweep
            };
            let [_, rate, missed] = [0, 1, 2].map(|index| store.rates[index].measured.rate);
            let paths = [
                "results/2026-03-01/minio-on-three-hosts",
                "results/2026-03-02/s3-express-one-zone",
                "c",
            ];
            let cases = [
                (Kind::Sweep, vec![sweep(store, "", 100)]),
                (Kind::Sweep, vec![one_rate(sweep(kafka, "", 100))]),
                (
                    Kind::Capacity(Some(Found {
                        rate,
                        is_confirmed: false,
                        missed: Some(missed),
                        at_least: None,
                    })),
                    vec![sweep(store, "", 100)],
                ),
                (
                    Kind::Runs,
                    ["1", "2", "3"].map(|name| sweep(store, name, 100)).into(),
                ),
                (
                    Kind::Variants,
                    as_transports(vec![sweep(store, "MinIO", 100), sweep(kafka, "Kafka", 100)]),
                ),
                (
                    Kind::SideBySide,
                    paths.map(|name| sweep(store, name, 100)).into(),
                ),
                (
                    Kind::Variants,
                    as_intervals(vec![
                        sweep(store, "100 ms", 100),
                        sweep(store, "1000 ms", 1_000),
                    ]),
                ),
            ];

            for (kind, sweeps) in cases {
                let is_of_store = sweeps[0].first().measured.has_store();
                let mut study = ResultSet::concluded(kind, sweeps, &[]);
                study.conclusion.unfinished =
                    (troubles.len() > 2).then_some(Unfinished::Interrupted);

                let text = within_limits(&study.answer().unwrap()).to_lowercase();

                assert_eq!(
                    text.contains("partial"),
                    study.conclusion.is_partial(),
                    "{text}"
                );

                // A loss replaces any other verdict.
                let is_lossy = study.sweeps[0].first().outcome() == Outcome::Lossy;
                assert_eq!(
                    text.contains("unconfirmed"),
                    matches!(study.kind, Kind::Capacity(_)) && !is_lossy,
                    "{text}"
                );

                for Trouble { words, .. } in troubles {
                    if !is_of_store || (is_lossy && *words == "undecided (") {
                        continue;
                    }
                    // A backlog is held against the store only if nothing else may explain it.
                    let words = match *words {
                        "undecided (" if troubles.len() == 1 => "not sustained",
                        words => words,
                    };
                    assert!(text.contains(words), "`{words}` is not in\n{text}");
                }
            }
        }
    }
}

#[test]
fn the_results_of_each_release_have_a_short_answer() {
    let releases = [
        "4b0107a", "47941dd", "1f31d85", "4ea5684", "a9120da", "1fa03e05", "dba122c7", "32eef515",
        "c52a1b1b", "e4d9ef5f", "64fdaa76", "aa9af0a1", "8fa37ef5",
    ]
    .map(|name| format!("tests/released/{name}/results"));
    let releases = releases.each_ref().map(String::as_str);
    for directories in releases.chunks(1).chain([&releases[..]]) {
        within_limits(&stored(directories).answer().unwrap());
    }
}

#[test]
fn a_comparison_has_a_short_answer() {
    let reference = reference();
    let sweeps =
        Vec::from_iter((0..10).map(|run| changed(&reference.sweeps[0], &run.to_string(), |_| ())));
    let [before, after] = [&sweeps[..5], &sweeps[5..]].map(RunSet::from_sweeps);
    let kind = Kind::Comparison(Comparison::new(&before, &after, &[]).unwrap());
    within_limits(&ResultSet::concluded(kind, sweeps, &[]).answer().unwrap());
}

#[test]
fn a_run_on_an_overloaded_machine_says_so() {
    let reference = reference();
    for (limit, is_overloaded, is_said) in [
        ("p99<50ms", true, true),
        ("p99<50ms", false, false),
        ("p99<1s", true, true),
    ] {
        let sweep = changed(&reference.sweeps[0], "", |rate| {
            rate.info.goals.objective = vec![limit.to_owned()];
            if is_overloaded {
                overload(rate);
            }
        });
        let study = ResultSet::concluded(Kind::Sweep, vec![sweep], &[]);

        let text = within_limits(&study.answer().unwrap());

        assert_eq!(
            text.contains("other programs overloaded this machine"),
            is_said,
            "{text}"
        );
        // The commit interval takes its time on any machine.
        assert_eq!(
            text.contains("waiting for the next commit"),
            limit == "p99<50ms",
            "{text}"
        );
    }
}

#[test]
fn an_overloaded_machine_leaves_the_blame_of_a_stage_to_the_report() {
    for is_overloaded in [false, true] {
        let mut sweep = changed(&reference().sweeps[0], "", |rate| {
            rate.info.goals.objective = vec!["p99<50ms".to_owned()];
            rate.result.round_trips_us = Some(5_000);
            let mut stages = rate.result.consumer.stages.iter_mut();
            stages
                .find(|row| row.stage == Stage::Fetched)
                .unwrap()
                .mean_us = 900_000.0;
            if is_overloaded {
                overload(rate);
            }
        });
        sweep.rates.truncate(1);

        let answer = ResultSet::concluded(Kind::Sweep, vec![sweep], &[])
            .answer()
            .unwrap();

        let sentences = answer.sentences();
        let blame = "fetching the data file takes 900 ms";
        assert_eq!(
            sentences.remarks.concat().contains(blame),
            !is_overloaded,
            "{answer}"
        );
        assert_eq!(
            sentences.report_only.concat().contains(blame),
            is_overloaded,
            "{answer}"
        );
    }
}

#[test]
fn the_bill_of_a_short_run_is_marked_even_if_it_misses_the_objective() {
    for (files, limit) in [(14, "p99<1s"), (14, "cost<1"), (15, "p99<1s")] {
        let sweep = changed(&reference().sweeps[0], "", |rate| {
            rate.result.producer.files = files;
            rate.info.goals.objective = vec![limit.to_owned()];
        });
        let study = ResultSet::concluded(Kind::Sweep, vec![sweep], &[]);

        let text = within_limits(&study.answer().unwrap());

        for words in ["~$288", "sure of the cost (~)"] {
            assert_eq!(text.contains(words), files < 15, "{words}: {text}");
        }
    }
}

#[test]
fn a_shorter_interval_is_not_advised_where_a_longer_one_can_be() {
    // A longer interval is advised only within the limits of the latency.
    for (objective, is_advised) in [
        ("", true),
        ("p99<50ms", true),
        ("p99<2s", false),
        ("p99<2s cost<1", false),
    ] {
        let sweep = changed(&reference().sweeps[0], "", |rate| {
            rate.info.goals.objective = objective.split_whitespace().map(str::to_owned).collect();
        });
        let answer = ResultSet::concluded(Kind::Sweep, vec![sweep], &[])
            .answer()
            .unwrap();
        assert_eq!(
            answer.to_string().contains("try a shorter"),
            is_advised,
            "{answer}"
        );
    }
}

#[test]
fn a_rough_bill_decides_only_what_is_far_from_it() {
    for (files, factor, mark) in [
        (9, 0.4, '✗'),
        (9, 0.9, '?'),
        (9, 1.1, '?'),
        (9, 2.5, '✓'),
        (15, 0.9, '✗'),
        (15, 1.1, '✓'),
    ] {
        let limited = first_rate(STORE_SWEEP, |rate| {
            rate.result.producer.files = files;
            rate.result.polling_usd_per_month = Some(0.0);
            rate.info.goals.objective = vec![format!(
                "cost<{:.0}",
                factor * MonthlyCost::of_run(&rate.result).low_usd
            )];
        });
        assert_eq!(limited.mark(), mark, "{limited}");

        let compared = first_rate(STORE_SWEEP, |rate| {
            rate.result.producer.files = files;
            rate.info.goals.objective = Vec::new();
            rate.result.polling_usd_per_month = Some(0.0);
            rate.info.pricing.broker_usd_per_month =
                Some(factor * MonthlyCost::of_run(&rate.result).low_usd);
        });
        let text = within_limits(&compared);
        let is_close = mark == '?';
        assert_eq!(text.contains("too close to tell"), is_close, "{compared}");
        assert_eq!(text.contains("than the broker"), !is_close, "{compared}");
    }
}

#[test]
fn a_run_shorter_than_its_commit_interval_says_that_it_understates_latency() {
    for (seconds, is_said) in [(3.0, true), (10.0, false)] {
        let text = within_limits(&first_rate(STORE_SWEEP, |rate| {
            rate.info.spec.table_mut().unwrap().commit_interval = CommitInterval::Ms(10_000);
            rate.result.producer.sending_seconds = seconds;
        }));
        assert_eq!(
            text.contains("commit interval understates latency"),
            is_said,
            "{text}"
        );
    }
}

#[test]
fn the_table_agrees_with_an_undecided_headline_without_an_objective() {
    for (tentative, mark, cell) in [
        (true, '?', "  undecided (too short)"),
        (false, '✓', "  sustained"),
    ] {
        let text = within_limits(&first_rate(STORE_SWEEP, |rate| {
            rate.result.tentative = tentative;
            rate.info.goals.objective = Vec::new();
        }));

        assert!(text.starts_with(mark), "{text}");
        assert!(text.contains(cell), "{text}");
    }
}

#[test]
fn even_a_crowded_answer_says_what_kafkas_estimate_is_for() {
    let answer = first_rate(KAFKA_SWEEP, |rate| {
        rate.info.pricing.broker_usd_per_month = None;
        for trouble in [overload, shorten_run, throttle_consumer_cpu, throttle_kafka] {
            trouble(rate);
        }
    });

    let text = render(&answer, &[], MAX_COLUMNS)
        .to_string()
        .replace("\n  ", " ");

    assert!(text.contains("(tuned) to $"), "{text}");
    assert!(text.contains("uncompressed, kept for"), "{text}");
}

#[test]
fn the_waits_of_a_consumer_that_keeps_up_are_no_remark() {
    for reason in [WaitReason::Permits, WaitReason::Acknowledgements] {
        let sweep = changed(&reference().sweeps[0], "", |rate| {
            let mut summary = SubscriptionSummary {
                activity: Default::default(),
                permits: Vec::new(),
            };
            summary.activity.waited_seconds.insert(reason, 9.0);
            rate.result.consumer.subscription = Some(summary);
        });
        let study = ResultSet::concluded(Kind::Sweep, vec![sweep], &[]);
        let answer = study.answer().unwrap();
        assert!(
            !within_limits(&answer).contains("of the waiting"),
            "{answer}"
        );
        assert!(crate::report::findings::details(&study).contains("100 % of the waiting"));
    }
}

#[test]
fn markdown_has_what_the_short_answer_leaves_out() {
    let study = reference();
    let answer = study.answer().unwrap();

    let short = within_limits(&answer);
    let long = markdown::render_results(&study, &answer);

    assert!(
        short.contains(
            "\ns3mq: commit interval 100 ms.\nKafka: linger 5 ms, one replica without fsync.\n"
        ),
        "{short}"
    );
    assert_eq!(long.matches("verdict").count(), 1, "one table: {long}");
    assert!(!long.contains("import s3mq"), "{long}");
    for words in [
        "those of 250,000 messages/s",
        "4.10 TiB",
        "Measured on MinIO",
    ] {
        assert!(long.contains(words), "{words}: {long}");
        assert!(!short.contains(words), "{words}: {long}");
    }
}

/// The short answer for 10,000 messages/s on MinIO after a `change`, if nobody asked about dollars.
fn for_owner(change: fn(&mut RunResult)) -> String {
    within_limits(&first_rate(STORE_SWEEP, |rate| {
        rate.info.pricing.broker_usd_per_month = None;
        rate.info.price_basis.kafka_prices = Default::default();
        rate.info.goals.objective = vec!["p99<2s".to_owned()];
        change(rate);
    }))
}

#[test]
fn the_owner_of_a_store_is_told_what_it_must_provide() {
    // Ten commits a second write twenty objects.
    let growing = for_owner(|rate| rate.info.spec.topic.features.retention = None);
    for words in ["requests/s  objects/month  bytes/month", "52.6 million"] {
        assert!(growing.contains(words), "{growing}");
    }

    // Log entries stay for a day, and data files for two.
    let kept = for_owner(|rate| rate.info.spec.topic.features.retention = "1d".parse().ok());
    for words in ["objects kept  bytes kept", " 2.6 million"] {
        assert!(kept.contains(words), "{kept}");
    }
    assert!(!kept.contains('$'), "{kept}");
    assert!(!kept.contains("bill"), "{kept}");
}

#[test]
fn what_a_store_keeps_is_absent_unless_the_run_can_tell() {
    let short = for_owner(shorten_run);
    let uneven = for_owner(|rate| rate.result.thirds_usd_per_month = Some([1.0, 288.0, 288.0]));
    let unrecorded = for_owner(|rate| rate.result.producer.file_bytes = 0);

    assert!(short.contains("the requests (~)"), "{short}");
    assert!(
        uneven.contains("to be sure of the requests (~)"),
        "{uneven}"
    );
    for text in [short, uneven, unrecorded, for_owner(grow_backlog)] {
        assert!(!text.contains("objects"), "{text}");
        assert!(!text.contains('$'), "{text}");
    }
}

#[test]
fn a_store_beside_kafka_has_dollars() {
    let results = stored(&["tests/results/headline"]);
    assert!(results.sweeps[STORE_SWEEP].first().shows_dollars);
    let text = within_limits(&results.answer().unwrap());
    assert!(text.contains("$390 if on S3 Standard"), "{text}");
}

#[test]
fn a_store_keeps_the_copies_of_hedges_but_not_the_times_of_a_bench() {
    let mut rate = reference().sweeps[STORE_SWEEP].rates.remove(0);
    rate.info.spec.topic.features.retention = None;
    let deployment = Deployment::of_run(&rate.info).unwrap();
    let step = &mut rate.measured;
    let plain = Stored::predicted(step, &deployment).unwrap();

    let rows = &mut step.producer.running_requests.rows;
    let commits = rows
        .iter_mut()
        .find(|row| row.purpose == Purpose::CommitPut);
    commits.unwrap().bytes_sent *= 10;
    assert_eq!(Stored::predicted(step, &deployment), Some(plain));

    let rows = &mut step.producer.running_requests.rows;
    let uploads = rows.iter_mut().find(|row| row.purpose == Purpose::DataPut);
    uploads.unwrap().purpose = Purpose::HedgedPut;
    let hedged = Stored::predicted(step, &deployment).unwrap();
    // Each commit now leaves three objects instead of two.
    assert!((hedged.objects / plain.objects - 1.5).abs() < 0.01);
    assert!((hedged.bytes / plain.bytes - 2.0).abs() < 0.02);
}

#[test]
fn a_bill_charges_for_the_bytes_that_the_store_keeps() {
    let mut results = stored(&["tests/results/headline"]);
    let mut rate = results.sweeps[STORE_SWEEP].rates.remove(0);
    let rows = &mut rate.measured.producer.running_requests.rows;
    let uploads = rows.iter_mut().find(|row| row.purpose == Purpose::DataPut);
    uploads.unwrap().purpose = Purpose::HedgedPut;

    let deployment = Deployment::of_run(&rate.info).unwrap();
    let kept = Stored::predicted(&rate.measured, &deployment).unwrap();
    let bill = deployment.measured_bill(&rate.measured).unwrap();
    let usd = kept.bytes / GIGABYTE * rate.info.pricing.prices.storage_gb_month;
    assert!((bill.parts.storage - usd).abs() < 1e-6, "{bill:?}");
}

#[test]
fn two_names_are_quoted_if_one_is_a_list() {
    let store = &reference().sweeps[STORE_SWEEP];
    let names = ["1 producer", "group commit, 2 producers"];
    let results = ResultSet::concluded(
        Kind::SideBySide,
        names.map(|name| changed(store, name, shorten_run)).into(),
        &[],
    );
    let text = results.answer().unwrap().to_string();
    assert!(
        text.contains("“1 producer” and “group commit, 2 producers”"),
        "{text}"
    );
    assert!(!text.contains("producer and group"), "{text}");
}

#[test]
fn an_interrupted_run_can_be_the_cheapest_once_it_has_outlasted_a_trial() {
    let trial = &reference().sweeps[STORE_SWEEP];
    for (length, winner) in [(0.5, "finished"), (3.0, "interrupted")] {
        let dearer = changed(trial, "finished", |rate| {
            rate.info.goals.objective.clear();
            rate.result.polling_usd_per_month = Some(1_000.0);
        });
        let cheaper = changed(trial, "interrupted", |rate| {
            rate.info.goals.objective.clear();
            rate.result.producer.interrupted = true;
            rate.result.producer.sending_seconds *= length;
        });
        let mut sweeps = vec![dearer, cheaper];
        for sweep in &mut sweeps {
            sweep.rates.truncate(1);
        }

        let results = ResultSet::concluded(Kind::Variants, sweeps, &[]);

        let chosen = results.conclusion.contests[0].winner().unwrap();
        assert_eq!(results.sweeps[chosen].name, winner);
    }
}

#[test]
fn a_rate_that_falls_behind_on_busy_processors_is_not_blamed_on_the_store() {
    for (busy_share, mark) in [(0.5, '✗'), (0.85, '?')] {
        let answer = first_rate(STORE_SWEEP, |rate| {
            grow_backlog(rate);
            rate.result.machine_load = Some(MachineLoad {
                busy_share,
                others_share: 0.45,
            });
        });

        assert_eq!(answer.mark(), mark, "{answer}");
        assert_eq!(
            answer.to_string().contains("85 % busy"),
            mark == '?',
            "{answer}"
        );
    }
}

#[test]
fn a_limit_that_is_missed_on_busy_processors_gets_a_caveat_and_no_culprit() {
    let answer = first_rate(STORE_SWEEP, |rate| {
        rate.info.goals.objective = vec!["p50<1ms".to_owned()];
        overload(rate);
    });

    assert!(!answer.headline().contains("slow machine"), "{answer}");
    let caveats = answer.sentences().caveats.concat();
    assert!(caveats.contains("overloaded this machine"), "{answer}");
}

#[test]
fn no_longer_run_is_advised_for_a_limit_that_the_clocks_leave_open() {
    let answer = first_rate(STORE_SWEEP, |rate| {
        let p50_ms = rate.result.consumer.latency.as_ref().unwrap().p50_us / 1_000;
        rate.info.goals.objective = vec![format!("p50<{}ms", 2 * p50_ms)];
        rate.result.fleet = Some(uncertain_fleet(3 * p50_ms));
    });

    let text = within_limits(&answer);
    assert_eq!(answer.mark(), '?');
    assert!(text.contains("clocks leave a limit undecided"), "{text}");
    assert!(!text.contains("--duration"), "{text}");
}

/// Makes hashing take this share of the producer's processor time, on a busy machine.
fn hash_uploads(rate: &mut RunResult, share: f64) {
    let resources = rate.result.producers[0].account.summary.resources;
    rate.info.environment.unsigned_payload = false;
    rate.result.hashing_seconds = Some(share * resources.cpu_seconds);
    rate.result.machine_load = Some(MachineLoad {
        busy_share: 0.9,
        others_share: 0.3,
    });
}

#[test]
fn hashing_is_blamed_for_a_backlog_only_if_it_takes_most_of_the_time() {
    for (share, is_blamed) in [(0.8, true), (0.1, false)] {
        let answer = first_rate(STORE_SWEEP, |rate| {
            grow_backlog(rate);
            hash_uploads(rate, share);
        });

        let text = within_limits(&answer);
        assert_eq!(
            text.contains("HTTPS needs no such hash"),
            is_blamed,
            "{text}"
        );
    }
}

#[test]
fn hashing_is_not_mentioned_for_a_rate_that_passes() {
    let answer = first_rate(STORE_SWEEP, |rate| hash_uploads(rate, 0.8));

    assert!(!within_limits(&answer).contains("HTTPS"), "{answer}");
}

#[test]
fn the_clocks_are_not_blamed_if_a_narrower_interval_would_decide() {
    let mut step = crate::fixtures::with_p99(120, 150, Some(199));
    step.fleet = Some(uncertain_fleet(2));

    let assessment = crate::fixtures::judged(&step, &["p99<200ms"]).assessment;

    assert!(!assessment.is_left_open_by_clocks());
    assert_eq!(assessment.undecided_reason(), Some(DoubtKind::TooShort));
}

/// The headings of the table of a sweep, in a terminal that is too narrow for any detail.
fn narrow_headings(change: impl Fn(&mut RunResult), objective: &[&str]) -> Vec<String> {
    let sweep = changed(&reference().sweeps[STORE_SWEEP], "store", |rate| {
        change(rate);
        rate.info.goals.objective = objective.iter().map(ToString::to_string).collect();
    });
    let results = ResultSet::concluded(Kind::Sweep, vec![sweep], &[]);
    let answer = results.answer().unwrap();
    let text = Styled::join(&table_lines(&answer.table, 30), " ").to_string();
    let words = text.split_whitespace();
    let percentiles = words.filter(|word| word.starts_with('p') && !word.starts_with("pr"));
    percentiles.map(str::to_owned).collect()
}

#[test]
fn a_narrow_table_keeps_the_percentiles_that_are_judged_or_chosen() {
    let choose = |rate: &mut RunResult| {
        let measured = &mut rate.result.consumer.percentiles;
        measured.retain(|value| [50.0, 85.0].contains(&value.percentile));
    };

    assert_eq!(narrow_headings(|_| {}, &[]), ["p99"]);
    assert_eq!(narrow_headings(|_| {}, &["p50<9s"]), ["p50", "p99"]);
    assert_eq!(
        narrow_headings(|_| {}, &["p75<9s", "p95<9s"]),
        ["p75", "p95", "p99"]
    );
    assert_eq!(narrow_headings(choose, &[]), ["p50", "p85", "p99"]);
}

#[test]
fn a_page_that_draws_kafkas_cost_folds_the_remark_on_it() {
    let mut sweep = reference().sweeps[STORE_SWEEP].clone();
    for run in &mut sweep.rates {
        run.kafka_side.as_mut().unwrap().given_usd = Some(600.0);
        run.kafka_runs.clear();
    }
    let results = ResultSet::concluded(Kind::Sweep, vec![sweep], &[]);
    let answer = results.answer().unwrap();

    let amount = "The broker costs $600.".to_owned();
    let on_page = answer.sentences_beside_costs();
    assert!(answer.sentences().remarks.contains(&amount), "{answer}");
    assert!(!on_page.remarks.contains(&amount));
    assert!(on_page.report_only.contains(&amount));
}

#[test]
fn a_report_of_two_searches_names_both_capacities() {
    let store = &reference().sweeps[STORE_SWEEP];
    let searches = [("a", 1), ("b", 0)].map(|(name, index)| {
        let mut sweep = changed(store, name, |_| ());
        sweep.capacity = Some(Found {
            rate: sweep.rates[index].measured.rate,
            is_confirmed: true,
            missed: None,
            at_least: None,
        });
        sweep
    });

    let results = ResultSet::concluded(Kind::SideBySide, searches.into(), &[]);

    assert_eq!(
        results.answer().unwrap().headline(),
        "The capacity is 10,000 messages/s for “b”, and 130,000 messages/s for “a”. \
         Nothing was lost."
    );
}
