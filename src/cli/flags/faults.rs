//! The options that inject faults into the embedded server.

use std::path::PathBuf;

use clap::Args;

use crate::base::exit::Failure;
use crate::base::input;
use crate::cli::given_file::cannot_use;
use crate::spec::info;
use s3mq_server::{Faults, FaultsError};

/// Faults of the embedded server.
#[derive(Clone, Debug, Args)]
pub(crate) struct FaultArgs {
    /// Make the embedded store inject faults, such as delays, refusals, resets, lost responses and
    /// stalls. The TOML file has rules that say which requests get which fault
    /// (crates/server/reference.md)
    #[arg(long, value_name = "FILE")]
    faults: Option<PathBuf>,
}

impl FaultArgs {
    /// Reads the fault rules from the `--faults` file; `None` if there are none.
    pub(crate) fn faults(&self) -> Result<Option<Faults>, Failure> {
        self.read(|_| Ok(()))
    }

    /// The fault rules for a proxy. Fails if the file has a rule that a proxy can't apply.
    pub(crate) fn faults_for_proxy(&self) -> Result<Option<Faults>, Failure> {
        self.read(Faults::check_for_a_proxy)
    }

    /// Describes the `--faults` file for the result files. `faults` are the rules that were read
    /// from that file.
    pub(crate) fn described(&self, faults: &Faults) -> info::FaultRules {
        info::FaultRules {
            file: self.name(),
            seed: faults.seed(),
            rules: faults.written().to_vec(),
        }
    }

    /// The `--faults` path as typed; empty without that option.
    pub(crate) fn name(&self) -> String {
        match &self.faults {
            Some(path) => path.display().to_string(),
            None => String::new(),
        }
    }

    /// Reads the rules of the file, which must pass `check`.
    fn read(
        &self,
        check: impl Fn(&Faults) -> Result<(), FaultsError>,
    ) -> Result<Option<Faults>, Failure> {
        let Some(path) = &self.faults else {
            return Ok(None);
        };
        let text = input::read_text(path).map_err(|error| cannot_use("--faults", path, &error))?;
        let faults = Faults::parse(&text).map_err(|error| cannot_use("--faults", path, &error))?;
        check(&faults).map_err(|error| cannot_use("--faults", path, &error))?;
        Ok(Some(faults))
    }
}
