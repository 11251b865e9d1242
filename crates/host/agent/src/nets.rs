//! [`Nets`]: this host's networks as the cloud plans them, and what guests hear at 169.254.169.254.

use bytes::Bytes;
use host_state::{Server, Wanted, metadata};
use hostnet::{Asker, Failure, Kernel, Metadata, Plan, Served, Services};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// A guest's connection ends after so long.
const CONNECTION: Duration = Duration::from_secs(60);

type Servers = Rc<RefCell<Vec<Server>>>;

/// See the module's documentation.
pub struct Nets {
    tag: String,
    /// The machines are not real, so the kernel is left alone.
    is_fake: bool,
    /// Away while it works on a thread of its own.
    kernel: Option<Kernel>,
    services: Services,
    servers: Servers,
}

impl Nets {
    pub fn new(tag: &str, is_fake: bool) -> Nets {
        let servers = Servers::default();
        let known = servers.clone();
        let metadata: Metadata = Rc::new(move |asker: Asker, stream: TcpStream| -> Served {
            Box::pin(serve(known.clone(), asker, stream))
        });
        Nets { tag: tag.to_owned(), is_fake, kernel: None, services: Services::new(tag, metadata), servers }
    }

    /// Makes them as they are wanted. Gives the ports that servers can be plugged into.
    pub async fn update(&mut self, wanted: &Wanted) -> anyhow::Result<BTreeSet<String>> {
        self.servers.borrow_mut().clone_from(&wanted.servers);
        let plan: Option<Plan> = serde_json::from_value(wanted.network.clone())?;
        let mut plan = plan.unwrap_or_default();
        // No other host can reach this address. A tunnel would only open its UDP port to strangers.
        plan.address.take_if(|address| address.is_loopback());
        if !self.is_fake {
            self.apply(&plan).await?;
        }
        Ok(plan.ports.into_iter().map(|p| p.id).collect())
    }

    async fn apply(&mut self, plan: &Plan) -> anyhow::Result<()> {
        let (old, new, tag) = (self.kernel.take(), plan.clone(), self.tag.clone());
        let work = move || {
            let mut kernel = old.map_or_else(|| Kernel::new(&tag)?.watched(), Ok)?;
            let done = kernel.apply(&new);
            Ok::<_, Failure>((kernel, done))
        };
        let (kernel, done) = spawn_blocking(work).await??;
        self.kernel = Some(kernel);
        // One broken network must not leave the guests of all others without answers.
        let served = self.services.update(plan);
        done?;
        Ok(served?)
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
