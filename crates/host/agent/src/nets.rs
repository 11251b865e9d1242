//! [`Nets`]: this host's networks as the cloud plans them, and what guests hear at 169.254.169.254.

use bytes::Bytes;
use host_state::{Server, Wanted, metadata};
use hostnet::{Applied, Asker, Kernel, Metadata, Plan, Served, Services, Watch};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// A guest's connection ends after so long.
const CONNECTION: Duration = Duration::from_secs(60);
/// The fault of a port whose network has no sockets.
const UNSERVED: &str = "The host cannot set up DHCP and metadata for the port: its sockets do not open";

type Servers = Rc<RefCell<Vec<Server>>>;

/// The observed state of the host's ports and routers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wiring {
    /// The ports that are connected.
    pub wired: BTreeSet<String>,
    /// The ports and routers that failed, with the reasons.
    pub faults: BTreeMap<String, String>,
    /// False: something is missing, and the same state should be tried again.
    pub is_whole: bool,
}

/// See the module's documentation.
pub struct Nets {
    tag: String,
    watch: Watch,
    /// The machines are not real, so the kernel is left alone.
    is_fake: bool,
    /// Away while it works on a thread of its own.
    kernel: Option<Kernel>,
    services: Services,
    servers: Servers,
}

impl Nets {
    pub fn new(tag: &str, watch: Watch, is_fake: bool) -> Nets {
        let servers = Servers::default();
        let known = servers.clone();
        let metadata: Metadata = Rc::new(move |asker: Asker, stream: TcpStream| -> Served {
            Box::pin(serve(known.clone(), asker, stream))
        });
        Nets {
            tag: tag.to_owned(),
            watch,
            is_fake,
            kernel: None,
            services: Services::new(tag, metadata),
            servers,
        }
    }

    /// Keeps the last known filters in force, without a word from the cloud. It can be repeated.
    pub async fn start(&mut self) -> anyhow::Result<()> {
        if !self.is_fake && self.kernel.is_none() {
            let (tag, watch) = (self.tag.clone(), self.watch.clone());
            self.kernel = Some(spawn_blocking(move || Kernel::new(&tag)?.watched(watch)).await??);
        }
        Ok(())
    }

    /// Makes them as they are wanted.
    pub async fn update(&mut self, wanted: &Wanted) -> anyhow::Result<Wiring> {
        self.servers.borrow_mut().clone_from(&wanted.servers);
        let plan: Option<Plan> = serde_json::from_value(wanted.network.clone())?;
        let mut plan = plan.unwrap_or_default();
        // No other host can reach this address. A tunnel would only open its UDP port to strangers.
        plan.address.take_if(|address| address.is_loopback());
        self.start().await?;
        let mut applied = Applied::default();
        if let Some(mut kernel) = self.kernel.take() {
            let new = plan.clone();
            let (done, kernel) = spawn_blocking(move || (kernel.apply(&new), kernel)).await?;
            self.kernel = Some(kernel);
            // One broken network must not leave the guests of all others without answers.
            let served = self.services.update(&plan);
            applied = done?;
            if let Err(e) = served {
                tracing::warn!("{e}");
                applied.undone.get_or_insert_with(|| e.to_string());
                for port in plan.ports.iter().filter(|p| !self.services.is_serving(&p.network)) {
                    applied.faults.entry(port.id.clone()).or_insert_with(|| UNSERVED.to_owned());
                }
            }
        }
        let wired =
            plan.ports.into_iter().map(|p| p.id).filter(|id| !applied.faults.contains_key(id)).collect();
        Ok(Wiring { wired, is_whole: applied.is_whole(), faults: applied.faults })
    }
}

fn answer(servers: &[Server], port: &str, method: &Method, path: &str) -> Response<Full<Bytes>> {
    let server = servers.iter().find(|s| s.ports.iter().any(|p| p.id == port));
    let found = server.filter(|_| *method == Method::GET).and_then(|s| metadata::answer(s, path));
    let status = if found.is_some() { StatusCode::OK } else { StatusCode::NOT_FOUND };
    let mut response = Response::new(Full::new(Bytes::from(found.unwrap_or_default())));
    *response.status_mut() = status;
    response
}

/// A guest asks about itself.
async fn serve(servers: Servers, asker: Asker, stream: TcpStream) {
    let service = service_fn(move |request: Request<Incoming>| {
        let answer = answer(&servers.borrow(), &asker.port, request.method(), request.uri().path());
        async move { Ok::<_, Infallible>(answer) }
    });
    let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    // (If something goes wrong, the guest asks again.)
    let _ = timeout(CONNECTION, connection).await;
}
