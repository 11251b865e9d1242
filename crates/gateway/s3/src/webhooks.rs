//! [`HttpWebhooks`]: posts notifications to tenants' servers.
//!
//! It resolves a name once for each batch, and connects only to those of its addresses that the operator
//! allows. It follows no redirect and uses no proxy, since either would choose the destination after that
//! check. `http::Client` resolves names itself, and so is of no use here.

use anyhow::{Context, anyhow, bail};
use bytes::Bytes;
use futures_util::future::join_all;
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, USER_AGENT};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use s3_core::notify::{Endpoint, is_allowed, message_body};
use s3_store::LocalFuture;
use s3_store::notify::{Message, Outcome, Topic, WebhookRule, Webhooks};
use std::cell::{OnceCell, RefCell};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tls::{Connector, Stream};
use tokio::net::{TcpStream, lookup_host};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep, timeout};

/// Of one attempt.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Of each address, so that a silent one leaves time for the next.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// An idle connection is closed after once to twice this time, which is sooner than most servers do it.
const IDLE_TIME: Duration = Duration::from_secs(1);
const IDLE_MAX: usize = 64;
/// Of an answer's head, and of its body.
const ANSWER_BYTES_MAX: usize = 32 << 10;

/// The attempts of all threads.
#[derive(Default)]
pub struct WebhookMetrics {
    delivered: AtomicU64,
    failed: AtomicU64,
}

impl WebhookMetrics {
    /// In Prometheus' text format.
    pub fn text(&self) -> String {
        let name = "loligo_s3_webhook_attempts_total";
        let delivered = self.delivered.load(Ordering::Relaxed);
        let failed = self.failed.load(Ordering::Relaxed);
        format!(
            "# HELP {name} Attempts to deliver a notification.\n# TYPE {name} counter\n\
             {name}{{result=\"delivered\"}} {delivered}\n{name}{{result=\"failed\"}} {failed}\n"
        )
    }
}

struct Connection {
    endpoint: Endpoint,
    address: SocketAddr,
    sender: SendRequest<Full<Bytes>>,
    driver: JoinHandle<hyper::Result<()>>,
    last_used: Instant,
}

impl Drop for Connection {
    /// A server that never reads must not keep the socket open.
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// Where one batch goes.
struct Destination {
    endpoint: Endpoint,
    /// Only those that are allowed.
    addresses: Vec<SocketAddr>,
    /// Made for the first new connection.
    connector: OnceCell<io::Result<Connector>>,
}

impl Destination {
    async fn resolve(url: &str, rules: &[WebhookRule]) -> anyhow::Result<Destination> {
        let endpoint = Endpoint::parse(url).map_err(|error| anyhow!(error.message))?;

        // A timeout would not end the resolver's thread, and a slow name could then take them all.
        let resolved = lookup_host((endpoint.host.clone(), endpoint.port)).await;
        let addresses = Vec::from_iter(resolved.into_iter().flatten().filter(|to| is_allowed(rules, *to)));
        if addresses.is_empty() {
            // The tenant reads this, and shall not learn which internal names exist.
            bail!("{} has no address that the operator allows for webhooks", endpoint.authority);
        }
        Ok(Destination { endpoint, addresses, connector: OnceCell::new() })
    }

    async fn connect_tcp(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
        for address in &self.addresses {
            match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
                Ok(Ok(tcp)) => return Ok((tcp, *address)),
                Ok(Err(error)) => failure = error,
                Err(elapsed) => failure = elapsed.into(),
            }
        }
        Err(failure)
    }

    async fn connect(&self) -> anyhow::Result<Connection> {
        let (tcp, address) = self.connect_tcp().await.context("cannot connect")?;
        tcp.set_nodelay(true)?;

        let stream: Box<dyn Stream> = if self.endpoint.is_tls {
            match self.connector.get_or_init(|| Connector::foreign(&self.endpoint.host, &trusted_cas()?)) {
                Ok(connector) => connector.connect(tcp).await.context("TLS")?,
                Err(error) => bail!("the gateway cannot read its CAs: {error}"),
            }
        } else {
            Box::new(tcp)
        };

        let (sender, driver) =
            http1::Builder::new().max_buf_size(ANSWER_BYTES_MAX).handshake(TokioIo::new(stream)).await?;
        let endpoint = self.endpoint.clone();
        Ok(Connection { endpoint, address, sender, driver: spawn_local(driver), last_used: Instant::now() })
    }

