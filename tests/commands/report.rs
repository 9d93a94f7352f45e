//! `s3mq report`. Whether a browser shows it is tested by scripts/checks/browser.py.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::support::benches::headline;
use crate::support::harness::{files_below, s3mq};
use crate::support::store::Store;

#[test]
fn external_text_is_escaped() {
    let bench = s3mq("bench --rate 500 --duration 0.5 --commit-interval 250ms --quiet").run();
    bench.exits(0);
    let file = "benchmark-results/500.json";
    let mut result = bench.json(file);
    result["run"]["store"] = "<script>alert(1)</script>".into();
    result["result"]["verdict"]["reasons"] = vec!["<img onerror=alert(2)>"].into();
    fs::write(bench.path(file), result.to_string()).unwrap();
    s3mq("report benchmark-results")
        .in_directory_of(&bench)
        .run()
        .exits(0);
    let page = bench.read("report.html");
    bench.check(page.contains("&lt;script&gt;alert(1)"), "the store");
    bench.check(!page.contains("<script>alert(1)"), "not escaped");
    bench.check(!page.contains("<img"), "not escaped");
}

#[test]
fn a_directory_without_results_is_refused_on_one_line() {
    let mut texts = Vec::new();
    texts.push(s3mq("report nothing").run().failure(2));
    let report = s3mq("report .");
    fs::write(report.path("100.json"), "{}").unwrap();
    texts.push(report.run().failure(2));
    texts.push(s3mq("report .").run().failure(2));
    snapshot!(texts);
}

#[test]
fn the_prices_are_those_of_the_store_and_of_its_encryption() {
    let run = |store: &Store, variables: &[(&str, &str)], command: &str| {
        let command = store.s3mq(&format!(
            "{command} --rate 100 --duration 1s --commit-interval 100ms"
        ));
        let run = variables
            .iter()
            .fold(command, |command, (name, value)| command.env(name, value))
            .run();
        run.exits(0);
        run
    };
    let plain = Store::start();
    let directory = Store::with("--bucket queue--use1-az4--x-s3");

    snapshot!(
        ["plan", "plan --prices s3-standard"].map(|plan| run(&directory, &[], plan).verdict())
    );

    let kms = [
        ("AWS_SERVER_SIDE_ENCRYPTION", "aws:kms"),
        ("AWS_SSE_BUCKET_KEY_ENABLED", "true"),
    ];

    let [without, with_key, with_calls] = [&[], &kms[..], &kms[..1]].map(|variables| {
        let plan = run(&plain, variables, "plan --json");
        serde_json::from_str::<Value>(&plan.stdout).unwrap()["usd_per_month"][0]
            .as_f64()
            .unwrap()
    });
    // Twenty objects a second are written, and read.
    let calls_usd = 40.0 * 3e-6 * 730.0 * 3600.0;
    assert_eq!(without, with_key);
    assert!(
        (with_calls - without - calls_usd).abs() < 0.01,
        "{with_key}, {with_calls}"
    );

    // The members of a shared subscription each read the entries, and one of them a data file.
    let [without, with_calls] = [&[], &kms[..1]].map(|variables| {
        let plan = run(
            &plain,
            variables,
            "plan --json --subscription a --subscription-type shared --consumers 4",
        );
        serde_json::from_str::<Value>(&plan.stdout).unwrap()
    });
    let usd = |plan: &Value| plan["usd_per_month"][0].as_f64().unwrap();
    let [puts, gets] =
        ["puts", "gets"].map(|kind| without["per_second"][0][kind].as_f64().unwrap());
    // The other GETs read the subscription's own objects.
    assert!((50.0..70.0).contains(&gets), "{without}");
    let surcharge = usd(&with_calls) - usd(&without);
    let expected = calls_usd * (puts + gets) / 40.0;
    assert!((surcharge - expected).abs() < 0.01, "{with_calls}");
}

#[test]
fn a_price_file_replaces_the_assumptions_of_kafkas_estimate() {
    for (assumptions, mib) in [
        ("", 1_200.0),
        (
            "fetch_from_followers = true\nfree_replication = true",
            200.0,
        ),
    ] {
        let plan =
            s3mq("plan --json --rate 300 --message-size 1MiB --consumers 2 --prices kafka.toml");
        fs::write(plan.path("kafka.toml"), format!("[kafka]\n{assumptions}")).unwrap();
        let plan: Value = serde_json::from_str(&plan.run().exits(0).stdout).unwrap();
        let between_zones = plan["kafka"]["between_zones_bytes_per_second"]
            .as_f64()
            .unwrap()
            / 1_048_576.0;
        assert_eq!(between_zones.round(), mib, "{plan}");
    }
}

