//! `s3mq merge` adds up what goes together, and refuses the rest.

use std::fs;
use std::os::unix::fs::symlink;

use crate::support::harness::s3mq;

const BENCH: &str = "bench --range-start 200 --range-step 200 --seconds-to-stream 1 --quiet";

/// Adding a histogram twice would count its messages twice, and the sum of unlike runs describes
/// neither. Each log states the settings of its run.
#[test]
#[ignore = "slow"]
fn logs_that_do_not_go_together_are_refused() {
    let mut texts = Vec::new();
    let bench = s3mq(&format!(
        "{BENCH} --range-end 400 --autocommit-duration-ms 50"
    ))
    .run();
    bench.exits(0);
    let merge = |logs: &str| s3mq(&format!("merge {logs}")).in_directory_of(&bench).run();
    let one = "benchmark-results/200.hlog";
    let two = "benchmark-results/400.hlog";

    merge(&format!("{one} {two}")).exits(0);

    fs::copy(bench.path(one), bench.path("copy.hlog")).unwrap();
    symlink(bench.path(one), bench.path("link.hlog")).unwrap();
    for again in [one, "copy.hlog", "link.hlog"] {
        texts.push(merge(&format!("{one} {two} {again}")).failure(2));
    }

    let unlike = [
        "--autocommit-duration-ms 50 --message-size 100",
        "--autocommit-duration-ms 40",
        "--autocommit-duration-ms 50 --store-model minio-lan",
        "--autocommit-duration-ms 50 --poll fixed",
    ];
    let others = unlike.map(|options| s3mq(&format!("{BENCH} --range-end 200 {options}")).spawn());
    for other in others {
        let other = other.finish();
        other.exits(0);
        fs::copy(
            other.path("benchmark-results/200.hlog"),
            bench.path("other.hlog"),
        )
        .unwrap();
        texts.push(merge(&format!("{one} other.hlog")).failure(2));
    }

    let text = bench.read(one);
    fs::write(
        bench.path("foreign.hlog"),
        text.replace("microseconds", "nanoseconds"),
    )
    .unwrap();
    texts.push(merge(&format!("{two} foreign.hlog")).failure(2));

    // A log of an older release, which doesn't describe its run.
    let old: String = text
        .split_inclusive('\n')
        .filter(|line| !line.starts_with("#[run: "))
        .collect();
    fs::write(bench.path("old.hlog"), old).unwrap();
    let merged = merge(&format!("{two} old.hlog"));
    texts.push(merged.exits(0).errors());

    let alone = merge("old.hlog");
    alone
        .exits(0)
        .check(alone.stderr.is_empty(), "a log alone goes with itself");

    snapshot!(texts);
}
