//! Compares the records that a run has sent with its whole payload file, which a month sends many
//! times over.

use std::path::Path;

use super::file_sizes::FileSizes;
use crate::cost::Deployment;
use crate::results::result::StepReport;
use crate::spec::info::RunInfo;
use crate::spec::workload::Records;

/// After this many passes through the file, an unfinished pass is below a hundredth of the bytes.
const MANY_PASSES: u64 = 100;

/// How many times larger the data files of a run would be with all records of the payload file at
/// `path`. Both sizes are sampled, so compression counts, and the sampling's own error cancels out.
pub(crate) fn whole_file_factor(info: &RunInfo, step: &StepReport, path: &Path) -> Option<f64> {
    let file = info.spec.topic.payload_file.as_ref()?;
    let table = info.spec.table()?;
    let producer = &step.producer;
    if producer.files == 0 {
        return None;
    }
    let passes = producer.committed / file.records as u64;
    let rest = producer.committed % file.records as u64;
    if rest == 0 || passes >= MANY_PASSES {
        return Some(1.0);
    }

    let messages = (producer.committed / producer.files) as f64;
    let messages = messages.clamp(1.0, Deployment::new(info, table).messages_per_full_file);
    let file_bytes = |records: &Records| {
        let sizes = FileSizes::new(info, table, Some(records), None);
        sizes.bytes(step.rate, messages).ok()
    };
    // The producers have just read this file, so it fails only if the file has changed since.
    let mut records = info.spec.reread_records(path)?;
    let of_whole = file_bytes(&records)?;
    records.truncate(rest as usize);
    let of_rest = file_bytes(&records)?;

    let share_of_rest = rest as f64 / producer.committed as f64;
    let of_sent = share_of_rest * of_rest + (1.0 - share_of_rest) * of_whole;
    Some(of_whole / of_sent)
}
