//! Batches of data files, and partition values.

use arrow_array::*;
use arrow_buffer::OffsetBuffer;
use arrow_schema::Field;
use s3mq_rows::ColumnMapping;

use super::*;

fn reading(json: &Json, mapping: ColumnMapping, partition_columns: &[&str]) -> Schema {
    let partition_columns: Vec<_> = partition_columns
        .iter()
        .map(|name| name.to_string())
        .collect();
    Schema::for_reading(&json.to_string(), mapping, &partition_columns).unwrap()
}

fn conform(kind: impl Into<Json>, column: impl Array + 'static) -> String {
    let schema = reading(&record([("x", kind)]), ColumnMapping::None, &[]);
    schema
        .conform_file(&batch([("x", array(column))]), &[])
        .map_or_else(|error| error.to_string(), |rows| values(&rows))
}

fn one(value: i32) -> ArrayRef {
    array(Int32Array::from(vec![value]))
}

fn list_named(element: &str, items: ArrayRef) -> ListArray {
    let element = Field::new(element, items.data_type().clone(), false);
    ListArray::new(
        element.into(),
        OffsetBuffer::from_lengths([items.len()]),
        items,
        None,
    )
}

#[test]
fn fields_go_by_name_at_every_depth_and_elements_by_none() {
    let file =
        StructArray::try_from(vec![("dropped", one(9)), ("B", one(2)), ("a", one(1))]).unwrap();
    let table = list(record([
        ("a", "long"),
        ("b", "integer"),
        ("added", "string"),
    ]));
    for element in ["element", "array", "x_tuple"] {
        assert_eq!(
            conform(table.clone(), list_named(element, array(file.clone()))),
            r#"[{"a":1,"b":2,"added":null}]"#
        );
    }
    let maps = MapArray::new_from_strings(["k"].into_iter(), &file, &[0, 1]).unwrap();
    assert_eq!(
        conform(map("string", record([("b", "long")])), maps),
        r#"{"k":{"b":2}}"#
    );
}

