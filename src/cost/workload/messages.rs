//! The messages of a topic as both sides of a comparison bill them: their size, how they compress,
//! and how often they are read.

use crate::cost::{Obstacle, Traffic};
use crate::results::result::StepReport;
use crate::spec::PayloadFile;
use crate::spec::Target;
use crate::spec::info::RunInfo;
use crate::spec::workload::Payload;

#[derive(Clone, Debug)]
pub(crate) struct Messages {
    /// The mean size of a message before compression. For a row, this is the size of its JSON.
    pub(crate) message_bytes: f64,
    pub(crate) key_bytes: f64,
    /// What such a message adds to a producer's `data_bytes`.
    data_bytes: f64,
    has_rows: bool,
    compression: Compression,
    /// Whether the messages are the user's own, or imitate how well the user's own compress.
    is_realistic: bool,
    /// A warning if these messages compress better than real ones.
    pub(crate) compression_warning: Option<String>,
    /// The number of consumer groups, each of which reads every message.
    pub(crate) groups: u16,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Compression {
    Off,
    /// The ratio was given, or calculated for the batches that are sent.
    Ratio(f64),
    /// A run has counted this ratio. It includes all overhead, so it may be below 1.
    Counted(f64),
    /// The ratio is that of long batches. Shorter ones compress worse.
    Sampled(f64),
    /// An older result doesn't record the ratio. Only a run can tell the ratio of Kafka's client.
    Unknown,
}

impl Compression {
    fn new(info: &RunInfo) -> Self {
        if !info.is_compressed() {
            return Self::Off;
        }
        if let Some(ratio) = info.spec.topic.message.compression_ratio {
            return Self::Ratio(
                Payload::compressed_share(info.spec.topic.message.bytes(), ratio).recip(),
            );
        }
        match info.compression.sampled_compression_ratio {
            Some(ratio) if info.spec.kafka().is_none() => Self::Sampled(ratio),
            _ => Self::Unknown,
        }
    }
}

impl Messages {
    pub(crate) fn new(info: &RunInfo) -> Self {
        Self {
            message_bytes: info.mean_message_bytes(),
            key_bytes: info.mean_key_bytes(),
            data_bytes: info.expected_data_bytes(),
            has_rows: info.spec.rows().is_some(),
            compression: Compression::new(info),
            is_realistic: info.spec.topic.payload_file.is_some()
                || info.spec.topic.message.compression_ratio.is_some(),
            compression_warning: compression_warning(info),
            groups: info.spec.consumer_groups(),
        }
    }

    /// The messages with the compression that a run has counted, unless that was known before.
    /// Returns `None` if it stays unknown.
    pub(crate) fn counted_in(&self, step: &StepReport) -> Option<Self> {
        let producer = &step.producer;
        if producer.committed == 0 {
            return None;
        }
        let mut counted = self.clone();
        if self.compression == Compression::Unknown {
            // The columns of rows say nothing about how well their JSON compresses.
            if self.has_rows || producer.file_bytes == 0 {
                return None;
            }
            let sent_bytes = self.message_bytes * self.size_factor_in(step) + self.key_bytes;
            let ratio = sent_bytes * producer.committed as f64 / producer.file_bytes as f64;
            counted.compression = Compression::Counted(ratio);
        }
        Some(counted)
    }

    /// How many times larger the messages of a run were than these.
    pub(crate) fn size_factor_in(&self, step: &StepReport) -> f64 {
        step.size_factor(self.data_bytes)
    }

    /// The mean size of a message with its key, before compression.
    pub(crate) fn raw_bytes(&self) -> f64 {
        self.message_bytes + self.key_bytes
    }

    /// The factor by which the messages shrink; 1 if that is unknown.
    pub(crate) fn ratio(&self) -> f64 {
        match self.compression {
            Compression::Ratio(ratio) | Compression::Sampled(ratio) => ratio,
            Compression::Counted(ratio) => ratio.max(1.0),
            Compression::Off | Compression::Unknown => 1.0,
        }
    }

    /// The bytes that are sent for a message, with all overhead, if a run has counted them.
    pub(crate) fn counted_bytes(&self) -> Option<f64> {
        match self.compression {
            Compression::Counted(ratio) => Some(self.raw_bytes() / ratio),
            _ => None,
        }
    }

    pub(crate) fn with_ratio(&self, ratio: f64) -> Self {
        Self {
            compression: Compression::Ratio(ratio),
            ..self.clone()
        }
    }

    /// The messages as they compress in the data files of this traffic.
    pub(crate) fn in_files_of(&self, traffic: &Traffic) -> Self {
        if !matches!(self.compression, Compression::Sampled(_)) || traffic.files.bytes == 0.0 {
            return self.clone();
        }
        let ratio = self.raw_bytes() * traffic.messages / traffic.files.bytes;
        self.with_ratio(ratio.max(1.0))
    }

    pub(crate) fn is_compressed(&self) -> bool {
        self.compression != Compression::Off
    }

    /// Why the compressed size of these messages says nothing about a real topic.
    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        if self.is_compressed() && !self.is_realistic {
            Some(Obstacle::MadeUpMessages)
        } else if self.compression_warning.is_some() {
            Some(Obstacle::RepeatedRecords)
        } else {
            None
        }
    }

    /// `uncompressed`, or `compressed 4 to 1`.
    pub(crate) fn compression_in_words(&self) -> String {
        match self.compression {
            Compression::Off => "uncompressed".to_owned(),
            Compression::Unknown => "compressed".to_owned(),
            _ if self.compression_warning.is_some() => "unrealistically compressed".to_owned(),
            _ => format!("compressed {}", self.ratio_in_words()),
        }
    }

    /// `4 to 1`.
    pub(crate) fn ratio_in_words(&self) -> String {
        format!("{} to 1", (10.0 * self.ratio()).round() / 10.0)
    }
}

/// Returns a warning if the run compresses messages that compress better than real ones.
fn compression_warning(info: &RunInfo) -> Option<String> {
    let records = info
        .spec
        .topic
        .payload_file
        .as_ref()
        .map(PayloadFile::stats);
    let topic = &info.spec.topic;
    let kafka = match &info.spec.target {
        Target::Kafka(kafka) => kafka,
        Target::Delta(table) => {
            let format = table.format_args(topic);
            return topic.message.data_file_warning(format, records);
        }
    };
    let setting = format!("Kafka's compression.type={}", kafka.codec()?);
    topic.message.compression_warning(&setting, records)
}
