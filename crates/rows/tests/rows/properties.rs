//! Seeded properties of random rows of random schemas.

use std::cmp::Ordering;

use rand::prelude::*;
use s3mq_rows::{Stats, Value, bytes};

use super::*;

const PRIMITIVES: [&str; 14] = [
    "boolean",
    "byte",
    "short",
    "integer",
    "long",
    "float",
    "double",
    "decimal(38,9)",
    "decimal(3,3)",
    "string",
    "binary",
    "date",
    "timestamp",
    "timestamp_ntz",
];

fn random_type(rng: &mut StdRng, depth: usize) -> Json {
    match rng.random_range(0..if depth == 0 { 1 } else { 6 }) {
        3 => list(random_type(rng, depth - 1)),
        4 => map(random_type(rng, depth - 1), random_type(rng, depth - 1)),
        5 => record(["a", "\"ä\""].map(|name| (name, random_type(rng, depth - 1)))),
        _ => (*PRIMITIVES.choose(rng).unwrap()).into(),
    }
}

/// An integer of at most `bits` bits with its sign, of any magnitude.
fn integer(rng: &mut StdRng, bits: u32) -> i128 {
    let random = rng.random::<i128>();
    let kept_bits = if rng.random() {
        bits
    } else {
        rng.random_range(1..=bits)
    };
    random >> (128 - kept_bits)
}

fn random_value_or_null(rng: &mut StdRng, kind: &Json) -> Value<'static> {
    if rng.random_ratio(1, 6) {
        return Value::Null;
    }
    random_value(rng, kind)
}

fn random_value(rng: &mut StdRng, kind: &Json) -> Value<'static> {
    let special = *[0.0, -0.0, f64::NAN, f64::INFINITY, f64::NEG_INFINITY]
        .choose(rng)
        .unwrap();
    let count = rng.random_range(0..4);
    match kind.as_str().or(kind["type"].as_str()).unwrap() {
        "boolean" => Value::Boolean(rng.random()),
        "byte" => Value::Integer(integer(rng, 8)),
        "short" => Value::Integer(integer(rng, 16)),
        "integer" => Value::Integer(integer(rng, 32)),
        "long" => Value::Integer(integer(rng, 64)),
        "float" | "double" if rng.random_ratio(1, 8) => Value::Double(special),
        "float" => {
            let float = f32::from_bits(rng.random());
            Value::Float(if float.is_nan() { 0.0 } else { float })
        }
        "double" => {
            let double = f64::from_bits(rng.random());
            Value::Double(if double.is_nan() { 0.0 } else { double })
        }
        "decimal(38,9)" => Value::Number(format!("{}e-9", integer(rng, 127)).into()),
        "decimal(3,3)" => Value::Number(format!("{}e-3", integer(rng, 10)).into()),
        "string" => {
            let chars = [
                'a',
                '"',
                '\\',
                '\0',
                '\n',
                '\u{7f}',
                'é',
                '\u{D7FF}',
                '\u{FFFF}',
                '\u{20BB7}',
                char::MAX,
            ];
            let start = "a".repeat(*[0, 5, 30, 31].choose(rng).unwrap());
            Value::Text(
                start
                    .chars()
                    .chain((0..count * 2).map(|_| *chars.choose(rng).unwrap()))
                    .collect(),
            )
        }
        "binary" => Value::Bytes((0..count).map(|_| rng.random::<u8>()).collect()),
        "date" => Value::Date {
            days: integer(rng, if count == 0 { 32 } else { 20 }) as i32,
        },
        "timestamp" => Value::Timestamp {
            nanos: integer(rng, if count == 0 { 64 } else { 56 }) * 1000,
        },
        "timestamp_ntz" => Value::TimestampNtz {
            nanos: integer(rng, if count == 0 { 64 } else { 56 }) * 1000,
        },
        "array" => Value::List(
            (0..count)
                .map(|_| random_value_or_null(rng, &kind["elementType"]))
                .collect(),
        ),
        "map" => {
            let mut entries = Vec::new();
            for _ in 0..count {
                let key = random_value(rng, &kind["keyType"]);
                let value = random_value_or_null(rng, &kind["valueType"]);
                entries.push((key, value));
            }
            Value::Map(entries)
        }
        _ => {
            let mut fields = Vec::new();
            for field in kind["fields"].as_array().unwrap() {
                let name = field["name"].as_str().unwrap().to_owned();
                fields.push((name.into(), random_value_or_null(rng, &field["type"])));
            }
            Value::Struct(fields)
        }
    }
}

fn random_rows(rng: &mut StdRng, kind: &Json, count: usize) -> RecordBatch {
    let mut rows = RowBuilder::new(&schema(kind));
    while rows.len() < count {
        if let Err(error) = rows.push(&random_value(rng, kind)) {
            assert!(error.to_string().ends_with("a key twice"), "{error}");
        }
    }
    rows.finish()
}

fn random_table(seed: u64) -> (StdRng, Schema, RecordBatch) {
    let mut rng = StdRng::seed_from_u64(seed);
    let kind = record(["a", "b", "c"].map(|name| (name, random_type(&mut rng, 3))));
    let rows = random_rows(&mut rng, &kind, 12);
    (rng, schema(&kind), rows)
}

