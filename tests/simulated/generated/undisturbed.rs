//! The bill of a workload on a store that never changes and never notifies, as the store counts it.

use std::time::Duration;

use tokio::time::sleep;

use super::scenario::Scenario;
use super::store::{Store, start_with};
use crate::support::common::TestStore;

const MONTH_SECONDS: f64 = 730.0 * 3600.0;
/// S3 Standard's prices for a million requests, in dollars.
const PRICES: [(&str, f64); 4] = [("PUT", 5.0), ("LIST", 5.0), ("GET", 0.4), ("HEAD", 0.4)];
/// The bench renews its lock, which a queue in production doesn't have.
const BENCH_LOCK: &str = "*.s3mq-bench.lock";
/// The roles have settled after this many seconds.
const SETTLING_SECONDS: f64 = 30.0;

/// The dollars a month for the requests of a long run at `rate`.
pub(super) async fn requests_usd(scenario: &Scenario, rate: f64) -> f64 {
    let workload = &scenario.workload;
    let undisturbed = Store {
        notifies: false,
        change: None,
        ..scenario.store.clone()
    };
    let store = start_with(&undisturbed.model(workload), &counting_rules()).await;

    // The requests of random arrivals average out only over many messages.
    let messages = if workload.arrival == "poisson" {
        1_000.0
    } else {
        60.0
    };
    let seconds = (messages / rate).max(60.0).ceil();
    let results = tempfile::tempdir().unwrap();
    let bench = store.spawn(&format!(
        "bench --rate {rate} --duration {}s --commit-interval {}s {} --quiet --output-dir {}",
        seconds + 2.0 * SETTLING_SECONDS,
        workload.interval,
        workload.bench_options(),
        results.path().display()
    ));
    sleep(Duration::from_secs_f64(SETTLING_SECONDS)).await;
    let before = spent_usd(&store);
    sleep(Duration::from_secs_f64(seconds)).await;
    let spent = spent_usd(&store) - before;
    bench.terminate();
    bench.finish().await;
    spent / seconds * MONTH_SECONDS
}

/// Fault rules that never fire, but count the requests of each priced method: first all requests,
/// and then those for the bench's lock.
fn counting_rules() -> Vec<String> {
    let mut rules = Vec::new();
    for key in ["*", BENCH_LOCK] {
        for (method, _) in PRICES {
            rules.push(format!(
                r#"{{method="{method}", key="{key}", nth=[999999999], action="delay", delay_ms=1}}"#
            ));
        }
    }
    rules
}

/// The price of the requests that `counting_rules` have counted so far, without the bench's lock.
fn spent_usd(store: &TestStore) -> f64 {
    let counts = store.server.as_ref().unwrap().fault_counts();
    let (all, of_the_lock) = counts.split_at(PRICES.len());
    let mut usd = 0.0;
    for (index, (_, price)) in PRICES.into_iter().enumerate() {
        let requests = all[index].matched - of_the_lock[index].matched;
        usd += requests as f64 * price / 1e6;
    }
    usd
}
