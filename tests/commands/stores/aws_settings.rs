//! Given a bucket, the settings of AWS's own tools are enough.

use std::fs;
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};

use super::{BENCH, ROLES, at};
use crate::support::closed_port::closed_endpoint;
use crate::support::excerpts::grouped;
use crate::support::gateway::{AUTHORITY, Gateway, answer, tls_proxy};
use crate::support::harness::{S3mq, s3mq};
use crate::support::store::{ACCESS_KEY, SECRET_KEY, Store};

fn with_variables(command: &str, endpoint: &str) -> S3mq {
    s3mq(command)
        .env("AWS_ENDPOINT_URL", endpoint)
        .env("AWS_ACCESS_KEY_ID", ACCESS_KEY)
        .env("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
}

#[track_caller]
fn every_request_has(gateway: &Gateway, text: &str) {
    let heads = gateway.heads();
    assert!(!heads.is_empty(), "{heads:?}");
    assert!(heads.iter().all(|head| head.contains(text)), "{heads:?}");
}

#[test]
fn the_standard_variables_reach_a_bench_and_its_children() {
    let store = Store::start();
    let gateway = Gateway::before(store.endpoint(), |_| None);
    let bench = with_variables(BENCH, &gateway.endpoint())
        .arg("--bucket=s3mq")
        .env("AWS_SESSION_TOKEN", "token")
        .run();
    assert_eq!(bench.exits(0).received("100"), 100);
    every_request_has(&gateway, "x-amz-security-token: token");
}

#[test]
fn a_profile_gives_endpoint_region_authority_and_keys() {
    let store = Store::start();
    let gateway = Gateway::before(store.endpoint(), |_| None);
    let producer = s3mq("producer --lake-path s3://s3mq/queue --rate max --messages 1");
    let profile = format!(
        "[profile own]\nendpoint_url = {}\nregion = eu-north-1\nca_bundle = {AUTHORITY}\n\
         aws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = {SECRET_KEY}\n",
        tls_proxy(&gateway.endpoint())
    );
    fs::create_dir(producer.path(".aws")).unwrap();
    fs::write(producer.path(".aws/config"), profile).unwrap();
    producer.env("AWS_PROFILE", "own").run().exits(0);
    every_request_has(&gateway, "/eu-north-1/s3/");
}

const SESSION: &str = "arn:aws:iam::111122223333:user/test";
/// Named by the SHA-256 of the session.
const CACHED_TOKEN: &str =
    ".aws/login/cache/391415829ce525390e6727bed1693b2805df087f33c9283b457dc7808455f5ce.json";

/// A producer with a profile of `aws login`, whose keys are good until `expiry` if it has any, and
/// renewed by `sign_in`.
fn logged_in(endpoint: &str, sign_in: &Gateway, expiry: Option<&str>) -> S3mq {
    let producer = s3mq("producer --lake-path s3://s3mq/queue --rate max --messages 1");
    fs::create_dir_all(producer.path(".aws/login/cache")).unwrap();
    let profile = format!("[profile own]\nlogin_session = {SESSION}\n");
    fs::write(producer.path(".aws/config"), profile).unwrap();
    if let Some(expiry) = expiry {
        let cached = serde_json::json!({
            "accessToken": {
                "accessKeyId": ACCESS_KEY, "secretAccessKey": SECRET_KEY, "sessionToken": "cached",
                "accountId": "111122223333", "expiresAt": expiry,
            },
            "refreshToken": "refresh", "clientId": "client", "dpopKey": include_str!("../../tls/login.key"),
        });
        fs::write(producer.path(CACHED_TOKEN), cached.to_string()).unwrap();
    }
    producer
        .env("AWS_PROFILE", "own")
        .env("AWS_ENDPOINT_URL_S3", endpoint)
        .env("AWS_ENDPOINT_URL", &sign_in.endpoint())
}

/// A service that renews a login, and takes so long for it.
fn renewing(time: Duration) -> Gateway {
    let renewed = serde_json::json!({
        "accessToken": { "accessKeyId": ACCESS_KEY, "secretAccessKey": SECRET_KEY, "sessionToken": "renewed" },
        "tokenType": "aws_sigv4", "expiresIn": 900, "refreshToken": "next",
    });
    Gateway::alone(move |_| {
        std::thread::sleep(time);
        answer("200 OK", "", &renewed.to_string())
    })
}

#[test]
fn the_keys_of_aws_login_are_used_and_renewed() {
    let store = Store::start();
    let sign_in = renewing(Duration::ZERO);

    for (expiry, token, renewals) in [
        ("2999-01-01T00:00:00Z", "cached", 0),
        ("2020-01-01T00:00:00Z", "renewed", 1),
    ] {
        let gateway = Gateway::before(store.endpoint(), |_| None);

        logged_in(&gateway.endpoint(), &sign_in, Some(expiry))
            .run()
            .exits(0);

        every_request_has(&gateway, &format!("x-amz-security-token: {token}"));
        assert_eq!(sign_in.heads().len(), renewals, "{token}");
    }
}

#[test]
fn processes_that_share_a_login_renew_it_once() {
    let store = Store::start();
    let sign_in = renewing(Duration::from_secs(1));
    let producers =
        [(); 3].map(|()| logged_in(store.endpoint(), &sign_in, Some("2020-01-01T00:00:00Z")));
    let cache = producers[0].path(".aws/login/cache").display().to_string();

    let mut number = 0;
    let running = producers.map(|producer| {
        number += 1;
        producer
            .arg(format!("--producer-id={number}"))
            .env("AWS_LOGIN_CACHE_DIRECTORY", &cache)
            .spawn()
    });
    // The directory of the first producer has to outlive the others.
    for finished in &running.map(|producer| producer.finish()) {
        finished.exits(0);
    }

    assert_eq!(sign_in.heads().len(), 1);
}

/// A renewal isn't signed, so its region shows only in the request for a role that follows it.
#[test]
fn a_login_stays_in_its_own_region() {
    for (issued_to, profile_setting, expected_region) in [
        (SESSION, "region = eu-west-1", "ap-south-1"),
        ("another session", "region = eu-west-1", "eu-west-1"),
        ("another session", "", "us-west-2"),
    ] {
        let services = Gateway::alone(|_| answer("403 Forbidden", "", ""));
        let producer = logged_in(
            &services.endpoint(),
            &services,
            Some("2999-01-01T00:00:00Z"),
        );
        let profiles = format!(
            "[profile own]\nrole_arn = arn:aws:iam::111122223333:role/test\nsource_profile = person\n\
             [profile person]\nlogin_session = {SESSION}\n{profile_setting}\n"
        );
        fs::write(producer.path(".aws/config"), profiles).unwrap();

        let mut cached: serde_json::Value =
            serde_json::from_slice(&fs::read(producer.path(CACHED_TOKEN)).unwrap()).unwrap();
        let claims = serde_json::json!({ "iss": "https://ap-south-1.signin.aws.amazon.com/signin", "sub": issued_to });
        cached["idToken"] =
            format!("e30.{}.", BASE64_URL_SAFE_NO_PAD.encode(claims.to_string())).into();
        fs::write(producer.path(CACHED_TOKEN), cached.to_string()).unwrap();

        producer.env("AWS_REGION", "us-west-2").run().exits(1);

        every_request_has(&services, &format!("/{expected_region}/sts/"));
    }
}

#[test]
fn a_login_that_has_ended_names_the_command_for_a_new_one() {
    let mut texts = Vec::new();
    let ended = r#"{"error": "TOKEN_EXPIRED", "message": "It is over."}"#;
    let kind = "x-amzn-errortype: AccessDeniedException\r\n";
    let sign_in = Gateway::alone(move |_| answer("401 Unauthorized", kind, ended));
    for expiry in [Some("2020-01-01T00:00:00Z"), None] {
        let producer = logged_in(&closed_endpoint(), &sign_in, expiry).run();
        texts.push(producer.failure(1));
    }
    snapshot!(grouped(texts));
}

#[test]
fn a_token_goes_with_its_own_key() {
    let store = Store::start();
    let gateway = Gateway::before(store.endpoint(), |_| None);
    let producer = |token| {
        at(store.s3mq(ROLES[0]), &gateway)
            .env("AWS_SESSION_TOKEN", "other")
            .env("MINIO_S3_SESSION_TOKEN", token)
            .run()
    };
    producer("own").exits(0);
    producer("own\r").exits(0);
    snapshot!([producer("ow\rn").failure(1)]);
    every_request_has(&gateway, "x-amz-security-token: own");
    producer("").exits(0);
    assert!(
        !gateway
            .heads()
            .last()
            .unwrap()
            .contains("x-amz-security-token")
    );
}

#[test]
fn keys_of_minio_without_its_endpoint_do_not_select_aws() {
    let store = Store::start();
    let check = with_variables("check --bucket s3mq", store.endpoint());
    snapshot!([check.env("MINIO_S3_ACCESS_KEY", ACCESS_KEY).run().refusal()]);
}
