//! Signals that reach the children of a bench without the bench having sent them.

use std::time::Duration;

use rustix::process::Signal;

use crate::support::harness::s3mq;
use crate::support::processes::{children, wait_for};

/// A shell or a supervisor may signal children before their parent.
#[test]
fn a_signal_that_reaches_the_children_first_is_an_interruption() {
    let errors = [("", 2), ("--preload-versions 100000", 1)].map(|(options, count)| {
        let bench = s3mq(&format!(
            "bench --rate 200 --duration 600 --warmup-seconds 0 --quiet {options}"
        ))
        .spawn();
        let roles = wait_for("its children", || {
            let roles = children(bench.pid());
            (roles.len() == count).then_some(roles)
        });
        for role in &roles {
            role.signal(Signal::INT);
        }
        std::thread::sleep(Duration::from_millis(20));
        bench.signal(Signal::INT);
        bench.finish().failure(130)
    });
    snapshot!(errors);
}

/// An idle thread of the runtime ends after 10 s, which sends the children that it has started
/// their parent-death signal.
#[test]
fn the_children_outlast_the_idle_threads_of_their_bench() {
    let finished = s3mq("bench --rate 600 --duration 15 --commit-interval 500ms --quiet")
        .args(["--producers=2", "--retention=10s"])
        .run();
    assert_eq!(finished.exits(0).received("600"), 9_000);
}
