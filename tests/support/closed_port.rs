//! A port that refuses connections. The tests hold it without listening, so no other program can
//! answer there.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::LazyLock;

use tokio::net::TcpSocket;

pub(crate) fn closed_address() -> SocketAddr {
    static SOCKET: LazyLock<TcpSocket> = LazyLock::new(|| {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        socket
    });
    SOCKET.local_addr().unwrap()
}

pub(crate) fn closed_endpoint() -> String {
    format!("http://{}", closed_address())
}
