//! Real sockets on which a role gets no usable answer until its deadline.

use std::net::TcpListener;

use crate::support::gateway::tls_proxy;
use crate::support::store::Store;

#[test]
fn without_a_preflight_the_other_scheme_is_suggested_too() {
    let store = Store::start();
    let plain = store.endpoint();
    let tls = tls_proxy(store.endpoint());
    let role =
        "producer --lake-path queue --rate 1 --messages 1 --no-preflight --stall-timeout-seconds 2";
    let endpoints = [
        plain.replace("http://", "https://"),
        tls.replace("https://", "http://"),
    ];

    snapshot!(endpoints.map(|endpoint| {
        store
            .s3mq(role)
            .env("MINIO_S3_ENDPOINT", &endpoint)
            .run()
            .failure(1)
    }));
}

#[test]
fn without_a_preflight_a_role_ends_within_its_deadlines_too() {
    for command in [
        "producer --lake-path queue --rate 1 --messages 1",
        "consumer --lake-path queue",
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let deadlines = "--no-preflight --request-timeout-seconds 1 --retry-timeout-seconds 2 --stall-timeout-seconds 3";
        let command = Store::start()
            .s3mq(&format!("{command} {deadlines}"))
            .env("MINIO_S3_ENDPOINT", &endpoint);
        command.run().exits(1);
    }
}
