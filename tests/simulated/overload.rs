//! What the timeline shows of a store that can't carry the rate.

use std::fs;

use crate::support::harness::s3mq;

#[test]
fn the_timeline_counts_the_messages_that_wait_before_the_producer() {
    // The store takes 80 of the 200 messages a second.
    let narrow = "[[rule]]\nmethod = 'PUT'\nkey = '*.parquet'\naction = 'bandwidth'\n\
                  bytes_per_second = 8000000";
    for options in ["", "--arrival burst", "--arrival poisson --producers 2"] {
        let bench = s3mq(&format!(
            "bench --rate 200 --message-size 100kB --duration 30 --commit-interval 100ms \
             --faults narrow.toml --quiet {options}"
        ));
        fs::write(bench.path("narrow.toml"), narrow).unwrap();

        let bench = bench.run();

        let rows = bench.exits(0).rows("200.intervals.csv");
        let count = |second: usize, column: &str| rows[second - 1][column].parse::<u64>().unwrap();
        for second in [10, 20, 29] {
            let received: u64 = (1..=second).map(|second| count(second, "received")).sum();
            let waiting = 200 * second as u64 - received;
            let shown = count(second, "backlog") + count(second, "overdue");
            assert!(
                shown.abs_diff(waiting) <= 200,
                "{options}, {second} s: {shown}, not {waiting}"
            );
        }
        assert!(count(29, "overdue") > 1_000, "{options}");
    }
}
