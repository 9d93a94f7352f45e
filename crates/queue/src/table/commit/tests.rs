use std::assert_matches;

use super::tip::EarlierPut;
use super::*;
use crate::log::entry::{EndOfStream, Entry, ProducerEpoch, commit_of_end};
use crate::log::requests::Written;
use crate::produce::options::ProducerOptions;
use crate::produce::producer::Producer;
use crate::storage::Store;
use crate::table::checkpoint::make_checkpoint;
use s3mq_server::Server;

async fn table() -> (Server, Lake) {
    table_on(s3mq_server::Config::in_memory("s3mq")).await
}

async fn table_on(config: s3mq_server::Config) -> (Server, Lake) {
    let server = Server::start(config).await.unwrap();
    let lake = Lake::on_server(&server, "queue").await;
    // Versions 0 (the table) and 1 (an end of stream).
    commit_an_end(&lake).await;
    (server, lake)
}

/// Has a new producer commit one version, the end of its stream.
async fn commit_an_end(lake: &Lake) {
    Producer::open(lake, ProducerOptions::default())
        .await
        .unwrap()
        .finish()
        .await
        .unwrap();
}

/// Writes an entry without a committer, and asserts that the first PUT succeeds.
async fn put_entry(lake: &Lake, version: u64, bytes: Bytes) {
    let (written, attempts) = lake.write_entry(version, bytes).await.unwrap();
    assert_matches!(written, Written::Yes, "version {version}");
    assert_eq!(attempts, 1, "version {version}");
}

fn entry() -> (Uuid, Bytes) {
    let commit_id = Uuid::new_v4();
    let by = ProducerEpoch {
        producer: 0,
        epoch: Uuid::new_v4(),
    };
    let end = EndOfStream {
        by,
        count: 0,
        committed_us: None,
        version: 0,
    };
    (commit_id, commit_of_end(commit_id, end, 0).into())
}

async fn versions(lake: &Lake) -> Vec<u64> {
    lake.list_versions(None, usize::MAX).await.unwrap()
}

#[s3mq_testkit::test]
async fn a_committer_far_behind_catches_up_at_once() {
    let (_server, lake) = table().await;
    let mut other = Committer::after(lake.clone(), 1, BootInstant::now());
    for _ in 0..60 {
        let (commit_id, bytes) = entry();
        other.commit(bytes, commit_id).await.unwrap();
    }

    let (commit_id, bytes) = entry();
    let committed = Committer::after(lake.clone(), 1, BootInstant::now())
        .commit(bytes, commit_id)
        .await
        .unwrap();

    assert_eq!(committed.version, 62);
    assert_eq!(committed.retries, 1);
    assert_eq!(committed.conflicts, 1);
}

#[s3mq_testkit::test]
async fn a_commit_whose_answer_was_lost_is_recognised_as_ours() {
    let (_server, lake) = table().await;
    let (commit_id, bytes) = entry();
    // The PUT was applied; only the answer got lost, so the committer PUTs the same bytes again.
    put_entry(&lake, 2, bytes.clone()).await;

    let committed = Committer::after(lake.clone(), 1, BootInstant::now())
        .commit(bytes, commit_id)
        .await
        .unwrap();

    assert_eq!(committed.version, 2);
    assert_eq!(committed.retries, 0);
    assert_eq!(committed.conflicts, 0);
    assert_eq!(versions(&lake).await, [0, 1, 2]);
}

#[s3mq_testkit::test]
async fn versions_of_others_are_passed_without_a_gap() {
    let (_server, lake) = table().await;
    for version in 2..5 {
        let (_, bytes) = entry();
        put_entry(&lake, version, bytes).await;
    }

    let (commit_id, bytes) = entry();
    let mut committer = Committer::after(lake.clone(), 1, BootInstant::now());
    let committed = committer.commit(bytes, commit_id).await.unwrap();
    assert_eq!(committed.version, 5);
    assert_eq!(committed.retries, 1);
    assert_eq!(committed.conflicts, 1);

    let (commit_id, bytes) = entry();
    assert_eq!(committer.commit(bytes, commit_id).await.unwrap().version, 6);
    assert_eq!(versions(&lake).await, [0, 1, 2, 3, 4, 5, 6]);
}

