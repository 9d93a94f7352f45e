//! Written histories, each with a meeting of features that is easy to get wrong.

use s3mq_queue::{CloseReason, StartAt, SubscriptionType};
use s3mq_testkit::bucket::{Effect, Fault, Of};

use crate::groups::harms_of_joining;
use crate::history::*;
use crate::record::Record;
use crate::{explain, oracle, run};

/// A process beside the store, which starts after this many seconds.
fn at(seconds: u32, role: Role) -> Process {
    Process {
        starts_at: seconds * SECOND,
        round_trip: 2 * MILLISECOND,
        role,
    }
}

fn far(seconds: u32, role: Role) -> Process {
    Process {
        round_trip: 200 * MILLISECOND,
        ..at(seconds, role)
    }
}

fn one_message() -> Role {
    Role::Producer(Producer::default())
}

/// One data file of twenty messages. Handlers always give this answer to the first.
fn with_bad_message(answer: Answer) -> Role {
    let times = usize::MAX;
    Role::Producer(Producer {
        messages_per_burst: 20,
        keys: 7,
        troubles: [(0, Trouble { answer, times })].into(),
        ..Producer::default()
    })
}

fn compaction(files: usize) -> Role {
    Role::Maintainer(Maintainer {
        merges: Some(files),
        ..Maintainer::default()
    })
}

fn history(processes: impl Into<Vec<Process>>) -> History {
    History {
        processes: processes.into(),
        ..History::default()
    }
}

#[track_caller]
pub(crate) fn assert_promises_hold(history: &History) -> Record {
    let record = run::run(history);
    if let Err(broken) = oracle::check(history, &record) {
        explain(history);
        panic!("{broken}");
    }
    record
}

fn merged_messages(record: &Record) -> usize {
    let messages = record.messages.values();
    messages.filter(|one| one.merged_at.is_some()).count()
}

fn dead_letters(record: &Record) -> usize {
    let messages = record.messages.values();
    messages.map(|one| one.dead_lettered_at.len()).sum()
}

#[test]
fn a_merged_file_has_rows_that_another_client_has_cleaned_from_the_log() {
    let record = assert_promises_hold(&history([
        at(0, one_message()),
        at(3, Role::OtherClient(Operation::CleanLog)),
        at(15, one_message()),
        at(18, compaction(2)),
    ]));
    assert_eq!(merged_messages(&record), 2);
}

#[test]
fn the_merged_files_of_an_unfinished_snapshot_stay_after_another_client_has_cleaned_the_log() {
    let worker = Worker {
        lifetime: SECOND,
        ..Worker::default()
    };
    let cron = Cron {
        pause: DAY,
        rounds: 4,
    };
    let record = assert_promises_hold(&History {
        start: StartAt::Snapshot,
        retention: 30 * DAY,
        keeps_unacknowledged: true,
        ..history([
            at(0, with_bad_message(Answer::Nack)),
            at(100_000, one_message()),
            at(100_010, Role::OtherClient(Operation::CleanLog)),
            at(100_020, Role::Workers(vec![worker])),
            at(100_030, compaction(2)),
            at(100_040, Role::Cron(cron)),
        ])
    });
    assert_eq!(merged_messages(&record), 21);
}

#[test]
fn another_client_has_appended_between_merged_files() {
    let record = assert_promises_hold(&history([
        at(0, one_message()),
        at(3, Role::OtherClient(Operation::Append)),
        at(4, one_message()),
        at(7, compaction(2)),
    ]));
    assert_eq!(merged_messages(&record), 2);
}

#[test]
fn another_client_has_restored_the_files_that_are_merged() {
    let mut processes: Vec<_> = (0..5).map(|n| at(2 * n, one_message())).collect();
    processes.push(at(11, Role::OtherClient(Operation::DeleteAndRestore)));
    processes.push(at(12, compaction(5)));
    let record = assert_promises_hold(&history(processes));
    assert_eq!(merged_messages(&record), 5);
}

#[test]
fn a_restored_file_expires_before_the_subscription_reads_the_restore() {
    let cron = Cron {
        pause: DAY,
        rounds: 14,
    };
    let days = |count: u32| count * 86_400;
    let mut history = history([
        at(0, one_message()),
        at(5, Role::Workers(vec![Worker::default()])),
        at(20, Role::Cron(cron)),
        at(days(1), one_message()),
        at(days(1) + 5, Role::Workers(vec![Worker::default()])),
        at(days(2), Role::OtherClient(Operation::DeleteAndRestore)),
    ]);
    history.ignores_removes = true;
    history.keeps_unacknowledged = true;
    history.retention = 7 * DAY;
    history.deleted_file_retention = HOUR;

    let record = assert_promises_hold(&history);

    let mut warnings = record.warnings.iter();
    assert!(warnings.any(|warning| warning.text.contains("has been deleted since")));
}

