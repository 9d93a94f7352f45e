//! `s3mq report`.

use std::path::{Path, PathBuf};

use clap::Args as ClapArgs;

use crate::base::exit::{Exit, Failure};
use crate::cli::flags::stored_results::{self, Downloads};
use crate::cli::storage::StorageArgs;
use crate::console::terminal::{eprint_warning, print_styled, print_verbatim};
use crate::judge::ResultSet;
use crate::report::{markdown, page, short_answer};
use crate::results::files::ownership::{REPORT, is_foreign};
use crate::results::files::{PartialFile, prepare_file};

/// Draw the results of a bench, or of several, as one HTML file
///
/// The file is self-contained. It opens with the verdict, the key figures and the chart that fits
/// the results: a sweep, a single rate, variants, a capacity search, repeated runs or a comparison.
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// Result directories: the --output-dir of `bench` or `capacity`, or their --run,
    /// s3://BUCKET/PATH
    #[arg(default_value = "benchmark-results", value_name = "DIR")]
    directories: Vec<PathBuf>,

    /// The file to write. A name that ends in .svg gets the main chart, and one that ends in .md
    /// gets Markdown [default: report.html, or with --markdown standard output]
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,

    /// Write Markdown that fits a comment on a pull request, whatever the file's name
    #[arg(long)]
    markdown: bool,

    #[command(flatten)]
    storage: StorageArgs,
}

pub(super) async fn run(mut args: Args) -> Result<Exit, Failure> {
    let paths = args.directories.iter_mut().collect();
    let downloads = stored_results::fetch(paths, &args.storage).await?;
    report(args, &downloads).map_err(|failure| downloads.failure_with_addresses(failure))
}

fn report(args: Args, downloads: &Downloads) -> Result<Exit, Failure> {
    let results = ResultSet::read(&args.directories).map_err(Failure::usage_from)?;
    for sweep in &results.sweeps {
        for note in &sweep.notes {
            eprint_warning(&downloads.with_addresses(note));
        }
    }
    let answer = results.answer().map_err(Failure::usage_from)?;

    if args.markdown {
        let text = markdown::render_results(&results, &answer);
        match args.output {
            Some(output) => write_text(&output, &text)?,
            None => print_verbatim(text.trim_end()),
        }
    } else {
        let output = match args.output {
            Some(output) => output,
            None => default_output()?,
        };
        let extension = output.extension().unwrap_or_default().to_ascii_lowercase();
        let text = match extension.to_str() {
            Some("md") => markdown::render_results(&results, &answer),
            Some("svg") => page::picture(&results, &answer).map_err(Failure::usage_from)?,
            _ => page::page(&results, &answer).map_err(Failure::usage_from)?,
        };
        write_text(&output, &text)?;
        if !matches!(extension.to_str(), Some("" | "htm" | "html" | "md" | "svg")) {
            eprint_warning(&format!(
                "{} contains HTML; give a name that ends in .html, .svg or .md",
                output.display()
            ));
        }
        let summary = short_answer(&answer, &results, Some(&output));
        print_styled(&summary.map(|text| downloads.with_addresses(text)));
    }
    Ok(Exit::Ok)
}

/// The usual file of a report. The user hasn't named it, so it must not be a file of theirs.
fn default_output() -> Result<PathBuf, Failure> {
    if is_foreign(Path::new(REPORT)) {
        return Err(Failure::usage(format!(
            "{REPORT} wasn't written by s3mq, and the report would replace it; move it, or name \
             a file with --output"
        )));
    }
    Ok(REPORT.into())
}

fn write_text(output: &Path, text: &str) -> Result<(), Failure> {
    let failure = |error| Failure::runtime(format!("cannot write the report: {error}"));
    prepare_file(output).map_err(failure)?;
    PartialFile::write_whole(output, text.as_bytes()).map_err(failure)
}
