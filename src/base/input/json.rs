//! Converts JSON arrays, pretty-printed records and records without line breaks to JSON Lines.

use std::io;

use serde_json::Deserializer;
use serde_json::value::RawValue;

use super::invalid;

/// Converts such a file to one record per line; `None` for any other file. Numbers, escapes and the
/// order of keys are kept.
pub(crate) fn as_json_lines(file: &[u8]) -> io::Result<Option<Vec<u8>>> {
    let records = match parse_records(file) {
        Ok(Some(records)) => records,
        Err(error) if is_meant_as_json(file) => {
            return Err(invalid(format!("it is invalid JSON: {error}")));
        }
        Ok(None) | Err(_) => return Ok(None),
    };

    let is_array = file.trim_ascii_start().starts_with(b"[");
    let mut lines = Vec::new();
    for record in records {
        // A record that was written on one line is sent as it is, as a line of JSON Lines would be.
        if is_array || record.get().contains('\n') {
            push_compact(record.get(), &mut lines);
        } else {
            lines.extend(record.get().as_bytes());
        }
        lines.push(b'\n');
    }
    Ok(Some(lines))
}

/// Whether the first line is only `[` or `{`, or begins with an array of objects or with two
/// objects. As lines, such a file would give messages of a very wrong size.
fn is_meant_as_json(file: &[u8]) -> bool {
    let mut lines = file.trim_ascii_start().split(|byte| *byte == b'\n');
    let first_line = lines.next().unwrap_or_default().trim_ascii_end();
    if matches!(first_line, b"[" | b"{") || first_line.starts_with(br#"[{""#) {
        return true;
    }
    let values = Deserializer::from_slice(first_line).into_iter::<&RawValue>();
    let objects = values
        .take(2)
        .flatten()
        .filter(|value| value.get().starts_with('{'));
    objects.count() == 2
}

/// Parses the records of a JSON file. If the file is a single array, the records are its elements.
/// If the first value spans several lines, or if objects may share a line, they are the top-level
/// values. Returns `None` for other JSON.
fn parse_records(file: &[u8]) -> serde_json::Result<Option<Vec<&RawValue>>> {
    let mut values = Deserializer::from_slice(file)
        .into_iter::<&RawValue>()
        .peekable();
    let Some(first) = values.next().transpose()? else {
        return Ok(None);
    };
    if first.get().starts_with('[') && values.peek().is_none() {
        return serde_json::from_str(first.get());
    }
    if !first.get().contains('\n') && !may_have_joined_objects(file) {
        return Ok(None);
    }

    let mut records = vec![first];
    for value in values {
        records.push(value?);
    }
    Ok(Some(records))
}

/// Whether some line has `{` after `}`. This is much quicker than parsing all of JSON Lines.
fn may_have_joined_objects(file: &[u8]) -> bool {
    let mut after_braces = file.split(|byte| *byte == b'}').skip(1);
    after_braces.any(|rest| rest.iter().find(|byte| !matches!(byte, b' ' | b'\t')) == Some(&b'{'))
}

/// Appends valid JSON to `output`, without the whitespace between its tokens.
fn push_compact(json: &str, output: &mut Vec<u8>) {
    let mut in_string = false;
    let mut is_escaped = false;
    for byte in json.bytes() {
        if byte == b'"' && !is_escaped {
            in_string = !in_string;
        }
        is_escaped = byte == b'\\' && !is_escaped;
        if in_string || !byte.is_ascii_whitespace() {
            output.push(byte);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrays_and_pretty_printed_records_become_lines() {
        let first = "{\r\n  \"z\": \"a \\\" b\\\\\",\r\n  \"a\": 1.50\r\n}";
        for file in [format!("[{first}, {{ }}]\n"), format!("{first}\n{{}}")] {
            assert_eq!(
                as_json_lines(file.as_bytes()).unwrap().unwrap(),
                b"{\"z\":\"a \\\" b\\\\\",\"a\":1.50}\n{}\n"
            );
        }
    }

    #[test]
    fn records_without_line_breaks_become_the_lines_that_they_were() {
        let lines = "{\"a\": \"}{\"}\n{\"a\": {}}\n{\"a\": 3}\n";
        for file in [
            lines.replace('\n', ""),
            lines.replace('\n', " "),
            lines.replace("}}\n", "}}"),
        ] {
            let converted = as_json_lines(file.as_bytes()).unwrap().unwrap();
            assert_eq!(converted, lines.as_bytes(), "{file}");
        }
    }

    #[test]
    fn records_without_line_breaks_are_refused_if_one_is_invalid() {
        let error = as_json_lines(b"{}{}{\"a\":NaN}\n{}{}\n").unwrap_err();
        assert!(error.to_string().contains("line 1 column 10"), "{error}");
        assert!(as_json_lines(br#"[{"a":NaN}]"#).is_err());
    }

    #[test]
    fn lines_are_left_alone() {
        for file in [
            "{\"a\": 1}\n{\"a\": 2}\n",
            "[1, 2]\n[3]\n",
            "[INFO] started\n",
            "[1] started\n",
            "",
        ] {
            assert_eq!(as_json_lines(file.as_bytes()).unwrap(), None, "{file}");
        }
    }
}