#[test]
fn a_merged_file_has_large_messages_among_small_ones() {
    let producer = Producer {
        bursts: Bursts::Count(110),
        messages_per_burst: 3,
        large_from: Some(66),
        ..Producer::default()
    };
    let record = assert_promises_hold(&history([
        at(0, Role::Producer(producer)),
        at(115, compaction(100)),
    ]));
    assert!(merged_messages(&record) >= 300);
}

#[test]
fn workers_refuse_a_batch_and_are_interrupted() {
    let worker = Worker {
        ends_on_failure: true,
        max_batch: 100,
        max_redeliveries: Some(4),
        ending: Ending::Close(CloseReason::Interrupted),
        ..Worker::default()
    };
    let record = assert_promises_hold(&history([
        at(0, with_bad_message(Answer::Nack)),
        at(2, Role::Workers(vec![worker; 6])),
    ]));
    assert_eq!(dead_letters(&record), 1);
}

#[test]
fn a_handler_refuses_after_the_ack_timeout() {
    let worker = Worker {
        lifetime: 10 * SECOND,
        max_redeliveries: Some(5),
        ack_timeout: Some(SECOND),
        ..Worker::default()
    };
    let record = assert_promises_hold(&history([
        at(0, with_bad_message(Answer::SlowNack(2_500 * MILLISECOND))),
        at(2, Role::Workers(vec![worker])),
    ]));
    assert_eq!(dead_letters(&record), 1);
}

#[test]
fn a_message_crashes_worker_after_worker() {
    let worker = Worker {
        max_batch: 100,
        max_redeliveries: Some(1),
        ..Worker::default()
    };
    let record = assert_promises_hold(&history([
        at(0, with_bad_message(Answer::Crash)),
        at(2, Role::Workers(vec![worker; 6])),
    ]));
    assert_eq!(dead_letters(&record), 1);
}

#[test]
fn a_worker_inherits_the_backoff_of_one_key_among_several() {
    let record = assert_promises_hold(&History {
        subscription_type: SubscriptionType::KeyShared,
        ..history([
            at(0, with_bad_message(Answer::NackAfter(20 * SECOND))),
            at(2, Role::Workers(vec![Worker::default()])),
        ])
    });
    let mut warnings = record.warnings.iter();
    assert!(warnings.any(|warning| warning.text.contains("earlier failure: 1;")));
}

#[test]
fn distant_writers_come_to_one_or_two_busy_producers_beside_the_store() {
    let busy = Role::Producer(Producer {
        interval: 100 * MILLISECOND,
        bursts: Bursts::WhileOthersWrite,
        ..Producer::default()
    });
    let mut processes = vec![at(0, busy.clone()), far(1, one_message())];
    assert_promises_hold(&history(processes.clone()));
    processes.push(at(2, busy));
    assert_promises_hold(&history(processes));
}

#[test]
fn the_log_is_cleaned_at_any_moment_while_a_worker_resumes_its_snapshot() {
    let worker = Worker {
        ends_on_failure: true,
        ..Worker::default()
    };
    for step in 0..30 {
        // The cleanup comes 10 s after its checkpoint.
        let resuming = Process {
            starts_at: 16 * SECOND - step * 200 * MILLISECOND,
            ..far(0, Role::Workers(vec![worker]))
        };
        assert_promises_hold(&History {
            start: StartAt::Snapshot,
            ..history([
                at(0, with_bad_message(Answer::Nack)),
                at(2, Role::Workers(vec![worker])),
                at(3, one_message()),
                at(6, Role::OtherClient(Operation::CleanLog)),
                resuming,
            ])
        });
    }
}

#[test]
fn a_handler_hangs_on_its_last_attempt_while_others_wait_for_theirs() {
    let worker = Worker {
        lifetime: 20 * SECOND,
        max_batch: 100,
        max_redeliveries: Some(1),
        ack_timeout: Some(SECOND),
        ..Worker::default()
    };
    let record = assert_promises_hold(&history([
        at(0, with_bad_message(Answer::SlowAck(60 * SECOND))),
        at(2, Role::Workers(vec![worker])),
    ]));
    assert_eq!(dead_letters(&record), 1);
}

