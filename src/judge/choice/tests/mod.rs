//! The choice, from stored results to the answer and the exit code.

mod bench;
mod properties;

use std::path::Path;

use bench::{Bench, Candidate, KAFKA, LIBRARY, OURS};

use crate::base::system::machine::MachineLoad;
use crate::judge::ResultSet;
use crate::report::short_answer;
use crate::spec::store::StoreKind;

/// On S3, for a topic that costs $54 on a tuned Kafka, and $201 on a default one.
fn bench(candidates: &[Candidate]) -> Bench {
    Bench {
        flags: "--retention 1d".to_owned(),
        store: StoreKind::Aws,
        broker_usd: None,
        candidates: candidates.to_vec(),
    }
}

fn ours(usd: f64) -> Candidate {
    Candidate { usd, ..OURS }
}

#[track_caller]
fn assert_opens_with(bench: &Bench, line: &str) {
    let answer = bench.answer();
    let headline = format!("{} {}", answer.mark(), answer.headline());
    assert_eq!(headline.lines().next().unwrap(), line, "{answer}");
}

#[test]
fn the_headline_names_the_cluster_that_kafka_needs_to_win() {
    for (store_usd, line) in [
        (20.0, "✓ Take s3mq on S3: $20 a month."),
        (
            100.0,
            "✓ Take Kafka if you already run a tuned cluster: $54 a month. Otherwise take s3mq \
             on S3: $100.",
        ),
        (
            300.0,
            "✓ Take Kafka if you already run a cluster: $54 to $201 a month. Otherwise take s3mq \
             on S3: $300.",
        ),
        (900.0, "✓ Take Kafka: $54 to $201 a month + machines."),
    ] {
        assert_opens_with(&bench(&[ours(store_usd), KAFKA]), line);
    }
}

#[test]
fn speed_decides_only_between_costs_that_are_too_close() {
    for (broker_usd, line) in [
        (120.0, "✓ Take s3mq on S3: $100 a month."),
        (102.0, "✓ Take Kafka: $102 a month."),
    ] {
        let bench = Bench {
            broker_usd: Some(broker_usd),
            ..bench(&[ours(100.0), KAFKA])
        };
        assert_opens_with(&bench, line);
    }
}

#[test]
fn a_cheaper_store_that_was_measured_elsewhere_wins_if_it_is_fast_enough() {
    let on_minio = Bench {
        store: StoreKind::Other,
        ..bench(&[ours(20.0), KAFKA])
    };

    assert_opens_with(
        &on_minio,
        "✓ Take s3mq on S3 if S3 meets the objective too: $20 a month. Otherwise take \
         Kafka: $54 to $201 + machines.",
    );
    let row = on_minio.answer().table.rows[0].concat();
    assert!(row.contains("$20 if on S3 Standard"), "{row}");
}

#[test]
fn a_retention_that_was_not_given_is_a_condition_if_a_week_reverses_the_choice() {
    let mut bench = bench(&[ours(150.0), KAFKA]);
    bench.flags.clear();

    let answer = bench.answer();

    for words in [
        "Take s3mq on S3 if you keep messages for a month: $150 a month.",
        "With --retention 7d, take Kafka if you already run a tuned cluster: ",
    ] {
        assert!(answer.to_string().contains(words), "{answer}");
    }
}

#[test]
fn the_library_is_not_advised_for_a_retention_that_it_cannot_keep() {
    let library = Candidate {
        p99_ms: 300,
        usd: 100.0,
        ..LIBRARY
    };
    let mut bench = bench(&[ours(100.0), library]);
    bench.flags.clear();

    let answer = bench.answer();

    for words in [
        "Take deltalake on S3 if you keep messages for a month",
        "With --retention 7d, take s3mq",
    ] {
        assert!(answer.headline().contains(words), "{answer}");
    }
}

#[test]
fn the_json_has_a_condition_that_leaves_nothing_to_take() {
    let too_slow = Candidate {
        p99_ms: 2_000,
        ..KAFKA
    };
    let on_minio = Bench {
        store: StoreKind::Other,
        ..bench(&[ours(20.0), too_slow])
    };

    let results = ResultSet::of(&on_minio.experiment());

    let json = results.conclusion.choice.unwrap().to_json();
    let conditions = &json["choice"]["other_conditions"];
    assert_eq!(conditions[0], "priced_store_meets_objective");
}