/// The PUT is applied but answered "exists", and the entry can't be read at first. The version may
/// be ours, whatever a listing shows.
#[s3mq_testkit::test]
async fn a_version_that_cannot_be_read_is_not_passed_over() {
    let mut config = s3mq_server::Config::in_memory("s3mq");
    // The fourth GET of version 1 fails. Its producer reads it once before, and the first look at
    // the tip reads it twice.
    let rules = r#"
        [[rule]]
        method = "PUT"
        key = "*/_delta_log/00000000000000000002.json"
        nth = [1]
        action = "apply-then-status"
        status = 412
        [[rule]]
        method = "GET"
        key = "*/_delta_log/00000000000000000002.json"
        action = "hide"
        reads = 1
        [[rule]]
        method = "GET"
        key = "*/_delta_log/00000000000000000001.json"
        nth = [4]
        action = "status"
        status = 404
    "#;
    config.faults = Some(s3mq_server::Faults::parse(rules).unwrap());
    let (server, lake) = table_on(config).await;
    let (commit_id, bytes) = entry();
    let mut committer = Committer {
        stale_after: Duration::ZERO,
        ..Committer::after(lake.clone(), 1, BootInstant::now())
    };

    let committed = committer.commit(bytes, commit_id).await.unwrap();

    assert_eq!(committed.version, 2);
    assert_eq!(versions(&lake).await, [0, 1, 2]);
    let faults = server.fault_counts();
    assert!(faults.iter().all(|count| count.fired > 0), "{faults:?}");
}

