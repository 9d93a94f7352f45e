//! Users' batches.

use arrow_array::builder::{Int64Builder, MapBuilder, StringBuilder};
use arrow_array::types::{Int8Type, Int32Type, Int64Type};
use arrow_array::*;
use arrow_buffer::{NullBuffer, OffsetBuffer};
use arrow_schema::{DataType, Field};

use super::*;

/// The values of the column `x` after it was conformed, or the error.
fn conform(kind: impl Into<Json>, column: impl Array + 'static) -> String {
    only(kind)
        .conform_frame(&batch([("x", array(column))]))
        .map_or_else(|error| error.to_string(), |rows| values(&rows))
}

fn structs(fields: Vec<(&str, ArrayRef)>, present: &[bool]) -> StructArray {
    let (fields, columns, _) = StructArray::try_from(fields).unwrap().into_parts();
    StructArray::new(fields, columns, Some(NullBuffer::from(present)))
}

fn lists(items: ArrayRef, lengths: &[usize], present: &[bool]) -> ListArray {
    let item = Field::new("item", items.data_type().clone(), true);
    ListArray::new(
        item.into(),
        OffsetBuffer::from_lengths(lengths.iter().copied()),
        items,
        Some(present.into()),
    )
}

#[test]
fn foreign_types_are_converted_if_every_value_fits() {
    let unsigned = UInt32Array::from(vec![Some(7), None]);
    assert_eq!(conform("integer", unsigned), "7 null");
    let floats = Float64Array::from(vec![Some(2.0), None]);
    assert_eq!(conform("long", floats), "2 null");

    let views = StringViewArray::from(vec!["longer than a view holds"]);
    assert_eq!(conform("string", views), r#""longer than a view holds""#);
    let dictionary = DictionaryArray::<Int8Type>::from_iter([Some("a"), None, Some("a")]);
    assert_eq!(conform("string", dictionary), r#""a" null "a""#);
    let runs = RunArray::<Int32Type>::from_iter([Some("a"), Some("a"), None]);
    assert_eq!(conform("string", runs.slice(1, 2)), r#""a" null"#);

    assert_eq!(conform(list("long"), NullArray::new(2)), "null null");

    let midnight = TimestampNanosecondArray::from(vec![86_400_000_000_000]);
    assert_eq!(conform("date", midnight), r#""1970-01-02""#);
    let zoned = TimestampNanosecondArray::from(vec![-1000]).with_timezone("Asia/Tokyo");
    assert_eq!(
        conform("timestamp", zoned),
        r#""1969-12-31T23:59:59.999999Z""#
    );

    let decimals = |digits, precision, scale| {
        Decimal128Array::from(vec![digits])
            .with_precision_and_scale(precision, scale)
            .unwrap()
    };
    assert_eq!(conform("decimal(10,2)", decimals(-50, 5, 3)), "-0.05");
    assert_eq!(conform("decimal(10,2)", decimals(5, 5, -2)), "500.00");
    assert_eq!(
        conform("decimal(2,0)", decimals(123, 2, 0)),
        "row 0: `x`: 123 doesn't fit the type decimal(2,0)"
    );
}

#[test]
fn slices_of_the_types_of_pandas_and_polars_keep_their_values() {
    let texts = [
        Some("dropped"),
        Some("größer than a view holds"),
        None,
        Some(""),
        Some("ä"),
        Some("dropped"),
    ];
    let bytes = texts.map(|text| text.map(str::as_bytes));
    let times = |unit: i64| {
        vec![
            Some(i64::MAX),
            Some(-unit),
            None,
            Some(0),
            Some(86_400 * unit),
            Some(1),
        ]
    };
    let columns = [
        ("string", array(StringArray::from_iter(texts))),
        ("string", array(LargeStringArray::from_iter(texts))),
        ("string", array(StringViewArray::from_iter(texts))),
        (
            "string",
            array(DictionaryArray::<Int8Type>::from_iter(texts)),
        ),
        ("binary", array(LargeBinaryArray::from_iter(bytes))),
        ("binary", array(BinaryViewArray::from_iter(bytes))),
        ("timestamp_ntz", array(TimestampSecondArray::from(times(1)))),
        (
            "timestamp_ntz",
            array(TimestampMillisecondArray::from(times(1000))),
        ),
        (
            "timestamp",
            array(TimestampNanosecondArray::from(times(1_000_000_000)).with_timezone("+01:00")),
        ),
    ];

    for (kind, column) in columns {
        for frame in [4, 1, 0].map(|len| batch([("x", column.slice(1, len))])) {
            let conformed = only(kind).conform_frame(&frame).unwrap();
            assert_eq!(lines(&conformed), lines(&frame), "{frame:?}");
        }
    }

    let unused = DictionaryArray::new(
        Int8Array::from(vec![1, 1]),
        array(TimestampNanosecondArray::from(vec![1, 0])),
    );
    assert_eq!(
        conform("timestamp_ntz", unused),
        [r#""1970-01-01T00:00:00""#; 2].join(" ")
    );
}

#[test]
fn a_value_that_does_not_fit_is_refused_by_row_and_field() {
    assert_eq!(
        conform("long", UInt64Array::from(vec![1, u64::MAX])),
        "row 1: `x`: 18446744073709551615 doesn't fit the type long"
    );
    assert_eq!(
        conform("long", Float64Array::from(vec![1.9])),
        "row 0: `x`: 1.9 doesn't fit the type long"
    );
    assert!(conform("long", DurationSecondArray::from(vec![1])).contains("Duration"));

    let micros = TimestampMicrosecondArray::from(vec![0]);
    for (error, cause) in [
        (
            conform("timestamp_ntz", TimestampNanosecondArray::from(vec![1])),
            "s3mq.truncate",
        ),
        (
            conform("timestamp_ntz", TimestampSecondArray::from(vec![i64::MAX])),
            "whole microseconds",
        ),
        (
            conform("timestamp_ntz", micros.clone().with_timezone("UTC")),
            "without a zone",
        ),
        (conform("timestamp", micros), "has no zone"),
        (
            conform("timestamp", Int64Array::from(vec![1_767_225_600])),
            "s3mq.epoch",
        ),
    ] {
        assert!(error.starts_with("row 0: `x`: "), "{error}");
        assert!(error.contains(cause), "{error}");
    }

    let items = structs(
        vec![("n", array(Int64Array::from(vec![1, 2, 3, 300])))],
        &[true; 4],
    );
    let frame = batch([(
        "x",
        array(lists(array(items), &[1, 1, 0, 2], &[true; 4]).slice(1, 3)),
    )]);
    let error = only(list(record([("n", "byte")])))
        .conform_frame(&frame)
        .unwrap_err()
        .after_rows(10);
    assert_eq!(error.row(), Some(12));
    assert_eq!(error.field(), "x[1].n");
}

#[test]
fn fields_go_by_name_and_none_is_dropped() {
    let one = |value| array(Int64Array::from(vec![value]));
    let swapped = structs(vec![("b", one(2)), ("a", one(1))], &[true]);
    let abc = record([("a", "long"), ("b", "long"), ("c", "long")]);
    assert_eq!(conform(abc, swapped.clone()), r#"{"a":1,"b":2,"c":null}"#);
    assert_eq!(
        conform(record([("a", "long")]), swapped),
        "`x.b`: the schema has no such field"
    );

    let conform = |columns: Vec<_>| {
        only("long")
            .conform_frame(&batch(columns))
            .map_err(|error| error.to_string())
    };
    let numbered = conform(vec![("x", one(1)), ("__index_level_0__", one(9))]);
    assert_eq!(values(&numbered.unwrap()), "1");

    let dates = array(Date32Array::from(vec![9]));
    let indexed_by_date = conform(vec![("x", one(1)), ("__index_level_0__", dates)]);
    assert!(indexed_by_date.is_err());

    let twice = conform(vec![("x", one(1)), ("x", one(2))]);
    assert_eq!(twice.unwrap_err(), "`x`: the field is there twice");
}

#[test]
fn values_under_a_null_are_not_judged() {
    let numbers = || array(Int64Array::from(vec![Some(1), Some(300), None, Some(2)]));
    let mut strict = record([("n", "byte")]);
    strict["fields"][0]["nullable"] = false.into();
    let with =
        |present: [bool; 4]| conform(strict.clone(), structs(vec![("n", numbers())], &present));
    assert_eq!(
        with([true, false, false, true]),
        r#"{"n":1} null null {"n":2}"#
    );
    assert_eq!(
        with([true, false, true, true]),
        "row 2: `x.n`: it is null, but not nullable"
    );

    let with_a_null = lists(numbers(), &[1, 2, 1], &[true, false, true]);
    assert_eq!(conform(list("byte"), with_a_null), "[1] null [2]");

    let item = Arc::new(Field::new("item", DataType::Int64, true));
    let pairs = FixedSizeListArray::new(item.clone(), 2, numbers(), Some(vec![false, true].into()));
    assert_eq!(conform(list("byte"), pairs), "null [null,2]");

    let views = ListViewArray::new(
        item,
        vec![3, 0, 0].into(),
        vec![1, 1, 1].into(),
        numbers(),
        None,
    );
    assert_eq!(conform(list("byte"), views), "[2] [1] [1]");
}

#[test]
fn maps_come_as_maps_pairs_or_full_structs() {
    let kind = || map("string", "byte");
    let maps = |keys: [&str; 2], value| {
        let mut maps = MapBuilder::new(None, StringBuilder::new(), Int64Builder::new());
        maps.append(false).unwrap();
        maps.keys().extend(keys.map(Some));
        maps.values().extend([None, Some(value)]);
        maps.append(true).unwrap();
        maps.finish()
    };

    assert_eq!(
        conform(kind(), maps(["a", "b"], 1)),
        r#"null {"a":null,"b":1}"#
    );
    assert_eq!(
        conform(kind(), maps(["a", "a"], 1)),
        "row 1: `x`: the map has a key twice"
    );
    assert_eq!(
        conform(kind(), maps(["a", "b"], 300)),
        "row 1: `x[1].value`: 300 doesn't fit the type byte"
    );

    let number = |value: Option<i64>| array(PrimitiveArray::<Int64Type>::from(vec![value]));
    let pairs = structs(
        vec![
            ("key", array(StringArray::from(vec!["a"]))),
            ("value", number(Some(1))),
        ],
        &[true],
    );
    assert_eq!(
        conform(kind(), lists(array(pairs), &[1], &[true])),
        r#"{"a":1}"#
    );

    let full = structs(vec![("a", number(Some(1)))], &[true]);
    assert_eq!(conform(kind(), full), r#"{"a":1}"#);

    let with_a_null = structs(vec![("a", number(None))], &[true]);
    let error = conform(kind(), with_a_null);
    assert!(error.contains("Arrow's map type"), "{error}");
}

#[test]
fn a_builder_copies_a_batch_whole_or_not_at_all() {
    let column = array(Int8Array::from(vec![1, 2]));
    let mut rows = RowBuilder::new(&only("byte"));
    rows.append(&batch([("x", column.clone())])).unwrap();
    assert!(
        rows.append(&batch([("x", array(Int64Array::from(vec![3, 300])))]))
            .is_err()
    );
    assert_eq!(Arc::strong_count(&column), 1);
    assert_eq!(values(&rows.finish()), "1 2");
}
