//! Measures how well messages compress when many of them stand one after another. Parquet's
//! encodings and columns play no part in that ratio, and neither does the commit interval.

use s3mq_queue::measure::{Batch, DataFormat};
use s3mq_queue::{DataCompression, DataEncoding};

/// The due time of a sample's first generated message. It is fixed, so that plans repeat.
pub(crate) const SAMPLE_START_US: i64 = 1_800_000_000_000_000;

/// The factor by which a codec shrinks these messages; `None` if all of them are empty.
pub(crate) fn compression_ratio(messages: &[Vec<u8>], compression: DataCompression) -> Option<f64> {
    let bytes: usize = messages.iter().map(Vec::len).sum();
    if bytes == 0 {
        return None;
    }
    let bytes = bytes as f64;

    // Subtract the file's overhead, which is everything but the messages and their lengths.
    let length_bytes = 4.0 * messages.len() as f64;
    let overhead = file_bytes(messages, DataCompression::None)? - bytes - length_bytes;
    let compressed = file_bytes(messages, compression)? - overhead;
    Some(bytes / compressed.clamp(1.0, bytes))
}

/// The size of a data file that has these messages.
fn file_bytes(messages: &[Vec<u8>], compression: DataCompression) -> Option<f64> {
    let mut batch = Batch::with_capacity(messages.len(), messages.iter().map(Vec::len).sum());
    for message in messages {
        batch.push(message);
    }
    let format = DataFormat {
        encoding: DataEncoding::Plain,
        compression,
    };
    let bytes = batch.file_bytes(format).ok()?;
    Some(bytes as f64)
}
