//! Statistics.

use arrow_array::{Int64Array, StructArray};
use s3mq_rows::Stats;

use super::*;

fn stats(schema: &Schema, rows: &RecordBatch) -> String {
    let mut stats = Stats::new(schema);
    stats.add(rows);
    stats.to_json()
}

/// The bounds of these values, as they are spelled, with a space between them.
fn bounds(kind: &str, values: &[&str]) -> Option<String> {
    let lines: Vec<_> = values
        .iter()
        .map(|value| format!(r#"{{"x":{value}}}"#))
        .collect();
    let json = stats(&only(kind), &build(&only(kind), &lines));
    assert!(json.contains(r#""nullCount":{"x":"#));
    assert_eq!(json.contains("minValues"), json.contains("maxValues"));

    let bound = |section| {
        let (_, rest) = json.split_once(&format!(r#""{section}":{{"x":"#))?;
        let (value, _) = rest.split_once('}')?;
        Some(value)
    };
    Some(format!("{} {}", bound("minValues")?, bound("maxValues")?))
}

#[test]
fn floats_have_bounds_only_if_all_are_finite_and_zero_has_both_signs() {
    for values in [
        &["1", "NaN"][..],
        &["NaN", "1"],
        &["NaN"],
        &["1", "Infinity"],
        &["-Infinity", "1"],
    ] {
        assert_eq!(bounds("double", values), None, "{values:?}");
        assert_eq!(bounds("float", values), None, "{values:?}");
    }

    assert_eq!(bounds("double", &["-0.0"]).unwrap(), "-0.0 0.0");
    assert_eq!(bounds("double", &["0.0"]).unwrap(), "-0.0 0.0");
    assert_eq!(
        bounds("float", &["0.1", "-2"]).unwrap(),
        "-2.0 0.10000000149011612"
    );
}

#[test]
fn a_shortened_maximum_is_raised() {
    let a = |count| "a".repeat(count);
    let of = |text: String| {
        bounds("string", &[&format!("\"{text}\"")]).map(|bounds| bounds.replace('"', ""))
    };
    assert_eq!(of(a(32)).unwrap(), format!("{0} {0}", a(32)));
    assert_eq!(of(a(32) + "😀").unwrap(), format!("{} {}b", a(32), a(31)));
    assert_eq!(
        of(a(31) + "\u{D7FF}z").unwrap(),
        format!("{0}\u{D7FF} {0}\u{E000}", a(31))
    );
    assert_eq!(
        of(a(31) + "\u{10FFFF}z").unwrap(),
        format!("{}\u{10FFFF} {}b", a(31), a(30))
    );
    assert_eq!(of("\u{10FFFF}".repeat(33)), None);
}

#[test]
fn integers_and_decimals_keep_every_digit() {
    assert_eq!(
        bounds("decimal(38,18)", &["1.000000000000000001"]).unwrap(),
        "1.000000000000000001 1.000000000000000001"
    );
    assert_eq!(
        bounds("decimal(38,0)", &["1e20", "-1"]).unwrap(),
        "-1 100000000000000000000"
    );
    assert_eq!(
        bounds("long", &["9007199254740993", "null", "5"]).unwrap(),
        "5 9007199254740993"
    );
}

#[test]
fn times_are_rounded_outwards_and_far_ones_have_no_bounds() {
    let times = [
        r#""2026-01-01T00:00:00.123456Z""#,
        r#""1969-12-31T23:59:59.999999Z""#,
    ];
    assert_eq!(
        bounds("timestamp", &times).unwrap(),
        r#""1969-12-31T23:59:59.999Z" "2026-01-01T00:00:00.124Z""#
    );
    assert_eq!(
        bounds("timestamp_ntz", &[r#""9999-12-31T23:59:59.999999""#]),
        None
    );
    assert_eq!(
        bounds("date", &[r#""9999-12-31""#, r#""0001-01-01""#]).unwrap(),
        r#""0001-01-01" "9999-12-31""#
    );
    assert_eq!(
        bounds("date", &[r#""0000-12-31""#, r#""2026-01-01""#]),
        None
    );
}

#[test]
fn nulls_are_counted_by_rows_including_those_of_null_structs() {
    let table = schema(&record([
        ("s", record([("n", "long")])),
        ("l", list("long")),
        ("b", json!("boolean")),
    ]));
    let (fields, columns, _) =
        StructArray::try_from(vec![("n", array(Int64Array::from(vec![1, 99])))])
            .unwrap()
            .into_parts();
    let frame = batch([(
        "s",
        array(StructArray::new(
            fields,
            columns,
            Some(vec![true, false].into()),
        )),
    )]);
    let expected = r#"{"numRecords":2,"minValues":{"s":{"n":1}},"maxValues":{"s":{"n":1}},"nullCount":{"s":{"n":1},"b":2}}"#;
    assert_eq!(
        stats(&table, &table.conform_frame(&frame).unwrap()),
        expected
    );
}

#[test]
fn only_the_first_columns_have_statistics() {
    let fields: Vec<_> = (0..100)
        .map(|index| json!({"name": format!("c{index}"), "type": "long"}))
        .collect();
    let wide = schema(&json!({"type": "struct", "fields": fields}));

    let json = stats(&wide, &build(&wide, &[r#"{"c31":1,"c32":1}"#]));

    assert!(json.contains(r#""maxValues":{"c31":1}"#), "{json}");
    assert!(!json.contains("c32"), "{json}");
}

#[test]
fn only_chosen_columns_have_statistics() {
    let table = schema(&record([
        ("l", list("long")),
        ("s", record([("m", "long"), ("n", "long")])),
    ]));
    let mut stats = Stats::for_columns(&table, |path| path != ["s", "m"]);
    stats.add(&build(&table, &[r#"{"l":[1],"s":{"m":2,"n":3}}"#]));
    let expected = r#"{"numRecords":1,"minValues":{"s":{"n":3}},"maxValues":{"s":{"n":3}},"nullCount":{"s":{"n":0}}}"#;
    assert_eq!(stats.to_json(), expected);
}

#[test]
fn a_bound_that_no_row_has_is_marked_as_wide() {
    for (kind, tight, wide) in [
        ("string", json!("a".repeat(32)), json!("a".repeat(33))),
        (
            "timestamp",
            json!("2026-01-01T00:00:00.123Z"),
            json!("2026-01-01T00:00:00.123456Z"),
        ),
        ("double", json!(0.5), json!(0.0)),
    ] {
        let of = |value| {
            stats(
                &only(kind),
                &build(&only(kind), &[json!({ "x": value }).to_string()]),
            )
        };
        assert!(!of(tight).contains("tightBounds"), "{kind}");
        assert!(of(wide).ends_with(r#","tightBounds":false}"#), "{kind}");
    }
}
