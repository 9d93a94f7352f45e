//! What must hold between the outputs of a plan, and between two plans.

use rand::prelude::*;

use super::{
    AMOUNT, Bill, Options, assert_rounds_to, assert_within, capture, named_side, number, payloads,
    pick, unwrapped,
};
use crate::generated::seeds;

const RATES: [u32; 4] = [8, 300, 2_000, 9_000];

#[test]
fn seeds_the_text_the_chart_and_the_json_of_a_plan_agree() {
    for seed in seeds(0..2) {
        let random = &mut SmallRng::seed_from_u64(seed);
        let average = pick(random, &["", "--average-rate 1700"]);
        let options = Options::draw(random, &RATES).with(average);

        let json = options.plan();
        let plan = options.command("plan --chart cost.svg").run();
        let text = unwrapped(&plan);
        let chart = plan.read("cost.svg");

        let bill = Bill::of_plan(&json);
        for output in [&text, capture(&chart, "<desc>(.*)</desc>")] {
            let amount = format!("(?:for this topic:|would cost|against) {AMOUNT}");
            let shown = Bill::parse(capture(output, &amount));
            assert_rounds_to(bill.low, shown.low);
            assert_rounds_to(bill.high, shown.high);
            assert_eq!(named_side(output), json["cheaper"].as_str());

            let rate = capture(output, r"This is for \D*([\d,]+) messages/s").replace(',', "");
            assert_eq!(rate.parse(), Ok(number(&json, "/billed_rate")));
        }

        let tuned = number(&json, "/kafka_tuned/usd_per_month");
        let default = number(&json, "/kafka/usd_per_month");
        for (name, usd) in [("tuned", tuned), ("default", default)] {
            let cell = capture(&text, &format!(r"Kafka, {name} .*?{AMOUNT} \+ machines"));
            assert_rounds_to(usd, Bill::parse(cell).high);
        }
        assert!(tuned <= default);
        assert_eq!(json["cheaper"] == "store", bill.high < tuned);
        assert_eq!(json["cheaper"] == "kafka", bill.low > default);
    }
}

#[test]
fn seeds_an_option_of_one_side_leaves_the_other_bill_alone() {
    for seed in seeds(0..2) {
        let options = Options::draw(&mut SmallRng::seed_from_u64(seed), &RATES);
        let store_options =
            "--data-encoding prefix --checkpoint-interval 50 --poll fixed --prices s3-express";

        let plan = options.plan();
        let other_store = options.with(store_options).plan();
        let other_interval = options.with("--commit-interval 3s").plan();
        let other_cluster = options
            .with("--prices kafka.toml --kafka-replication-factor 2")
            .plan();

        assert_ne!(other_store["bill"], plan["bill"]);
        assert_eq!(other_store["kafka"], plan["kafka"]);
        assert_eq!(other_store["kafka_tuned"], plan["kafka_tuned"]);
        // Only the tuned cluster lingers for a commit interval.
        assert_eq!(other_interval["kafka"], plan["kafka"]);
        assert_ne!(other_cluster["kafka"], plan["kafka"]);
        assert_eq!(other_cluster["bill"], plan["bill"]);
    }
}

#[test]
fn seeds_compression_shrinks_both_sides_by_the_ratio_that_the_answer_names() {
    for seed in seeds(0..2) {
        let options = Options::draw(&mut SmallRng::seed_from_u64(seed), &[2_000, 9_000]);
        let compressing = options.with("--data-compression zstd");

        let plain = options.with("--data-compression none").plan();
        let compressed = compressing.plan();
        let text = compressing.plan_text();

        let named = |pattern| capture(&text, pattern).parse::<f64>().unwrap();
        let ratio = |pointer| number(&plain, pointer) / number(&compressed, pointer);
        let for_store = named(r"compressed (\S+) to 1");
        // Kafka's ratios are named only if they differ.
        let mut for_default = for_store;
        if text.contains("On Kafka, messages are") {
            for_default = named(r"On Kafka, messages are compressed (\S+) to 1");
        }
        let mut for_tuned = for_default;
        if text.contains("in the tuned cluster's") {
            for_tuned = named(r"\((\S+) to 1 in the tuned cluster's");
        }

        let on_default = ratio("/kafka/ingress_bytes_per_second");
        let on_tuned = ratio("/kafka_tuned/ingress_bytes_per_second");
        assert!(
            (on_default - for_default).abs() <= 0.05,
            "{on_default}: {text}"
        );
        assert!((on_tuned - for_tuned).abs() <= 0.05, "{on_tuned}: {text}");
        // Data files also have footers and timestamps, which compress differently.
        assert_within(0.2, ratio("/file_bytes"), for_store, &text);
    }
}

