//! The figures of runs with a pause or a deadline, against an independent computation and the
//! published schema.

use crate::support::oracle::Results;

#[test]
#[ignore = "needs Python"]
fn every_figure_of_a_consumer_that_paused_is_what_the_raw_values_give() {
    for consumers in ["1", "3"] {
        let results = Results::from_bench(&format!(
            "--rate 600 --seconds-to-stream 6 --autocommit-duration-ms 100 --interval-seconds 0.3 --consumer-pause 1.5 \
             --producers 2 --group-commit --consumers {consumers}"
        ));
        results.agree_with_the_oracle(&["600"]);
        results.are_of_the_schema();
    }
}

#[test]
#[ignore = "needs Python"]
fn a_rate_of_which_nothing_was_delivered_has_a_readable_result() {
    // The consumer polls when it starts and then not again before the drain deadline.
    let results = Results::from_bench(
        "--range-start 10 --range-end 10 --range-step 1 --seconds-to-stream 1 --autocommit-duration-ms 100 \
         --poll fixed --poll-interval-ms 20000 --drain-timeout-seconds 0.2",
    );
    let result = &results.json("10")["result"];
    assert_eq!(result["verdict"]["outcome"], "collapsed");
    assert_eq!(result["consumer"]["received"], 0);
    results.have_nothing_measured("10");
}