/// What others commit is known before the PUT, so that no PUT of ours loses its version.
#[s3mq_testkit::test]
async fn with_company_the_tip_is_known_before_the_put() {
    let (_server, lake) = table().await;
    let [mut ours, mut other] =
        [(); 2].map(|()| Committer::after(lake.clone(), 1, BootInstant::now()));
    assert!(!ours.is_contended());
    let mut conflicts = Vec::new();
    for _ in 0..10 {
        for _ in 0..20 {
            let (commit_id, bytes) = entry();
            other.commit(bytes, commit_id).await.unwrap();
        }
        if ours.is_contended() {
            ours.catch_up().await.unwrap();
        }
        let (commit_id, bytes) = entry();
        conflicts.push(ours.commit(bytes, commit_id).await.unwrap().conflicts);
    }
    assert_eq!(conflicts, [1, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
    assert_eq!(versions(&lake).await.len(), 212);
}

#[s3mq_testkit::test]
async fn whoever_is_alone_again_looks_no_further() {
    let (_server, lake) = table().await;
    let [mut ours, mut other] =
        [(); 2].map(|()| Committer::after(lake.clone(), 1, BootInstant::now()));
    for _ in 0..200 {
        let (commit_id, bytes) = entry();
        other.commit(bytes, commit_id).await.unwrap();
    }
    for _ in 0..10 {
        let (commit_id, bytes) = entry();
        ours.commit(bytes, commit_id).await.unwrap();
    }
    assert!(!ours.is_contended());
}

#[s3mq_testkit::test]
async fn after_a_long_pause_the_tip_is_looked_up_before_writing() {
    let (_server, lake) = table().await;
    let mut committer = Committer::after(lake.clone(), 1, BootInstant::now());
    for _ in 0..3 {
        commit_an_end(&lake).await;
    }

    // The log is checkpointed and cleaned up to version 3 while this machine sleeps: a PUT of
    // version 2 would succeed, and no reader would ever look there.
    let (_, made) = make_checkpoint(&lake, 4, Default::default()).await;
    made.unwrap();
    for version in 0..4 {
        use object_store::ObjectStoreExt;
        let path = object_store::path::Path::from(format!("queue/_delta_log/{version:020}.json"));
        lake.store().objects().delete(&path).await.unwrap();
    }
    s3mq_testkit::suspend(TIP_MAY_BE_STALE * 2);

    let (commit_id, bytes) = entry();
    assert_eq!(committer.commit(bytes, commit_id).await.unwrap().version, 5);
    assert_eq!(versions(&lake).await, [4, 5]);
}

#[s3mq_testkit::test]
async fn a_refusal_is_final_and_names_the_version() {
    let (server, lake) = table().await;
    let mut config = lake.store().config().clone();
    let crate::storage::Credentials::Static { secret_key, .. } = &mut config.credentials else {
        panic!("static keys")
    };
    *secret_key = "wrong".to_owned();
    let store = Store::connect(config).await.unwrap();
    let lake = Lake::new(&store, "queue".parse().unwrap()).unwrap();

    let (commit_id, bytes) = entry();
    let mut committer = Committer::after(lake, 1, BootInstant::now());
    // Otherwise a GET of the version would be refused first.
    committer.found_free = Some(FreeVersion {
        version: 2,
        requested_at: BootInstant::now(),
    });
    let error = committer.commit(bytes, commit_id).await.unwrap_err();

    assert_matches!(
        error,
        CoreError::Commit {
            version: 2,
            attempts: 1,
            ..
        }
    );
    server.shutdown().await;
}

/// Commits versions 2 to 4, makes a checkpoint of version 4, and cleans the earlier entries away.
async fn cleaned_meanwhile(lake: &Lake) {
    use object_store::ObjectStoreExt;
    for _ in 0..3 {
        Producer::open(lake, ProducerOptions::default())
            .await
            .unwrap()
            .finish()
            .await
            .unwrap();
    }
    make_checkpoint(lake, 4, Default::default())
        .await
        .1
        .unwrap();
    for version in 0..4 {
        let path = object_store::path::Path::from(format!("queue/_delta_log/{version:020}.json"));
        lake.store().objects().delete(&path).await.unwrap();
    }
}

#[s3mq_testkit::test]
async fn a_commit_that_may_have_been_cleaned_away_is_not_sent_again() {
    let (_server, lake) = table().await;
    let mut committer = Committer {
        stale_after: Duration::ZERO,
        ..Committer::after(lake.clone(), 1, BootInstant::now())
    };
    cleaned_meanwhile(&lake).await;
    // A PUT of version 2 got no answer, so our entry may be among those that were cleaned away.
    let unknown = committer
        .look_up_tip(EarlierPut::MayBeApplied)
        .await
        .unwrap()
        .unwrap_err();
    assert!(
        unknown.to_string().contains("may be committed"),
        "{unknown}"
    );
    assert_eq!(versions(&lake).await, [4]);
    // Without an unanswered PUT, nothing is in doubt.
    assert_eq!(
        committer.look_up_tip(EarlierPut::NotApplied).await.unwrap(),
        Ok(())
    );
    assert_eq!(committer.next, 5);
}

/// A proposal that notes the versions that it is told of.
#[derive(Default)]
struct Noting {
    fixed: Fixed,
    passed: Vec<u64>,
    /// The version at which it ends the commit, as a group commit does if it finds its files.
    ends_at: Option<u64>,
}

impl Proposal for Noting {
    type Error = CoreError;

    fn commit_id(&self) -> Uuid {
        self.fixed.commit_id()
    }

    fn entry(&self) -> Bytes {
        self.fixed.entry()
    }

    fn passed(&mut self, version: u64, _entry: &Entry) -> Result<(), CoreError> {
        self.passed.push(version);
        if self.ends_at == Some(version) {
            return Err(CoreError::Checkpoint("any error".to_owned()));
        }
        Ok(())
    }
}

/// Another producer may have committed this one's files in what is left of the log.
#[s3mq_testkit::test]
async fn versions_that_a_cleanup_left_are_all_read_before_a_commit() {
    let (_server, lake) = table().await;
    let lake = lake.bound_to_one_table();
    crate::table::open::open(&lake).await.unwrap();
    let mut committer = Committer::after(lake.clone(), 1, BootInstant::now());
    cleaned_meanwhile(&lake).await;
    crate::log::cleaned::note_before(&lake, 0, 4).await.unwrap();
    tokio::time::sleep(2 * LONG_PAUSE).await;
    // The entry of version 3 is late, and so no part of the table.
    for version in [3, 5] {
        let (_, bytes) = entry();
        lake.write_entry(version, bytes).await.unwrap();
    }

    let (commit_id, entry) = entry();
    let mut noting = Noting {
        fixed: Fixed { commit_id, entry },
        ends_at: Some(4),
        ..Noting::default()
    };
    committer.commit_proposal(&mut noting).await.unwrap_err();
    let committed = committer.commit_proposal(&mut noting).await.unwrap();
    assert_eq!(noting.passed, [4, 5]);
    assert_eq!(committed.version, 6);
}

#[s3mq_testkit::test]
async fn a_commit_below_a_cleaned_log_is_never_acknowledged() {
    let (_server, lake) = table().await;
    let mut committer = Committer::after(lake.clone(), 1, BootInstant::now());
    cleaned_meanwhile(&lake).await;

    // The producer was stopped between its look at the log's end and the PUT, which the store has
    // accepted.
    let (_, bytes) = entry();
    put_entry(&lake, 2, bytes).await;

    committer.stale_after = Duration::ZERO;
    let error = committer
        .confirm_commit(BootInstant::now(), 0)
        .await
        .unwrap_err();

    assert_matches!(
        error,
        CoreError::Commit {
            version: 2,
            attempts: 1,
            ..
        }
    );
    assert!(error.to_string().contains("cleaned"), "{error}");
}

/// Only a checkpoint is left of the log, at the commit's version or a later one.
#[s3mq_testkit::test]
async fn a_commit_below_a_checkpoint_is_never_acknowledged() {
    use object_store::ObjectStoreExt;
    for others in [1, 3] {
        let (_server, lake) = table().await;
        let mut committer = Committer::after(lake.clone(), 1, BootInstant::now());
        for _ in 0..others {
            commit_an_end(&lake).await;
        }
        let (_, made) = make_checkpoint(&lake, 1 + others, Default::default()).await;
        made.unwrap();
        for version in 0..=1 + others {
            let path =
                object_store::path::Path::from(format!("queue/_delta_log/{version:020}.json"));
            lake.store().objects().delete(&path).await.unwrap();
        }

        let (_, bytes) = entry();
        put_entry(&lake, 2, bytes).await;

        committer.stale_after = Duration::ZERO;
        let error = committer
            .confirm_commit(BootInstant::now(), 0)
            .await
            .unwrap_err();

        assert!(error.to_string().contains("cleaned"), "{others}: {error}");
    }
}

/// A checkpoint stands in for the version before the commit, whose entry is gone for good.
#[s3mq_testkit::test]
async fn the_first_commit_after_a_checkpoint_stands() {
    use object_store::ObjectStoreExt;
    let (_server, lake) = table().await;
    make_checkpoint(&lake, 1, Default::default())
        .await
        .1
        .unwrap();
    for version in 0..=1 {
        let path = object_store::path::Path::from(format!("queue/_delta_log/{version:020}.json"));
        lake.store().objects().delete(&path).await.unwrap();
    }
    let mut committer = Committer {
        stale_after: Duration::ZERO,
        ..Committer::after(lake.clone(), 1, BootInstant::now())
    };
    for version in 2..4 {
        let (commit_id, bytes) = entry();
        assert_eq!(
            committer.commit(bytes, commit_id).await.unwrap().version,
            version
        );
    }
}

/// While an answer is on its way, the log may be cleaned.
#[s3mq_testkit::test]
async fn what_a_late_answer_shows_is_as_old_as_the_question() {
    let mut config = s3mq_server::Config::in_memory("s3mq");
    let late = Duration::from_millis(300);
    let rule =
        "[[rule]]\nmethod = 'GET'\nkey = '*/_delta_log/*.json'\naction = 'delay'\ndelay_ms = 300";
    config.faults = Some(s3mq_server::Faults::parse(rule).unwrap());
    let (_server, lake) = table_on(config).await;
    // Reading another writer's version 2 is slow.
    Producer::open(&lake, ProducerOptions::default())
        .await
        .unwrap()
        .finish()
        .await
        .unwrap();
    let mut committer = Committer::after(lake.clone(), 1, BootInstant::now());
    committer.catch_up().await.unwrap();
    assert!(committer.tip_seen.elapsed() >= late);
    // Checking the version before ours is slow too.
    committer.next = 3;
    committer.stale_after = Duration::ZERO;
    assert!(committer.tip_exists().await.unwrap());
    assert!(committer.tip_seen.elapsed() >= late);
}

#[s3mq_testkit::test]
async fn a_commit_to_a_slow_store_is_looked_into_and_stands() {
    let (_server, lake) = table().await;
    let mut committer = Committer {
        stale_after: Duration::ZERO,
        ..Committer::after(lake.clone(), 1, BootInstant::now())
    };
    for version in 2..5 {
        let (commit_id, bytes) = entry();
        assert_eq!(
            committer.commit(bytes, commit_id).await.unwrap().version,
            version
        );
    }
    assert_eq!(versions(&lake).await, [0, 1, 2, 3, 4]);
}

#[s3mq_testkit::test]
async fn a_table_that_is_gone_gets_no_stray_version() {
    use object_store::ObjectStoreExt;
    let (_server, lake) = table().await;
    let mut committer = Committer {
        stale_after: Duration::ZERO,
        ..Committer::after(lake.clone(), 1, BootInstant::now())
    };
    for version in 0..2 {
        let path = object_store::path::Path::from(format!("queue/_delta_log/{version:020}.json"));
        lake.store().objects().delete(&path).await.unwrap();
    }
    let (commit_id, bytes) = entry();
    let error = committer.commit(bytes, commit_id).await.unwrap_err();
    assert_matches!(error, CoreError::MadeAnew { known: 1, .. });
    assert!(versions(&lake).await.is_empty());
}
