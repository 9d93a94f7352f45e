//! Every form of an endpoint means the same to both clients, and nothing in the environment means
//! another.

use std::fs;
use std::net::TcpListener;

use rustix::process::Signal;

use crate::support::closed_port::closed_address;
use crate::support::excerpts::{grouped, lines_with};
use crate::support::gateway::{AUTHORITY, Gateway, answer, refusal, tls_proxy, tls_proxy_on};
use crate::support::harness::{Finished, S3mq, s3mq};
use crate::support::processes::wait_for;
use crate::support::store::{ACCESS_KEY, SECRET_KEY, Store};

const BENCH: &str = "bench --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 1 \
                     --autocommit-duration-ms 100 --quiet";

/// Every command that needs a store, in an order in which each finds what it needs.
const COMMANDS: [&str; 6] = [
    "check --round-trips 1",
    BENCH,
    "preload --lake-path queue --versions 3 --quiet",
    "checkpoint --lake-path queue --at-version 2",
    "producer --lake-path queue --rate 2 --seconds-to-stream 1h --autocommit-duration-ms 10 --checkpoint-interval 2",
    "consumer --lake-path queue --start earliest",
];

/// Checks that every command works after `change` was applied to it.
fn every_command_works(store: &Store, change: impl Fn(S3mq) -> S3mq) -> Vec<Finished> {
    let run = |command: &&str| {
        let mut running = change(store.s3mq(command)).spawn();
        let is_producer = command.starts_with("producer");
        if is_producer {
            // A separate process makes the checkpoint, and has to reach the store too.
            let mark = running.wait_for_event("mark", |mark| mark["outcome"] != "skipped");
            assert_eq!(mark["outcome"], "made");
            running.signal(Signal::TERM);
        }
        let finished = running.finish();
        finished.exits(if is_producer { 130 } else { 0 });
        finished
    };

    let all: Vec<_> = COMMANDS.iter().map(run).collect();
    let [.., producer, consumer] = &all[..] else {
        unreachable!()
    };

    // The preload adds three messages. The producer's end also ends the preload's stream.
    let sent = producer.event("produced")["committed"].as_u64().unwrap() + 3;
    consumer.check(
        consumer.event("consumed")["received"] == sent,
        "not all was received",
    );
    all
}

#[test]
#[ignore = "slow"]
fn a_slash_at_its_end_changes_nothing() {
    let store = Store::start();
    let endpoint = format!("{}/", store.endpoint());
    every_command_works(&store, |command| {
        command.env("MINIO_S3_ENDPOINT", &endpoint)
    });
}

#[test]
fn a_host_may_be_a_name() {
    let store = Store::start();
    let port = store.endpoint().rsplit(':').next().unwrap().to_owned();
    let check = store
        .s3mq("check --round-trips 1")
        .env("MINIO_S3_ENDPOINT", &format!("http://localhost:{port}"));
    check.run().exits(0);
}

#[test]
#[ignore = "needs IPv6 on loopback"]
fn a_host_may_be_an_ipv6_address() {
    let store = Store::with("--listen [::1]:0");
    assert!(
        store.endpoint().starts_with("http://[::1]:"),
        "{}",
        store.endpoint()
    );
    every_command_works(&store, |command| command);
}

#[test]
fn any_word_may_be_the_region() {
    let store = Store::start();
    every_command_works(&store, |command| command.env("MINIO_S3_REGION", "minio"));
}

/// A reverse proxy may have its store below a path.
#[test]
fn a_path_comes_before_the_bucket_in_the_requests_of_both_clients() {
    let mut texts = Vec::new();
    let empty = "<ListBucketResult><KeyCount>0</KeyCount><IsTruncated>false</IsTruncated></ListBucketResult>";
    let gateway = Gateway::alone(move |head| {
        if head.starts_with("GET") {
            answer("200 OK", "Content-Type: application/xml\r\n", empty)
        } else {
            refusal("403 Forbidden", "AccessDenied", "No")
        }
    });
    let store = Store::start();

    for slash in ["", "/"] {
        let command = store.s3mq("check");
        let endpoint = format!("{}/behind/s3{slash}", gateway.endpoint());
        texts.push(command.env("MINIO_S3_ENDPOINT", &endpoint).run().failure(1));
    }

    // The SDK lists, and the queue's client writes.
    let paths: Vec<_> = gateway
        .heads()
        .iter()
        .map(|head| head.split('?').next().unwrap().to_owned())
        .collect();
    assert!(
        paths
            .iter()
            .any(|path| path.trim_end_matches('/') == "GET /behind/s3/s3mq"),
        "{paths:?}"
    );
    assert!(
        paths
            .iter()
            .any(|path| path.starts_with("PUT /behind/s3/s3mq/adhoc/")),
        "{paths:?}"
    );
    assert!(
        paths.iter().all(|path| path.contains(" /behind/s3/s3mq")),
        "{paths:?}"
    );
    snapshot!(grouped(texts));
}