#[test]
fn another_client_appends_after_a_compaction_that_met_a_lost_file() {
    let record = assert_promises_hold(&history([
        at(0, one_message()),
        at(2, one_message()),
        at(4, Role::LostFile),
        at(5, compaction(2)),
        at(7, Role::OtherClient(Operation::Append)),
    ]));
    assert_eq!(merged_messages(&record), 2);
}

fn commits(count: usize) -> Role {
    Role::Producer(Producer {
        interval: 50 * MILLISECOND,
        bursts: Bursts::Count(count),
        ..Producer::default()
    })
}

#[test]
fn an_idle_queue_is_emptied_and_then_left_alone() {
    for (retention, keeps_unacknowledged) in [(6 * HOUR, false), (7 * DAY, false), (DAY, true)] {
        let cron = Cron {
            pause: 6 * HOUR,
            rounds: 60,
        };
        let record = assert_promises_hold(&History {
            retention,
            keeps_unacknowledged,
            ..history([
                at(0, one_message()),
                at(5, Role::Workers(vec![Worker::default()])),
                at(60, Role::Cron(cron)),
            ])
        });
        assert!(record.stored_files.is_empty(), "{retention:?}");
        assert!(record.latest_version <= 6, "{}", record.latest_version);
    }
}

#[test]
fn a_cursor_that_was_copied_after_its_log_skips_nothing() {
    for subscription_type in [SubscriptionType::Exclusive, SubscriptionType::KeyShared] {
        let backup = Backup {
            pause: 5 * SECOND,
            follows_the_manual: false,
        };
        assert_promises_hold(&History {
            subscription_type,
            ..history([
                at(0, Role::Backup(backup)),
                at(1, commits(5)),
                at(1, Role::Workers(vec![Worker::default()])),
            ])
        });
    }
}

#[test]
fn a_cleaned_queue_outlives_its_newest_checkpoint() {
    assert_promises_hold(&History {
        retention: 10 * SECOND,
        ..history([
            at(0, one_message()),
            at(20, round()),
            at(22, one_message()),
            at(25, round()),
            at(26, Role::DamagedCheckpoint),
            at(27, one_message()),
            at(36, round()),
        ])
    });
}

#[test]
fn neither_a_quiet_nor_a_new_producer_reads_what_others_have_committed() {
    for group_commit in [None, Some(false), Some(true)] {
        assert_promises_hold(&History {
            checkpoint_interval: None,
            ..history([
                at(0, quiet_producer(group_commit)),
                at(5, commits(500)),
                at(60, one_message()),
            ])
        });
    }
}

#[test]
fn a_dropped_message_holds_up_no_other_key_after_a_restart() {
    let once = |answer| Trouble { answer, times: 1 };
    let producer = Producer {
        messages_per_burst: 2,
        keys: 2,
        troubles: [
            (0, once(Answer::Drop)),
            (1, once(Answer::SlowAck(20 * SECOND))),
        ]
        .into(),
        ..Producer::default()
    };
    let second = Worker {
        lifetime: 30 * SECOND,
        max_redeliveries: Some(4),
        max_backoff: Some(4 * SECOND),
        ..Worker::default()
    };
    let first = Worker {
        ends_on_failure: true,
        ..second
    };

    assert_promises_hold(&history([
        at(0, Role::Producer(producer)),
        at(3, Role::Workers(vec![first, second])),
    ]));
}

fn quiet_producer(group_commit: Option<bool>) -> Role {
    Role::Producer(Producer {
        group_commit,
        interval: SECOND,
        silence: HOUR,
        bursts: Bursts::Count(2),
        ..Producer::default()
    })
}

fn round() -> Role {
    Role::Maintainer(Maintainer::default())
}

/// The same process with twenty starts, each a round trip of [`far`] after the previous one.
fn at_each_moment(process: Process) -> impl Iterator<Item = Process> {
    (0..20).map(move |step| Process {
        starts_at: process.starts_at + step * 200 * MILLISECOND,
        ..process.clone()
    })
}

