//! The latency model of the embedded server, for the commands that have one.

use clap::Args;

use crate::base::exit::Failure;
use crate::base::input;
use crate::cli::given_file::cannot_use;
use crate::cli::parsing::values::built_in_name;
use crate::spec::info;
use s3mq_server::Model;

/// The latency model of the embedded server.
#[derive(Clone, Debug, Args)]
pub(crate) struct ModelArgs {
    /// Make the embedded store imitate the latencies of another store. Give s3-standard, s3-express
    /// or minio-lan, which follow published figures, or a TOML file of your own. Results are marked
    /// as modelled (crates/server/reference.md)
    #[arg(long, value_name = "MODEL|FILE")]
    store_model: Option<String>,
}

impl ModelArgs {
    pub(crate) fn is_given(&self) -> bool {
        self.store_model.is_some()
    }

    /// The model; `None` if none is asked for.
    pub(crate) fn model(&self) -> Result<Option<Model>, Failure> {
        let Some(name) = &self.store_model else {
            return Ok(None);
        };
        let model = read_model(name)
            .map_err(|problem| cannot_use("--store-model", name.as_ref(), &problem))?;
        Ok(Some(model))
    }
}

/// The built-in model of this name, or else the model in the file of this name.
pub(crate) fn read_model(name: &str) -> Result<Model, String> {
    if let Some(model) = Model::built_in(&built_in_name(name)).map_err(|error| error.to_string())? {
        return Ok(model);
    }
    let text = input::read_text(name.as_ref()).map_err(|error| {
        let known: Vec<_> = Model::built_in_names().collect();
        format!("{error}; the built-in models are {}", known.join(", "))
    })?;
    Model::parse(&text).map_err(|error| error.to_string())
}

/// The description of a model in the result files.
pub(crate) fn described(model: &Model) -> info::StoreModel {
    info::StoreModel {
        name: model.name().to_owned(),
        seed: model.seed(),
        key_lock_ms: model.key_lock_ms(),
        notifications: model.has_notifications(),
        operations: model.operations().clone(),
    }
}