#[test]
fn the_chosen_rate_has_rings_in_a_chart_of_two_sides() {
    let reference = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/results/reference");
    // A rate is chosen only if the store is surely cheaper than the broker.
    let report = s3mq("report -o page.html copy/delta copy/kafka");
    for side in ["delta", "kafka"] {
        let from = Path::new(reference).join(side);
        let copy = report.path(&format!("copy/{side}"));
        fs::create_dir_all(&copy).unwrap();
        for name in files_below(&from) {
            let text = fs::read_to_string(from.join(&name)).unwrap();
            let price = r#""broker_usd_per_month": "#;
            let dearer = text.replace(&format!("{price}400"), &format!("{price}900"));
            fs::write(copy.join(name), dearer).unwrap();
        }
    }
    let report = report.run();
    let page = report.exits(0).read("page.html");
    // The chart's picture comes first.
    let (picture, _) = page.split_once("</template>").unwrap();
    report.check(
        picture.matches(r#"class="pin chosen""#).count() == 2,
        "not a ring for each side",
    );
}

#[test]
fn a_timeline_from_a_spreadsheet_costs_only_its_chart() {
    let reference = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/results/reference/delta");
    let report = s3mq("report -o page.html copy");
    fs::create_dir(report.path("copy")).unwrap();
    for name in ["10000.json", "10000.hlog"] {
        let copy = report.path(&format!("copy/{name}"));
        fs::copy(format!("{reference}/{name}"), copy).unwrap();
    }
    let timeline = fs::read_to_string(format!("{reference}/10000.intervals.csv")).unwrap();
    let with_semicolons = timeline.replace(',', ";");
    fs::write(report.path("copy/10000.intervals.csv"), with_semicolons).unwrap();

    let report = report.run();

    let page = report.exits(0).read("page.html");
    report.check(headline(&page).contains("10,000"), "no answer");
    for words in ["copy/10000.intervals.csv", "with commas"] {
        report.check(report.stderr.contains(words), words);
    }
}

#[test]
fn a_report_beside_kafka_has_one_name_for_each_side_and_no_green_for_the_dearer() {
    let reference = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/results/reference");
    let report = s3mq("report -o page.html copy/kafka copy/delta");
    for side in ["delta", "kafka"] {
        fs::create_dir_all(report.path(&format!("copy/{side}"))).unwrap();
        let file = |place: &str, ending: &str| format!("{place}/{side}/10000.{ending}");
        for ending in ["hlog", "intervals.csv"] {
            fs::copy(file(reference, ending), report.path(&file("copy", ending))).unwrap();
        }

        let mut result: Value =
            serde_json::from_slice(&fs::read(file(reference, "json")).unwrap()).unwrap();
        result["run"]["objective"] = vec!["max<60s"].into();
        result["run"]["broker_usd_per_month"] = 1.into();
        fs::write(report.path(&file("copy", "json")), result.to_string()).unwrap();
    }

    let report = report.run();

    let page = report.exits(0).read("page.html");
    snapshot!([headline(&page)]);
    for words in ["MinIO: stored", "MinIO over loopback"] {
        report.check(page.contains(words), words);
    }
    for legend in ["</svg>s3mq on MinIO: ", "</svg>Kafka: "] {
        report.check(page.contains(legend), legend);
    }
    for wrong in [
        "verdict good",
        "delta: ",
        "kafka: ",
        "S3: ",
        "broker: ",
        r#"c1"></span>s3mq"#,
        r#"c0"></span>Kafka"#,
    ] {
        report.check(!page.contains(wrong), wrong);
    }
}

#[test]
fn an_unknown_upper_bound_is_an_arrow_and_no_area() {
    let results = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/results/reference/delta");
    let report = s3mq("report -o page.html copy");
    fs::create_dir(report.path("copy")).unwrap();
    for entry in fs::read_dir(results).unwrap() {
        let file = entry.unwrap().path();
        // The chart of a single rate has a band over its percentiles.
        if !file.to_string_lossy().contains("/10000.") {
            continue;
        }
        let copy = report.path("copy").join(file.file_name().unwrap());
        fs::copy(&file, &copy).unwrap();
        if let Ok(mut result) = serde_json::from_slice::<Value>(&fs::read(&file).unwrap()) {
            let intervals = &mut result["result"]["confidence_intervals"];
            for bounds in intervals.as_array_mut().unwrap() {
                bounds["high_us"] = Value::Null;
            }
            fs::write(copy, result.to_string()).unwrap();
        }
    }

    let report = report.run();

    let page = report.exits(0).read("page.html");
    report.check(page.contains(r#"<path class="open""#), "the bands");
    report.check(!page.contains("<polygon"), "the bands");
}

#[test]
fn the_name_of_a_report_chooses_its_format_unless_a_flag_does() {
    let results = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/results/headline");
    for (file, flag, start) in [
        ("a.svg", "", "<svg"),
        ("a.SVG", "", "<svg"),
        ("a.md", "", "**"),
        ("a.svg", "--markdown", "**"),
        ("a.txt", "", "<!DOCTYPE"),
        ("svg", "", "<!DOCTYPE"),
    ] {
        let report = s3mq(&format!("report -o {file} {flag}")).arg(results).run();
        let text = report.exits(0).read(file);
        report.check(text.starts_with(start), start);
        assert_eq!(report.stderr.contains("contains HTML"), file == "a.txt");
    }
}

#[test]
fn a_huge_result_is_refused_unread() {
    let report = s3mq("report results");
    fs::create_dir(report.path("results")).unwrap();
    let result = fs::File::create(report.path("results/10000.json")).unwrap();
    result.set_len(1 << 30).unwrap();

    let report = report.run();

    report.check(report.stderr.contains("larger than 256 MiB"), "it was read");
}
