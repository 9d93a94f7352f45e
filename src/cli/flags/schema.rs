//! `--schema` of the commands that send the records of a `--payload-file`.

use std::path::PathBuf;

use crate::base::exit::Failure;
use crate::cli::given_file::{self, TextFiles};
use crate::spec::options::KeyArgs;
use crate::spec::setting::{Setting, SettingArg};
use crate::spec::workload::{KeyColumn, RowTable};

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SchemaArgs {
    /// Send the JSON objects of --payload-file as rows of a table with this schema, in Delta's JSON
    /// form. The table also gets the column `due_us`, and `key` with --keys. Kafka gets the JSON
    #[arg(long, setting = Setting::Schema, value_name = "FILE", conflicts_with = "data_encoding")]
    schema: Option<PathBuf>,
}

impl SchemaArgs {
    /// Reads the file, if one was given.
    pub(crate) fn read(
        &self,
        keys: &KeyArgs,
        files: &mut TextFiles,
    ) -> Result<Option<RowTable>, Failure> {
        let Some(path) = &self.schema else {
            return Ok(None);
        };
        let key_column = match &keys.key {
            Some(column) => KeyColumn::Given(column),
            None if keys.keys.is_some() => KeyColumn::Added,
            None => KeyColumn::Omitted,
        };
        let table = files.read("--schema", path, |json| RowTable::new(json, key_column))?;
        Ok(Some(table))
    }

    /// Checks that a bench can pass the `table` from this file to its child processes.
    pub(crate) fn check_size_for_child(&self, table: &RowTable) -> Result<(), Failure> {
        if let Some(path) = &self.schema
            && let Err(error) = table.check_size_for_child()
        {
            return Err(given_file::cannot_use("--schema", path, &error));
        }
        Ok(())
    }
}
