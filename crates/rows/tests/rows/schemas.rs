//! Schemas from Delta's JSON and from Arrow.

use std::assert_matches;

use arrow_schema::{DataType, Field, TimeUnit};
use s3mq_rows::{ColumnMapping, MAX_DEPTH};

use super::*;

fn refusal(json: &Json) -> String {
    Schema::from_json(json.to_string()).unwrap_err().to_string()
}

fn from_arrow(data_type: DataType) -> Result<Schema, String> {
    let schema = arrow_schema::Schema::new(vec![Field::new("x", data_type, true)]);
    Schema::from_arrow(&schema).map_err(|error| error.to_string())
}

#[test]
fn a_file_is_read_as_people_save_it_and_written_back() {
    let mut json = record([
        ("a", json!("decimal(10,2)")),
        ("b", map("date", list(record([("c", "timestamp_ntz")])))),
    ]);
    json["fields"][0] = json!({"name": "a", "type": "decimal(10,2)", "nullable": false, "metadata": {"comment": "net"}});
    let mut saved = json.clone();
    saved["fields"][0]["metadata"]["delta.columnMapping.id"] = 1.into();

    let read = Schema::from_json(format!("\u{feff}{saved:#}\n\n").replace('\n', "\r\n")).unwrap();

    assert_eq!(serde_json::from_str::<Json>(&read.to_json()).unwrap(), json);
    assert_eq!(
        Schema::from_arrow(read.arrow()).unwrap().arrow(),
        read.arrow()
    );
    assert!(read.has_timestamp_ntz());
    assert!(!only("timestamp").has_timestamp_ntz());
}

