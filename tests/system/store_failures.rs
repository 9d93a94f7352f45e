//! Real sockets that lead to no store: each command says so, in one line and in time.

use std::net::TcpListener;
use std::time::Duration;

use rustix::process::Signal;

use crate::support::harness::at_once;
use crate::support::stalls::{COMMANDS, LIMIT, each_command_fails};
use crate::support::store::Store;

fn errors_at(endpoint: &str) -> [String; 4] {
    each_command_fails(LIMIT, |command| command.env("MINIO_S3_ENDPOINT", endpoint))
        .map(|finished| finished.complains(&[endpoint]).errors())
}

#[test]
fn an_endpoint_where_nobody_listens_is_said() {
    // Bound without listening, so that no other test's server gets the port.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let endpoint = format!("http://{}", socket.local_addr().unwrap());
    snapshot!(errors_at(&endpoint));
}

#[test]
fn an_endpoint_that_never_answers_is_said() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    snapshot!(errors_at(&endpoint));
}

#[test]
fn a_host_that_does_not_exist_is_said() {
    let endpoint = "http://no-such-host.invalid";
    // The rest of the text depends on the machine's resolver.
    for finished in each_command_fails(LIMIT, |command| command.env("MINIO_S3_ENDPOINT", endpoint))
    {
        finished.complains(&["does not answer", endpoint]);
    }
}

#[test]
fn a_command_handles_signals_before_it_connects() {
    let unchecked = [COMMANDS[1], COMMANDS[2]].map(|role| format!("{role} --no-preflight"));
    at_once(
        COMMANDS.map(str::to_owned).into_iter().chain(unchecked),
        |command| {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let endpoint = format!("http://{}", listener.local_addr().unwrap());
            let running = Store::start()
                .s3mq(&command)
                .env("MINIO_S3_ENDPOINT", &endpoint)
                .spawn();
            let _connection = listener.accept().unwrap();
            running.signal(Signal::TERM);
            running.finish_within(Duration::from_secs(15)).exits(130);
        },
    );
}
