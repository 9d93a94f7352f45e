//! Benches of rows, whose counts are exact only while no consumer loses its lease.

use crate::support::harness::s3mq;
use crate::support::orders::{BENCH, ledger, with_orders};

#[test]
fn a_bench_accounts_for_each_row() {
    let subscribed = "--subscription s --consumers 2 --raw-output --subscription-type";
    let shapes = [
        "--producers 2 --group-commit --raw-output".to_owned(),
        format!("{subscribed} shared"),
        format!("{subscribed} key_shared --keys 20 --data-compression zstd"),
    ];

    for flags in shapes {
        let bench = with_orders(s3mq(&format!("{BENCH} {flags}")));

        let consumer = &bench.exits(0).result(300)["result"]["consumer"];
        bench.check(ledger(consumer) == [300, 0, 0, 0], consumer);
        bench.check(consumer["latency"]["count"] == 300, consumer);

        let raw = bench
            .files()
            .into_iter()
            .filter(|name| name.ends_with(".raw.csv"));
        let raw_rows: usize = raw.map(|name| bench.read(&name).lines().count() - 1).sum();
        assert_eq!(raw_rows, 300, "{flags}");
    }
}
