//! The instance metadata service, which answers on cloud machines only: elsewhere each question to
//! it costs seconds. A user who has given keys never waits for it.

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use crate::support::harness::S3mq;
use crate::support::store::{ACCESS_KEY, SECRET_KEY, Store};

/// Starts a metadata service that closes every connection. Returns its endpoint and its count of
/// connections.
fn service() -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let came = Arc::new(AtomicUsize::new(0));
    let count = came.clone();
    std::thread::spawn(move || {
        for connection in listener.incoming() {
            count.fetch_add(1, Relaxed);
            drop(connection);
        }
    });
    (endpoint, came)
}

/// On the backend `s3`, at our own store.
fn on_s3(store: &Store, command: &str) -> S3mq {
    let endpoint = store.endpoint();
    store
        .s3mq(command)
        .env_remove("AWS_EC2_METADATA_DISABLED")
        .env("S3MQ_S3_BACKEND", "s3")
        .env("S3MQ_ENDPOINT", endpoint)
        .env("AWS_S3_BUCKET", "s3mq")
}

#[test]
#[ignore = "slow"]
fn static_keys_never_query_the_metadata_service() {
    let store = Store::start();
    let (endpoint, requests) = service();

    for command in [
        "check --round-trips 1",
        "producer --lake-path queue --rate max --messages 10",
        "consumer --lake-path queue --start earliest",
        "checkpoint --lake-path queue --at-version 1",
        "bench --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 1 --prefix bench",
    ] {
        let on_minio = store
            .s3mq(command)
            .env_remove("AWS_EC2_METADATA_DISABLED")
            .env("AWS_EC2_METADATA_SERVICE_ENDPOINT", &endpoint);
        on_minio.run().exits(0);

        let on_s3 = on_s3(&store, &command.replace("queue", "other"))
            .env("AWS_S3_ACCESS_KEY", ACCESS_KEY)
            .env("AWS_S3_SECRET_ACCESS_KEY", SECRET_KEY)
            .env("AWS_EC2_METADATA_SERVICE_ENDPOINT", &endpoint);
        on_s3.run().exits(0);

        assert_eq!(requests.load(Relaxed), 0, "{command}");
    }

    // Without keys the service is asked, which proves that s3mq could have reached it.
    on_s3(&store, "check")
        .env("AWS_EC2_METADATA_SERVICE_ENDPOINT", &endpoint)
        .run()
        .exits(1);
    assert!(
        requests.load(Relaxed) > 0,
        "the chain has not asked the service of this test"
    );
}