#[test]
fn what_is_printed_is_json_and_reads_back_as_the_same_rows() {
    for seed in 0..300 {
        let (_, schema, rows) = random_table(seed);
        let lines = lines(&rows);

        for line in &lines {
            assert!(!line.contains('\n'), "seed {seed}");
            assert!(serde_json::from_str::<Json>(line).is_ok(), "seed {seed}");
        }
        assert_eq!(build(&schema, &lines), rows, "seed {seed}");
    }
}

#[test]
fn a_damaged_line_is_taken_only_if_it_is_json_and_else_leaves_no_trace() {
    for seed in 0..200 {
        let (mut rng, schema, rows) = random_table(seed);
        let mut built = RowBuilder::new(&schema);

        for line in lines(&rows) {
            let rows_before = built.len();
            let mut damaged = line.clone().into_bytes();
            let at = rng.random_range(0..damaged.len());
            match rng.random_range(0..3) {
                0 => damaged.truncate(at),
                1 => drop(damaged.remove(at)),
                _ => damaged[at] = *b"\"\\{}[],:-.0eu \n\xc3".choose(&mut rng).unwrap(),
            }

            if built.push_json(&damaged).is_ok() {
                assert!(
                    serde_json::from_slice::<Json>(&damaged).is_ok(),
                    "seed {seed}"
                );
                built.truncate(rows_before);
            }
            built.push_json(line.as_bytes()).unwrap();
        }

        assert_eq!(
            built.bytes(),
            bytes(&rows, 0..rows.num_rows()),
            "seed {seed}"
        );
        assert_eq!(built.finish(), rows, "seed {seed}");
    }
}

#[test]
fn slices_are_conformed_measured_and_joined() {
    for seed in 0..200 {
        let (mut rng, schema, rows) = random_table(seed);
        let cut = rng.random_range(0..=rows.num_rows());
        let mut joined = RowBuilder::new(&schema);

        for part in [0..cut, cut..rows.num_rows()] {
            let slice = rows.slice(part.start, part.len());
            let conformed = schema.conform_file(&slice, &[]).unwrap();
            assert_eq!(lines(&conformed), lines(&slice), "seed {seed}");

            let before = joined.bytes();
            joined.append(&slice).unwrap();
            assert_eq!(joined.bytes() - before, bytes(&rows, part), "seed {seed}");
            joined = joined.clone();
        }

        assert_eq!(joined.finish(), rows, "seed {seed}");
    }
}

/// The strictest order of any reader: -0.0 is below 0.0, and NaN above all.
fn compare(a: &Value<'_>, b: &Value<'_>) -> Ordering {
    let digits = |text: &str| text.replace('.', "").parse::<i128>().unwrap();
    match (a, b) {
        (Value::Integer(a), Value::Integer(b)) => a.cmp(b),
        (Value::Float(a), Value::Float(b)) => a.total_cmp(b),
        (Value::Double(a), Value::Double(b)) => a.total_cmp(b),
        (Value::Number(a), Value::Number(b)) => digits(a).cmp(&digits(b)),
        (Value::Text(a), Value::Text(b)) => a.cmp(b),
        (Value::Date { days: a }, Value::Date { days: b }) => a.cmp(b),
        (Value::Timestamp { nanos: a }, Value::Timestamp { nanos: b })
        | (Value::TimestampNtz { nanos: a }, Value::TimestampNtz { nanos: b }) => a.cmp(b),
        _ => panic!("{a:?} and {b:?} have no order"),
    }
}

#[test]
fn no_bound_hides_a_row_of_any_batch() {
    let mut bounded = std::collections::BTreeSet::new();
    for (seed, kind) in (0..1400).zip(PRIMITIVES.into_iter().cycle()) {
        let mut rng = StdRng::seed_from_u64(seed);
        let schema = only(kind);
        let count = rng.random_range(1..6);
        let rows = random_rows(&mut rng, &record([("x", kind)]), count);
        let cut = rng.random_range(0..=count);

        let mut whole = Stats::new(&schema);
        whole.add(&rows);
        let mut in_parts = Stats::new(&schema);
        in_parts.add(&rows.slice(0, cut));
        in_parts.add(&rows.slice(cut, count - cut));

        for json in [whole.to_json(), in_parts.to_json()] {
            let sections: std::collections::HashMap<&str, &serde_json::value::RawValue> =
                serde_json::from_str(&json).unwrap();
            assert_eq!(sections["numRecords"].get(), count.to_string());
            assert_eq!(
                sections["nullCount"].get(),
                format!(r#"{{"x":{}}}"#, rows.column(0).null_count())
            );

            let Some(min) = sections.get("minValues") else {
                continue;
            };
            let bounds = build(&schema, &[min.get(), sections["maxValues"].get()]);
            let min = Value::from_array(bounds.column(0), 0);
            let max = Value::from_array(bounds.column(0), 1);
            for row in 0..count {
                let value = Value::from_array(rows.column(0), row);
                if value == Value::Null {
                    continue;
                }
                assert!(
                    compare(&min, &value).is_le(),
                    "seed {seed}: {value:?} {json}"
                );
                assert!(
                    compare(&value, &max).is_le(),
                    "seed {seed}: {value:?} {json}"
                );
            }
            bounded.insert(kind);
        }
    }

    assert_eq!(
        bounded.len(),
        PRIMITIVES.len() - ["boolean", "binary"].len()
    );
}
