//! Checks that the models of S3 agree with published measurements, and that the table in
//! `reference.md` is up to date.

use std::fmt::Write;

use rand::SeedableRng;
use rand::rngs::SmallRng;

use super::times::{P99_Z_SCORE, draw};
use super::{Model, Operation};

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const STANDARD: &str = "s3-standard";
const EXPRESS: &str = "s3-express";
/// The relative error that a modelled latency may have against a published latency.
const TOLERANCE: f64 = 0.2;

/// The published latencies of one kind of request, in milliseconds.
struct Published {
    model: &'static str,
    operation: Operation,
    bytes: u64,
    request: &'static str,
    sources: &'static str,
    /// The median latency from each source that reports it.
    p50: &'static [f64],
    p99: &'static [f64],
}

#[rustfmt::skip]
const REQUESTS: [Published; 12] = [
    Published { model: STANDARD, operation: Operation::Put, bytes: 4 * KIB,
        request: "PUT, 1 to 4 KiB",
        sources: "Skyrise, warp", p50: &[40.3, 28.0, 29.0], p99: &[123.0, 67.0, 81.0] },
    Published { model: STANDARD, operation: Operation::Get, bytes: 4 * KIB,
        request: "GET, 1 to 4 KiB",
        sources: "Skyrise, warp", p50: &[26.9, 24.0, 25.0], p99: &[105.0, 77.0, 98.0] },
    Published { model: STANDARD, operation: Operation::List, bytes: 0, request: "LIST of 100 keys",
        sources: "warp", p50: &[25.0], p99: &[59.0, 63.0] },
    Published { model: STANDARD, operation: Operation::Put, bytes: 500 * KIB,
        request: "PUT, 500 KiB",
        sources: "endive", p50: &[70.0], p99: &[137.0] },
    Published { model: STANDARD, operation: Operation::Put, bytes: 2 * MIB, request: "PUT, 2 MiB",
        sources: "Inkless", p50: &[], p99: &[200.0] },
    Published { model: STANDARD, operation: Operation::Put, bytes: 4 * MIB, request: "PUT, 4 MiB",
        sources: "warp, Woodpecker", p50: &[141.0, 136.0, 142.0], p99: &[254.0] },
    Published { model: STANDARD, operation: Operation::Put, bytes: 8 * MIB, request: "PUT, 8 MiB",
        sources: "Woodpecker, Inkless", p50: &[246.0, 245.0], p99: &[400.0] },
    Published { model: STANDARD, operation: Operation::Put, bytes: 16 * MIB, request: "PUT, 16 MiB",
        sources: "Woodpecker", p50: &[407.0, 523.0], p99: &[] },
    Published { model: STANDARD, operation: Operation::Get, bytes: 2 * MIB, request: "GET, 2 MiB",
        sources: "Inkless", p50: &[100.0], p99: &[] },
    Published { model: STANDARD, operation: Operation::Get, bytes: 8 * MIB, request: "GET, 8 MiB",
        sources: "Inkless", p50: &[200.0], p99: &[] },
    Published { model: EXPRESS, operation: Operation::Put, bytes: KIB,
        request: "Express PUT, 1 KiB",
        sources: "Skyrise", p50: &[7.3], p99: &[12.3] },
    Published { model: EXPRESS, operation: Operation::Get, bytes: KIB,
        request: "Express GET, 1 KiB",
        sources: "Skyrise", p50: &[4.8], p99: &[6.9] },
];

/// The latency until a write to SlateDB's log is durable, in the slowest and the fastest of six
/// runs. The model wasn't fitted to these latencies, so they are an independent check.
#[rustfmt::skip]
const LOGS: [Published; 2] = [
    Published { model: STANDARD, operation: Operation::PutConditional, bytes: 16_000,
        request: "a write to a log, 16 kB",
        sources: "SlateDB", p50: &[90.0, 92.0], p99: &[169.0, 183.0] },
    Published { model: STANDARD, operation: Operation::PutConditional, bytes: 290_000,
        request: "a write to a log, 290 kB",
        sources: "SlateDB", p50: &[114.0, 117.0], p99: &[215.0, 221.0] },
];

/// Modelled latencies, in milliseconds.
struct Percentiles {
    p50: f64,
    p99: f64,
}

impl Published {
    fn load_model(&self) -> Model {
        Model::built_in(self.model).unwrap().unwrap()
    }

    fn modelled_ms(&self, model: &Model, z_score: f64) -> f64 {
        let times = model.times(self.operation);
        (times.at_ns(z_score) + times.transfer_ns(self.bytes, z_score)) as f64 / 1e6
    }

    /// Simulates a log that is flushed with this request every 100 ms, one flush at a time. Returns
    /// the p50 and p99 of the time from a write until it is durable.
    fn modelled_log_ms(&self, model: &Model) -> Percentiles {
        const INTERVAL_MS: f64 = 100.0;
        let mut random = SmallRng::seed_from_u64(1);
        let mut latencies = Vec::new();
        let mut next_write_ms = 0.0;
        let mut durable_ms = 0.0_f64;
        for tick in 1..=5_000 {
            let sent_ms = durable_ms.max(f64::from(tick) * INTERVAL_MS);
            durable_ms = sent_ms + self.modelled_ms(model, draw(&mut random));
            while next_write_ms < sent_ms {
                latencies.push(durable_ms - next_write_ms);
                next_write_ms += 7.0;
            }
        }
        latencies.sort_by(f64::total_cmp);
        Percentiles {
            p50: latencies[latencies.len() * 50 / 100],
            p99: latencies[latencies.len() * 99 / 100],
        }
    }

    /// Checks the modelled p50 and p99, and returns the row of the documentation's table.
    fn checked_row(&self, Percentiles { p50, p99 }: Percentiles) -> String {
        let mut row = format!("| {} |", self.request);
        for (published, modelled) in [(self.p50, p50), (self.p99, p99)] {
            let least = published.iter().copied().reduce(f64::min);
            let most = published.iter().copied().reduce(f64::max);
            if let (Some(least), Some(most)) = (least, most) {
                let is_near = |ms: &f64| (modelled / ms - 1.0).abs() <= TOLERANCE;
                assert!(
                    (least..=most).contains(&modelled) || published.iter().all(is_near),
                    "{}: {modelled} ms, and not {published:?}",
                    self.request
                );
                write!(row, " {}", format_ms(least)).unwrap();
                if least < most {
                    write!(row, " to {}", format_ms(most)).unwrap();
                }
            }
            write!(row, " | {} |", format_ms(modelled)).unwrap();
        }
        format!("{row} {} |\n", self.sources)
    }
}

fn format_ms(ms: f64) -> String {
    if ms < 20.0 {
        format!("{ms:.1}")
    } else {
        format!("{ms:.0}")
    }
}

#[test]
fn the_models_meet_the_published_times_as_the_documentation_says() {
    let mut table = String::new();
    for request in &REQUESTS {
        let model = request.load_model();
        let percentiles = Percentiles {
            p50: request.modelled_ms(&model, 0.0),
            p99: request.modelled_ms(&model, P99_Z_SCORE),
        };
        table += &request.checked_row(percentiles);
    }
    for log in &LOGS {
        table += &log.checked_row(log.modelled_log_ms(&log.load_model()));
    }
    let documentation = include_str!("../../reference.md");
    assert!(
        documentation.contains(&table),
        "reference.md lacks these rows:\n{table}"
    );
}
