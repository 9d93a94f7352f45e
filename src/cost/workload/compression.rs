//! Measures how well messages compress when they stand one after another, as in a batch of Kafka.
//! Parquet's encodings and columns play no part in that ratio, and neither does the commit interval.

use crate::model::result::RunInfo;
use crate::model::workload::{Payload, Records};
use s3mq_queue::{Batch, DataCompression, DataEncoding, DataFormat};

/// The size of a sample. By default, a broker accepts batches of up to about this size.
const SAMPLE_BYTES: f64 = (1 << 20) as f64;
/// The due time of a sample's first generated message. It is fixed, so that plans repeat.
pub(crate) const SAMPLE_START_US: i64 = 1_800_000_000_000_000;

/// The value for [`RunInfo::sampled_compression_ratio`]. `records` are the user's own messages.
pub(crate) fn sampled_compression_ratio(info: &RunInfo, records: Option<&Records>) -> Option<f64> {
    let message = &info.message;
    if message.data_compression == DataCompression::None || info.compression_ratio.is_some() {
        return None;
    }

    let count = (SAMPLE_BYTES / info.mean_message_bytes().max(1.0)).ceil() as usize;
    let mut sample = Vec::new();
    if let Some(records) = records {
        for number in 0..count.min(records.count()) {
            sample.push(records.message_at(number as u64).to_vec());
        }
    } else {
        let mut payload = Payload::new(message.message_size, message.payload, info.run.seed);
        for number in 0..count {
            let mut bytes = Vec::new();
            payload.write(SAMPLE_START_US + 1_000 * number as i64, &mut bytes);
            sample.push(bytes);
        }
    }
    compression_ratio(&sample, message.data_compression)
}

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
