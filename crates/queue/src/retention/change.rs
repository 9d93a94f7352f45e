//! The commits of a round of retention. Each is valid only if nobody else has removed files from
//! the table since the table was read.

use bytes::Bytes;
use s3mq_seam::random;
use uuid::Uuid;

use crate::error::CoreError;
use crate::log::entry::{Entry, LiveFile, commit_of_expired, commit_of_nothing};
use crate::log::lake::Lake;
use crate::table::commit::Committer;
use crate::table::proposal::Proposal;

/// An entry to commit, unless another writer removes files from the table or changes its `metaData`
/// first.
pub(super) struct MaintenanceProposal<'a> {
    pub lake: &'a Lake,
    pub commit_id: Uuid,
    pub entry: Bytes,
}

impl MaintenanceProposal<'_> {
    fn conflict(&self) -> CoreError {
        let detail =
            "another writer may have removed files or changed its metadata meanwhile; run it again";
        self.lake.cannot("maintain", detail.to_owned())
    }
}

impl Proposal for MaintenanceProposal<'_> {
    type Error = CoreError;

    fn commit_id(&self) -> Uuid {
        self.commit_id
    }

    fn entry(&self) -> Bytes {
        self.entry.clone()
    }

    fn passed(&mut self, _: u64, entry: &Entry) -> Result<(), CoreError> {
        if !entry.removes.is_empty() || entry.metadata.is_some() {
            Err(self.conflict())
        } else {
            Ok(())
        }
    }

    fn skipped(&mut self, _next: u64) -> Result<(), CoreError> {
        Err(self.conflict())
    }
}

/// Commits an entry that changes nothing.
pub(super) async fn commit_nothing(
    lake: &Lake,
    committer: &mut Committer,
) -> Result<(), CoreError> {
    let commit_id = random::id();
    let entry = commit_of_nothing(commit_id, lake.store().now_ms());
    committer.commit(entry.into(), commit_id).await?;
    Ok(())
}

/// Removes files whose messages are older than `expires_ms` from the table, the oldest first.
pub(super) async fn expire(
    lake: &Lake,
    committer: &mut Committer,
    files: &[&LiveFile],
    expires_ms: i64,
    files_per_commit: usize,
) -> Result<(), CoreError> {
    for files in files.chunks(files_per_commit) {
        let commit_id = random::id();
        let now_ms = lake.store().now_ms();
        let entry = Bytes::from(commit_of_expired(commit_id, now_ms, expires_ms, files));
        let mut change = MaintenanceProposal {
            lake,
            commit_id,
            entry,
        };
        committer.commit_proposal(&mut change).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::produce::options::ProducerOptions;
    use crate::produce::producer::Producer;
    use s3mq_clock::BootInstant;
    use s3mq_server::Server;

    #[s3mq_testkit::test]
    async fn a_change_is_given_up_where_another_took_files_away_and_not_where_one_added_some() {
        let server = Server::start(s3mq_server::Config::in_memory("s3mq"))
            .await
            .unwrap();
        let lake = Lake::on_server(&server, "queue").await;
        // Versions 0 (the table) and 1 (an end of stream).
        Producer::open(&lake, ProducerOptions::default())
            .await
            .unwrap()
            .finish()
            .await
            .unwrap();
        let file = LiveFile {
            path: "part-1.parquet".to_owned(),
            size: 1,
            committed_ms: 0,
            origin: None,
        };
        let add = r#"{"add":{"path":"x","partitionValues":{},"size":1,"modificationTime":1,"dataChange":true}}"#;
        let remove = r#"{"remove":{"path":"x","dataChange":false}}"#;

        for (other, is_committed) in [(add, true), (remove, false)] {
            let versions = lake.list_versions(None, usize::MAX).await.unwrap();
            let tip = *versions.last().unwrap();
            let mut committer = Committer::after(lake.clone(), tip, BootInstant::now());
            lake.write_entry(tip + 1, Bytes::from(other)).await.unwrap();

            let expired = expire(&lake, &mut committer, &[&file], 0, 1).await;

            assert_eq!(expired.is_ok(), is_committed, "{expired:?}");
            let versions = lake.list_versions(None, usize::MAX).await.unwrap();
            let expected_tip = tip + 1 + u64::from(is_committed);
            assert_eq!(versions.last(), Some(&expected_tip), "after {other}");
        }
    }
}
