//! A data file of rows repeats its log statistics in its footer, where the leader of a group commit
//! finds them. The leader reads only the end of the file, so the statistics have their own
//! checksum: a wrong bound would hide rows from queries.

use parquet::file::metadata::{KeyValue, ParquetMetaDataReader};

use super::{catch_panic, guard};

const KEY: &str = "s3mq.stats";

/// The footer's entry for these statistics.
pub(super) fn entry(stats: &str) -> KeyValue {
    KeyValue::new(KEY.to_owned(), format!("{}{stats}", checksum(stats)))
}

/// The statistics in the last bytes of a file; `None` unless these bytes hold the whole footer, and
/// the statistics are intact.
pub(crate) fn statistics_in(end: &[u8]) -> Option<String> {
    let (rest, _magic) = end.split_last_chunk::<4>()?;
    let (before, length) = rest.split_last_chunk()?;
    let length = u32::from_le_bytes(*length) as usize;
    let footer = &before[before.len().checked_sub(length)?..];

    guard::check_footer(end).ok()?;
    let footer = catch_panic(|| Ok(ParquetMetaDataReader::decode_metadata(footer)?)).ok()?;

    let entry = footer
        .file_metadata()
        .key_value_metadata()?
        .iter()
        .find(|entry| entry.key == KEY)?;
    let (sum, stats) = entry.value.as_deref()?.split_at_checked(8)?;
    if sum != checksum(stats) {
        return None;
    }
    Some(stats.to_owned())
}

fn checksum(stats: &str) -> String {
    format!("{:08x}", crc32fast::hash(stats.as_bytes()))
}

#[cfg(test)]
mod tests {
    use s3mq_rows::Schema;

    use super::super::{Encoded, encode};
    use super::*;
    use crate::data::batch::Batch;
    use crate::data::stats_columns::StatsColumns;

    #[test]
    fn the_end_of_a_file_gives_its_statistics_or_none() {
        let schema =
            Schema::from_json(r#"{"type":"struct","fields":[{"name":"id","type":"long"}]}"#)
                .unwrap();
        let mut batch = Batch::new(Some(&schema));
        batch.try_push(br#"{"id":7}"#).unwrap();
        let columns = StatsColumns::new(&schema.to_json(), &Default::default());
        let Encoded { body, stats } = encode(batch, 0, 0, Default::default(), &columns).unwrap();
        let body = bytes::Bytes::from(body);
        assert!(stats.as_ref().unwrap().contains(r#""maxValues":{"id":7}"#));
        assert_eq!(statistics_in(&body[4..]), stats);
        for place in 0..body.len() {
            let mut damaged = body.to_vec();
            damaged[place] ^= 1;
            for found in [statistics_in(&damaged), statistics_in(&body[place..])] {
                assert!(found.is_none() || found == stats, "{found:?}");
            }
        }
    }
}
