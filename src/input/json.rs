//! JSON that doesn't have one record a line: an array of records, or pretty-printed ones.

use std::io;

use serde_json::Deserializer;
use serde_json::value::RawValue;

use super::invalid;

/// Converts a JSON array or pretty-printed records to one record per line; `None` for any other
/// file. Numbers, escapes and the order of keys are kept.
pub(crate) fn as_json_lines(file: &[u8]) -> io::Result<Option<Vec<u8>>> {
    let first_line = file
        .trim_ascii_start()
        .split(|byte| *byte == b'\n')
        .next()
        .unwrap_or_default();
    let as_lines = |records: Vec<&RawValue>| {
        records
            .iter()
            .flat_map(|record| compact(record.get()).chain(*b"\n"))
            .collect()
    };
    match records(file) {
        Ok(records) => Ok(records.map(as_lines)),
        Err(error) if matches!(first_line.trim_ascii_end(), b"[" | b"{") => {
            Err(invalid(format!("it is invalid JSON: {error}")))
        }
        Err(_) => Ok(None),
    }
}

fn records(file: &[u8]) -> serde_json::Result<Option<Vec<&RawValue>>> {
    let mut values = Deserializer::from_slice(file)
        .into_iter::<&RawValue>()
        .peekable();
    let Some(first) = values.next().transpose()? else {
        return Ok(None);
    };
    if first.get().starts_with('[') && values.peek().is_none() {
        serde_json::from_str(first.get())
    } else {
        first
            .get()
            .contains('\n')
            .then(|| std::iter::once(Ok(first)).chain(values).collect())
            .transpose()
    }
}

/// Valid JSON without the whitespace between its tokens.
fn compact(json: &str) -> impl Iterator<Item = u8> {
    let (mut in_string, mut is_escaped) = (false, false);
    json.bytes().filter(move |byte| {
        in_string ^= *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        in_string || !byte.is_ascii_whitespace()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrays_and_pretty_printed_records_become_lines() {
        let first = "{\r\n  \"z\": \"a \\\" b\\\\\",\r\n  \"a\": 1.50\r\n}";
        for file in [format!("[{first}, {{ }}]\n"), format!("{first}\n{{ }}")] {
            assert_eq!(
                as_json_lines(file.as_bytes()).unwrap().unwrap(),
                b"{\"z\":\"a \\\" b\\\\\",\"a\":1.50}\n{}\n"
            );
        }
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
