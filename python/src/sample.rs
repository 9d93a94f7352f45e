//! Infers a schema from a sample of rows.

use pyo3::prelude::*;
use pyo3::types::PyMapping;
use s3mq_queue::rows::Sample;

use crate::errors::InvalidError;
use crate::options::Argument;
use crate::producer::content;
use crate::values::from_python;

/// Infers a schema from `rows`. Returns it as Delta's JSON, with a remark on each field whose type
/// is uncertain.
#[pyfunction]
pub(crate) fn propose_schema(rows: &Bound<'_, PyAny>) -> PyResult<(String, Vec<String>)> {
    let mut sample = Sample::new();
    for (index, row) in rows.try_iter()?.enumerate() {
        let row = row?;
        let pushed = match content(&row)? {
            Some(line) if line.trim_ascii().is_empty() => Ok(()),
            Some(line) => sample.push_json(&line),
            None if row.is_instance_of::<PyMapping>() => sample.push(&from_python(&row)?),
            None => {
                return Err(Argument::new("a row", &row).wrong_type("a dict or JSON"));
            }
        };
        pushed.map_err(|error| InvalidError::new_err(format!("row {index}: {error}")))?;
    }
    let proposal = sample
        .propose()
        .map_err(|error| InvalidError::new_err(error.to_string()))?;
    Ok((
        proposal.json,
        proposal.guesses.iter().map(ToString::to_string).collect(),
    ))
}
