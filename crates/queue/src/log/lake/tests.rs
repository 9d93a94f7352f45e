use super::*;
use crate::log::entry::Entry;
use crate::storage::Config;

#[test]
fn only_entries_are_versions() {
    assert_eq!(version_of_entry(&entry_name(0)), Some(0));
    assert_eq!(version_of_entry("00000000000000012345.json"), Some(12_345));
    for name in [
        "00000000000000000010.checkpoint.parquet",
        "00000000000000000010.crc",
        "00000000000000000001.00000000000000000010.compacted.json",
        "_last_checkpoint",
        "_commit_3f.json.tmp",
        "1.json",
        "0000000000000000001x.json",
        "99999999999999999999.json",
        "18446744073709551615.json",
    ] {
        assert_eq!(version_of_entry(name), None, "{name}");
    }
}

#[test]
fn compactions_are_known_by_their_versions() {
    let name = "00000000000000000001.00000000000000000010.compacted.json";
    assert_eq!(versions_of_compaction(name), Some((1, 10)));
    for name in ["1.10.compacted.json", "00000000000000000001.json", "00000000000000000001.compacted.json"] {
        assert_eq!(versions_of_compaction(name), None, "{name}");
    }
}

#[tokio::test]
async fn paths_in_the_log_are_relative_or_uris_of_the_bucket() {
    let config = Config::of_server("http://127.0.0.1:1", "bucket", "key", "secret").unwrap();
    let lake = Lake::new(&Store::connect(config).await.unwrap(), "a/table".parse().unwrap()).unwrap();
    let key = |path: &str| {
        let entry = serde_json::json!({ "add": { "path": path, "size": 1 } }).to_string();
        lake.data_key(&Entry::parse(entry.as_bytes()).unwrap().adds[0].path)
    };
    for (path, expected) in [
        ("x.parquet", "a/table/x.parquet"),
        ("./b/../x", "a/table/x"),
        ("../../../x", "x"),
        ("s3://bucket/b/./x%20y", "b/x y"),
        ("s3a://bucket/b//../x", "b/x"),
        // What Spark writes, what older delta-rs wrote, and what RFC 3986 asks for.
        ("day=10%253A30/x", "a/table/day=10%3A30/x"),
        ("day=10:30/x", "a/table/day=10:30/x"),
        ("file%3A/x", "a/table/file:/x"),
        ("./file:/x", "a/table/file:/x"),
        ("10:30/x", "a/table/10:30/x"),
    ] {
        assert_eq!(key(path).as_ref().map(Path::as_ref), Ok(expected), "{path}");
    }
    for (path, expected) in [
        ("file:/x", "store (file)"),
        ("file:///x", "store (file)"),
        ("abfss:/container/x", "store (abfss)"),
        ("dbfs:/x", "store (dbfs)"),
        ("wasb+a-b.c:x", "store (wasb+a-b.c)"),
        ("a:b/x", "store (a)"),
        ("s3://other/x", "outside the bucket"),
        ("s3:/bucket/x", "outside the bucket"),
        ("s3://bucket", "outside the bucket"),
        ("s3://bucket/", "empty segment"),
        ("s3://bucket//x", "empty segment"),
        ("s3://bucket/x/", "empty segment"),
        ("s3://bucket/x/..", "empty segment"),
        ("day=a%3A%2F%2Fb/x", "empty segment"),
        ("b//x", "empty segment"),
        ("/x", "empty segment"),
        ("x/", "empty segment"),
        ("", "empty segment"),
        ("x%00", "control character"),
    ] {
        let refused = key(path).unwrap_err();
        assert!(refused.contains(expected), "{path}: {refused}");
    }
    assert!(key(&format!("{}:x", "x".repeat(10_000))).unwrap_err().len() < 400);
}

#[test]
fn checkpoints_of_all_kinds_are_known() {
    for name in [
        "00000000000000000010.checkpoint.parquet",
        "00000000000000000010.checkpoint.0000000001.0000000003.parquet",
        "00000000000000000010.checkpoint.80a083e8-7026-4e79-81be-64bd76c43a11.json",
    ] {
        assert_eq!(version_of_checkpoint(name), Some(10), "{name}");
    }
    for name in
        ["00000000000000000010.json", "10.checkpoint.parquet", "_last_checkpoint", "00000000000000000010.crc"]
    {
        assert_eq!(version_of_checkpoint(name), None, "{name}");
    }
}
