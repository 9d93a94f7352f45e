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
