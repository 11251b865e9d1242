//! [`Wire`]: one connection between two agents.

use anyhow::Context;
use host_state::migration::Migration;
use host_state::peer::{self, FRAME_BYTES_MAX, Hello};
use rustix::net::sockopt;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tls::{Connector, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional_with_sizes};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

/// For the handshake and the [`Hello`].
pub const HELLO_TIMEOUT: Duration = Duration::from_secs(10);
/// A connection breaks when the other host acknowledges nothing for so long. The guest may be paused.
const SILENCE_MAX_MS: u32 = 15_000;
const KEEPALIVE: Duration = Duration::from_secs(3);
const MEMORY_BUFFER_BYTES: usize = 256 << 10;

/// Sets the options of a new connection, on either side.
pub fn tune(tcp: &TcpStream) -> io::Result<()> {
    tcp.set_nodelay(true)?;
    sockopt::set_socket_keepalive(tcp, true)?;
    sockopt::set_tcp_keepidle(tcp, KEEPALIVE)?;
    sockopt::set_tcp_keepintvl(tcp, KEEPALIVE)?;
    Ok(sockopt::set_tcp_user_timeout(tcp, SILENCE_MAX_MS)?)
}

/// The plain text of a TLS connection.
pub struct Wire(pub Box<dyn Stream>);

impl Wire {
    /// Connects to the target. `None`: it does not know the migration.
    pub async fn open(migration: &Migration, is_memory: bool) -> anyhow::Result<Option<Wire>> {
        let address: SocketAddr = migration.peer.address.parse().context("its address")?;
        let ca = migration.peer.certificate.parse().map_err(|e| anyhow::anyhow!("its fingerprint: {e}"))?;
        let hello = Hello { migration: migration.id.clone(), secret: migration.secret.clone(), is_memory };
        let opened = async {
            let tcp = TcpStream::connect(address).await?;
            tune(&tcp)?;
            let mut wire = Wire(Connector::new(ca).connect(tcp).await?);
            Ok(wire.call::<bool>(&hello).await?.then_some(wire))
        };
        timeout(HELLO_TIMEOUT, opened).await.context("it does not answer")?
    }

    pub async fn send(&mut self, value: &impl Serialize) -> anyhow::Result<()> {
        self.0.write_all(&peer::frame(value).map_err(anyhow::Error::msg)?).await?;
        Ok(self.0.flush().await?)
    }

    /// The next frame, of at most so many bytes. `None`: the peer has closed the connection.
    pub async fn receive<T: DeserializeOwned>(&mut self, limit: usize) -> anyhow::Result<Option<T>> {
        let mut head = [0; 4];
        match self.0.read_exact(&mut head).await {
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            other => other?,
        };

        let length = peer::length(head, limit).with_context(|| format!("a frame is over {limit} bytes"))?;
        let mut json = vec![0; length];
        self.0.read_exact(&mut json).await?;
        Ok(Some(serde_json::from_slice(&json)?))
    }

    /// Sends a frame, and waits for its response.
    pub async fn call<T: DeserializeOwned>(&mut self, value: &impl Serialize) -> anyhow::Result<T> {
        self.send(value).await?;
        self.receive(FRAME_BYTES_MAX).await?.context("it has closed the connection")
    }

    /// Carries QEMU's stream, and the other QEMU's acknowledgement, until they end. QEMU itself reports a
    /// stream that ends too early.
    pub async fn relay(mut self, mut qemu: UnixStream) {
        let size = MEMORY_BUFFER_BYTES;
        if let Err(e) = copy_bidirectional_with_sizes(&mut qemu, &mut self.0, size, size).await {
            tracing::debug!("the stream of a guest's memory has ended: {e}");
        }
    }
}
