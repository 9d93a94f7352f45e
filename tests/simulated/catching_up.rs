//! The figures and the verdict of a bench whose consumer pauses, or whose store stalls.

use s3mq_testkit::S3;

use crate::bench::Bench;
use crate::support::stalls::IMPATIENT;
use crate::world;

fn pausing(flags: &str) -> Bench {
    Bench::at(
        50,
        "--duration 6 --commit-interval 200ms --warmup-seconds 0",
    )
    .with("--consumer-pause 2s")
    .with(flags)
}

#[test]
fn a_rate_is_sustained_though_a_consumer_paused_and_caught_up() {
    for consumers in [1, 2] {
        let bench = pausing(&format!("--consumers {consumers}"))
            .delaying("GET", "*.parquet", 5)
            .run();

        bench.is("sustained");
        bench.received(300 * consumers);
        // The messages that are due in two seconds, and the batch at which the consumer stopped.
        bench.has("/consumers/0/pause/behind_messages", 100.0..=120.0);
        bench.has("/consumers/0/pause/behind_seconds", 2.0..=2.4);
        bench.has("/consumers/0/pause/caught_up_seconds", 0.005..=0.3);
        bench.has("/consumers/0/pause/messages_per_second", 350.0..=f64::MAX);
        // Nothing that waited for the consumer is in a latency.
        bench.has("/consumer/latency/max_us", 0.0..=400_000.0);

        for part in ["during_pause", "otherwise"] {
            let effect = &bench.result["pause_effect"][part];
            assert!(
                effect["commit_time"]["count"].as_u64() > Some(0),
                "{effect}"
            );
            let has_others = effect["other_consumers"].is_object();
            assert_eq!(has_others, consumers > 1, "{effect}");
        }
        bench.says("a consumer paused for 2.0 s");
        bench.says("it caught up in");
        bench.says("p99 of the commits");
    }
}

/// A fault rule that slows down the reading of data files, from within the pause on.
fn slower_by(ms: u32) -> String {
    format!("method = 'GET'\nkey = '*.parquet'\nafter = 3\naction = 'delay'\ndelay_ms = {ms}")
}

#[test]
fn a_consumer_that_stays_behind_after_its_pause_degrades_the_rate_or_has_collapsed() {
    for (drain_seconds, outcome, reason) in [
        (50, "degrading", "at the end of sending the consumer was"),
        (1, "collapsed", "the consumer had not caught up"),
    ] {
        let bench = pausing(&format!("--drain-timeout-seconds {drain_seconds}"));

        let bench = bench.rule(&slower_by(3_000)).run();

        bench.is(outcome);
        let reasons = bench.result["verdict"]["reasons"].to_string();
        assert!(reasons.contains(reason), "{reasons}");
        assert!(bench.result["consumer"]["pause"]["caught_up_seconds"].is_null());
        bench.says("it had not caught up when the last message came");
    }
}

#[test]
fn a_consumer_that_stays_a_little_slower_after_its_pause_degrades_the_rate() {
    let bench = pausing("--slo max<400ms").rule(&slower_by(500));

    let bench = bench.run_to_exit(4);

    bench.is("degrading");
    bench.has("/consumer/latency/max_us", 0.0..=400_000.0);
    bench.says("never caught up, so the latencies leave out");
    assert_eq!(bench.summary["objective"], "missed");
}

const STALLED: &str = "--commit-interval 200ms --warmup-seconds 0 --drain-timeout-seconds 3";

#[test]
fn a_bench_survives_a_stall_that_is_longer_than_its_drain_and_tells_of_it() {
    let bench = Bench::at(10, &format!("--duration 15 {STALLED} {IMPATIENT}"))
        .rule("action = 'stall'\nafter = 1\nuntil = 11")
        .run();

    bench.received(150);
    for role in ["producer", "consumer"] {
        bench.has(&format!("/{role}/store_stalls/count"), 1.0..=1.0);
        // A role sees the stall from its first request in the stall until its first attempt after
        // it.
        bench.has(&format!("/{role}/store_stalls/longest_seconds"), 9.8..=11.0);
    }
    bench.has("/consumer/recovery_seconds", 0.0..=2.0);
    bench.has("/producer/wasted_data_puts", 1.0..=f64::MAX);
    bench.says("rate 10: the store did not answer for");
}

#[s3mq_testkit::test]
async fn a_stall_at_the_very_end_is_no_collapse() {
    let store = world::start(S3::default()).await;
    let bench = Bench::at(10, &format!("--duration 4 {STALLED}"));

    // The producer gets through and ends, so the drain timeout begins during the stall.
    let bench = bench
        .run_with_partition(&store, "consumer", 3.8..11.0)
        .await;

    bench.received(40);
    assert_ne!(bench.result["verdict"]["outcome"], "collapsed");
    bench.has("/consumer/store_stalls/count", 1.0..=1.0);
    bench.has("/consumer/store_stalls/longest_seconds", 7.0..=7.21);
    // Nothing was due after the stall.
    assert!(bench.result["consumer"]["recovery_seconds"].is_null());
}
