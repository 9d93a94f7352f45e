//! Reads the large types of the model from JSON.

use serde::de::DeserializeOwned;

/// Parses `text` by way of a `Value`, to reuse the deserializer that reads result files. serde
/// compiles a deserializer for each kind of input, which takes many seconds for a large type.
pub(crate) fn parse<T: DeserializeOwned>(text: &[u8]) -> serde_json::Result<T> {
    let value = serde_json::from_slice(text)?;
    serde_json::from_value(value)
}
