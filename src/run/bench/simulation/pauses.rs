//! A consumer that pauses in the middle of a rate.

use super::tables::Bench;

fn bench(flags: &str) -> Bench {
    let pause =
        "--seconds-to-stream 6 --autocommit-duration-ms 100 --warmup-seconds 0 --consumer-pause 2s";
    Bench::at(100, &format!("{pause} {flags}"))
}

#[test]
fn a_rate_is_sustained_though_a_consumer_paused_and_caught_up() {
    for consumers in [1, 2] {
        let finished = bench(&format!("--consumers {consumers}"))
            .delaying("GET", "*.parquet", 5)
            .run();

        finished.is("sustained");
        finished.received(600 * consumers);
        // The messages that are due in two seconds, and the batch at which the consumer stopped.
        finished.has("/consumers/0/pause/behind_messages", 200.0..=220.0);
        finished.has("/consumers/0/pause/behind_seconds", 2.0..=2.2);
        finished.has("/consumers/0/pause/caught_up_seconds", 0.005..=0.3);
        finished.has("/consumers/0/pause/messages_per_second", 700.0..=f64::MAX);
        // Nothing that waited for the consumer is in a latency.
        finished.has("/consumer/latency/max_us", 0.0..=200_000.0);

        for part in ["during_pause", "otherwise"] {
            let effect = &finished.result["pause_effect"][part];
            assert!(
                effect["commit_time"]["count"].as_u64() > Some(0),
                "{effect}"
            );
            assert_eq!(
                effect["other_consumers"].is_object(),
                consumers > 1,
                "{effect}"
            );
        }

        for words in [
            "a consumer paused for 2.0 s",
            "it caught up in",
            "p99 of the commits",
        ] {
            finished.says(words);
        }
    }
}

#[test]
fn a_consumer_that_stays_behind_after_its_pause_degrades_the_rate_or_has_collapsed() {
    let slow = "method = 'GET'\nkey = '*.parquet'\nafter = 3\naction = 'delay'\ndelay_ms = 3_000";
    for (drain_seconds, outcome, reason) in [
        (50, "degrading", "at the end of sending the consumer was"),
        (1, "collapsed", "the consumer had not caught up"),
    ] {
        let finished = bench("").drain_seconds(drain_seconds).rule(slow).run();
        finished.is(outcome);
        let reasons = finished.result["verdict"]["reasons"].to_string();
        assert!(reasons.contains(reason), "{reasons}");
        assert!(finished.result["consumer"]["pause"]["caught_up_seconds"].is_null());
        finished.says("it had not caught up when the last message came");
    }
}

#[test]
fn a_consumer_that_stays_a_little_slower_after_its_pause_degrades_the_rate() {
    let mut bench = bench("")
        .rule("method = 'GET'\nkey = '*.parquet'\nafter = 3\naction = 'delay'\ndelay_ms = 400");
    bench.info.goals.objective = vec!["max<300ms".to_owned()];
    let finished = bench.run();
    finished.is("degrading");
    finished.has("/consumer/latency/max_us", 0.0..=300_000.0);
    finished.says("never caught up, so the latencies leave out");
    assert_eq!(finished.summary["objective"], "missed");
}
