//! The options that inject faults into the embedded server.

use std::fmt::Display;
use std::path::PathBuf;

use clap::Args;

use crate::cli::given_file::cannot_use;
use crate::compat::names::DelayArgs;
use crate::exit::Failure;
use crate::input;
use crate::model::result;
use s3mq_server::{Faults, FaultsError};

/// Faults of the embedded server.
#[derive(Clone, Debug, Args)]
pub(crate) struct FaultArgs {
    /// Make the embedded store inject faults, such as delays, refusals, resets, lost responses and
    /// stalls. The TOML file has rules that say which requests get which fault (docs/simulating.md)
    #[arg(long, value_name = "FILE")]
    faults: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) delays: DelayArgs,
}

impl FaultArgs {
    /// Reads the fault rules from the `--faults` file and `--delay`; `None` if there are none.
    pub(crate) fn faults(&self) -> Result<Option<Faults>, Failure> {
        self.read(|_| Ok(()))
    }

    /// The fault rules for a proxy. Fails if the file has a rule that a proxy can't apply.
    pub(crate) fn faults_for_proxy(&self) -> Result<Option<Faults>, Failure> {
        self.read(Faults::check_for_a_proxy)
    }

    /// Describes the `--faults` file for the result files. `faults` are the rules that were read
    /// from that file.
    pub(crate) fn described(&self, faults: &Faults) -> result::FaultRules {
        result::FaultRules {
            file: self.name(),
            seed: faults.seed(),
            rules: faults.written().to_vec(),
        }
    }

    /// The flag that the rules come from.
    pub(crate) fn flag(&self) -> &'static str {
        if self.faults.is_some() {
            "--faults"
        } else {
            "--delay"
        }
    }

    /// A label for the fault rules: the `--faults` path as typed, followed by any `--delay`. It is
    /// empty if neither option was given.
    pub(crate) fn name(&self) -> String {
        let path = self.faults.iter().map(|path| path.display().to_string());
        path.chain(self.delays.name()).collect::<Vec<_>>().join(" ")
    }

    /// Reads the rules of the file, which must pass `check`, and adds the rules of `--delay`.
    fn read(
        &self,
        check: impl Fn(&Faults) -> Result<(), FaultsError>,
    ) -> Result<Option<Faults>, Failure> {
        let mut file_text = String::new();
        let mut file_faults = None;
        if let Some(path) = &self.faults {
            file_text =
                input::read_text(path).map_err(|error| cannot_use("--faults", path, &error))?;
            let faults =
                Faults::parse(&file_text).map_err(|error| cannot_use("--faults", path, &error))?;
            check(&faults).map_err(|error| cannot_use("--faults", path, &error))?;
            file_faults = Some(faults);
        }
        if self.delays.name().is_none() {
            return Ok(file_faults);
        }

        let text = self.delays.added_to(&file_text).map_err(invalid_delay)?;
        let faults = Faults::parse(&text).map_err(invalid_delay)?;
        Ok(Some(faults))
    }
}

fn invalid_delay(error: impl Display) -> Failure {
    Failure::usage(format!("--delay: {error}"))
}
