//! Rows from JSON lines and from values, and back.

use std::panic::{RefUnwindSafe, UnwindSafe};

use arrow_array::cast::AsArray;
use arrow_array::types::{Date32Type, TimestampMicrosecondType};
use arrow_array::{Date32Array, TimestampMicrosecondArray};
use s3mq_rows::{Value, keys};

use super::*;

/// How a value is printed after it was read, or the error.
fn read(kind: impl Into<Json>, value: &str) -> Result<String, String> {
    let mut rows = RowBuilder::new(&only(kind));
    rows.push_json(format!(r#"{{"x":{value}}}"#).as_bytes())
        .map_err(|error| error.to_string())?;
    Ok(values(&rows.finish()))
}

fn push(kind: impl Into<Json>, value: Value<'_>) -> Option<String> {
    let mut rows = RowBuilder::new(&only(kind));
    rows.push(&Value::Map(vec![(Value::Text("x".into()), value)]))
        .ok()?;
    Some(values(&rows.finish()))
}

#[track_caller]
fn check(kind: impl Into<Json> + Clone, read_as: &[(&str, &str)], refused: &[&str]) {
    for (value, expected) in read_as {
        assert_eq!(
            read(kind.clone(), value).as_deref(),
            Ok(*expected),
            "{value}"
        );
        assert_eq!(read(kind.clone(), expected).as_deref(), Ok(*expected));
    }

    for value in refused {
        let error = read(kind.clone(), value).expect_err(value);
        assert!(error.starts_with("`x"), "{error}");
        assert!(!error.contains('\n'), "{error}");
    }
}

#[test]
fn escapes_are_decoded_and_half_characters_refused() {
    let read_as = [
        (r#""\ud842\udfb7""#, "\"\u{20BB7}\""),
        (
            r#""long enough for a word\u00e4\/\b\f\n\r\t\"\\\u0000 é""#,
            r#""long enough for a wordä/\b\f\n\r\t\"\\\u0000 é""#,
        ),
    ];
    let refused = [
        r#""\ud842""#,
        r#""\udfb7""#,
        r#""\ud842\u0041""#,
        r#""\u+041""#,
        r#""\u00é""#,
        r#""\x""#,
        "\"a\tb\"",
        "1",
    ];
    check("string", &read_as, &refused);
}

#[test]
fn integers_are_exact_or_refused() {
    let read_as = [
        ("9007199254740993.0", "9007199254740993"),
        ("-9223372036854775808", "-9223372036854775808"),
        ("9223372036854775807", "9223372036854775807"),
        ("1.5e3", "1500"),
        ("1200E-2", "12"),
        ("-0", "0"),
        ("0e999", "0"),
        ("1.000000000000000000000000000000000000000000000000", "1"),
    ];
    let refused = [
        "1.9",
        "9223372036854775808",
        "18446744073709551617",
        "1e40",
        "1e-1",
        "1e9999999999",
        "\"01\"",
        "true",
        "NaN",
    ];
    check("long", &read_as, &refused);

    check("byte", &[("-128", "-128")], &["128"]);
    check("short", &[("32767", "32767")], &["-32769"]);
    check("integer", &[("2147483647", "2147483647")], &["2147483648"]);
    check("boolean", &[("false", "false")], &["0", "\"true\""]);
}

#[test]
fn floats_lose_only_their_last_digit() {
    let special = [
        ("NaN", "\"NaN\""),
        ("Infinity", "\"Infinity\""),
        ("-Infinity", "\"-Infinity\""),
        ("-0", "-0.0"),
    ];
    check("float", &special, &["1e39", "1e-50", "\"1,5\""]);
    check("double", &special, &["1e309", "1e-400", "\"nan\""]);
    // By way of a double, the second would be 1.0.
    check(
        "float",
        &[
            ("0.1", "0.1"),
            ("1.00000005960464477539062500001", "1.0000001"),
        ],
        &[],
    );
    check(
        "double",
        &[("3", "3.0"), ("5e-324", "5e-324"), ("0.0e-400", "0.0")],
        &[],
    );
}

#[test]
fn decimals_keep_every_digit() {
    let read_as = [
        ("1.230", "1.23"),
        ("\"-0.05\"", "-0.05"),
        ("7", "7.00"),
        ("99999999.99", "99999999.99"),
        ("1e-2", "0.01"),
    ];
    check(
        "decimal(10,2)",
        &read_as,
        &["1.239", "100000000", "\"\"", "\"1.2.3\"", "\".\"", "NaN"],
    );
    let nines = "9".repeat(38);
    check(
        "decimal(38,0)",
        &[(&nines, &nines)],
        &["1e38", &"9".repeat(60)],
    );
    check(
        "decimal(38,38)",
        &[(&format!("-0.{nines}"), &format!("-0.{nines}"))],
        &["1", "2"],
    );
}

#[test]
fn times_never_shift() {
    let read_as = [
        (
            r#""2026-01-01T12:00:00+02:00""#,
            r#""2026-01-01T10:00:00Z""#,
        ),
        (r#""2026-01-01 12:00-0530""#, r#""2026-01-01T17:30:00Z""#),
        (
            r#""1969-12-31t23:59:59.999999000000z""#,
            r#""1969-12-31T23:59:59.999999Z""#,
        ),
        (
            r#""1900-01-01T00:00:00.5+00:19:32""#,
            r#""1899-12-31T23:40:28.500Z""#,
        ),
    ];
    let refused = [
        r#""2026-01-01T12:00:00""#,
        r#""2026-01-01""#,
        r#""2026-01-01T12:00:00.1234567Z""#,
        r#""2026-01-01T12:00:00.0000000001Z""#,
        r#""2016-12-31T23:59:60Z""#,
        r#""2026-01-01T24:00:00Z""#,
        r#""2026-01-01T12:00:00Zulu""#,
        r#""+300000-01-01T00:00:00Z""#,
        "1767225600",
    ];
    check("timestamp", &read_as, &refused);

    let read_as = [(
        r#""2026-01-01 12:00:00.000001""#,
        r#""2026-01-01T12:00:00.000001""#,
    )];
    let refused = [
        r#""2026-01-01T12:00:00+02:00""#,
        r#""2026-01-01T12:00:00Z""#,
        "1767225600",
    ];
    check("timestamp_ntz", &read_as, &refused);

    let read_as = [
        (r#""2000-02-29""#, r#""2000-02-29""#),
        (r#""2026-01-01T00:00:00""#, r#""2026-01-01""#),
    ];
    let refused = [
        r#""2026-01-01T23:00:00-05:00""#,
        r#""2026-01-01T00:00:01""#,
        r#""2100-02-29""#,
        r#""2026-00-10""#,
        r#""2026-04-31""#,
        r#""26-01-01""#,
        "20454",
    ];
    check("date", &read_as, &refused);
}

#[test]
fn times_count_from_1970_to_the_ends_of_their_types() {
    let days = [0, 20_454, -719_162, 2_932_897, i32::MIN, i32::MAX];
    let dates = lines(&batch([("x", array(Date32Array::from(days.to_vec())))]));
    let spelled = [
        "1970-01-01",
        "2026-01-01",
        "0001-01-01",
        "+10000-01-01",
        "-5877641-06-23",
        "+5881580-07-11",
    ];
    assert_eq!(dates, spelled.map(|date| format!(r#"{{"x":"{date}"}}"#)));
    let read = build(&only("date"), &dates);
    assert_eq!(read.column(0).as_primitive::<Date32Type>().values(), &days);

    let micros = [1_767_225_600_000_001, i64::MIN, i64::MAX];
    let column = TimestampMicrosecondArray::from(micros.to_vec()).with_timezone("UTC");
    let times = lines(&batch([("x", array(column))]));
    let spelled = [
        "2026-01-01T00:00:00.000001",
        "-290308-12-21T19:59:05.224192",
        "+294247-01-10T04:00:54.775807",
    ];
    assert_eq!(times, spelled.map(|time| format!(r#"{{"x":"{time}Z"}}"#)));
    let read = build(&only("timestamp"), &times);
    assert_eq!(
        read.column(0)
            .as_primitive::<TimestampMicrosecondType>()
            .values(),
        &micros
    );
}

#[test]
fn bytes_are_base64() {
    check(
        "binary",
        &[(r#""AP8""#, r#""AP8=""#), (r#""""#, r#""""#)],
        &[r#""no base64""#, "[0]"],
    );
    assert_eq!(
        build(&only("binary"), &[r#"{"x":"AP8="}"#])
            .column(0)
            .as_binary::<i32>()
            .value(0),
        [0, 255]
    );
}

#[test]
fn maps_have_any_keys_but_each_once() {
    let read_as = [
        (r#"{"k":null}"#, r#"{"k":null}"#),
        (r#"[["a",1],["b",2]]"#, r#"{"a":1,"b":2}"#),
        ("[]", "{}"),
    ];
    let refused = [
        r#"{"a":1,"\u0061":2}"#,
        "[[null,1]]",
        r#"[["a"]]"#,
        r#"[["a",1,2]]"#,
        "[1]",
    ];
    check(map("string", "long"), &read_as, &refused);

    check(
        map("long", "long"),
        &[("[[-1,2]]", r#"{"-1":2}"#)],
        &[r#"{"1":1,"2":1,"1.0":2}"#, r#"{"a":1}"#],
    );
    check(
        map("double", "long"),
        &[("[[NaN,1],[-Infinity,2]]", r#"{"NaN":1,"-Infinity":2}"#)],
        &["[[0,1],[-0,2]]"],
    );
    check(
        map("boolean", "long"),
        &[("[[true,1]]", r#"{"true":1}"#)],
        &[r#"{"yes":1}"#],
    );

    let pairs = r#"[[["a","b"],1],[["ab"],2],[[null],3],[[""],4]]"#;
    check(
        map(list("string"), "long"),
        &[(pairs, pairs)],
        &[r#"[[["a"],1],[["a"],2]]"#, r#"{"a":1}"#],
    );

    let many: String = (0..40).map(|key| format!(r#""{key}":1,"#)).collect();
    assert!(read(map("string", "long"), &format!(r#"{{{many}"40":1}}"#)).is_ok());
    assert_eq!(
        read(map("string", "long"), &format!(r#"{{{many}"7":1}}"#)).unwrap_err(),
        "`x`: the map has a key twice"
    );
}

fn orders() -> Schema {
    let mut orders = record([
        ("id", json!("long")),
        (
            "items",
            list(record([("price", "decimal(10,2)"), ("name", "string")])),
        ),
    ]);
    orders["fields"][0]["nullable"] = false.into();
    schema(&orders)
}

#[test]
fn a_bad_line_is_refused_by_its_field_and_harms_no_other() {
    let mut rows = RowBuilder::new(&orders());
    rows.push_json(b"\xef\xbb\xbf { \"items\" : [ {\"name\":\"a\"} , null ], \"id\" : 1 }\r\n")
        .unwrap();
    let size = rows.bytes();

    let deep = format!(r#"{{"id":1,"items":{}"#, "[".repeat(100_000));
    for (line, error) in [
        (
            &br#"{"id":2,"items":[{"name":"b"},{"price":1.239}]}"#[..],
            "`items[1].price`: 1.239 doesn't fit the type decimal(10,2)",
        ),
        (
            br#"{"id":2,"ID\n":3}"#,
            r"`ID\n`: the schema has no such field",
        ),
        (br#"{"id":2,"id":3}"#, "`id`: the field is there twice"),
        (br#"{"items":[]}"#, "`id`: it is missing, but not nullable"),
        (br#"{"id":null}"#, "`id`: it is null, but not nullable"),
        (
            br#"{"id":2}{"id":3}"#,
            "invalid JSON: expected the end of the line at byte 9",
        ),
        (
            br#"{"id":2,}"#,
            "invalid JSON: expected a name in double quotes at byte 9",
        ),
        (
            br#"{"id":02}"#,
            "invalid JSON: expected `,` or `}` at byte 8",
        ),
        (
            br#"{"id":2.}"#,
            "`id`: invalid JSON: expected a digit at byte 9",
        ),
        (
            br#"{"id":2,"items":[{"name":"b"#,
            "`items[0].name`: invalid JSON: expected a closing quote, but the line ends",
        ),
        (b"{\"id\":\xff}", "invalid UTF-8 at byte 7"),
        (b"null", "invalid JSON: expected an object at byte 1"),
        (b"", "invalid JSON: expected an object, but the line ends"),
        (
            deep.as_bytes(),
            "`items[0]`: a list doesn't fit the type struct",
        ),
    ] {
        assert_eq!(rows.push_json(line).unwrap_err().to_string(), error);
        assert_eq!(rows.len(), 1, "{error}");
        assert_eq!(rows.bytes(), size, "{error}");
    }

    rows.push_json(br#"{"id":4}"#).unwrap();
    let expected = [
        r#"{"id":1,"items":[{"price":null,"name":"a"},null]}"#,
        r#"{"id":4,"items":null}"#,
    ];
    assert_eq!(lines(&rows.finish()), expected);
    assert_eq!(rows.len(), 0);
    assert_eq!(rows.bytes(), 0);
}

#[test]
fn an_error_quotes_only_the_start_of_a_long_value() {
    assert!(
        read("long", &format!("\"{}\"", "ä".repeat(10_000)))
            .unwrap_err()
            .chars()
            .count()
            < 150
    );
}

#[test]
fn a_callers_values_follow_the_same_rules() {
    assert_eq!(push("long", Value::Double(2.0)).unwrap(), "2");
    assert_eq!(
        push("long", Value::Double(2f64.powi(62))).unwrap(),
        "4611686018427387904"
    );
    assert_eq!(
        push("decimal(10,2)", Value::Double(19.99)).unwrap(),
        "19.99"
    );
    assert_eq!(
        push("decimal(38,0)", Value::Float(1e30)).unwrap(),
        format!("1{}", "0".repeat(30))
    );
    assert_eq!(push("float", Value::Double(0.1)).unwrap(), "0.1");
    assert_eq!(push("string", Value::Bytes(b"a".into())).unwrap(), r#""a""#);

    for (kind, value) in [
        ("long", Value::Double(1.9)),
        ("long", Value::Double(f64::NAN)),
        ("long", Value::Boolean(true)),
        ("decimal(10,2)", Value::Double(0.1 + 0.2)),
        ("float", Value::Double(1e39)),
        ("string", Value::Bytes(b"\xff".into())),
        ("string", Value::Unsupported("a set".into())),
        // Outside JSON, a text is never meant as base64.
        ("binary", Value::Text("abcd".into())),
        ("timestamp", Value::Timestamp { nanos: 1 }),
        ("timestamp", Value::TimestampNtz { nanos: 0 }),
        ("date", Value::Timestamp { nanos: 0 }),
    ] {
        assert_eq!(push(kind, value.clone()), None, "{kind} {value:?}");
    }

    let mut rows = RowBuilder::new(&only("long"));
    let unknown_field = Value::Struct(vec![("y".into(), Value::Null)]);
    assert_eq!(rows.push(&unknown_field).unwrap_err().field(), "y");
    assert!(rows.push(&Value::Null).is_err());
    assert!(rows.push(&Value::Integer(1)).is_err());
    assert!(rows.is_empty());
}

#[test]
fn the_text_of_keys_never_changes() {
    for (kind, value, key) in [
        ("string", r#""\"a\"""#, "\"a\""),
        ("long", "-7", "-7"),
        ("boolean", "true", "true"),
        ("double", "1", "1.0"),
        ("double", "1e21", "1e+21"),
        ("float", "0.1", "0.1"),
        ("decimal(5,2)", "1.5", "1.50"),
        ("binary", r#""AP8=""#, "AP8="),
        ("date", r#""2026-01-31""#, "2026-01-31"),
        (
            "timestamp",
            r#""2026-01-31T13:00:00.25+01""#,
            "2026-01-31T12:00:00.250Z",
        ),
    ] {
        let rows = build(
            &only(kind),
            &[format!(r#"{{"x":{value}}}"#), "{}".to_owned()],
        );

        assert_eq!(
            keys(rows.column(0)).iter().collect::<Vec<_>>(),
            [Some(key), None],
            "{kind} {value}"
        );
    }
}

#[test]
fn a_builder_can_be_a_field_of_a_released_type() {
    fn has_auto_traits<T: Clone + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>(_: &T) {}
    has_auto_traits(&RowBuilder::new(&orders()));
}
