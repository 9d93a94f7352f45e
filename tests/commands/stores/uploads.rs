//! Buckets that demand headers of every PUT.

use super::{BENCH, ROLES, at};
use crate::support::gateway::{Gateway, answer, refusal};
use crate::support::store::Store;

/// A store refuses PUTs without `header`. Checks that no PUT of a bench lacks the header if the
/// variable is set, and returns the errors of two commands without the variable.
fn demands(
    header: &'static str,
    [status, code, message]: [&'static str; 3],
    variable: &str,
    value: &str,
) -> [String; 2] {
    let store = Store::start();
    let lacks = move |head: &str| head.starts_with("PUT ") && !head.contains(header);
    let gateway = Gateway::before(store.endpoint(), move |head| {
        lacks(head).then(|| refusal(status, code, message))
    });
    let bench = at(store.s3mq(BENCH), &gateway).env(variable, value).run();
    assert_eq!(bench.exits(0).received("100"), 100);
    assert!(!gateway.heads().iter().any(|head| lacks(head)));
    ["check", &format!("{} --no-preflight", ROLES[0])]
        .map(|command| at(store.s3mq(command), &gateway).run().failure(1))
}

#[test]
fn a_bucket_may_demand_encryption() {
    let denied = ["403 Forbidden", "AccessDenied", "Denied"];
    snapshot!(demands(
        "x-amz-server-side-encryption: AES256",
        denied,
        "AWS_SERVER_SIDE_ENCRYPTION",
        "aes256"
    ));
}

#[test]
fn a_bucket_may_demand_a_kms_key() {
    let denied = ["404 Not Found", "kms:KeyNotFound", "No such key"];
    snapshot!(demands(
        "x-amz-server-side-encryption-aws-kms-key-id: ours",
        denied,
        "AWS_SSE_KMS_KEY_ID",
        "ours"
    ));
}

#[test]
fn a_bucket_may_demand_checksums() {
    let invalid = [
        "400 Bad Request",
        "InvalidRequest",
        "Send Content-MD5 or a checksum",
    ];
    snapshot!(demands(
        "x-amz-checksum-sha256: ",
        invalid,
        "AWS_CHECKSUM_ALGORITHM",
        "SHA256"
    ));
}

#[test]
fn wrong_settings_are_refused_by_name() {
    let store = Store::start();
    let check = |encryption| {
        store
            .s3mq("check")
            .env("AWS_SERVER_SIDE_ENCRYPTION", encryption)
    };
    snapshot!([
        check("yes").run().refusal(),
        check("AES256")
            .env("AWS_SSE_KMS_KEY_ID", "key")
            .run()
            .refusal(),
        check("")
            .env("AWS_CHECKSUM_ALGORITHM", "MD4")
            .run()
            .refusal()
    ]);
}

#[tokio::test]
async fn the_answers_of_a_store_show_whether_it_calls_kms_for_each_object() {
    use object_store::ObjectStoreExt;
    use s3mq_queue::storage::Config;

    for (encryption, bucket_key, calls_kms) in [
        ("aws:kms", false, true),
        ("aws:kms", true, false),
        ("aws:kms:dsse", true, true),
        ("AES256", false, false),
    ] {
        let name = "x-amz-server-side-encryption";
        let headers = format!(
            "ETag: 1\r\n{name}: {encryption}\r\n{name}-bucket-key-enabled: {bucket_key}\r\n"
        );
        let gateway = Gateway::alone(move |_| answer("200 OK", &headers, ""));
        let config = Config::of_server(&gateway.endpoint(), "s3mq", "key", "secret").unwrap();
        let store = crate::support::common::connect(config).await;
        store
            .objects()
            .put(&"key".into(), "x".into())
            .await
            .unwrap();
        assert_eq!(store.calls_kms(), calls_kms, "{encryption}, {bucket_key}");
    }
}

/// The value of a header in each PUT that a gateway has seen.
fn header_of_puts(gateway: &Gateway, name: &str) -> Vec<String> {
    let mut values = Vec::new();
    for head in gateway
        .heads()
        .iter()
        .filter(|head| head.starts_with("PUT "))
    {
        let value = head.lines().find_map(|line| line.strip_prefix(name));
        values.push(value.expect(head).trim().to_owned());
    }
    values
}

#[test]
fn uploads_over_plain_http_are_signed_with_a_hash_that_counts_as_the_clients_time() {
    let store = Store::start();
    let gateway = Gateway::before(store.endpoint(), |_| None);
    // This address reaches the local host, but isn't a loopback address.
    let endpoint = gateway.endpoint().replace("127.0.0.1", "0.0.0.0");

    let bench = store
        .s3mq(&format!("{BENCH} --message-size 50kB"))
        .env("MINIO_S3_ENDPOINT", &endpoint)
        .run();

    // The store refuses a body that doesn't match its hash.
    assert_eq!(bench.exits(0).received("100"), 100);
    for hash in header_of_puts(&gateway, "x-amz-content-sha256:") {
        assert_eq!(hash.len(), 64, "{hash}");
    }
    assert!(bench.result("100")["result"]["hashing_seconds"].as_f64() > Some(0.0));
}