#[test]
fn mapped_columns_go_by_id_or_physical_name() {
    let field = |name, kind: Json, id: i64| {
        let metadata = json!({"delta.columnMapping.id": id, "delta.columnMapping.physicalName": format!("col-{id}")});
        json!({"name": name, "type": kind, "nullable": true, "metadata": metadata})
    };
    let inner = json!({"type": "struct", "fields": [field("a", json!("long"), 2), field("b", json!("long"), 3)]});
    let table =
        json!({"type": "struct", "fields": [field("x", inner, 1), field("day", json!("date"), 4)]});

    let file = |has_ids: bool| {
        let column = |name: &str, id: i64, column: ArrayRef| {
            let ids = has_ids.then(|| ("PARQUET:field_id".to_owned(), id.to_string()));
            let field = Field::new(name, column.data_type().clone(), true)
                .with_metadata(arrow_schema::Metadata::from_iter(ids));
            (Arc::new(field), column)
        };
        let inner = StructArray::from(vec![
            column("col-2", 3, one(20)),
            column("col-3", 2, one(30)),
        ]);
        let columns = vec![
            column("x", 7, one(0)),
            column("col-1", 1, array(inner)),
            column("col-4", 4, one(0)),
        ];
        RecordBatch::from(StructArray::from(columns))
    };

    for (mapping, has_ids, x) in [
        (ColumnMapping::Name, true, r#"{"a":20,"b":30}"#),
        (ColumnMapping::Id, true, r#"{"a":30,"b":20}"#),
        (ColumnMapping::Id, false, r#"{"a":20,"b":30}"#),
    ] {
        let case = format!("{mapping:?}, the file has ids: {has_ids}");
        let schema = reading(&table, mapping, &["day"]);
        assert_eq!(schema.columns_in(&file(has_ids).schema()), [1], "{case}");

        let partition = [("col-4".into(), Some("2026-01-01".into()))];
        let rows = schema.conform_file(&file(has_ids), &partition).unwrap();
        let expected = format!(r#"{{"x":{x},"day":"2026-01-01"}}"#);
        assert_eq!(lines(&rows), [expected], "{case}");
    }

    let unmapped = Schema::for_reading(
        &record([("x", "long")]).to_string(),
        ColumnMapping::Name,
        &[],
    );
    let error = unmapped.unwrap_err().to_string();
    assert!(error.contains("`x` has no mapping"), "{error}");
}

#[test]
fn types_are_widened_exactly_and_overflow_is_no_null() {
    assert_eq!(
        conform("double", Float32Array::from(vec![0.1])),
        "0.10000000149011612"
    );
    assert_eq!(
        conform("decimal(12,2)", Int32Array::from(vec![i32::MIN])),
        "-2147483648.00"
    );
    let decimals = Decimal128Array::from(vec![15])
        .with_precision_and_scale(3, 1)
        .unwrap();
    assert_eq!(conform("decimal(12,4)", decimals), "1.5000");
    assert_eq!(
        conform("timestamp_ntz", Date32Array::from(vec![1])),
        r#""1970-01-02T00:00:00""#
    );

    assert_eq!(
        conform("integer", Int64Array::from(vec![1 << 40])),
        "row 0: `x`: 1099511627776 doesn't fit the type integer"
    );
}

#[test]
fn the_table_says_whether_times_have_a_zone_and_bytes_are_text() {
    let last_day = TimestampMicrosecondArray::from(vec![253_402_214_400_000_000]);
    assert_eq!(conform("timestamp", last_day), r#""9999-12-31T00:00:00Z""#);
    assert_eq!(
        conform("timestamp", TimestampNanosecondArray::from(vec![1999])),
        r#""1970-01-01T00:00:00.000001Z""#
    );
    let millis = TimestampMillisecondArray::from(vec![1]).with_timezone("UTC");
    assert_eq!(
        conform("timestamp_ntz", millis),
        r#""1970-01-01T00:00:00.001""#
    );
    assert_eq!(
        conform("string", BinaryArray::from(vec![&b"a"[..]])),
        r#""a""#
    );
    assert_eq!(conform("binary", StringArray::from(vec!["a"])), r#""YQ==""#);
}

#[test]
fn a_file_without_any_of_the_columns_has_rows_of_nulls() {
    let mut table = record([("a", "void"), ("b", "long"), ("p", "long")]);
    table["fields"][1]["nullable"] = false.into();
    let file = RecordBatch::from(StructArray::new_empty_fields(2, None));
    let rows = reading(&table, ColumnMapping::None, &["p"])
        .conform_file(&file, &[("p".into(), Some("7".into()))]);
    assert_eq!(lines(&rows.unwrap()), [r#"{"a":null,"b":null,"p":7}"#; 2]);
}

#[test]
fn partition_values_are_read_in_every_writers_spelling() {
    let read = |kind: &str, text: Option<&str>| {
        let schema = reading(&record([("x", kind)]), ColumnMapping::None, &["x"]);
        schema
            .conform_file(
                &batch([("x", one(0))]),
                &[("x".into(), text.map(Into::into))],
            )
            .map(|rows| values(&rows))
    };

    for (kind, text, expected) in [
        ("string", "", "null"),
        ("long", "", "null"),
        ("string", "a%20b", r#""a%20b""#),
        ("boolean", "true", "true"),
        ("long", "-9223372036854775808", "-9223372036854775808"),
        ("double", "1.0E10", "10000000000.0"),
        ("double", "-inf", r#""-Infinity""#),
        ("float", "NaN", r#""NaN""#),
        ("decimal(20,18)", "1E-18", "0.000000000000000001"),
        (
            "timestamp",
            "2026-01-01 12:00:00",
            r#""2026-01-01T12:00:00Z""#,
        ),
        (
            "timestamp",
            "2026-01-01T12:00:00.123456Z",
            r#""2026-01-01T12:00:00.123456Z""#,
        ),
        (
            "timestamp_ntz",
            "2026-01-01 12:00:00.5",
            r#""2026-01-01T12:00:00.500""#,
        ),
        ("binary", "\u{1}\u{2}", r#""AQI=""#),
        ("binary", r"\u0000\u00FF", r#""AP8=""#),
    ] {
        assert_eq!(read(kind, Some(text)).unwrap(), expected, "{kind} {text}");
    }

    assert_eq!(read("date", None).unwrap(), "null");
    assert_eq!(
        read("long", Some("many")).unwrap_err().to_string(),
        "`x`: many doesn't fit the type long"
    );
}
