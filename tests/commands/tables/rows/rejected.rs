//! `send --rejected`.

use tempfile::NamedTempFile;

use super::writing::send_with;
use super::*;
use crate::support::common::streams::lake;
use crate::support::harness::s3mq_via;

#[tokio::test(flavor = "multi_thread")]
async fn each_line_is_committed_or_saved_as_it_was() {
    let store = &TestStore::embedded().await;
    let file = NamedTempFile::new().unwrap();
    let lake = lake(store, "rejected");
    let path = file.path().to_str().unwrap();
    let mut said = Vec::new();

    let without_option = send_with(store, &lake, &orders(), &[], "1\n");
    said.push(without_option.exits(2).errors());

    // The inner object would fit.
    for spread in ["{\n\"a\": [\n{}\n]}\n", "{\"a\": [\n{}\n]}\n", "[\n{}\n]\n"] {
        let refused = send_with(store, &lake, &orders(), &["--rejected", path], spread);
        said.push(refused.exits(2).errors());
    }

    std::fs::write(path, "half a line").unwrap();
    let line = |number: usize| match number % 1_000 {
        1 => r#"{"cents":"#.to_owned(),
        2 => String::new(),
        3 | 0 => format!(r#" {{"note": "ä\n{number}"}}"#),
        _ => order(number),
    };
    // More than one chunk.
    let input = Vec::from_iter((1..=6_000).map(line)).join("\n") + "\n";
    let sent = send_with(store, &lake, &orders(), &["--rejected", path], &input);
    said.push(sent.exits(0).errors());

    let good = (1..=6_000).filter(|number| number % 1_000 > 3);
    assert_eq!(receive(store, &lake, &[]), Vec::from_iter(good.map(order)));

    let text = std::fs::read_to_string(path).unwrap();
    let saved: Vec<Value> = text
        .lines()
        .skip(1)
        .map(|line| line.parse().unwrap())
        .collect();
    let bad = (1..=6_000).filter(|number| [0, 1, 3].contains(&(number % 1_000)));
    let expected = bad.map(|number| json!([number, line(number)]));
    let found = saved
        .iter()
        .map(|saved| json!([saved["line"], saved["data"]]));
    assert_eq!(Vec::from_iter(found), Vec::from_iter(expected));
    assert!(saved[1]["reason"].as_str().unwrap().starts_with("`note`: "));

    snapshot!(said);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_line_without_a_key_is_saved_with_every_byte() {
    let store = &TestStore::embedded().await;
    let file = NamedTempFile::new().unwrap();
    let lake = lake(store, "keyless");
    let path = file.path().to_str().unwrap();
    let piped = s3mq_via(
        &[
            "/bin/sh",
            "-c",
            r#"printf 'a:1\n\377:2\nc:3\n' | "$0" "$@""#,
            crate::PROGRAM,
        ],
        "send -K:",
    );
    let piped = store
        .environment()
        .iter()
        .fold(piped, |command, (name, value)| command.env(name, value));

    piped
        .args(["--rejected", path, "--lake-path", &prefix(&lake)])
        .run()
        .exits(0);

    assert_eq!(receive(store, &lake, &["-K:"]), ["a:1", "c:3"]);
    let saved: Value = std::fs::read_to_string(path).unwrap().parse().unwrap();
    assert_eq!(
        saved,
        json!({ "line": 2, "reason": "it has a key that is not UTF-8", "data_base64": "/zoy" })
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_committed_after_a_line_that_cannot_be_saved() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "full");
    let input = format!("{}\nbad\n{}\n", order(1), order(3));

    let to_full_disk = ["--rejected", "/dev/full"];
    let sent = send_with(store, &lake, &orders(), &to_full_disk, &input);

    snapshot!([sent.exits(1).errors()]);
    assert_eq!(receive(store, &lake, &[]), [order(1)]);
}