#[test]
fn what_is_no_schema_is_refused_with_an_example() {
    for json in [
        json!([]),
        json!({"id": "long"}),
        json!({"type": "struct", "fields": []}),
    ] {
        assert!(refusal(&json).contains(r#"{"type":"struct","fields":[{"name""#));
    }
    assert!(
        Schema::from_json(b"\xff\xfe{\0")
            .unwrap_err()
            .to_string()
            .contains("UTF-8")
    );
}

#[test]
fn what_cannot_be_written_is_refused_by_name_at_any_depth() {
    for kind in [
        "void",
        "variant",
        "decimal(39,0)",
        "decimal(2,3)",
        "varchar(9)",
    ] {
        let expected = format!(
            "the column `a.element.b` has the type `{kind}`, which s3mq doesn't support; use one such as string, long, integer, double or timestamp"
        );
        assert_eq!(
            refusal(&record([("a", list(record([("b", kind)])))])),
            expected
        );
    }

    for key in [
        "delta.invariants",
        "delta.generationExpression",
        "delta.identity.start",
        "__CHAR_VARCHAR_TYPE_STRING",
    ] {
        let mut inner = record([("b", "string")]);
        inner["fields"][0]["metadata"][key] = "...".into();
        let json = record([("a", inner)]);
        let error = refusal(&json);
        assert!(error.starts_with("the column `a.b` has "), "{key}: {error}");
        assert!(error.contains(key), "{key}: {error}");
        assert!(Schema::for_reading(&json.to_string(), ColumnMapping::None, &[]).is_ok());
    }

    assert!(refusal(&record([("a", "long"), ("A", "long")])).contains("`A` is there twice"));
    assert!(
        refusal(&record([("a", record::<Json>([]))])).contains("`a` is a struct without fields")
    );
    assert!(refusal(&record([("a", "long"), ("", "long")])).contains("`#2` has no name"));
}

#[test]
fn a_new_table_has_no_bytes_in_data_and_no_name_that_spark_refuses() {
    let check = |json| {
        schema(&json)
            .check_new_table()
            .map_err(|error| error.to_string())
    };

    let struct_in_data = record([("data", record([("data", "string")]))]);
    assert_eq!(check(struct_in_data), Ok(()));

    let error = check(record([("Data", "string")])).unwrap_err();
    assert!(error.contains("`Data`"), "{error}");

    let error = check(record([("a", record([("b c", "long")]))])).unwrap_err();
    assert!(error.contains("`a.b c` has ' '"), "{error}");

    let allowed_names = record([
        ("key", record([("data", "long")])),
        ("größe.cm", json!("long")),
    ]);
    assert_eq!(check(allowed_names), Ok(()));
}

#[test]
fn a_key_is_a_column_that_is_not_nested() {
    let schema = schema(&record([("a", list("long")), ("b", json!("long"))]));
    assert_eq!(schema.check_key("b"), Ok(1));
    assert!(schema.check_key("a").is_err());
    assert!(schema.check_key("c").is_err());
}

#[test]
fn nesting_ends_at_the_stated_depth() {
    let json = |depth| {
        record([(
            "x",
            (0..depth).fold(json!("long"), |inner, _| record([("x", inner)])),
        )])
    };
    let arrow =
        |depth| (0..depth).fold(DataType::Int64, |inner, _| DataType::new_list(inner, true));
    let line = format!(
        "{}1{}",
        r#"{"x":"#.repeat(MAX_DEPTH + 1),
        "}".repeat(MAX_DEPTH + 1)
    );
    assert_eq!(lines(&build(&schema(&json(MAX_DEPTH)), &[&line])), [line]);
    assert!(from_arrow(arrow(MAX_DEPTH)).is_ok());
    assert!(refusal(&json(MAX_DEPTH + 1)).contains("more than 24 levels"));
    assert!(
        from_arrow(arrow(MAX_DEPTH + 1))
            .unwrap_err()
            .contains("more than 24 levels")
    );
    assert!(Schema::from_json("[".repeat(100_000)).is_err());
}

#[test]
fn types_that_delta_lacks_are_mapped_or_refused() {
    use DataType::*;
    for (arrow, delta) in [
        (UInt8, json!("short")),
        (UInt32, json!("long")),
        (UInt64, json!("long")),
        (Float16, json!("float")),
        (Decimal256(50, 2), json!("decimal(38,2)")),
        (Decimal128(3, -2), json!("decimal(5,0)")),
        (Dictionary(Int8.into(), Utf8View.into()), json!("string")),
        (FixedSizeBinary(16), json!("binary")),
        (Date64, json!("date")),
        (
            Timestamp(TimeUnit::Nanosecond, Some("Europe/Warsaw".into())),
            json!("timestamp"),
        ),
        (Timestamp(TimeUnit::Second, None), json!("timestamp_ntz")),
        (DataType::new_large_list(LargeUtf8, true), list("string")),
    ] {
        assert_eq!(from_arrow(arrow), Ok(only(delta)));
    }

    for arrow in [
        Null,
        DataType::new_list(Null, true),
        Duration(TimeUnit::Second),
        Time64(TimeUnit::Microsecond),
    ] {
        let error = from_arrow(arrow).unwrap_err();
        assert!(error.starts_with("the column `x"), "{error}");
        assert!(error.contains("which Delta lacks"), "{error}");
    }

    let indexed = vec![
        Field::new("x", Int64, true),
        Field::new("__index_level_0__", Int64, true),
    ];
    assert_eq!(
        Schema::from_arrow(&arrow_schema::Schema::new(indexed)),
        Ok(only("long"))
    );
}

#[test]
fn not_null_is_warned_of_only_where_spark_cannot_cope_with_it() {
    let required = |kind: Json| json!({"type": "struct", "fields": [{"name": "n", "type": kind, "nullable": false}]});
    let item = || required(json!("long"));
    for (kind, start) in [
        (item(), "`x.n` is NOT NULL within a nullable struct"),
        (list(item()), "`x.element.n` is NOT NULL within an array"),
        (
            map("string", record([("inner", item())])),
            "`x.value.inner.n` is NOT NULL within an array or a map",
        ),
    ] {
        let warnings = only(kind).warnings();
        assert_matches!(&warnings[..], [warning] if warning.starts_with(start));
    }

    let no_nulls = json!({"type": "array", "elementType": "long", "containsNull": false});
    for fine in [
        schema(&required(item())),
        only(no_nulls),
        only(map("string", "long")),
    ] {
        assert_eq!(fine.warnings(), [""; 0]);
    }
}