#[test]
fn a_quiet_producer_commits_while_a_round_cleans_the_log() {
    for cleanup in at_each_moment(at(3602, round())) {
        assert_promises_hold(&History {
            retention: HOUR / 2,
            ..history([
                far(0, quiet_producer(Some(false))),
                at(20, commits(3)),
                at(30, round()),
                cleanup,
            ])
        });
    }
}

#[test]
fn a_quiet_member_of_a_group_commit_may_be_slow_to_open_a_cleaned_log() {
    let very_far = Process {
        round_trip: 600 * MILLISECOND,
        ..at(0, quiet_producer(Some(true)))
    };
    assert_promises_hold(&History {
        retention: HOUR / 2,
        ..history([
            very_far,
            at(30, commits(3)),
            at(40, round()),
            at(3000, round()),
            at(3100, commits(40)),
        ])
    });
}

#[test]
fn a_damaged_checkpoint_does_not_keep_expired_data_in_an_idle_queue() {
    let cron = Cron {
        pause: DAY,
        rounds: 40,
    };
    assert_promises_hold(&History {
        retention: 14 * DAY,
        ..history([
            at(0, one_message()),
            at(60, Role::Cron(cron)),
            // The messages have expired, and the checkpoint that frees their file has not.
            at(14 * 86_400 + 3_600, Role::DamagedCheckpoint),
        ])
    });
}

#[test]
fn an_idle_queue_is_emptied_although_its_last_commit_was_slow() {
    let closes_after_an_hour = Producer {
        silence: 3_600 * SECOND,
        ..Producer::default()
    };
    let slow = Process {
        round_trip: 500 * MILLISECOND,
        ..at(0, Role::Producer(closes_after_an_hour))
    };
    let cron = Cron {
        pause: DAY / 4,
        rounds: 24,
    };
    // For one of these times, the file's grace period ends while the last commit is on its way.
    for seconds in 5..20 {
        assert_promises_hold(&History {
            retention: 3 * DAY,
            deleted_file_retention: 3_600 * SECOND,
            ..history([
                slow.clone(),
                at(seconds, one_message()),
                at(4_000, Role::Cron(cron)),
            ])
        });
    }
}

#[test]
fn a_queue_opens_while_a_round_replaces_its_damaged_checkpoint() {
    for replacement in at_each_moment(at(40, round())) {
        assert_promises_hold(&History {
            retention: 10 * SECOND,
            ..history([
                at(0, one_message()),
                at(5, round()),
                at(6, Role::DamagedCheckpoint),
                far(40, one_message()),
                replacement,
            ])
        });
    }
}

#[test]
fn a_round_succeeds_while_a_producer_supersedes_a_damaged_checkpoint() {
    for producer in at_each_moment(far(30, one_message())) {
        assert_promises_hold(&History {
            checkpoint_interval: Some(2),
            ..history([
                at(0, one_message()),
                at(5, one_message()),
                at(10, Role::DamagedCheckpoint),
                producer,
                far(33, round()),
            ])
        });
    }
}

#[test]
fn a_cleaned_log_opens_although_each_of_its_listings_has_gaps() {
    let busy = Producer {
        interval: 50 * MILLISECOND,
        bursts: Bursts::WhileOthersWrite,
        ..Producer::default()
    };
    assert_promises_hold(&History {
        retention: 10 * SECOND,
        log_listing_time: SECOND,
        ..history([
            at(0, one_message()),
            at(10, round()),
            at(60, round()),
            at(90, Role::Producer(busy)),
            at(97, one_message()),
        ])
    });
}

/// The comparison of groups draws such a history with the seed 2584.
#[test]
fn a_member_whose_reads_become_slow_closes_behind_its_group() {
    let healthy = Producer {
        interval: 100 * MILLISECOND,
        bursts: Bursts::Count(20),
        ..Producer::default()
    };
    let slow_reads = PassingFault {
        fault: Fault {
            requests: Of::Reads,
            effect: Effect::Delayed(1_790 * MILLISECOND),
        },
        begins_after: SECOND,
        length: 15 * SECOND,
    };
    let slow = Producer {
        fault: Some(slow_reads),
        ..healthy.clone()
    };
    // The producer that is nearer to the store leads until the fault begins.
    for round_trip in [MILLISECOND, 12 * MILLISECOND] {
        let member = Process {
            round_trip,
            ..at(0, Role::Producer(slow.clone()))
        };
        let harms = harms_of_joining(&history([member, at(0, Role::Producer(healthy.clone()))]));
        assert!(harms.is_empty(), "{}", harms.join("\n"));
    }
}
