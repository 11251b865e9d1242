//! [`Acceptor`]: the server's side of TLS. A connection's first byte tells TLS from plain HTTP.
//!
//! Handshakes and encryption run on threads of their own, and the server reads and writes a pipe. So they
//! never hold up the thread that has the state machine.

use crate::connector::INTERNAL_NAME;
use crate::pem;
use crate::provider::PROVIDER;
use crate::x509::Fields;
use rustls::ServerConfig;
use rustls::client::verify_server_name;
use rustls::pki_types::ServerName;
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::cell::RefCell;
use std::cmp::Reverse;
use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use time::OffsetDateTime;
use tls_core::{Fingerprint, Identity};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, copy, split};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

/// The text of the refusal of plain HTTP.
pub const PLAIN_REFUSED: &str = "This port speaks TLS, and the request came as plain HTTP. Use https://.";
/// The type of a TLS record with a handshake. No HTTP method begins with it.
const HANDSHAKE: u8 = 22;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes that may wait in each direction between a TLS thread and the server.
const PIPE_BYTES: usize = 64 << 10;
const THREADS_MAX: usize = 4;

/// A connection's bytes.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// An accepted connection.
pub struct Connection {
    /// Its plain text. It ends without a byte if the handshake fails.
    pub stream: Box<dyn Stream>,
    /// It is encrypted.
    pub is_tls: bool,
}

/// The TLS settings of some listeners; clones share them. It begins with plain HTTP only.
#[derive(Clone, Debug, Default)]
pub struct Acceptor(Rc<RefCell<Settings>>);

#[derive(Debug, Default)]
struct Settings {
    config: Option<Arc<ServerConfig>>,
    ca: Option<Fingerprint>,
    refuses_plain: bool,
}

impl Acceptor {
    /// Serves new connections with these certificates. `operators` is for clients that ask for one of its
    /// names, and `own` for all others. After an error the old ones go on serving.
    pub fn serve(&self, own: &Identity, operators: Option<&Identity>) -> anyhow::Result<()> {
        self.serve_several(own, &[operators])
    }

    /// The same with several certificates of other CAs. Of those that fit a client, it gets the one that ends
    /// last. So a certificate by hand stands in for one that ACME fails to renew, and the other way round.
    pub fn serve_several(&self, own: &Identity, foreign: &[Option<&Identity>]) -> anyhow::Result<()> {
        let own = pem::certified_key(own)?;
        let ca = own.cert.last().map(|ca| Fingerprint::of(ca));

        let foreign = foreign.iter().flatten().copied().map(Foreign::new);
        let mut foreign = foreign.collect::<anyhow::Result<Vec<_>>>()?;
        foreign.sort_by_key(|certificate| Reverse(certificate.not_after));

        let mut config = ServerConfig::builder_with_provider(PROVIDER.clone())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(Certificates { own, foreign }));
        config.alpn_protocols = vec![b"http/1.1".to_vec(), b"http/1.0".to_vec()];

        let mut settings = self.0.borrow_mut();
        (settings.config, settings.ca) = (Some(Arc::new(config)), ca);
        Ok(())
    }

    /// Sets what [`Acceptor::refuses_plain`] says.
    pub fn refuse_plain(&self, refuses: bool) {
        self.0.borrow_mut().refuses_plain = refuses;
    }

    /// True if plain requests get [`PLAIN_REFUSED`]. Servers ask at each request, since a connection may be
    /// older than the setting.
    pub fn refuses_plain(&self) -> bool {
        self.0.borrow().refuses_plain
    }

    /// The CA of the own certificate.
    pub fn ca(&self) -> Option<Fingerprint> {
        self.0.borrow().ca.clone()
    }

    /// Waits for the client's first byte. A TLS thread keeps `permit` for as long as it has the socket, so
    /// the caller's limit of connections also bounds the handshakes.
    pub async fn accept(&self, tcp: TcpStream, permit: impl Send + 'static) -> io::Result<Connection> {
        let mut first = [0];
        tcp.peek(&mut first).await?;
        let config = self.0.borrow().config.clone();
        let Some(config) = config.filter(|_| first == [HANDSHAKE]) else {
            return Ok(Connection { stream: Box::new(tcp), is_tls: false });
        };

        let tcp = tcp.into_std()?;
        let (stream, pipe) = tokio::io::duplex(PIPE_BYTES);
        threads()?.spawn(async move {
            if let Err(e) = relay(config, tcp, pipe).await {
                tracing::debug!("a TLS connection ended: {e}");
            }
            drop(permit);
        });
        Ok(Connection { stream: Box::new(stream), is_tls: true })
    }
}

/// Half of the processors, from the first TLS connection on.
fn threads() -> io::Result<&'static Runtime> {
    static THREADS: OnceLock<Runtime> = OnceLock::new();
    if let Some(threads) = THREADS.get() {
        return Ok(threads);
    }

    let count = std::thread::available_parallelism().map_or(1, |n| n.get().div_ceil(2)).min(THREADS_MAX);
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if let Err(spare) = THREADS.set(builder.worker_threads(count).thread_name("tls").enable_all().build()?) {
        spare.shutdown_background();
    }

    threads()
}

/// Shakes hands, and carries bytes until the server closes its end of the pipe.
async fn relay(config: Arc<ServerConfig>, tcp: std::net::TcpStream, pipe: DuplexStream) -> io::Result<()> {
    let handshake = TlsAcceptor::from(config).accept(TcpStream::from_std(tcp)?);
    let (mut from_server, mut to_server) = split(pipe);
    let (mut from_client, mut to_client) = tokio::select! {
        done = timeout(HANDSHAKE_TIMEOUT, handshake) => split(done??),
        // The server sends nothing before a request, so it has given the connection up.
        _ = from_server.read_u8() => return Ok(()),
    };

    let requests = async {
        drop(copy(&mut from_client, &mut to_server).await);
        drop(to_server.shutdown().await);
        // The last response may still be in the pipe.
        std::future::pending().await
    };

    let responses = async {
        copy(&mut from_server, &mut to_client).await?;
        to_client.shutdown().await
    };
    tokio::select! {
        end = responses => end,
        never = requests => never,
    }
}

/// A certificate of the operator, or from ACME.
#[derive(Debug)]
struct Foreign {
    key: Arc<CertifiedKey>,
    not_after: OffsetDateTime,
    /// It names an IP address.
    has_address: bool,
}

impl Foreign {
    fn new(identity: &Identity) -> anyhow::Result<Foreign> {
        let key = pem::certified_key(identity)?;
        let fields = Fields::parse(&key.cert[0])?;
        let has_address = fields.names.iter().any(|name| name.parse::<IpAddr>().is_ok());
        Ok(Foreign { key, not_after: fields.not_after, has_address })
    }

    fn fits(&self, server_name: Option<&str>) -> bool {
        match server_name {
            // A client that connects to an address sends no name.
            None => self.has_address,
            Some(INTERNAL_NAME) => false,
            Some(name) => {
                match (ParsedCertificate::try_from(&self.key.cert[0]), ServerName::try_from(name)) {
                    (Ok(leaf), Ok(name)) => verify_server_name(&leaf, &name).is_ok(),
                    _ => false,
                }
            }
        }
    }
}

#[derive(Debug)]
struct Certificates {
    own: Arc<CertifiedKey>,
    /// The one that ends last comes first.
    foreign: Vec<Foreign>,
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let fitting = self.foreign.iter().find(|foreign| foreign.fits(hello.server_name()));
        Some(fitting.map_or(&self.own, |foreign| &foreign.key).clone())
    }
}
