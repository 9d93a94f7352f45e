//! The file of `--kafka-properties`. A build without Kafka reads it too, because the estimate of
//! Kafka's cost depends on `linger.ms`.

use std::path::Path;

use super::kafka::{Property, trim_invisible};
use crate::base::exit::Failure;
use crate::base::input;

/// A property of the file. It isn't checked yet.
#[derive(Clone, Debug)]
pub(crate) struct PropertyLine {
    pub(crate) property: Property,
    /// The option, the file and the line. Error messages begin with it.
    #[cfg_attr(not(feature = "kafka"), expect(dead_code))]
    pub(crate) origin: String,
}

/// Reads a file as `kcat -F` takes it, or as Java's tools write it.
pub(crate) fn read(path: &Path) -> Result<Vec<PropertyLine>, Failure> {
    let file = format!("--kafka-properties {}", path.display());
    let text =
        input::read_text(path).map_err(|error| Failure::usage(format!("{file}: {error}")))?;
    let text = text.replace("\r\n", "\n");
    let mut lines = (1..).zip(text.split(['\n', '\r']).map(trim_invisible));

    let mut properties = Vec::new();
    while let Some((number, line)) = lines.next() {
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        let mut line = line.to_owned();
        // Only `sasl.jaas.config` may continue on the next line. Otherwise a trailing backslash
        // could append a line with a password to a value that is shown in the results.
        while line.starts_with("sasl.jaas.config") && line.ends_with('\\') {
            line.pop();
            if let Some((_, continuation)) = lines.next() {
                line.push_str(continuation);
            }
        }
        properties.push(PropertyLine {
            property: Property::from(unescape(line).as_str()),
            origin: format!("{file}: line {number}"),
        });
    }
    Ok(properties)
}

/// Removes the escapes that Java's tools write. A line with a password is left unchanged, because
/// Java's tools never write librdkafka's password properties.
fn unescape(line: String) -> String {
    let key = line.split('=').next().unwrap_or_default();
    if key.contains("password") {
        return line;
    }
    line.replace("\\:", ":").replace("\\=", "=")
}
