//! Tables of other writers that have a column `data` among others.

use object_store::ObjectStoreExt;
use s3mq_queue::{StartAt, Subscription};

use super::following::{Foreign, plain};
use super::*;

const ROWS: [&str; 3] = [r#"{"id":1,"data":null}"#, r#"{"id":2,"data":"x"}"#, r#"{"id":3,"data":"y"}"#];

async fn table(store: &TestStore) -> Lake {
    let schema = fields(&[("id", json!("long")), ("data", json!("string"))]);
    let mut table = Foreign::new(store, plain(&schema)).await;
    table.add(&schema, &ROWS[..2]).await;
    table.add(&schema, &ROWS[2..]).await;
    table.lake
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_keeps_its_choice_of_rows_or_bytes() {
    let store = &TestStore::embedded().await;
    let lake = &table(store).await;
    let queue = queue(store, lake).await;
    assert_eq!(receive(store, lake, &["--rows"]), ROWS);
    for kind in ["exclusive", "shared"] {
        let first = ["--subscription", kind, "--subscription-type", kind, "--rows", "--count", "1"];
        assert_eq!(receive(store, lake, &first), ROWS[..1]);
        assert_eq!(queue.statistics(kind).await.unwrap().backlog, 2);
        assert_eq!(receive(store, lake, &first[..2]), ROWS[1..]);
        queue.seek(kind, StartAt::Earliest).await.unwrap();
        assert_eq!(receive(store, lake, &first[..2]), ROWS);

        // Earlier releases can't parse a state that has neither of these.
        let key = format!("{}/_s3mq/subscriptions/{kind}/cursor.json", prefix(lake));
        let cursor = store.store.objects().get(&key.into()).await.unwrap().bytes().await.unwrap();
        let state = &serde_json::from_slice::<Value>(&cursor).unwrap()["state"];
        assert_eq!((state.get("slots"), state.get("slotsOfRows")), (None, None));
    }
    let as_bytes = Subscription::open(lake, "exclusive".parse().unwrap(), Default::default()).await;
    assert!(as_bytes.unwrap_err().to_string().contains("created to deliver rows"));

    assert_eq!(receive(store, lake, &["--subscription", "bytes", "--count", "1"]), ["x"]);
    let (code, _, errors) = s3mq(store, lake, &["receive", "--subscription", "bytes", "--rows"], b"");
    assert!(code == 2 && errors.contains("created to deliver the bytes"), "{errors}");
    assert_eq!(receive(store, lake, &["--subscription", "bytes"]), ["y"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_bytes_leave_out_is_warned_of_once() {
    let store = &TestStore::embedded().await;
    let only_data = fields(&[("data", json!("string"))]);
    let mut with_null = Foreign::new(store, plain(&only_data)).await;
    with_null.add(&only_data, [r#"{"data":"x"}"#, "{}", r#"{"data":"y"}"#]).await;
    let ours = crate::support::common::streams::lake(store, "ours");
    assert_eq!(s3mq(store, &ours, &["send", "-K", ":"], b"a:x\nb:y\n").0, 0);
    for (lake, warnings, named) in
        [(table(store).await, 1, "(id)"), (with_null.lake, 1, "is null"), (ours, 0, "")]
    {
        for arguments in [&["receive"][..], &["receive", "--subscription", "s"]] {
            let (code, output, errors) = s3mq(store, &lake, arguments, b"");
            assert_eq!(
                (code, &*output, errors.matches("--rows").count()),
                (0, "x\ny\n", warnings),
                "{errors}"
            );
            assert!(errors.contains(named), "{errors}");
        }
    }
}
