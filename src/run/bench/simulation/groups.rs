//! Several subscriptions, each of which is checked by itself.

use serde_json::json;

use super::tables::Bench;
use super::*;
use crate::results::Interval;
use crate::results::events::{Consumed, ConsumerSummary};
use crate::results::files::PartialFile;
use crate::results::lease::{LeaseLoss, LeaseLossCause};

const TWO: &str = "--subscription billing --subscription search";

#[test]
fn each_subscription_gets_each_message_once() {
    for kind in ["shared", "key_shared", "failover"] {
        let roles = "--producers 2 --consumers 2 --keys 50 --seconds-to-stream 3";

        let two = Bench::at(300, &format!("{TWO} --subscription-type {kind} {roles}")).run();

        two.is("sustained");
        two.received(1_800);
        for (index, name, consumers) in [(0, "billing", [1, 2]), (1, "search", [3, 4])] {
            let own = &two.result["subscriptions"][index];
            assert_eq!(own["name"], name, "{kind}");
            assert_eq!(own["consumers"], json!(consumers), "{kind}: {name}");
            assert_eq!(own["received"], 900, "{kind}: {name}");
            assert_eq!(own["subscription"]["acknowledged"], 900, "{kind}: {name}");
        }
        two.says("2 producers, 4 consumers");
        assert_eq!(two.summary["consumers"], 2, "{kind}");
        assert_eq!(two.summary["subscriptions"], 2, "{kind}");
    }
}

#[test]
fn a_loss_in_one_subscription_is_not_masked_by_another() {
    let memory = Memory {
        unlucky: Some("search"),
        ..Memory::default()
    };

    let (steps, _) = s3mq_testkit::run(sweep(TWO, memory, Actor::play));

    let step = &steps[0];
    let billing = &step.subscriptions[0].summary;
    let search = &step.subscriptions[1].summary;
    let lost = 500 - search.received;
    assert!(lost > 0);
    assert_eq!(billing.received, 500);
    assert!(billing.is_whole());
    assert_eq!(search.lost(), lost);
    assert_eq!(step.consumer.lost(), lost);
    assert_eq!(step.consumer.integrity.duplicated(), 0);

    let said = &step.verdict.reasons[0];
    assert!(
        said.ends_with("whole to the subscription `search`"),
        "{said}"
    );
    let text = findings_text(&info_of(TWO), &steps);
    assert!(
        text.contains(&format!(
            "subscription `search`: {lost} committed messages were lost"
        )),
        "{text}"
    );
}

#[test]
fn the_backlog_is_that_of_the_slowest_subscription() {
    let directory = tempfile::tempdir().unwrap();
    let config = config_of(TWO, directory.path());
    let memory = Memory::default();
    let launcher = Fake(|actor: Actor| {
        let memory = memory.clone();
        async move {
            if actor.role.number == 2 {
                actor.report(Event::Ready);
                linger(&actor, 5, StoreState::Up).await;
            }
            actor.play(memory).await;
        }
    });

    let SweepOutcome { error, .. } = s3mq_testkit::run(run_sweep(
        &config,
        &memory,
        &launcher,
        &CancellationToken::new(),
    ));

    assert_eq!(error, "");
    let mut intervals =
        csv::Reader::from_path(directory.path().join("1000.intervals.csv")).unwrap();
    let backlogs: Vec<_> = intervals
        .deserialize()
        .map(|row: Result<Interval, _>| row.unwrap().backlog)
        .collect();
    assert_eq!(backlogs[2], 500, "{backlogs:?}");
    assert_eq!(backlogs.last(), Some(&0), "{backlogs:?}");
}

#[test]
fn no_consumer_takes_over_for_one_of_another_subscription() {
    let (steps, error) =
        s3mq_testkit::run(sweep(TWO, Memory::default(), |actor, memory| async move {
            if actor.role.kind == Kind::Producer || actor.role.number == 1 {
                return actor.play(memory).await;
            }
            let files = &actor.role.paths.results;
            for path in [&files.output_path, &files.hlog_output_path] {
                PartialFile::create(path.as_ref().unwrap()).unwrap();
            }
            let summary = ConsumerSummary::default();
            let consumed = Box::new(Consumed {
                summary,
                sample: None,
            });
            let cause = LeaseLossCause::Unknown;
            let loss = LeaseLoss {
                at_us: 0,
                lease_seconds: 3.0,
                stood_still_seconds: 0.0,
                cause,
            };

            actor.report(Event::Ready);
            actor.report(Event::LostLease { loss, consumed });
            actor.report(Event::Failed {
                error: "no lease".to_owned(),
                exit_code: 1,
                requests: None,
            });
        }));

    assert_eq!(error, "");
    assert_eq!(steps[0].verdict.outcome, Outcome::Collapsed);
}

#[test]
fn subscriptions_share_the_table_of_dead_letters() {
    let refusing = "--nack-rate 1 --nack-delay-ms 10 --max-redeliveries 1 --seconds-to-stream 2";
    let finished = Bench::at(10, &format!("{TWO} {refusing}")).run();
    finished.received(40);
    for index in 0..2 {
        finished.has(
            &format!("/subscriptions/{index}/subscription/dead_lettered"),
            20.0..=20.0,
        );
    }
}
