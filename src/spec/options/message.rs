//! The options for the size, content and encoding of messages.

use std::path::PathBuf;

use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};

use crate::base::exit::Failure;
use crate::base::input::MAX_MESSAGE_BYTES;
use crate::base::units::{parse_bytes, parse_number};
use crate::spec::setting::{Setting, SettingArg};
use crate::spec::workload::{
    MAX_COMPRESSION_RATIO, Padding, Payload, PayloadFormat, Records, RowTable, RowsInfo,
    STAMP_BYTES,
};
use s3mq_queue::measure::{DataFormat, OptionalColumn};
use s3mq_queue::{DataCompression, DataEncoding};

/// None of the supported compressors finds repetitions that are further apart than this.
pub(crate) const COMPRESSION_WINDOW_BYTES: f64 = (1 << 20) as f64;

/// What a message is.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub(crate) struct MessageArgs {
    /// Size of a message, at least 17
    #[arg(long, setting = Setting::MessageSize, value_parser = parse_message_size)]
    #[serde(rename = "message_bytes", serialize_with = "message_bytes")]
    #[schemars(with = "usize")]
    pub message_size: Option<usize>,

    /// Padding after the timestamp
    #[arg(long, setting = Setting::Payload, value_enum)]
    pub payload: Padding,

    /// Pad messages so that compression shrinks them by this factor, such as 4. `s3mq profile`
    /// measures the factor of a Kafka topic. To turn compression on, also give --data-compression
    #[arg(
        long,
        setting = Setting::CompressionRatio,
        value_name = "RATIO",
        value_parser = parse_ratio,
        conflicts_with = "payload"
    )]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compression_ratio: Option<f64>,
}

/// How a producer writes its data files.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct FormatArgs {
    /// Encoding of the Parquet column `data`
    #[arg(long, setting = Setting::DataEncoding, value_enum)]
    pub data_encoding: DataEncoding,

    /// Compression of the data files. In a bench, Kafka's client takes the same codec
    #[arg(long, setting = Setting::DataCompression, value_name = "CODEC", value_enum)]
    pub data_compression: DataCompression,
}

impl FormatArgs {
    /// The format for the queue's producer.
    pub(crate) fn data_format(self) -> DataFormat {
        DataFormat {
            encoding: self.data_encoding,
            compression: self.data_compression,
        }
    }
}

/// The number and the mean size of the records in a payload file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordStats {
    pub(crate) count: usize,
    pub(crate) mean_bytes: f64,
}

impl MessageArgs {
    /// The generator of these messages.
    pub(crate) fn generator(&self, seed: u64) -> Payload {
        Payload::with_ratio(
            self.message_size,
            self.payload,
            self.compression_ratio,
            seed,
        )
    }

    /// The warning for a `--compression-ratio`, if the producers compress nothing.
    pub(crate) fn unused_ratio_warning(&self) -> Option<String> {
        let ratio = self.compression_ratio?;
        Some(format!(
            "--compression-ratio {ratio} doesn't reduce the bytes, since nothing compresses the \
             messages; give --data-compression zstd or lz4"
        ))
    }

    /// Returns a warning if repetition in the messages would make data files smaller than with real
    /// traffic. `records` is the content of the payload file, if there is one.
    pub(crate) fn repetition_warning(
        &self,
        producer: FormatArgs,
        records: Option<&Records>,
    ) -> Option<String> {
        let stats = records.map(|records| RecordStats {
            count: records.count(),
            mean_bytes: records.mean_bytes(),
        });
        self.data_file_warning(producer, stats)
    }

    /// Like `repetition_warning`, but takes the number of the records and their mean size.
    pub(crate) fn data_file_warning(
        &self,
        producer: FormatArgs,
        records: Option<RecordStats>,
    ) -> Option<String> {
        if producer.data_compression != DataCompression::None {
            return self.compression_warning("--data-compression", records);
        }

        // An encoding only removes the prefix that a message shares with the previous message. It
        // therefore shrinks the data unrealistically only if the file has a single record, whatever
        // that record's size.
        let count = records?.count;
        if count == 1 && producer.data_encoding != DataEncoding::Plain {
            return Some(repeated_records_warning(count, "--data-encoding"));
        }
        None
    }

    /// A warning if the compression that `setting` turns on shrinks these messages more than real
    /// ones. `records` are the number and mean size of the records in the payload file.
    pub(crate) fn compression_warning(
        &self,
        setting: &str,
        records: Option<RecordStats>,
    ) -> Option<String> {
        match records {
            Some(RecordStats { count, mean_bytes })
                if mean_bytes * (count as f64) < COMPRESSION_WINDOW_BYTES =>
            {
                Some(repeated_records_warning(count, setting))
            }
            None if self.payload == Padding::Text && self.bytes() > 2 * STAMP_BYTES => {
                let reason = "all messages have the same padding";
                let advice = "--compression-ratio or a --payload-file";
                Some(compresses_too_well(reason, setting, advice))
            }
            _ => None,
        }
    }

