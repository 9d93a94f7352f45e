//! `s3mq schema`.

use std::fs;

use crate::support::harness::s3mq;
use crate::support::store::Store;
use crate::user_files::as_saved;

const EVENTS: &str = r#"{"at":1767225600000,"order":{"cents":5},"extra":[1,"ä"]}
{"at":1767225600250,"extra":true}
"#;

#[test]
fn a_proposal_is_edited_as_advised_and_takes_its_sample() {
    let store = Store::start();
    let epoch = r#"{"s3mq.epoch": "milliseconds"}"#;

    let proposed = s3mq("schema").stdin_of(EVENTS).run();
    proposed.exits(0);
    proposed.check(proposed.stderr.contains(epoch), "the guess of an epoch");
    proposed.check(proposed.stderr.lines().count() == 2, "two guesses");
    snapshot!([proposed.transcript()]);

    let send = store.s3mq("send --lake-path t --schema schema.json");
    let edited = proposed
        .stdout
        .replacen("long", "TIMESTAMP", 1)
        .replacen("{}", epoch, 1);
    fs::write(send.path("schema.json"), edited).unwrap();
    send.stdin_of(EVENTS).run().exits(0);

    // The table has the settings now.
    store
        .s3mq("send --lake-path t")
        .stdin_of(EVENTS)
        .run()
        .exits(0);

    let rows = r#"{"at":"2026-01-01T00:00:00Z","order":{"cents":5},"extra":[1,"ä"]}
{"at":"2026-01-01T00:00:00.250Z","order":null,"extra":true}
"#;
    assert_eq!(
        store.s3mq("receive --lake-path t").run().exits(0).stdout,
        rows.repeat(2)
    );
}

#[test]
fn a_sample_is_read_however_it_was_saved() {
    let plain = s3mq("schema -").stdin_of(EVENTS).run();
    for saved in as_saved(EVENTS) {
        let command = s3mq("schema sample");
        fs::write(command.path("sample"), saved).unwrap();
        assert_eq!(command.run().exits(0).stdout, plain.stdout);
    }
}

#[test]
fn a_bad_sample_is_refused_with_its_place() {
    snapshot!([
        s3mq("schema")
            .stdin_of(format!("{EVENTS}\n{{\"at\":}}\n"))
            .run()
            .refusal(),
        s3mq("schema").stdin_of("\n").run().refusal(),
        s3mq("schema missing.jsonl").run().refusal()
    ]);
}

#[test]
fn no_schema_is_proposed_for_csv() {
    let schema = s3mq("schema --format csv").stdin_of("id,note\n1,a\n").run();

    let error = schema.failure(2);
    assert!(
        error.contains("convert each row to a line of JSON"),
        "{error}"
    );
}

#[test]
fn mistakes_with_a_schema_are_told_their_remedy() {
    let store = Store::start();
    let send = |flags: &str, schema: &str| {
        let send = store.s3mq(&format!("send --schema schema.json --lake-path {flags}"));
        fs::write(send.path("schema.json"), schema).unwrap();
        send.stdin_of(EVENTS).run()
    };
    let schema = s3mq("schema").stdin_of(EVENTS).run().stdout.clone();
    let mut texts = vec![
        send("rows", EVENTS).failure(2),
        send("rows --rejected -", &schema).exits(2).errors(),
    ];

    send("rows", &schema).exits(0);
    let changed = send("rows --add-columns", &schema.replace("long", "double"));
    texts.push(changed.errors());

    store
        .s3mq("send --lake-path bytes")
        .stdin_of(EVENTS)
        .run()
        .exits(0);
    texts.push(send("bytes", &schema).errors());
    snapshot!(texts);
}