#[test]
#[ignore = "slow"]
fn a_given_ca_certificate_is_trusted() {
    let mut texts = Vec::new();
    let store = Store::start();
    let endpoint = tls_proxy(store.endpoint());
    let tls = |command: S3mq| command.env("MINIO_S3_ENDPOINT", &endpoint);
    every_command_works(&store, |command| {
        tls(command).env("S3MQ_CA_CERT", AUTHORITY)
    });
    for command in ["check", "consumer --lake-path queue", BENCH] {
        texts.push(tls(store.s3mq(command)).run().failure(1));
    }
    snapshot!(grouped(texts));
}

const DAMAGED_CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";

#[test]
fn a_damaged_ca_certificate_is_refused_by_name() {
    let store = Store::start();
    let check = store.s3mq("check --ca-cert ca.pem");
    fs::write(check.path("ca.pem"), DAMAGED_CERTIFICATE).unwrap();

    let finished = check
        .env("MINIO_S3_ENDPOINT", &tls_proxy(store.endpoint()))
        .run();

    finished
        .exits(2)
        .complains(&["--ca-cert ca.pem", "damaged"]);
}

#[test]
fn the_systems_authorities_may_be_missing_or_partly_unreadable() {
    let store = Store::start();
    let endpoint = tls_proxy(store.endpoint());
    let send_trusting = |bundle: &str| {
        let send = store.s3mq("send --lake-path queue");
        fs::write(send.path("bundle.pem"), bundle).unwrap();
        send.env("MINIO_S3_ENDPOINT", &endpoint)
            .env("SSL_CERT_FILE", "bundle.pem")
            .env("SSL_CERT_DIR", ".")
            .run()
    };
    let ours = fs::read_to_string(AUTHORITY).unwrap();

    let without_any = send_trusting("");
    let with_ours = send_trusting(&format!("{DAMAGED_CERTIFICATE}{ours}"));

    without_any.exits(1).complains(&["--ca-cert"]);
    with_ours.exits(0);
}

#[test]
#[ignore = "slow"]
fn insecure_prints_a_warning() {
    let store = Store::start();
    let endpoint = tls_proxy(store.endpoint());

    let all = every_command_works(&store, |command| {
        command
            .env("MINIO_S3_ENDPOINT", &endpoint)
            .env("S3MQ_INSECURE", "true")
    });

    for finished in &all {
        // All but the checkpoint try the store out first.
        let has_warned = finished.stderr.starts_with("warning: --insecure: ");
        let is_checkpoint = finished.stdout.contains("\"event\":\"checkpointed\"");
        finished.check(has_warned != is_checkpoint, "what it says of --insecure");
    }

    let bench = &all[1];
    let result = bench.result(100);
    let place = result["run"]["store"].as_str().unwrap();
    bench.check(place.ends_with(", certificates not checked"), place);
    let first_line = bench.stdout.lines().next().unwrap();
    bench.check(
        first_line.contains("certificates not checked"),
        "the first line",
    );
    snapshot!([lines_with(&bench.stderr, "--insecure")]);
}

#[test]
fn a_certificate_for_another_host_is_rejected() {
    let store = Store::start();
    let endpoint = tls_proxy_on("127.0.0.2", store.endpoint());
    let check = store
        .s3mq("check")
        .env("MINIO_S3_ENDPOINT", &endpoint)
        .env("S3MQ_CA_CERT", AUTHORITY);
    snapshot!([check.run().failure(1)]);
}

