//! Limits on the memory of rows.

use arrow_array::types::Int8Type;
use arrow_array::{DictionaryArray, LargeStringArray, StringViewArray};
use s3mq_rows::{RowError, Value, bytes};

use super::*;

#[test]
fn a_row_from_any_source_needs_room_for_exactly_its_bytes() {
    let item = record([("n", "long"), ("text", "string"), ("flag", "boolean")]);
    let schema = schema(&record([
        ("list", list(item.clone())),
        ("map", map("string", item)),
    ]));
    for (line, size) in [
        ("{}", 8),
        (r#"{"list":[{},null,{"text":"abc"}]}"#, 8 + 3 * 13 + 3),
        (r#"{"map":{"a":{},"bc":null}}"#, 8 + 2 * 17 + 3),
        (r#"{"map":[["a",{}]]}"#, 8 + 17 + 1),
    ] {
        let frame = build(&schema, &[line]);
        let check = |push: &dyn Fn(&mut RowBuilder) -> Result<(), RowError>| {
            let mut rows = RowBuilder::new(&schema);
            rows.set_room(2 * size - 1);
            push(&mut rows).unwrap();

            let error = push(&mut rows).unwrap_err().to_string();
            assert!(error.contains("bytes in memory"), "{line}");
            assert_eq!(rows.bytes(), size, "{line}");
            assert_eq!(rows.room(), size - 1, "{line}");

            rows.set_room(size);
            push(&mut rows).unwrap();
            assert_eq!(rows.finish(), build(&schema, &[line, line]));
        };

        check(&|rows| rows.push_json(line.as_bytes()));
        check(&|rows| rows.push(&Value::from_row(&frame, 0)));
        check(&|rows| rows.append(&frame));
    }
}

#[test]
fn a_frame_of_uneven_rows_is_conformed_in_parts() {
    let schema = only("string");
    let long = "a".repeat(96);
    let texts = || (0..200).map(|row| if row < 100 { "" } else { long.as_str() });
    for column in [
        array(texts().collect::<DictionaryArray<Int8Type>>()),
        array(StringViewArray::from_iter_values(texts())),
        array(LargeStringArray::from_iter_values(texts())),
    ] {
        let frame = batch([("x", column)]);
        let whole = schema.conform_frame_within(&frame, 10_400).unwrap();
        assert!(schema.conform_frame_within(&frame, 10_399).is_err());

        let mut done = 0;
        while done < 200 {
            let part = schema
                .conform_first_rows(&frame.slice(done, 200 - done), 1000, 100)
                .unwrap();
            assert!(bytes(&part, 0..part.num_rows()) <= 2000);
            assert_eq!(part, whole.slice(done, part.num_rows()));
            done += part.num_rows();
        }

        let long_rows = frame.slice(100, 100);
        let smallest_part = schema.conform_first_rows(&long_rows, 0, 100).unwrap();
        assert_eq!(smallest_part.num_rows(), 1);
        assert!(schema.conform_first_rows(&long_rows, 1000, 99).is_err());
    }
}
