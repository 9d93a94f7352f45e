//! The topic that both sides of a comparison carry: its messages, and who reads them.

use crate::cost::{Obstacle, Traffic};
use crate::model::info::RunInfo;
use crate::model::kafka::KafkaInfo;
use crate::model::result::{PayloadFile, StepReport};
use crate::model::workload::Payload;
use s3mq_queue::DataCompression;

#[derive(Clone, Debug)]
pub(crate) struct Topic {
    /// The mean size of a message before compression. For a row, this is the size of its JSON.
    message_bytes: f64,
    key_bytes: f64,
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
    /// The ratio was given, counted, or calculated for the batches that are sent.
    Ratio(f64),
    /// The ratio is that of long batches. Shorter ones compress worse.
    Sampled(f64),
    /// An older result doesn't record the ratio. Only a run can tell the ratio of Kafka's client.
    Unknown,
}

impl Compression {
    fn new(info: &RunInfo) -> Self {
        if let Some(kafka) = &info.environment.kafka {
            return match codec(kafka) {
                Some(_) => Self::Unknown,
                None => Self::Off,
            };
        }
        if info.content.message.data_compression == DataCompression::None {
            return Self::Off;
        }
        if let Some(ratio) = info.content.compression_ratio {
            return Self::Ratio(
                Payload::compressed_share(info.content.message.bytes(), ratio).recip(),
            );
        }
        match info.compression.sampled_compression_ratio {
            Some(ratio) => Self::Sampled(ratio),
            None => Self::Unknown,
        }
    }
}

impl Topic {
    pub(crate) fn new(info: &RunInfo) -> Self {
        Self {
            message_bytes: info.mean_message_bytes(),
            key_bytes: info.mean_key_bytes(),
            data_bytes: info.expected_data_bytes(),
            has_rows: info.content.rows.is_some(),
            compression: Compression::new(info),
            is_realistic: info.content.payload_file.is_some()
                || info.content.compression_ratio.is_some(),
            compression_warning: compression_warning(info),
            groups: info.settings.consumer_groups(),
        }
    }

    /// The topic with the messages that a run has sent; `None` if their compressed size is unknown.
    pub(crate) fn as_sent_in(&self, step: &StepReport) -> Option<Self> {
        let producer = &step.producer;
        if producer.committed == 0 {
            return None;
        }
        let messages = producer.committed as f64;

        let mut topic = self.clone();
        let factor = self.size_factor_in(step);
        topic.message_bytes *= factor;
        topic.data_bytes *= factor;
        if self.compression == Compression::Unknown {
            // The columns of rows say nothing about how well their JSON compresses.
            if self.has_rows || producer.file_bytes == 0 {
                return None;
            }
            let ratio = topic.raw_bytes() * messages / producer.file_bytes as f64;
            topic.compression = Compression::Ratio(ratio.max(1.0));
        }
        Some(topic)
    }

    /// How many times larger the messages of a run were than those of this topic.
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
            Compression::Off | Compression::Unknown => 1.0,
        }
    }

    pub(crate) fn compressed_bytes(&self) -> f64 {
        self.raw_bytes() / self.ratio()
    }

    pub(crate) fn with_ratio(&self, ratio: f64) -> Self {
        Self {
            compression: Compression::Ratio(ratio),
            ..self.clone()
        }
    }

    /// The topic as it compresses in the data files of this traffic.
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
            _ if self.obstacle().is_some() => "unrealistically compressed".to_owned(),
            _ => format!("compressed {}", self.ratio_in_words()),
        }
    }

    /// `4 to 1`.
    pub(crate) fn ratio_in_words(&self) -> String {
        format!("{} to 1", (10.0 * self.ratio()).round() / 10.0)
    }
}

/// The compression codec of Kafka's client; `None` if compression is off.
fn codec(kafka: &KafkaInfo) -> Option<&String> {
    kafka
        .settings
        .get("compression.type")
        .filter(|codec| !codec.eq_ignore_ascii_case("none"))
}

/// Returns a warning if the run compresses messages that compress better than real ones.
fn compression_warning(info: &RunInfo) -> Option<String> {
    let records = info.content.payload_file.as_ref().map(PayloadFile::stats);
    let Some(kafka) = &info.environment.kafka else {
        return info.content.message.data_file_warning(records);
    };
    let setting = format!("Kafka's compression.type={}", codec(kafka)?);
    info.content.message.compression_warning(&setting, records)
}