#[test]
fn the_answer_for_the_topic_of_the_guide_fits_on_a_screen() {
    let bench = Bench {
        flags: "--average-rate 1500 --keys 20000 --subscription billing --subscription audit \
                --subscription-type key_shared --consumers 2 --lease-seconds 45 \
                --ack-interval-ms 5000 --retention 7d --producers 3 --group-commit"
            .to_owned(),
        ..bench(&[ours(100.0), LIBRARY, KAFKA])
    };
    let results = ResultSet::of(&bench.experiment());
    let report = Path::new("results/report.html");

    let text = short_answer(&bench.answer(), &results, Some(report)).to_string();

    assert!(text.lines().count() <= 20, "{text}");
    for line in text.lines() {
        assert!(line.chars().count() <= 100, "{text}");
    }
}

#[test]
fn a_row_says_if_its_bill_is_for_more_replicas() {
    let rows = bench(&[ours(100.0), KAFKA]).answer().table.rows;

    assert_eq!(rows[0][0], "Kafka, one replica");
    let cost = rows[0].last().unwrap();
    assert_eq!(cost, "$54 to $201 + machines, for three replicas");
}

#[test]
fn a_library_that_leaves_out_work_is_neither_taken_nor_enough() {
    let too_slow = Candidate {
        p99_ms: 2_000,
        ..OURS
    };
    let mut bench = bench(&[too_slow, LIBRARY]);
    for flags in ["--retention 1d", "--subscription billing"] {
        bench.flags = flags.to_owned();

        let answer = bench.answer();

        assert_eq!(answer.mark(), '✗', "{answer}");
        assert!(!answer.headline().contains("Take"), "{answer}");
        assert_eq!(answer.table.rows[1][0], "deltalake, for reference");
        assert!(bench.outcome().is_err());
    }

    bench.flags.clear();
    assert_opens_with(&bench, "✓ Take deltalake on S3: $200 a month at this pace.");
    assert!(bench.outcome().is_ok());
}

#[test]
fn a_dearer_library_loses_to_our_cheapest_interval_although_it_is_faster() {
    let cheap = Candidate {
        interval_ms: 800,
        p99_ms: 850,
        usd: 50.0,
        ..OURS
    };
    let library = Candidate {
        p99_ms: 600,
        ..LIBRARY
    };
    let mut bench = bench(&[OURS, cheap, library]);
    bench.flags.clear();

    assert_opens_with(&bench, "✓ Take s3mq on S3 (800 ms): $50 a month.");
}

#[test]
fn a_miss_on_an_overloaded_machine_leaves_the_choice_open_if_that_run_would_win() {
    let overloaded = Candidate {
        p99_ms: 2_000,
        load: Some(MachineLoad {
            busy_share: 0.99,
            others_share: 0.78,
        }),
        ..KAFKA
    };

    let would_win = bench(&[ours(100.0), overloaded]);
    assert_opens_with(
        &would_win,
        "? Undecided, since a slow machine may be the limit: Kafka would be the choice if it met \
         the objective.",
    );
    assert!(would_win.outcome().is_ok());

    let dearer = bench(&[ours(20.0), overloaded]);
    assert_opens_with(&dearer, "✓ Take s3mq on S3: $20 a month.");
}

#[test]
fn an_overloaded_machine_does_not_excuse_the_commit_interval() {
    for (interval_ms, mark) in [(200, '?'), (1_500, '✗')] {
        let overloaded = Candidate {
            interval_ms,
            p99_ms: 2_000,
            load: Some(MachineLoad {
                busy_share: 0.99,
                others_share: 0.78,
            }),
            ..OURS
        };
        let bench = bench(&[overloaded]);

        assert_eq!(bench.answer().mark(), mark);
        assert!(bench.outcome().is_err());
    }
}

#[test]
fn a_bench_neither_rejects_nor_recommends_an_interval_that_missed_under_load() {
    let overloaded = Candidate {
        interval_ms: 800,
        p99_ms: 2_000,
        usd: 30.0,
        load: Some(MachineLoad {
            busy_share: 0.99,
            others_share: 0.78,
        }),
        ..OURS
    };

    let answer = bench(&[OURS, overloaded]).answer();

    assert_eq!(answer.mark(), '?', "{answer}");
    assert!(answer.headline().contains("200 ms at 10,000/s"), "{answer}");
    assert!(answer.table.rows[1].contains(&"undecided".to_owned()));
    let remark = "800 ms is cheaper, and may meet the objective on a faster machine";
    assert!(answer.to_string().contains(remark), "{answer}");
}