    fn request(&self, body: String) -> anyhow::Result<Request<Full<Bytes>>> {
        let mut head = Request::post(&self.endpoint.target)
            .header(HOST, &self.endpoint.authority)
            .header(CONTENT_TYPE, "application/json")
            .header(USER_AGENT, "loligo-s3");
        if let Some(login) = &self.endpoint.authorization {
            head = head.header(AUTHORIZATION, login);
        }
        Ok(head.body(Full::new(body.into()))?)
    }
}

/// Those in the file that OpenSSL's variable names, or else the host's.
fn trusted_cas() -> io::Result<String> {
    std::env::var_os("SSL_CERT_FILE").map_or_else(tls::system_cas, std::fs::read_to_string)
}

/// The connections of one thread.
pub struct HttpWebhooks {
    idle: Rc<RefCell<Vec<Connection>>>,
    metrics: Arc<WebhookMetrics>,
}

impl HttpWebhooks {
    pub fn start(metrics: Arc<WebhookMetrics>) -> HttpWebhooks {
        let webhooks = HttpWebhooks { idle: Rc::default(), metrics };
        let idle = webhooks.idle.clone();
        spawn_local(async move {
            loop {
                sleep(IDLE_TIME).await;
                idle.borrow_mut().retain(|connection| connection.last_used.elapsed() < IDLE_TIME);
            }
        });
        webhooks
    }

    fn take_idle(&self, to: &Destination) -> Option<Connection> {
        let mut idle = self.idle.borrow_mut();
        idle.retain(|connection| !connection.sender.is_closed());

        let fits = |known: &Connection| {
            known.endpoint == to.endpoint && to.addresses.contains(&known.address) && known.sender.is_ready()
        };
        let at = idle.iter().position(fits)?;
        Some(idle.swap_remove(at))
    }

    async fn exchange(&self, to: &Destination, body: String) -> anyhow::Result<StatusCode> {
        let mut connection = match self.take_idle(to) {
            Some(connection) => connection,
            None => to.connect().await?,
        };
        let response = connection.sender.send_request(to.request(body)?).await?;
        let status = response.status();

        // Only the status counts. The body is read so that the connection can be used again.
        let rest = timeout(IDLE_TIME, Limited::new(response.into_body(), ANSWER_BYTES_MAX).collect()).await;
        if matches!(rest, Ok(Ok(_))) && self.idle.borrow().len() < IDLE_MAX {
            connection.last_used = Instant::now();
            self.idle.borrow_mut().push(connection);
        }
        Ok(status)
    }

    async fn attempt(&self, to: &Destination, body: String) -> Outcome {
        match timeout(TIMEOUT, self.exchange(to, body)).await {
            Ok(Ok(status)) if status.is_success() => Ok(()),
            Ok(Ok(status)) => Err(format!("the webhook answers {status}")),
            Ok(Err(error)) => Err(format!("{error:#}").chars().take(300).collect()),
            Err(_) => Err(format!("the webhook has not answered in {} seconds", TIMEOUT.as_secs())),
        }
    }
}

impl Webhooks for HttpWebhooks {
    fn post<'a>(
        &'a self,
        topic: &'a Topic,
        rules: &'a [WebhookRule],
        messages: &'a [Message],
    ) -> LocalFuture<'a, Vec<Outcome>> {
        Box::pin(async move {
            let bodies = messages.iter().map(|message| message_body(topic, message).to_string());
            let outcomes = match Destination::resolve(&topic.endpoint, rules).await {
                Ok(to) => join_all(bodies.map(|body| self.attempt(&to, body))).await,
                Err(error) => vec![Err(error.to_string()); messages.len()],
            };

            for outcome in &outcomes {
                let counter = if outcome.is_ok() { &self.metrics.delivered } else { &self.metrics.failed };
                counter.fetch_add(1, Ordering::Relaxed);
            }
            outcomes
        })
    }
}
