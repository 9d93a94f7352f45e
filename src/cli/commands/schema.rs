//! `s3mq schema`.

use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;

use s3mq_queue::rows::{Proposal, Sample};
use s3mq_system::Stream;

use crate::base::exit::{Exit, Failure};
use crate::base::input::{self, MAX_MESSAGE_BYTES, PayloadFormat, Splitter};
use crate::console::terminal::{eprint_warning, print_verbatim};

/// Propose a schema that all rows of a sample fit
///
/// Prints a file for --schema, and says on standard error where it had to guess. It takes the same
/// input as `s3mq send`: a JSON object on each line, which may be compressed with gzip.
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
    let mut source = input::decoded(source, format)?;
    let mut chunk = vec![0; 128 << 10];
    let mut splitter = Splitter::new(format, MAX_MESSAGE_BYTES);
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
