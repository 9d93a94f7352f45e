//! `send --rejected`.

use tempfile::NamedTempFile;

use super::writing::send_with;
use super::*;
use crate::support::common::streams::lake;

#[tokio::test(flavor = "multi_thread")]
async fn each_line_is_committed_or_saved_as_it_was() {
    let (store, file) = (&TestStore::embedded().await, NamedTempFile::new().unwrap());
    let (lake, path) = (lake(store, "rejected"), file.path().to_str().unwrap());
    let (code, errors) = send_with(store, &lake, &orders(), &[], "1\n");
    assert!(code == 2 && errors.contains("--rejected FILE"), "{errors}");
    // The inner object would fit.
    for spread in ["{\n\"a\": [\n{}\n]}\n", "{\"a\": [\n{}\n]}\n", "[\n{}\n]\n"] {
        let (code, errors) = send_with(store, &lake, &orders(), &["--rejected", path], spread);
        assert!(code == 2 && errors.contains("one record a line"), "{errors}");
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
    let (code, errors) = send_with(store, &lake, &orders(), &["--rejected", path], &input);
    assert!(code == 0 && errors.ends_with("lines rejected: 18, blank lines skipped: 6\n"), "{errors}");
    assert_eq!(errors.matches("is saved in").count(), 1, "{errors}");
    let good = (1..=6_000).filter(|number| number % 1_000 > 3);
    assert_eq!(receive(store, &lake, &[]), Vec::from_iter(good.map(order)));
    let text = std::fs::read_to_string(path).unwrap();
    let saved: Vec<Value> = text.lines().skip(1).map(|line| line.parse().unwrap()).collect();
    let bad = (1..=6_000).filter(|number| [0, 1, 3].contains(&(number % 1_000)));
    assert_eq!(
        Vec::from_iter(saved.iter().map(|saved| json!([saved["line"], saved["data"]]))),
        Vec::from_iter(bad.map(|number| json!([number, line(number)])))
    );
    assert!(saved[1]["reason"].as_str().unwrap().starts_with("`note`: "));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_line_without_a_key_is_saved_with_every_byte() {
    let (store, file) = (&TestStore::embedded().await, NamedTempFile::new().unwrap());
    let (lake, path) = (lake(store, "keyless"), file.path().to_str().unwrap());
    let (code, _, errors) = s3mq(store, &lake, &["send", "-K:", "--rejected", path], b"a:1\n\xff:2\nc:3\n");
    assert_eq!(code, 0, "{errors}");
    assert_eq!(receive(store, &lake, &["-K:"]), ["a:1", "c:3"]);
    let saved: Value = std::fs::read_to_string(path).unwrap().parse().unwrap();
    assert_eq!(
        saved,
        json!({ "line": 2, "reason": "it has a key that is not UTF-8", "data_base64": "/zoy" })
    );
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_committed_after_a_line_that_cannot_be_saved() {
    let store = &TestStore::embedded().await;
    let (lake, input) = (lake(store, "full"), format!("{}\nbad\n{}\n", order(1), order(3)));
    let (code, errors) = send_with(store, &lake, &orders(), &["--rejected", "/dev/full"], &input);
    assert!(code == 1 && errors.contains("cannot save line 2"), "{errors}");
    assert_eq!(receive(store, &lake, &[]), [order(1)]);
}
