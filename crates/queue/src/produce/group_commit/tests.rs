use std::assert_matches;

use super::*;
use crate::data::stamps::ProducerStamps;

pub(crate) fn origin(producer: i32, first_seq: u64) -> Origin {
    let epoch = Uuid::from_u128(u128::from(producer.unsigned_abs()));
    Origin {
        by: ProducerEpoch { producer, epoch },
        first_seq,
        rows: 10,
    }
}

pub(crate) async fn group(own: &[Origin], others: &[Origin]) -> GroupCommit {
    let config =
        crate::storage::Config::of_server("http://127.0.0.1:1", "s3mq", "key", "secret").unwrap();
    let store = crate::storage::Store::connect(config).await.unwrap();
    let lake = Lake::new(&store, "queue".parse().unwrap()).unwrap();

    let stamps = ProducerStamps {
        handed_over: vec![],
        sealed_us: 0,
        queued_us: 0,
        encoded_us: 0,
        stored_us: 0,
    };
    let after = After {
        table: 0,
        version: 7,
    };
    let file = |origin: &Origin| {
        let path = Announcement {
            after,
            origin: *origin,
            size: 1,
            stamps_us: [0; 3],
        }
        .path();
        StoredFile {
            path,
            size: 1,
            data_bytes: 1,
            upload: None,
            stats: None,
            origin: *origin,
            stamps: stamps.clone(),
        }
    };

    let mut group = GroupCommit::new(lake, Anchor::now(), origin(1, 0).by, Duration::ZERO, after);
    group.has_announced = true;
    group.own = own.iter().map(file).collect();
    group.others = others.iter().map(file).collect();
    group
}

fn committed(group: &GroupCommit) -> Vec<(i32, u64)> {
    let files = group.files();
    files
        .iter()
        .map(|file| (file.origin.by.producer, file.origin.first_seq))
        .collect()
}

/// An entry that adds these files.
fn entry(origins: &[Origin]) -> Entry {
    let add = |origin: &Origin| crate::log::entry::Add {
        path: String::new(),
        size: 1,
        rows: Some(origin.rows),
        origin: Some(*origin),
        stamps: None,
        partition_values: Vec::new(),
        deletion_vector: None,
    };
    Entry {
        adds: origins.iter().map(add).collect(),
        ..Entry::default()
    }
}

#[s3mq_testkit::test]
async fn each_stream_is_committed_without_a_gap() {
    let others = [
        origin(2, 0),
        origin(2, 10),
        origin(3, 20),
        origin(4, 0),
        origin(4, 20),
    ];
    let mut group = group(&[origin(1, 0)], &others).await;
    assert_eq!(committed(&group), [(1, 0), (2, 0), (2, 10), (4, 0)]);
    // Another producer's commit leaves fewer files, and shows where the third producer
    // continues.
    group
        .passed(8, &entry(&[origin(2, 0), origin(3, 10), origin(4, 0)]))
        .unwrap();
    assert_eq!(committed(&group), [(1, 0), (2, 10), (3, 20)]);
    assert_eq!(group.leader, None);
}

#[s3mq_testkit::test]
async fn versions_that_were_cleaned_away_have_no_file_that_is_younger() {
    let mut group = group(&[origin(1, 0)], &[origin(2, 0)]).await;
    group.own[0].stamps.sealed_us = group.anchor.now_us();

    group.skipped(20).unwrap();
    // What others had committed in the skipped versions isn't known.
    assert_eq!(committed(&group), [(1, 0)]);
    assert_eq!(group.read_after, 19);
    assert_eq!(group.tip.get().version, 19);

    group.own[0].stamps.sealed_us -= 6_000_000;
    let skipped = group.skipped(30);
    assert_matches!(skipped, Err(NotCommitted::Failed(error)) if error.is_of_a_commit());
}

#[s3mq_testkit::test]
async fn who_finds_its_file_committed_follows() {
    let mut group = group(&[origin(1, 0), origin(1, 10)], &[]).await;

    group.passed(8, &entry(&[origin(1, 0)])).unwrap();
    assert_eq!(committed(&group), [(1, 10)]);

    let passed = group.passed(9, &entry(&[origin(2, 0), origin(1, 10)]));
    assert_matches!(passed, Err(NotCommitted::Unneeded));
    assert_eq!(group.tip.get().version, 9);
    assert_eq!(group.leader, Some(origin(2, 0).by));

    let end = crate::measure::EndOfStream {
        by: origin(2, 0).by,
        count: 10,
        committed_us: None,
        version: 0,
    };
    let end_of_leader = Entry {
        end: Some(end),
        ..Entry::default()
    };
    group.passed(10, &end_of_leader).unwrap();
    assert_eq!(group.leader, None, "nobody commits for us any more");
}
