//! Accepts connections from a TCP port or from a simulated network.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncRead, AsyncWrite, DuplexStream};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

use super::ServerError;

pub(super) enum Listener {
    Tcp(TcpListener),
    Simulated(mpsc::UnboundedReceiver<DuplexStream>),
}

impl Listener {
    /// Returns the listener and the address that it got.
    pub(super) async fn bind(address: SocketAddr) -> Result<(Self, SocketAddr), ServerError> {
        if let Some(world) = s3mq_seam::world() {
            let (address, connections) = world.listen();
            return Ok((Self::Simulated(connections), address));
        }
        let failed = |source| listen_error(address, source);
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok((Self::Tcp(listener), address))
    }

    /// Waits for the next connection. Cancel safe.
    pub(super) async fn accept(&mut self) -> io::Result<Box<dyn Stream>> {
        match self {
            Self::Tcp(listener) => {
                let (stream, _) = listener.accept().await?;
                // With Nagle's algorithm a small answer waits some 40 ms for the client's delayed
                // acknowledgement.
                if let Err(error) = stream.set_nodelay(true) {
                    tracing::warn!("cannot set TCP_NODELAY, small requests will be slow: {error}");
                }
                Ok(Box::new(stream))
            }
            Self::Simulated(connections) => {
                let stream = connections.recv().await.ok_or(io::ErrorKind::NetworkDown)?;
                Ok(Box::new(stream))
            }
        }
    }
}

fn listen_error(address: SocketAddr, source: io::Error) -> ServerError {
    match source.kind() {
        io::ErrorKind::AddrInUse => ServerError::AddressInUse(address),
        _ => ServerError::Listen(address, source),
    }
}

/// The server's end of a connection.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {
    /// Makes dropping the stream reset the connection instead of closing it gracefully.
    fn reset_on_drop(&self) -> io::Result<()> {
        Ok(())
    }
}

impl Stream for TcpStream {
    fn reset_on_drop(&self) -> io::Result<()> {
        self.set_zero_linger()
    }
}

impl Stream for DuplexStream {}
