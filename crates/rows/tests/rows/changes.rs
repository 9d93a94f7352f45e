//! The schema of a table against that of a producer.

use s3mq_rows::{Sample, Value};

use super::*;

/// A struct whose last field is `NOT NULL`.
fn required(mut record: Json) -> Json {
    record["fields"].as_array_mut().unwrap().last_mut().unwrap()["nullable"] = false.into();
    record
}

fn items(item: Json) -> Json {
    record([("items", list(item))])
}

#[test]
fn a_table_may_only_have_got_nullable_columns() {
    let written = schema(&items(record([("id", "long")])));
    for (item, problem) in [
        (record([("note", "string"), ("id", "long")]), None),
        (
            required(record([("id", "long"), ("note", "string")])),
            Some("its column `items.note` must not be null"),
        ),
        (
            record([("id", "integer")]),
            Some("its column `items.id` is integer, not long"),
        ),
        (
            record([("ID", "long")]),
            Some("it has no column `items.id`"),
        ),
    ] {
        let table = schema(&items(item));
        for check in [Schema::check_columns, Schema::check_files] {
            assert_eq!(check(&table, &written).err().as_deref(), problem);
        }
    }

    let stricter = schema(&items(required(record([("id", "long")]))));
    assert_eq!(stricter.check_columns(&written), Ok(()));
    assert!(stricter.check_files(&written).is_err());
}

#[test]
fn files_leave_void_out_so_that_it_may_get_a_type() {
    let with = |kind| {
        Schema::for_appending(&items(record([("id", "long"), ("note", kind)])).to_string()).unwrap()
    };
    assert_eq!(
        with("void").without_void(),
        Some(schema(&items(record([("id", "long")]))))
    );
    assert_eq!(with("string").check_files(&with("void")), Ok(()));
}

#[test]
fn columns_are_added_last_at_any_depth_and_the_rest_stays() {
    let nested = |item: Json| map("string", list(item));
    let mut table = record([
        ("old", json!("date")),
        ("m", nested(record([("a", "long")]))),
    ]);
    let given = record([
        ("new", json!("long")),
        ("m", nested(record([("b", "date"), ("a", "long")]))),
    ]);
    let both = nested(record([("a", "long"), ("b", "date")]));
    let mut expected = record([("old", json!("date")), ("m", both), ("new", json!("long"))]);
    for json in [&mut table, &mut expected] {
        json["fields"][0]["metadata"] = json!({"delta.other": 1});
    }
    let grown = schema(&given)
        .added_to(&table.to_string(), false)
        .unwrap()
        .unwrap();
    assert_eq!(grown.parse::<Json>().unwrap(), expected);
    assert_eq!(schema(&given).added_to(&grown, false), Ok(None));
}

#[test]
fn every_other_change_is_refused_by_name() {
    let table = record([("id", "long")]).to_string();
    for (given, words) in [
        (
            record([("new", "long"), ("id", "string")]),
            "`id` is long, not string",
        ),
        (
            record([("id", record([("a", "long")]))]),
            "`id` is long, not struct",
        ),
        (record([("ID", "long")]), "`ID` is spelled `id`"),
        (required(record([("id", "long")])), "`id` is nullable"),
        (required(record([("new", "long")])), "`new` is NOT NULL"),
        (
            record([("Data", "string")]),
            "`Data` of the type string would make",
        ),
        (
            record([("a", record([("b c", "long")]))]),
            "`a.b c` has ' '",
        ),
        (
            record([("at", list("timestamp_ntz"))]),
            "`at.element` needs the table feature",
        ),
    ] {
        let error = schema(&given)
            .added_to(&table, false)
            .unwrap_err()
            .to_string();
        assert!(error.contains(words), "{words}: {error}");
    }

    let with_the_feature = only("timestamp_ntz").added_to(&table, true).unwrap();
    assert!(with_the_feature.is_some());
}

#[test]
fn a_column_that_a_sample_describes_less_exactly_stays_as_it_is() {
    let table = record([("price", "double"), ("count", "long")]);
    let mut given = record([("price", "long"), ("count", "string"), ("new", "date")]);
    let grown = |given: &Json| {
        schema(given)
            .deferring_to(&schema(&table))
            .unwrap()
            .added_to(&table.to_string(), false)
    };
    assert!(grown(&given).is_err());
    given["fields"][1]["metadata"] = json!({ "s3mq.json": true });
    let expected = schema(&record([
        ("price", "double"),
        ("count", "long"),
        ("new", "date"),
    ]));
    assert_eq!(
        Schema::for_appending(&grown(&given).unwrap().unwrap()).unwrap(),
        expected
    );
}

#[test]
fn a_new_field_within_a_map_is_warned_of() {
    let [old, new] = [
        record([("a", "long")]),
        record([("a", "long"), ("b", "long")]),
    ];
    let in_map = |value: &Json| {
        items(
            json!({ "type": "map", "keyType": "string", "valueType": value, "valueContainsNull": true }),
        )
    };
    assert_eq!(
        schema(&in_map(&new))
            .warnings_for(&schema(&in_map(&old)))
            .len(),
        1
    );
    assert!(
        schema(&items(new))
            .warnings_for(&schema(&items(old)))
            .is_empty()
    );
}

#[test]
fn a_sample_of_nanoseconds_defers_only_to_a_column_that_holds_them() {
    let row = Value::Struct(vec![("x".into(), Value::Timestamp { nanos: 1 })]);
    let mut sample = Sample::new();
    sample.push(&row).unwrap();
    let proposed = sample.propose().unwrap().schema;

    let mut of_json = record([("x", "string")]);
    of_json["fields"][0]["metadata"] = json!({"s3mq.json": true});
    let table = schema(&of_json);
    RowBuilder::new(&table).push(&row).unwrap();
    assert_eq!(proposed.deferring_to(&table).unwrap(), table);

    for table in [only("string"), only("timestamp")] {
        assert!(RowBuilder::new(&table).push(&row).is_err());
        assert_eq!(proposed.deferring_to(&table).unwrap(), proposed);
    }
}
