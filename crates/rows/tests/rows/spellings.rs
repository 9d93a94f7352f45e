//! Values and types as other programs spell them, and the settings in a column's metadata.

use arrow_array::{Float64Array, Int64Array, StringArray, StructArray, TimestampNanosecondArray};
use s3mq_rows::{ColumnMapping, Value};

use super::*;

fn declared(kind: impl Into<Json>, metadata: Json) -> Result<Schema, String> {
    let mut json = record([("x", kind)]);
    json["fields"][0]["metadata"] = metadata;
    Schema::from_json(json.to_string()).map_err(|error| error.to_string())
}

/// How a value is printed after it was read, or the error.
fn read(schema: &Schema, json: impl std::fmt::Display) -> Result<String, String> {
    let mut rows = RowBuilder::new(schema);
    rows.push_json(format!(r#"{{"x":{json}}}"#).as_bytes())
        .map_err(|error| error.to_string())?;
    Ok(values(&rows.finish()))
}

fn frame(schema: &Schema, column: impl Array + 'static) -> Result<String, String> {
    let once = schema
        .conform_frame(&batch([("x", array(column))]))
        .map_err(|error| error.to_string())?;
    assert_eq!(schema.conform_frame(&once).unwrap(), once);
    Ok(values(&once))
}

#[track_caller]
fn refused<T: std::fmt::Debug>(result: Result<T, String>, cause: &str) {
    let error = result.unwrap_err();
    assert!(error.contains(cause), "{error}");
}

#[test]
fn a_number_in_quotes_fits_as_the_number_would() {
    for kind in ["byte", "short", "integer", "long", "float", "double"].map(only) {
        for number in
            "0 -0 -7 128 4.25 2.0 1E3 9007199254740993 9223372036854775808 1e39 1e400".split(' ')
        {
            assert_eq!(
                read(&kind, json!(number)).ok(),
                read(&kind, number).ok(),
                "{number}"
            );
        }
        for text in ["", " 1", "1 ", "+1", "1.", ".5", "1,000", "0x10", "-", "1e"] {
            refused(read(&kind, json!(text)), "doesn't fit");
        }
        refused(read(&kind, json!("01067")), "identifier");
    }
    assert_eq!(
        frame(&only("long"), StringArray::from(vec!["9007199254740993"])).unwrap(),
        "9007199254740993"
    );
}

#[test]
fn times_and_dates_fit_in_spellings_with_one_meaning() {
    let instants = [
        "2026-03-14 09:30:00 UTC",
        "2026-03-14T09:30:00.000000000 gmt",
        "2026-03-14T10:30+01:00[Europe/Paris]",
        "2026-03-14T09:30:00Z[UTC]",
        "2026-03-14 04:00:00.0000000 -05:30",
        "2026-03-14 10:30:00 +0100 CET",
        "2026-03-14 06:30:00 -0300 -03",
        "2026/03/14 10:30:00 UTC+01:00",
        "20260314T093000Z",
        "Sat, 14 Mar 2026 09:30:00 GMT",
        "Sat Mar 14 09:30:00 +0000 2026",
        "Sat Mar 14 10:30:00 2026 +0100",
        "Sat Mar 14 2026 10:30:00 GMT+0100 (Central European Standard Time)",
        "14/Mar/2026:02:30:00 -0700",
        "March 14, 2026 at 12:30:00\u{202f}PM GMT+3",
        "Mar 14, 2026, 12:30 AM -09",
    ];
    let dates = [
        "2026/03/14",
        "2026.3.14",
        "20260314",
        "2026-Mar-14",
        "14-MAR-2026",
        "Saturday, March 14th, 2026",
    ];

    for (kind, texts, expected) in [
        ("timestamp", &instants[..], "2026-03-14T09:30:00Z"),
        ("date", &dates, "2026-03-14"),
        (
            "timestamp_ntz",
            &["Sep 4, 2026 9:30:00 PM", "Fri Sep  4 21:30:00 2026"],
            "2026-09-04T21:30:00",
        ),
    ] {
        for text in texts {
            let outcome = read(&only(kind), json!(text));
            assert_eq!(outcome, Ok(json!(expected).to_string()), "{text}");
        }
    }

    for text in &instants {
        refused(read(&only("timestamp_ntz"), json!(text)), "without a zone");
    }
}

#[test]
fn other_times_are_refused_with_the_cause() {
    let ambiguous = [
        "03/04/2026",
        "14 Mar 26",
        "2026-03-14 09:30 +0100 PM",
        "0044-03-15 09:30:00+00 BC",
        "2026-03-14 09:30 UTC +01",
        "2026-03-14T09:30Z[UTC",
        "2026-03-14 09:30 UTC (+01:00)",
        "2026-03-14 09:30:00Z+01",
        "2026-03-14T09:30:00Z[disk full]",
        "2026-03-14 09:30:00 +0100 ERROR",
        "3.4.26 09:30Z",
        "2026-03-14 09:30:00 CST",
        "Sat Mar 14 09:30:00 IST 2026",
        "2026-10-25T02:30[Europe/Paris]",
    ];
    let wrong = [
        "Sun, 14 Mar 2026 09:30:00 GMT",
        "2026/02/29",
        "2026/14/03",
        "14 Ma 2026",
        "Mar 2026",
        "2026/03/14 13:30 PM UTC",
        "2026-03-14 09:30:60 UTC",
        "2026-03-14 09:30 +130",
    ];

    for kind in ["date", "timestamp", "timestamp_ntz"].map(only) {
        for text in &ambiguous {
            refused(read(&kind, json!(text)), "ambiguous");
        }
        for text in &wrong {
            refused(read(&kind, json!(text)), "which takes");
        }
        refused(read(&kind, 1_767_225_600), "s3mq.epoch");
    }
}

#[test]
fn numbers_are_times_in_the_declared_unit() {
    for (unit, number) in [
        ("seconds", "1767225600.25"),
        ("milliseconds", "1.76722560025e12"),
        ("microseconds", "1767225600250000"),
        ("nanoseconds", r#""1767225600250000000""#),
        ("seconds", r#""2026-01-01T00:00:00.25Z""#),
    ] {
        let schema = declared(
            map("string", list("timestamp")),
            json!({"s3mq.epoch": unit}),
        )
        .unwrap();
        assert_eq!(
            read(&schema, format!(r#"{{"a":[{number}]}}"#)).unwrap(),
            r#"{"a":["2026-01-01T00:00:00.250Z"]}"#,
            "{number} {unit}"
        );
    }

    let seconds = |kind| declared(kind, json!({"s3mq.epoch": "seconds"})).unwrap();
    assert_eq!(
        frame(&seconds("timestamp_ntz"), Int64Array::from(vec![-1])).unwrap(),
        r#""1969-12-31T23:59:59""#
    );
    assert_eq!(read(&seconds("date"), 86_400).unwrap(), r#""1970-01-02""#);
    refused(read(&seconds("date"), 86_401), "midnight");
    for number in ["1773480600123", "1e99", "NaN"] {
        refused(read(&seconds("timestamp"), number), "outside the years");
    }
}

#[test]
fn finer_digits_are_cut_off_only_if_the_column_says_so() {
    let outcomes = |truncates: bool| {
        let schema = declared(
            "timestamp",
            json!({"s3mq.epoch": "seconds", "s3mq.truncate": truncates}),
        )
        .unwrap();
        [
            read(&schema, json!("1969-12-31T23:59:59.9999999Z")),
            read(&schema, json!("1969-12-31 23:59:59.999999000001 UTC")),
            read(&schema, "-0.0000001"),
            read(
                &schema,
                "-0.00000099999999999999999999999999999999999999999999999",
            ),
            read(&schema, "-1e-99"),
            frame(&schema, Float64Array::from(vec![-1e-7])),
            frame(
                &schema,
                TimestampNanosecondArray::from(vec![-1]).with_timezone("UTC"),
            ),
        ]
    };

    assert_eq!(
        outcomes(true).map(Result::unwrap),
        [r#""1969-12-31T23:59:59.999999Z""#; 7]
    );
    for outcome in outcomes(false) {
        refused(outcome, r#""s3mq.truncate": true"#);
    }
}

#[test]
fn a_column_of_json_keeps_any_value() {
    let schema = declared("string", json!({"s3mq.json": true})).unwrap();
    let deep = "[".repeat(50_000) + &"]".repeat(50_000);
    for same in [
        "1",
        r#""1""#,
        "true",
        "1.50e999",
        r#"{"b":[{},[],null],"a":-0,"a":"\""}"#,
        &deep,
    ] {
        assert_eq!(read(&schema, same).unwrap(), json!(same).to_string());
    }
    assert_eq!(
        read(&schema, r#"[ NaN , { "\u00e4" : [ ] } ]"#).unwrap(),
        json!(r#"["NaN",{"ä":[]}]"#).to_string()
    );
    assert_eq!(read(&schema, "null").unwrap(), "null");

    for broken in [
        "[1,]",
        "[1 2]",
        "[}",
        "{1:2}",
        r#"{"a"}"#,
        r#"{"a":1,}"#,
        "[[1]",
        "[01]",
    ] {
        refused(read(&schema, broken), "invalid JSON");
    }

    assert_eq!(
        frame(&schema, StringArray::from(vec![Some("[1]"), None])).unwrap(),
        r#""[1]" null"#
    );
    refused(frame(&schema, StringArray::from(vec!["a"])), "is not JSON");

    let structs = |value: Option<i64>| {
        StructArray::from(batch([("a", array(Int64Array::from(vec![value])))]))
    };
    assert_eq!(frame(&schema, structs(Some(1))).unwrap(), r#""{\"a\":1}""#);
    refused(frame(&schema, structs(None)), "missing key");

    for part in [
        Value::Unsupported("a set".into()),
        Value::Number("NaN".into()),
        Value::Bytes(b"1".into()),
    ] {
        let row = Value::Struct(vec![("x".into(), Value::List(vec![part]))]);
        refused(
            RowBuilder::new(&schema)
                .push(&row)
                .map_err(|error| error.to_string()),
            "no form in JSON",
        );
    }
}

#[test]
fn data_files_are_read_without_settings_and_other_spellings() {
    let file = |text| batch([("x", array(StringArray::from(vec![text])))]);
    let schema = declared("string", json!({"s3mq.json": true})).unwrap();
    assert_eq!(
        values(&schema.conform_file(&file("{"), &[]).unwrap()),
        r#""{""#
    );
    assert!(only("long").conform_file(&file("1"), &[]).is_err());
    assert!(
        Schema::for_reading(
            &schema.to_json().replace(".json", ".later"),
            ColumnMapping::None,
            &[]
        )
        .is_ok()
    );
}

#[test]
fn a_setting_is_never_ignored() {
    refused(
        declared("long", json!({"s3mq.epoch": "seconds"})),
        "must be timestamp",
    );
    refused(
        declared(record([("a", "string")]), json!({"s3mq.json": true})),
        "must be string",
    );
    refused(
        declared("timestamp", json!({"s3mq.epoch": "days"})),
        "write seconds",
    );
    refused(
        declared("string", json!({"s3mq.jsn": true})),
        "unknown setting s3mq.jsn",
    );

    let table = declared("date", json!({"s3mq.epoch": "seconds"})).unwrap();
    let given = declared("date", json!({"s3mq.epoch": "milliseconds"})).unwrap();
    refused(
        table
            .check_settings(&given)
            .map_err(|error| error.to_string()),
        "`x` lacks your schema's s3mq.epoch",
    );
    assert_eq!(table.check_settings(&table), Ok(()));
    assert_eq!(table.check_settings(&only("date")), Ok(()));

    let field = table
        .arrow()
        .field(0)
        .clone()
        .with_metadata([("s3mq.epoch", "seconds")]);
    assert_eq!(
        Schema::from_arrow(&arrow_schema::Schema::new(vec![field])),
        Ok(table)
    );
}

#[test]
fn types_may_have_the_names_of_spark_sql() {
    for (given, own) in [
        ("STRING", "string"),
        ("BigInt", "long"),
        ("int", "integer"),
        ("smallint", "short"),
        ("tinyint", "byte"),
        ("real", "float"),
        ("timestamp_ltz", "timestamp"),
        ("NUMERIC (5, 2)", "decimal(5,2)"),
        ("dec(5)", "decimal(5,0)"),
        ("decimal", "decimal(10,0)"),
    ] {
        let file = record([("x", list(given))])
            .to_string()
            .replace("struct", "Struct")
            .replace("array", "ARRAY");
        assert_eq!(
            Schema::from_json(file).unwrap().to_json(),
            record([("x", list(own))]).to_string()
        );
    }
}

#[test]
fn other_languages_of_schemas_are_refused_by_name() {
    let avro =
        json!({"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]});
    for (json, name) in [
        (json!({"id": 1, "schema": avro.to_string()}), "Avro"),
        (json!([avro]), "Avro"),
        (avro, "Avro"),
        (
            json!({"type": "object", "properties": {"id": {"type": "integer"}}}),
            "JSON Schema",
        ),
    ] {
        refused(
            Schema::from_json(json.to_string()).map_err(|error| error.to_string()),
            name,
        );
    }
}

#[test]
fn a_refused_time_is_told_its_own_remedy() {
    refused(read(&only("date"), 20_260_314), "in quotes");
    assert_eq!(
        read(&only("date"), json!("20260314")).unwrap(),
        r#""2026-03-14""#
    );
    refused(read(&only("date"), 20_261_399), "s3mq.epoch");
    refused(
        read(&only("timestamp"), json!("2026-03-14 09:30:00")),
        "it has no zone",
    );
}
