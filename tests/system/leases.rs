//! A consumer of a bench that loses its lease.

use rustix::process::Signal;

use crate::support::processes::{children, wait_for};
use crate::support::store::Store;

#[test]
fn a_lease_that_a_host_cannot_keep_is_reported_as_that() {
    let store = Store::start();
    let bench = "bench --rate 200 --duration 10s --commit-interval 100ms --consumers 2 --subscription s \
                 --subscription-type shared --warmup-seconds 0 --quiet";
    let bench = store.s3mq(bench).spawn();
    let frozen = wait_for("the second consumer", || {
        children(bench.pid())
            .into_iter()
            .find(|child| child.command.contains(" consumer 2 "))
    });
    bench.wait_for_rows("benchmark-results/200.consumer-2.csv");

    // The lowest id is the subscription's registration, and the highest its change marker.
    let is_member = |key: &String| {
        key.contains("/members/")
            && !key.contains("/00000000-0000-")
            && !key.contains("/ffffffff-ffff-")
    };
    let members = || Vec::from_iter(store.keys().into_iter().filter(is_member));
    let before = wait_for("both members", || {
        Some(members()).filter(|keys| keys.len() == 2)
    });

    frozen.signal(Signal::STOP);
    // One look at the directory can miss a file that is being replaced.
    let is_gone = |member: &String| (0..10).all(|_| !members().contains(member));
    wait_for("its expulsion", || before.iter().any(is_gone).then_some(()));
    frozen.signal(Signal::CONT);

    let finished = bench.finish();
    finished.check(
        finished
            .said()
            .contains("the consumer 2 of 2 lost its lease of 3 s because its host"),
        "the cause",
    );
    let file = finished.result(200);
    let result = &file["result"];
    let lost = &file["result"]["lost_leases"];
    finished.check(lost[0]["consumer"] == 2, lost);
    finished.check(lost[0]["cause"] == "not_scheduled", lost);
    finished.check(lost[1].is_null(), lost);

    // The messages that the consumer had already received count, and the other consumer has got the
    // rest.
    let stream = &result["consumer"]["integrity"]["streams"][0];
    let duplicated = stream["duplicated"].as_u64().unwrap();
    finished.check(stream["lost"] == 0, stream);
    finished.check(stream["received"] == 2_000 + duplicated, stream);

    let verdict = &result["verdict"];
    if duplicated > 0 {
        finished.exits(3);
        finished.check(verdict["outcome"] == "lossy", verdict);
    } else {
        finished.exits(0);
        finished.check(verdict["outcome"] == "degrading", verdict);
    }
    finished.check(verdict["harness_bound"] == true, verdict);
}
