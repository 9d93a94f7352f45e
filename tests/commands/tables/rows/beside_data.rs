//! Tables of other writers that have a column `data` among others.

use s3mq_queue::StartAt;

use super::*;

const ROWS: [&str; 3] = [
    r#"{"id":1,"data":null}"#,
    r#"{"id":2,"data":"x"}"#,
    r#"{"id":3,"data":"y"}"#,
];

async fn table(store: &TestStore) -> Queue {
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

    assert_eq!(receive(store, lake, &[]), ROWS);

    for kind in ["exclusive", "shared"] {
        let first = [
            "--subscription",
            kind,
            "--subscription-type",
            kind,
            "--rows",
            "--count",
            "1",
        ];
        let by_name_only = ["--subscription", kind];
        assert_eq!(receive(store, lake, &first), ROWS[..1], "{kind}");
        assert_eq!(queue.statistics(kind).await.unwrap().backlog, 2, "{kind}");
        assert_eq!(receive(store, lake, &by_name_only), ROWS[1..], "{kind}");

        queue.seek(kind, StartAt::Earliest).await.unwrap();
        assert_eq!(receive(store, lake, &by_name_only), ROWS, "{kind}");

        queue.seek(kind, StartAt::Earliest).await.unwrap();
        let as_bytes = ["--subscription", kind, "--rows=false"];
        assert_eq!(receive(store, lake, &as_bytes), ROWS, "{kind}");
    }

    assert_eq!(
        receive(
            store,
            lake,
            &["--subscription=bytes", "--rows=false", "--count=1"]
        ),
        ["x"]
    );
    let as_rows = ["receive", "--subscription", "bytes", "--rows"];
    snapshot!([s3mq(store, lake, &as_rows, "").exits(2).errors()]);
    assert_eq!(receive(store, lake, &["--subscription", "bytes"]), ["y"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_bytes_leave_out_is_warned_of_once() {
    let store = &TestStore::embedded().await;
    let only_data = fields(&[("data", json!("string"))]);
    let mut with_null = Foreign::new(store, plain(&only_data)).await;
    with_null
        .add(&only_data, [r#"{"data":"x"}"#, "{}", r#"{"data":"y"}"#])
        .await;
    let ours = crate::support::common::streams::lake(store, "ours");
    s3mq(store, &ours, &["send", "-K", ":"], "a:x\nb:y\n").exits(0);
    let mut said = Vec::new();
    for lake in [table(store).await, with_null.lake, ours] {
        for arguments in [
            &["receive", "--rows=false"][..],
            &["receive", "--rows=false", "--subscription", "s"],
        ] {
            let received = s3mq(store, &lake, arguments, "");
            assert_eq!(received.exits(0).stdout, "x\ny\n");
            said.push(received.errors());
        }
    }
    snapshot!(said);
}
