//! The embedded store, for `s3mq.testing`.

use parking_lot::Mutex;
use pyo3::prelude::*;
use s3mq_server::{Config, Faults, Model, Server};

use crate::call::Call;
use crate::errors::InvalidError;
use crate::runtime::{Local, runtime};

#[pyclass(frozen, module = "s3mq._native")]
pub(crate) struct Store {
    #[pyo3(get)]
    endpoint: String,
    #[pyo3(get)]
    access_key: String,
    #[pyo3(get)]
    secret_key: String,
    server: Local<Mutex<Option<Server>>>,
}

fn invalid(error: impl ToString) -> PyErr {
    InvalidError::new_err(error.to_string())
}

fn built_in(name: &str) -> PyResult<Model> {
    let names = Model::built_in_names().collect::<Vec<_>>().join(", ");
    Model::built_in(name)
        .map_err(invalid)?
        .ok_or_else(|| invalid(format!("model must be one of {names}")))
}

#[pyfunction]
pub(crate) fn start_store(
    py: Python<'_>,
    bucket: &str,
    faults: Option<&str>,
    model: Option<&str>,
) -> PyResult<Store> {
    let faults = faults.map(Faults::parse).transpose().map_err(invalid)?;
    let model = model.map(built_in).transpose()?;
    let runtime = runtime()?;
    let config = Config {
        faults,
        model,
        ..Config::in_memory(bucket)
    };
    let server = py
        .detach(|| runtime.block_on(Server::start(config)))
        .map_err(invalid)?;
    let endpoint = server.endpoint();
    let keys = server.credentials().clone();
    let server = Local::new(Mutex::new(Some(server)));
    Ok(Store {
        endpoint,
        access_key: keys.access_key,
        secret_key: keys.secret_key,
        server,
    })
}

#[pymethods]
impl Store {
    fn close(&self) -> PyResult<Call> {
        let server = self.server.get()?.lock().take();
        Call::closing(async {
            if let Some(server) = server {
                server.shutdown().await;
            }
            Ok(())
        })
    }
}