    /// The size of a message in bytes; `None` if it consists of the stamp alone. Returns an error
    /// if messages of this size can't be sent.
    pub(crate) fn size(&self) -> Result<Option<usize>, String> {
        match self.message_size {
            Some(size) if !(STAMP_BYTES..=MAX_MESSAGE_BYTES).contains(&size) => Err(format!(
                "--message-size must be between {STAMP_BYTES} (the timestamp) and \
                 {MAX_MESSAGE_BYTES} bytes"
            )),
            size => Ok(size),
        }
    }

    /// The size of a message in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.message_size.unwrap_or(STAMP_BYTES)
    }
}

/// The warning that a payload file of `count` records is too short for `setting`.
fn repeated_records_warning(count: usize, setting: &str) -> String {
    let reason = format!("--payload-file repeats after record {count}");
    compresses_too_well(&reason, setting, "at least 1 MiB of different records")
}

/// The warning that `setting` compresses messages unrealistically well.
pub(crate) fn compresses_too_well(reason: &str, setting: &str, advice: &str) -> String {
    format!(
        "{reason}: with {setting}, that compresses better than real traffic, so bytes and cost \
         come out too low; give {advice}"
    )
}

fn parse_message_size(text: &str) -> Result<usize, String> {
    Ok(parse_bytes(text)? as usize)
}

/// Serializes a message size with its default filled in.
fn message_bytes<S: Serializer>(size: &Option<usize>, serializer: S) -> Result<S::Ok, S::Error> {
    size.unwrap_or(STAMP_BYTES).serialize(serializer)
}

fn parse_ratio(text: &str) -> Result<f64, String> {
    match parse_number(text) {
        Some(ratio) if (1.0..=MAX_COMPRESSION_RATIO).contains(&ratio) => Ok(ratio),
        _ => Err(format!(
            "must be a number from 1 to {MAX_COMPRESSION_RATIO}: the original size divided by \
             the compressed one"
        )),
    }
}

/// Messages of the user's own.
#[derive(Clone, Debug, Args)]
pub(crate) struct PayloadFileArgs {
    /// Send the records of this file, pipe or s3://BUCKET/KEY in a loop; - is standard input. It
    /// holds lines or JSON, plain or gzip. Each producer keeps it in memory, so the limit is 1 GiB.
    /// Timestamps go to the column `due_us`, which a table has if it was created with this option
    #[arg(
        long,
        setting = Setting::PayloadFile,
        value_name = "FILE",
        value_parser = PathBufValueParser::new().map(dash_as_standard_input),
        conflicts_with_all = ["message_size", "payload", "compression_ratio"]
    )]
    pub payload_file: Option<PathBuf>,

    /// How the records of --payload-file are delimited
    #[arg(long, setting = Setting::PayloadFormat, value_enum)]
    pub payload_format: PayloadFormat,
}

fn dash_as_standard_input(path: PathBuf) -> PathBuf {
    if path.as_os_str() == "-" {
        return PathBuf::from("/dev/stdin");
    }
    path
}

impl PayloadFileArgs {
    /// Reads the file, if one was given. Returns an error if its records can't be sent.
    pub(crate) fn read(&self, key_field: Option<&str>) -> Result<Option<Records>, String> {
        let Some(path) = &self.payload_file else {
            return Ok(None);
        };
        let records = Records::read(path, self.payload_format, key_field);
        records
            .map(Some)
            .map_err(|error| format!("--payload-file {}: {error}", path.display()))
    }

    /// Checks that the file's `records` fit `table`, and describes them as its rows.
    pub(crate) fn as_rows(
        &self,
        records: Option<&Records>,
        table: Option<&RowTable>,
    ) -> Result<Option<RowsInfo>, Failure> {
        let (Some(path), Some(records), Some(table)) = (&self.payload_file, records, table) else {
            return Ok(None);
        };
        let rows = table.check(records).map_err(|error| {
            Failure::usage(format!("--payload-file {}: {error}", path.display()))
        })?;
        Ok(Some(rows))
    }

    /// The column that a table needs for the due times of these messages.
    pub(crate) fn column(&self) -> Option<OptionalColumn> {
        self.payload_file.as_ref().map(|_| OptionalColumn::DueUs)
    }
}

#[cfg(test)]
mod tests {
    use crate::spec::tests::info_of;

    #[test]
    fn warns_of_compressible_padding() {
        for (flags, is_warned) in [
            ("--message-size 1000 --data-compression zstd", false),
            (
                "--message-size 1000 --data-compression zstd --payload text",
                true,
            ),
            (
                "--message-size 1000 --data-compression zstd --compression-ratio 4",
                false,
            ),
            ("--message-size 1000 --data-encoding prefix", false),
            ("--data-compression lz4", false),
        ] {
            let spec = info_of(flags).spec;
            let message = &spec.topic.message;
            let format = spec.table().unwrap().format_args(&spec.topic);
            let warning = message.repetition_warning(format, None);
            assert_eq!(warning.is_some(), is_warned, "{flags}");
        }
    }
}
