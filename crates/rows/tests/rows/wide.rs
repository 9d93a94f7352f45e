//! Tables with many columns.

use super::*;

/// A struct with a `long` for each number, named by `prefix` and that number.
fn longs(prefix: &str, numbers: impl Iterator<Item = usize>) -> Json {
    let fields: Json = numbers
        .map(|number| json!({"name": format!("{prefix}{number}"), "type": "long"}))
        .collect();
    json!({"type": "struct", "fields": fields})
}

/// A row of such a struct, in which each value is the number of its column.
fn row(prefix: &str, numbers: impl Iterator<Item = usize>) -> String {
    let members: Vec<_> = numbers
        .map(|number| format!(r#""{prefix}{number}":{number}"#))
        .collect();
    format!("{{{}}}", members.join(","))
}

#[test]
fn columns_are_found_in_any_order() {
    let table = schema(&longs("c", 0..1000));
    let expected = [row("c", 0..1000)];
    let reversed = || (0..1000).rev();
    assert_eq!(lines(&build(&table, &[row("c", reversed())])), expected);

    let frame = build(&schema(&longs("c", reversed())), &expected);
    assert_eq!(lines(&table.conform_frame(&frame).unwrap()), expected);

    let file = build(&schema(&longs("C", reversed())), &[row("C", reversed())]);
    assert_eq!(lines(&table.conform_file(&file, &[]).unwrap()), expected);
}

#[test]
fn only_a_new_table_is_limited_in_width() {
    let widest = longs("c", 0..50_000);
    assert_eq!(schema(&widest).check_new_table(), Ok(()));

    let too_wide = record([("x", widest)]).to_string();
    let existing = Schema::for_appending(&too_wide).unwrap();
    assert_eq!(existing.check_files(&existing), Ok(()));
    let error = existing.check_new_table().unwrap_err().to_string();
    assert!(error.contains("has 50001 columns"), "{error}");
}
