//! Faults of the embedded server, for the commands that have one.

use std::path::PathBuf;

use clap::Args;

use super::failure::Failure;
use super::given_file;
use crate::compat::names::DelayArgs;
use crate::model::result;
use s3mq_server::{Faults, FaultsError};

/// Faults of the embedded server.
#[derive(Clone, Debug, Args)]
pub(super) struct FaultArgs {
    /// Make the embedded store inject faults, such as delays, refusals, resets, lost responses and
    /// stalls. The TOML file has rules that say which requests get which fault (docs/simulating.md)
    #[arg(long, value_name = "FILE")]
    faults: Option<PathBuf>,

    #[command(flatten)]
    pub(super) delays: DelayArgs,
}

impl FaultArgs {
    /// The rules of the file and of `--delay`; `None` if there are none.
    pub(super) fn faults(&self) -> Result<Option<Faults>, Failure> {
        self.read(|_| Ok(()))
    }

    /// The rules of the file, for a proxy. Fails if one of them can't be put in front of another
    /// store.
    pub(super) fn before_another_store(&self) -> Result<Option<Faults>, Failure> {
        self.read(Faults::check_for_a_proxy)
    }

    /// The description of the file in the result files. `faults` are the rules that were read from
    /// it.
    pub(super) fn described(&self, faults: &Faults) -> result::FaultRules {
        result::FaultRules {
            file: self.name(),
            seed: faults.seed(),
            rules: faults.written().to_vec(),
        }
    }

    /// The flag that the rules come from.
    pub(super) fn flag(&self) -> &'static str {
        if self.faults.is_some() {
            "--faults"
        } else {
            "--delay"
        }
    }

    /// The file's path as it was given, then `--delay`; empty if there is neither.
    pub(super) fn name(&self) -> String {
        let path = self.faults.iter().map(|path| path.display().to_string());
        path.chain(self.delays.name()).collect::<Vec<_>>().join(" ")
    }

    fn read(
        &self,
        check: impl Fn(&Faults) -> Result<(), FaultsError>,
    ) -> Result<Option<Faults>, Failure> {
        let read = |text: &str| {
            Faults::parse(text)
                .and_then(|faults| check(&faults).map(|()| (faults, text.to_owned())))
        };
        let file = self
            .faults
            .as_ref()
            .map(|path| given_file::read("--faults", path, read));
        let (faults, text) = file.transpose()?.unzip();
        if self.delays.name().is_none() {
            return Ok(faults);
        }
        let wrong = |error: String| Failure::usage(format!("--delay: {error}"));
        let text = self
            .delays
            .added_to(&text.unwrap_or_default())
            .map_err(wrong)?;
        Faults::parse(&text)
            .map(Some)
            .map_err(|error| wrong(error.to_string()))
    }
}
