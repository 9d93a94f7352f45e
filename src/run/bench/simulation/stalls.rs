//! A store that answers nothing for a while, or never again.

use super::tables::Bench;
use crate::base::units::Seconds;
use crate::spec::role::Kind;

fn bench(seconds: u32) -> Bench {
    Bench::at(
        100,
        &format!("--seconds-to-stream {seconds} --autocommit-duration-ms 100 --warmup-seconds 0"),
    )
}

/// Attempts are given up soon, so that several attempts of a request fail in a stall of a few
/// seconds.
fn impatient(mut bench: Bench) -> Bench {
    let timeouts = &mut bench.info.deadlines.requests;
    timeouts.request_timeout_seconds = Seconds::whole(1);
    timeouts.retry_timeout_seconds = Seconds::whole(2);
    bench
}

#[test]
fn a_bench_survives_a_stall_that_is_longer_than_its_drain_and_tells_of_it() {
    let finished = impatient(bench(15))
        .drain_seconds(3)
        .rule("action = 'stall'\nafter = 1\nuntil = 11")
        .run();
    finished.received(1_500);
    for role in ["producer", "consumer"] {
        finished.has(&format!("/{role}/store_stalls/count"), 1.0..=1.0);
        // A role sees the stall from its first request in the stall until its first attempt after
        // it.
        finished.has(&format!("/{role}/store_stalls/longest_seconds"), 9.9..=11.0);
    }
    finished.has("/consumer/recovery_seconds", 0.0..=2.0);
    finished.has("/producer/wasted_data_puts", 1.0..=f64::MAX);
    finished.says("rate 100: the store did not answer for");
}

#[test]
fn a_stall_at_the_very_end_is_no_collapse() {
    // The producer only writes, and gets through.
    let stall = "method = ['GET', 'LIST']\naction = 'stall'\nafter = 3.8\nuntil = 11";
    let finished = bench(4).drain_seconds(4).rule(stall).run();
    finished.received(400);
    assert_ne!(finished.result["verdict"]["outcome"], "collapsed");
    finished.has("/consumer/store_stalls/count", 1.0..=1.0);
    finished.has("/consumer/store_stalls/longest_seconds", 7.1..=7.21);
    assert!(
        finished.result["consumer"]["recovery_seconds"].is_null(),
        "nothing was due after it"
    );
}

#[test]
fn a_store_that_never_answers_again_ends_the_roles_when_told() {
    let mut bench = impatient(bench(50)).rule("action = 'stall'\nafter = 1");
    bench.info.deadlines.requests.stall_timeout_seconds = Seconds::whole(7);
    let failures = bench.failures();
    // A consumer then tries a listing for 2 s.
    for (kind, seconds) in [(Kind::Producer, 8.0), (Kind::Consumer, 10.0)] {
        let failed = failures.iter().find(|failed| failed.kind == kind).unwrap();
        assert!(
            (seconds..seconds + 0.2).contains(&failed.seconds),
            "{failed:?}"
        );
        assert!(
            failed.message.contains("has not answered for 7 s"),
            "{failed:?}"
        );
    }
}
