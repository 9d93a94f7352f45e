//! Reads the large types of the model from JSON.

use serde::de::DeserializeOwned;

/// Parses `text` by way of a `Value`, as result files are read. serde compiles a type's
/// deserializer once for each kind of input, which takes many seconds for a large type.
pub(crate) fn parse<T: DeserializeOwned>(text: &[u8]) -> serde_json::Result<T> {
    serde_json::from_value(serde_json::from_slice(text)?)
}