#[test]
fn invalid_certificate_options_are_refused() {
    let store = Store::start();
    let check = |arguments: &str| store.s3mq(&format!("check {arguments}"));

    let mut texts = vec![
        check("--insecure").run().refusal(),
        check("--ca-cert").arg(AUTHORITY).run().refusal(),
    ];

    let https = |arguments: &str| {
        check(&format!(
            "{arguments} --endpoint https://{}",
            closed_address()
        ))
    };
    texts.push(https("--ca-cert none.pem").run().refusal());
    let license = concat!(env!("CARGO_MANIFEST_DIR"), "/LICENSE");
    let not_a_certificate = https("").arg("--ca-cert").arg(license);
    texts.push(not_a_certificate.run().refusal());
    let both_options = https("--insecure").arg("--ca-cert").arg(AUTHORITY);
    texts.push(both_options.run().refusal());

    for flag in ["--insecure", "--ca-cert=x"] {
        texts.push(s3mq(BENCH).arg(flag).run().refusal());
    }

    snapshot!(grouped(texts));
}

#[test]
fn the_other_scheme_is_suggested() {
    let mut texts = Vec::new();
    let store = Store::start();
    let plain = store.endpoint();
    let tls = tls_proxy(plain);
    let https_to_plain = plain.replace("http://", "https://");
    let http_to_tls = tls.replace("https://", "http://");

    for command in ["check", "consumer --lake-path queue", BENCH] {
        for endpoint in [&https_to_plain, &http_to_tls] {
            let finished = store.s3mq(command).env("MINIO_S3_ENDPOINT", endpoint).run();
            texts.push(finished.failure(1));
        }
    }

    // Without a preflight too. The cases that wait for the stall timeout are system tests.
    let role = |endpoint: &str| {
        let role = "producer --lake-path queue --rate 1 --messages 1 --no-preflight";
        store.s3mq(role).env("MINIO_S3_ENDPOINT", endpoint).run()
    };
    // The wordings of Go's servers, nginx and Apache.
    for body in [
        "Client sent an HTTP request to an HTTPS server.\n",
        "<html><title>400 The plain HTTP request was sent to HTTPS port</title></html>",
        "<html><p>Reason: You're speaking plain HTTP to an SSL-enabled server port.</p></html>",
    ] {
        let gateway = Gateway::alone(move |_| answer("400 Bad Request", "", body));
        let check = store
            .s3mq("check")
            .env("MINIO_S3_ENDPOINT", &gateway.endpoint());
        texts.push(check.run().failure(1));
        texts.push(role(&gateway.endpoint()).failure(1));
    }

    snapshot!(grouped(texts));
}

#[test]
fn a_non_s3_server_is_diagnosed() {
    let mut texts = Vec::new();
    for status in ["200 OK", "404 Not Found"] {
        let headers = "Content-Type: text/html\r\n";
        let gateway =
            Gateway::alone(move |_| answer(status, headers, "<html><body>Welcome</body></html>"));
        let check = Store::start()
            .s3mq("check")
            .env("MINIO_S3_ENDPOINT", &gateway.endpoint())
            .run();
        texts.push(check.failure(1));
    }
    snapshot!(grouped(texts));
}

/// A password that was put into an endpoint by mistake.
#[test]
fn the_help_does_not_show_what_an_endpoint_is_set_to() {
    let help = s3mq("check --help")
        .env("S3MQ_ENDPOINT", "https://user:password@host")
        .run();
    help.exits(0);
    help.check(
        help.stdout.contains("S3MQ_ENDPOINT"),
        "the variable isn't named",
    );
    help.check(!help.stdout.contains("password@"), "it shows the password");
}

#[test]
fn another_region_is_said() {
    let store = Store::start();
    let expected =
        "The authorization header is malformed; the region is wrong; expecting 'eu-west-1'.";
    let malformed = refusal("400 Bad Request", "AuthorizationHeaderMalformed", expected);
    let body =
        "<Error><Code>PermanentRedirect</Code><Message>Use another endpoint.</Message></Error>";
    let moved = answer(
        "301 Moved Permanently",
        "Content-Type: application/xml\r\nx-amz-bucket-region: eu-west-1\r\n",
        body,
    );

    let gateway = Gateway::alone(move |_| answer("301 Moved Permanently", "", ""));
    let check = store
        .s3mq("check")
        .env("MINIO_S3_ENDPOINT", &gateway.endpoint());
    let mut texts = vec![check.run().failure(1)];
    for refused in [malformed, moved] {
        let gateway = Gateway::alone(move |_| refused.clone());
        let check = store
            .s3mq("check")
            .env("MINIO_S3_ENDPOINT", &gateway.endpoint());
        texts.push(check.run().failure(1));
    }

    snapshot!(grouped(texts));
}

