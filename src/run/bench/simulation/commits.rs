//! How many commits producers make, and what a store's answers to them show.

use super::tables::Bench;

#[test]
fn the_producers_of_a_table_share_their_commits_with_group_commit() {
    // Twenty intervals, and the end of each stream.
    for (flags, commits) in [
        ("--group-commit", 20.0..=28.0),
        ("--group-commit=false", 80.0..=88.0),
    ] {
        let flags =
            format!("--seconds-to-stream 2 --autocommit-duration-ms 100 --producers 4 {flags}");
        let finished = Bench::at(200, &flags).run();
        finished.received(400);
        finished.has("/producer/commits", commits);
    }
}

#[test]
fn commits_follow_each_other_as_fast_as_the_store_takes_them() {
    let bench = Bench::at(500, "--seconds-to-stream 1 --autocommit-duration-ms auto").unhedged();
    // Each commit takes a PUT of a data file and a PUT of a log entry.
    let finished = bench.delaying("PUT", "*", 10).run();
    finished.received(500);
    finished.has("/producer/commits", 44.0..=52.0);
    finished.says("commits as fast as the store takes them");
}

#[test]
fn a_store_that_throttles_is_named_as_one() {
    // A commit every 10 ms takes 200 PUTs a second.
    let bench = Bench::at(200, "--seconds-to-stream 2 --autocommit-duration-ms 10");
    let finished = bench
        .rule("method = 'PUT'\nkey = '*/200/*'\nabove = 50\naction = 'status'\nstatus = 503")
        .run();
    finished.received(400);
    finished.says("rate 200: the store is throttling: it refused");
}
