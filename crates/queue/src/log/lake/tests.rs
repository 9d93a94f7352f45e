use super::*;
use crate::log::entry::Entry;
use crate::storage::Config;

impl Lake {
    /// Connects to a test's server, and returns the place `prefix` in its bucket `s3mq`.
    pub(crate) async fn on_server(server: &s3mq_server::Server, prefix: &str) -> Self {
        let keys = server.credentials();
        let endpoint = server.endpoint();
        let config = Config::of_server(&endpoint, "s3mq", &keys.access_key, &keys.secret_key);
        let store = Store::connect(config.unwrap()).await.unwrap();
        Self::new(&store, prefix.parse().unwrap()).unwrap()
    }
}

#[tokio::test]
async fn paths_in_the_log_are_relative_or_uris_of_the_bucket() {
    let config = Config::of_server("http://127.0.0.1:1", "bucket", "key", "secret").unwrap();
    let store = Store::connect(config).await.unwrap();
    let lake = Lake::new(&store, "a/table".parse().unwrap()).unwrap();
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
        let refused = key(path).unwrap_err().to_string();
        assert!(refused.contains(expected), "{path}: {refused}");
    }

    let long_scheme = format!("{}:x", "x".repeat(10_000));
    let refused = key(&long_scheme).unwrap_err().to_string();
    assert!(refused.len() < 400, "{refused}");
}