#[test]
fn seeds_each_batch_of_kafka_pays_for_what_its_records_share() {
    const SHARED_DIGITS: usize = 1_600;
    const OWN_DIGITS: usize = 400;
    const PARTITIONS: u32 = 12;
    for seed in seeds(0..3) {
        let random = &mut SmallRng::seed_from_u64(seed);
        let shared = payloads::hex_digits(random, SHARED_DIGITS);
        let mut records = Vec::new();
        for _ in 0..601 {
            records.push(shared.clone() + &payloads::hex_digits(random, OWN_DIGITS));
        }
        let rate = pick(random, &[20, 500, 2_000, 9_000]);
        let producers = pick(random, &[1, 3]);
        let interval_ms = pick(random, &[100, 1_000]);
        let mut options = Options::default()
            .with("--rate 9000 --arrival poisson --data-compression zstd")
            .with(&format!("--average-rate {rate} --producers {producers}"))
            .with(&format!("--commit-interval {interval_ms}ms"))
            .sending(records);
        let mut open_batches = producers;
        if random.random() {
            options = options.with(&format!("--keys 1000 --kafka-partitions {PARTITIONS}"));
            open_batches *= PARTITIONS;
        }

        let plan = options.plan();

        for (cluster, linger_ms) in [("kafka", 5), ("kafka_tuned", interval_ms)] {
            let messages = 1.0 + f64::from(rate * linger_ms) / 1e3 / f64::from(open_batches);
            // A byte holds two digits. The tolerance is for the overhead of a batch.
            let least = (SHARED_DIGITS as f64 / messages + OWN_DIGITS as f64) / 2.0;
            let ingress = number(&plan, &format!("/{cluster}/ingress_bytes_per_second"));
            assert_within(0.15, ingress / f64::from(rate), 1.1 * least, cluster);
        }
    }
}

#[test]
fn seeds_the_cheaper_side_changes_at_a_break_even() {
    for seed in seeds(0..2) {
        let options = Options::draw(&mut SmallRng::seed_from_u64(seed), &RATES);
        let plan = options.plan();
        let side_at = |factor: f64, break_even: &str| {
            let rate = factor * number(&plan, &format!("/break_even/{break_even}"));
            named_side(&options.with(&format!("--rate {rate:.3}")).plan_text()).unwrap()
        };

        // The bill jumps where files get full. Below such a step, the store may be cheaper too, so
        // Kafka's side of a break-even can be as narrow as one step of the search. A step is 1 %,
        // and rounding both of its ends to three digits can double it.
        let sides_below =
            |break_even| [0.98, 0.985, 0.99, 0.995].map(|factor| side_at(factor, break_even));

        assert!(sides_below("ec2/low").contains(&"kafka"));
        assert_ne!(side_at(1.01, "ec2/low"), "kafka");
        assert_ne!(sides_below("tuned/high"), ["store"; 4]);
        assert_eq!(side_at(1.01, "tuned/high"), "store");
    }
}

#[test]
fn seeds_following_the_advice_saves_what_it_says() {
    let mut followed = 0;
    for seed in seeds(0..4) {
        let random = &mut SmallRng::seed_from_u64(seed);
        let options = Options::draw(random, &RATES)
            .with(pick(random, &["", "--slo p99<3s"]))
            .with(pick(random, &["", "--commit-interval 100ms --producers 2"]))
            .with(pick(random, &["", "--prices r2", "--prices s3-express"]));
        let before = options.plan();
        if before["saving"].is_null() {
            continue;
        }

        let text = options.plan_text();
        let advice = capture(&text, r"\(([^()]*)\) would save");
        let flags = advice.replace("a directory bucket", "--prices s3-express");
        let after = options.with(&flags).plan();
        followed += 1;

        let saved = Bill::of_plan(&before).high - Bill::of_plan(&after).high;
        let least = number(&before, "/saving/usd_per_month/0");
        let most = number(&before, "/saving/usd_per_month/1");
        assert!(
            (0.9 * least..=1.1 * most).contains(&saved),
            "${saved}: {text}"
        );
        assert!(saved > 0.0);
    }
    assert!(followed > 0, "no seed got advice");
}

#[test]
fn seeds_fewer_replicas_never_make_the_tuned_cluster_dearer() {
    for seed in seeds(0..2) {
        let random = &mut SmallRng::seed_from_u64(seed);
        let groups = pick(random, &["--subscription a,b", "--subscription a,b,c,d"]);
        let options = Options::draw(random, &RATES)
            .with(groups)
            .with("--subscription-type shared");

        let tuned_usd = [1, 2, 3].map(|replicas| {
            let flag = format!("--kafka-replication-factor {replicas}");
            number(&options.with(&flag).plan(), "/kafka_tuned/usd_per_month")
        });

        assert!(tuned_usd.is_sorted(), "{tuned_usd:?}");
    }
}

#[test]
fn seeds_the_order_of_a_payload_file_hardly_changes_a_plan() {
    for seed in seeds(0..3) {
        let random = &mut SmallRng::seed_from_u64(seed);
        let options = Options::draw(random, &[1, 8, 300, 2_000])
            .with(pick(random, &["", "--data-compression zstd"]))
            .with(pick(random, &["", "", "--schema schema"]));
        let records = payloads::draw(random);
        let mut reversed = records.clone();
        reversed.reverse();
        let mut rotated = records.clone();
        rotated.rotate_left(random.random_range(1..records.len()));

        let plan = options.sending(records).plan();

        for reordered in [reversed, rotated] {
            let other = options.sending(reordered).plan();
            for figure in [
                "/file_bytes",
                "/bill/0/parts/storage",
                "/bill/1/usd_per_month",
                "/kafka/usd_per_month",
                "/kafka_tuned/usd_per_month",
            ] {
                assert_within(0.05, number(&other, figure), number(&plan, figure), figure);
            }
        }
    }
}