/// Whatever the environment has for other programs: all requests go to the endpoint that was given,
/// and a commit keeps its condition.
#[test]
#[ignore = "slow"]
fn the_environment_cannot_redirect_requests_or_weaken_commits() {
    let elsewhere = TcpListener::bind("127.0.0.1:0").unwrap();
    elsewhere.set_nonblocking(true).unwrap();
    let elsewhere_url = format!("http://{}", elsewhere.local_addr().unwrap());
    let store = Store::start();
    let gateway = Gateway::before(store.endpoint(), |_| None);

    let lead_astray = |mut command: S3mq| {
        let profile = format!(
            "[profile other]\nendpoint_url = {elsewhere_url}\nregion = nowhere\nuse_dualstack_endpoint = true\n\
             use_fips_endpoint = true\naws_access_key_id = another\naws_secret_access_key = another\n"
        );
        std::fs::create_dir_all(command.path(".aws")).unwrap();
        std::fs::write(command.path(".aws/config"), profile).unwrap();
        for name in [
            "AWS_ENDPOINT_URL",
            "AWS_ENDPOINT_URL_S3",
            "AWS_EC2_METADATA_SERVICE_ENDPOINT",
            "AWS_CONTAINER_CREDENTIALS_FULL_URI",
            "HTTP_PROXY",
            "http_proxy",
            "HTTPS_PROXY",
            "https_proxy",
            "ALL_PROXY",
            "all_proxy",
        ] {
            command = command.env(name, &elsewhere_url);
        }
        for (name, value) in [
            ("AWS_PROFILE", "other"),
            ("AWS_REGION", "nowhere"),
            ("AWS_USE_DUALSTACK_ENDPOINT", "true"),
            ("AWS_USE_FIPS_ENDPOINT", "true"),
            ("AWS_S3_ALLOW_UNSAFE_RENAME", "true"),
            ("AWS_CONDITIONAL_PUT", "disabled"),
            ("AWS_SKIP_SIGNATURE", "true"),
            ("AWS_ALLOW_HTTP", "false"),
            ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true"),
            ("AWS_REQUEST_CHECKSUM_CALCULATION", "when_supported"),
        ] {
            command = command.env(name, value);
        }
        command
    };

    let endpoint = gateway.endpoint();
    let minio = every_command_works(&store, |command| {
        lead_astray(command.env("MINIO_S3_ENDPOINT", &endpoint))
    });
    drop(minio);

    let s3 = store
        .s3mq(BENCH)
        .arg("--s3-backend=s3")
        .arg("--endpoint")
        .arg(&endpoint)
        .arg("--bucket=s3mq");
    let s3 = s3
        .env("AWS_S3_ACCESS_KEY", ACCESS_KEY)
        .env("AWS_S3_SECRET_ACCESS_KEY", SECRET_KEY);
    lead_astray(s3).run().exits(0);

    let is_commit = |head: &String| {
        let line = head.lines().next().unwrap();
        line.starts_with("PUT ") && line.contains("/_delta_log/") && line.contains(".json ")
    };
    // On a busy machine the commands above commit less often, so a producer makes up the number.
    let producer =
        store.s3mq("producer --lake-path more --rate 100 --duration 1h --commit-interval 10ms");
    let _producer = lead_astray(producer.env("MINIO_S3_ENDPOINT", &endpoint)).spawn();
    let commits = wait_for("more than 20 commits", || {
        let commits = Vec::from_iter(gateway.heads().into_iter().filter(is_commit));
        (commits.len() > 20).then_some(commits)
    });

    assert!(elsewhere.accept().is_err(), "a request went elsewhere");
    for head in commits {
        assert!(
            head.to_lowercase().contains("\r\nif-none-match: *\r\n"),
            "{head}"
        );
    }
}

#[test]
fn an_endpoint_with_the_bucket_gets_a_hint() {
    let store = Store::start();
    let endpoint = format!("{}/s3mq", store.endpoint());
    for command in [
        "check",
        "receive --lake-path orders",
        "stats --lake-path orders",
    ] {
        let failed = store.s3mq(command).args(["--endpoint", &endpoint]).run();
        failed.exits(1).complains(&["seems to include the bucket"]);
    }
}
