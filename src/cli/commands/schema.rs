//! `s3mq schema`.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::PathBuf;

use s3mq_queue::rows::{Proposal, Sample};
use s3mq_system::Stream;

use crate::base::exit::{Exit, Failure};
use crate::base::input::{self, MAX_MESSAGE_BYTES, PayloadFormat, Splitter};
use crate::console::terminal::{eprint_warning, print_verbatim};
use crate::spec::workload::Records;

/// Propose a schema that all rows of a sample fit
///
/// Prints a file for --schema, and says on standard error where it had to guess. It takes a JSON
/// object on each line, as `s3mq send` does, or a JSON array. Either may be compressed with gzip.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The sample. Without it, or with -, standard input is read
    #[arg(value_name = "FILE")]
    sample: Option<PathBuf>,

    /// How rows are delimited. They must be JSON, so `csv` is refused
    #[arg(long, value_enum, default_value = "lines")]
    format: PayloadFormat,
}

pub(super) fn run(args: &Args) -> Result<Exit, Failure> {
    if args.format == PayloadFormat::Csv {
        return Err(Failure::usage(
            "typed rows can't be read from CSV; convert each row to a line of JSON",
        ));
    }
    let proposal = match &args.sample {
        Some(path) if path.as_os_str() != "-" => File::open(path)
            .and_then(|file| propose(file, args.format))
            .map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?,
        _ => Stream::input()
            .and_then(|stdin| propose(stdin, args.format))
            .map_err(|error| Failure::usage(format!("standard input: {error}")))?,
    };

    print_verbatim(&proposal.json);
    for guess in &proposal.guesses {
        eprint_warning(&guess.to_string());
    }
    Ok(Exit::Ok)
}

/// Reads all rows of `source`, and proposes a schema that they fit.
fn propose(source: impl Read, format: PayloadFormat) -> io::Result<Proposal> {
    let mut rest = BufReader::new(input::decoded(source, format)?);
    let mut splitter = Splitter::new(format, MAX_MESSAGE_BYTES);
    let mut head = Vec::new();
    if format == PayloadFormat::Lines {
        let mut limited = rest.by_ref().take(Records::MAX_FILE_BYTES);
        limited.read_until(b'\n', &mut head)?;
        // JSON Lines may be of any size, but the other forms of JSON are converted as a whole.
        if !is_json_object(&head) {
            limited.read_to_end(&mut head)?;
        }
        if let Some(lines) = input::as_json_lines(&head)? {
            head = lines;
            splitter.count_records_instead_of_lines();
        }
    }
    let mut source = Cursor::new(head).chain(rest);
    let mut chunk = vec![0; 128 << 10];
    let mut sample = Sample::new();

    loop {
        let count = source.read(&mut chunk)?;
        splitter.feed(&chunk[..count], |row| {
            sample
                .push_json(row)
                .map_err(|error| format!("can't be a row: {error}"))
        })?;
        if count == 0 {
            return sample
                .propose()
                .map_err(|error| input::invalid(error.to_string()));
        }
    }
}

fn is_json_object(line: &[u8]) -> bool {
    serde_json::from_slice::<serde_json::Map<_, _>>(line).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrays_and_records_of_any_layout_give_the_schema_of_their_lines() {
        let schema_of = |file: &str| propose(file.as_bytes(), PayloadFormat::Lines).unwrap().json;
        let of_lines = schema_of("{\"a\":1}\n{\"b\":\"x\"}\n");

        for file in [
            r#"[{"a":1},{"b":"x"}]"#,
            "\u{feff}[\r\n  {\"a\": 1},\r\n  {\"b\": \"x\"}\r\n]\r\n",
            "{\n  \"a\": 1\n}\n{\n  \"b\": \"x\"\n}\n",
            r#"{"a":1}{"b":"x"}"#,
        ] {
            assert_eq!(schema_of(file), of_lines, "{file}");
        }
    }
}
