//! Draws payload files whose records differ in their size, and in how well they compress.

use rand::prelude::*;
use serde_json::json;

use crate::generated::scenario::pick;
use crate::support::orders::fields;

/// The number of records in a file. It is a prime, so that every producer sends every record.
pub(super) const RECORDS: usize = 1_201;

/// How the records change from the start of a file to its end.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shape {
    Even,
    /// One record in ten is large.
    Mixed,
    Growing,
    /// The last quarter of the records is large.
    LargeAtTheEnd,
    /// The records keep their size, but compress less and less.
    Hardening,
}

pub(super) fn draw(random: &mut SmallRng) -> Vec<String> {
    use Shape::{Even, Growing, Hardening, LargeAtTheEnd, Mixed};
    let shape = pick(random, &[Even, Mixed, Growing, LargeAtTheEnd, Hardening]);
    records(random, shape)
}

/// Over 1 MiB of records. Each has a common prefix, which Parquet's encoding can remove, and random
/// digits.
pub(super) fn records(random: &mut SmallRng, shape: Shape) -> Vec<String> {
    println!("the records are {shape:?}");
    let mut records = Vec::new();
    for number in 0..RECORDS {
        let digits = match shape {
            Shape::Even => 300,
            Shape::Mixed if random.random_bool(0.1) => 4_000,
            Shape::LargeAtTheEnd if number >= RECORDS * 3 / 4 => 2_000,
            Shape::Mixed | Shape::LargeAtTheEnd => 100,
            Shape::Growing | Shape::Hardening => 50 + number * 3 / 4,
        };
        let prefix_bytes = match shape {
            Shape::Hardening => 1_000 - digits,
            _ => 600,
        };
        let source = &"/eu/shop/checkout".repeat(60)[..prefix_bytes];
        let body = hex_digits(random, digits);
        records.push(format!(r#"{{"source":"{source}","body":"{body}"}}"#));
    }
    records
}

/// Random digits, which a codec can shrink to half at best.
pub(super) fn hex_digits(random: &mut SmallRng, count: usize) -> String {
    let mut digits = String::new();
    while digits.len() < count {
        digits += &format!("{:032x}", random.random::<u128>());
    }
    digits.truncate(count);
    digits
}

/// The schema with which the records are rows.
pub(super) fn schema() -> String {
    fields(&[("source", json!("string")), ("body", json!("string"))]).to_string()
}
