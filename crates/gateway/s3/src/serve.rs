//! `loligo s3 serve`. Each thread is a gateway of its own, with its own client; they share the listener, the
//! limits of clients and the metrics.

use crate::access_log::AccessLog;
use crate::adapter::respond;
use crate::args::{Cluster, Serve};
use crate::cloud::Connections;
use crate::projects;
use crate::session::Session;
use crate::webhooks::{HttpWebhooks, WebhookMetrics};
use anyhow::{Context, anyhow};
use http::{Bounds, DiscardLimit, Handler, Head, Limits, Peer, Responder, Server};
use http_core::Answer;
use runtime::Service;
use runtime::daemon::{self, DaemonSignal};
use s3_core::notify::WithLogins;
use s3_core::{Gateway, Rates, Request, Settings, Shared, TrustedProxies};
use std::net::{IpAddr, TcpListener};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tls::{Acceptor, authority, pem};
use tls_core::Identity;
use tokio::sync::{mpsc, watch};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, interval_at, timeout};

const THREADS_MAX: usize = 8;
const USAGE_PERIOD: Duration = Duration::from_secs(30);
/// Between two requests for the certificate from ACME.
const ACME_PERIOD: Duration = Duration::from_secs(10);
const SURVEY_PERIOD: Duration = Duration::from_secs(60);
/// Requests that are under way at a stop get so long.
const DRAIN: Duration = Duration::from_secs(10);
const BOUNDS: Bounds = Bounds {
    connections: 2048,
    parked_connections: 0,
    buffer_bytes: 256 << 10,
    // So many of the smallest entries fill an object's 8 KiB of metadata, beside the other headers.
    headers: Some(700),
    head_time: Duration::from_secs(75),
    body_time: Duration::from_secs(60),
    linger: DiscardLimit { bytes: 64 << 20, time: Duration::from_secs(10) },
    plain_refusal: || {
        let error =
            format!("<Error><Code>InvalidRequest</Code><Message>{}</Message></Error>", tls::PLAIN_REFUSED);
        Answer::text(400, "application/xml", error)
    },
};

#[derive(Clone)]
struct Worker {
    cluster: Cluster,
    args: Serve,
    settings: Settings,
    shared: Shared,
    webhook_metrics: Arc<WebhookMetrics>,
    listener: Arc<TcpListener>,
    /// True to stop. Any other change asks to read the certificate again.
    signal: watch::Receiver<bool>,
    /// The certificate from ACME that is served.
    acme: Option<Identity>,
}

fn request(head: &Head, peer: &Peer) -> Request {
    let headers = head.headers.iter().map(|(name, value)| {
        (name.as_str().to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned())
    });
    let [method, path, query] =
        [head.method.as_str(), head.uri.path(), head.uri.query().unwrap_or_default()].map(str::to_owned);
    Request { method, path, query, headers: headers.collect(), client: peer.client, is_tls: peer.is_tls }
}

impl Worker {
    fn has_tls(&self) -> bool {
        let Serve { listen, tls, plain, certificate, .. } = &self.args;
        !plain && (!listen.ip().is_loopback() || *tls || certificate.is_some())
    }

    /// The certificate from ACME. While the monitors do not tell, it is the one that is served.
    async fn fetch_acme(&self, session: &Session) -> Option<Identity> {
        session.acme_certificate().await.unwrap_or_else(|e| {
            if !e.is::<Elapsed>() {
                tracing::warn!("TLS: {e:#}");
            }
            self.acme.clone()
        })
    }

    /// Serves a fresh certificate of the gateways' CA, and the operator's and that from ACME for their names.
    async fn renew(&mut self, session: &Session, acceptor: &Acceptor) -> anyhow::Result<()> {
        if !self.has_tls() {
            return Ok(());
        }

        let Serve { listen, domain, certificate, .. } = &self.args;
        let wildcards =
            domain.iter().filter(|name| name.parse::<IpAddr>().is_err()).map(|name| format!("*.{name}"));
        let address =
            Some(listen.ip()).filter(|address| !address.is_unspecified()).map(|address| address.to_string());
        let names: Vec<String> = domain
            .iter()
            .cloned()
            .chain(wildcards)
            .chain(self.settings.website_domains.iter().map(|name| format!("*.{name}")))
            .chain(address)
            .chain([tls::INTERNAL_NAME.to_owned()])
            .collect();

        let read = |path: &std::path::PathBuf| {
            let checked = pem::read(path, None).and_then(|given| pem::check(&given, tls::now()));
            checked.map(|checked| checked.identity).with_context(|| path.display().to_string())
        };
        acceptor.refuse_plain(true);

        let own = authority::issue(&session.ca().await?, &names, tls::now())?;
        let operators = certificate.as_ref().map(read).transpose();
        let acme = self.fetch_acme(session).await;
        acceptor.serve_several(&own, &[operators.as_ref().ok().and_then(Option::as_ref), acme.as_ref()])?;

        self.acme = acme;
        operators.map(drop)
    }

    async fn run(mut self, is_first: bool) -> anyhow::Result<()> {
        let session = Rc::new(self.cluster.open().await?);
        let acceptor = Acceptor::default();
        self.renew(&session, &acceptor).await?;
        session.store.start_background();
        session.store.start_delivery(Box::new(WithLogins {
            store: session.store.clone(),
            master: session.master.clone(),
            webhooks: Box::new(HttpWebhooks::start(self.webhook_metrics.clone())),
        }));

        let store = session.store.clone();
        let master = session.master.clone();
        let cloud = Box::new(Connections::default());
        let gateway = Rc::new(Gateway::new(store, master, self.settings.clone(), self.shared.clone(), cloud));
        let serving = gateway.clone();
        let responder: Responder = Rc::new(move |head, body, peer| {
            let gateway = serving.clone();
            Box::pin(async move { respond(&gateway, None, request(&head, &peer), Some(body)).await })
        });

        let server = Server::start(
            tokio::net::TcpListener::from_std(self.listener.try_clone()?)?,
            BOUNDS,
            responder,
            &acceptor,
        )?;

        if is_first {
            session.rados.open_admin();
            tokio::task::spawn_local(projects::watch(session.clone()));
            if self.args.owner_metrics {
                tokio::task::spawn_local(survey_owners(session.clone(), self.shared.clone()));
            }
        }

        let every = |period| interval_at(Instant::now() + period, period);
        let mut usage = every(USAGE_PERIOD);
        let mut renewal = every(Duration::from_secs(authority::RENEW_AFTER.unsigned_abs()));
        let mut acme_poll = every(ACME_PERIOD);
        let has_tls = self.has_tls();
        while !*self.signal.borrow_and_update() {
            tokio::select! {
                _ = usage.tick() => {
                    // It may wait for OSDs, and a stop shall not.
                    let gateway = gateway.clone();
                    tokio::task::spawn_local(async move { gateway.flush_usage().await });
                    continue;
                }
                _ = acme_poll.tick(), if has_tls => {
                    if self.fetch_acme(&session).await == self.acme {
                        continue;
                    }
                }
                _ = renewal.tick() => {}
                changed = self.signal.changed() => changed?,
            }

            if !*self.signal.borrow()
                && let Err(e) = self.renew(&session, &acceptor).await
            {
                tracing::error!("TLS: {e:#}");
            }
        }

        session.rados.close_admin();
        _ = timeout(DRAIN, server.drain()).await;
        _ = timeout(DRAIN, gateway.flush_usage()).await;
        Ok(())
    }

    /// The thread's tasks are never dropped: they would start others to clean up.
    fn spawn(self, is_first: bool, done: mpsc::UnboundedSender<anyhow::Result<()>>) -> anyhow::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let work = move || async move {
            _ = done.send(self.run(is_first).await);
            std::future::pending::<()>().await;
        };
        std::thread::Builder::new()
            .name("s3".into())
            .spawn(move || tokio::task::LocalSet::new().block_on(&runtime, work()))?;
        Ok(())
    }
}

/// Keeps the metrics of users and projects current. In a large store it takes a twentieth of the time.
async fn survey_owners(session: Rc<Session>, shared: Shared) {
    loop {
        let began = Instant::now();
        if let Err(e) = shared.survey(&session.store).await {
            tracing::warn!("the metrics of users and projects are outdated: {e}");
        }

        // A survey that has waited for OSDs says nothing about the next.
        tokio::time::sleep((20 * began.elapsed()).clamp(SURVEY_PERIOD, 30 * SURVEY_PERIOD)).await;
    }
}

async fn serve_metrics(
    at: std::net::SocketAddr,
    shared: Shared,
    webhooks: Arc<WebhookMetrics>,
) -> anyhow::Result<Server> {
    let handler: Handler = Rc::new(move |request: http_core::Request, _| {
        let text = (request.path == "/metrics")
            .then(|| Answer::text(200, "text/plain; version=0.0.4", shared.metrics() + &webhooks.text()));
        Box::pin(async { text.unwrap_or(Answer::empty(404)).into() })
    });

    let limits = Limits { connections: 16, ..Limits::default() };
    Server::listen(at, "", limits, |_| false, handler, &Acceptor::default())
        .await
        .with_context(|| format!("cannot listen on {at}"))
}

/// Refuses a domain under which the API's own name would be some tenant's website.
fn website_domains(args: &Serve) -> anyhow::Result<Vec<String>> {
    let domains: Vec<String> = args.website_domain.iter().map(|name| name.to_ascii_lowercase()).collect();
    let is_label = |label: &str| {
        !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    };

    for domain in &domains {
        let is_name = domain.split('.').all(is_label) && domain.parse::<IpAddr>().is_err();
        anyhow::ensure!(is_name, "--website-domain {domain:?} is no DNS name");

        for api in &args.domain {
            let is_covered = format!(".{}", api.to_ascii_lowercase()).ends_with(&format!(".{domain}"));
            anyhow::ensure!(
                !is_covered,
                "--domain {api} lies in --website-domain {domain}, where no API answers"
            );
        }
    }
    Ok(domains)
}

pub async fn run(cluster: Cluster, args: Serve) -> anyhow::Result<()> {
    let website_domains = website_domains(&args)?;
    let conf = cluster.conf()?;
    let mut service = Service::start(&conf.config(), args.log_file.as_deref(), args.pid_file.as_deref())?;
    daemon::abort_on_panic();

    let listener =
        TcpListener::bind(args.listen).with_context(|| format!("cannot listen on {}", args.listen))?;
    listener.set_nonblocking(true)?;

    let shared = Shared::default();
    let webhook_metrics = Arc::<WebhookMetrics>::default();
    let access_log = args.access_log.as_deref().map(AccessLog::start).transpose()?;
    let _metrics = match args.metrics {
        Some(at) => Some(serve_metrics(at, shared.clone(), webhook_metrics.clone()).await?),
        None => None,
    };

    let settings = Settings {
        domains: args.domain.iter().map(|name| name.to_ascii_lowercase()).collect(),
        website_domains,
        rates: Rates { user: args.user_rate, anonymous: args.anonymous_rate, concurrent: args.concurrent },
        proxies: TrustedProxies(args.trusted_proxy.clone()),
        access_log: access_log.clone().map(|log| Arc::new(move |line: &str| log.add(line)) as _),
    };

    let by_default =
        || std::thread::available_parallelism().map_or(1, |count| count.get().div_ceil(2)).min(THREADS_MAX);
    let mut running = args.threads.map_or_else(by_default, usize::from);
    tracing::info!("the gateway listens on {} with {running} threads", listener.local_addr()?);

    let (tell, signal) = watch::channel(false);
    let (done, mut ends) = mpsc::unbounded_channel();
    let worker = Worker {
        cluster,
        args,
        settings,
        shared,
        webhook_metrics,
        listener: Arc::new(listener),
        signal,
        acme: None,
    };
    (0..running).try_for_each(|at| worker.clone().spawn(at == 0, done.clone()))?;

    // A thread that still waits for the cluster does not hear of a stop.
    let mut deadline = None;
    while running > 0 {
        tokio::select! {
            end = ends.recv() => running -= end.unwrap_or(Err(anyhow!("a thread has ended"))).map(|()| 1)?,
            signal = service.next_signal() => {
                deadline = deadline.or((signal != DaemonSignal::Reopen).then(|| Instant::now() + 2 * DRAIN));
                tell.send_replace(deadline.is_some());
            }
            () = tokio::time::sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => break,
        }
    }

    access_log.inspect(|log| log.flush());
    tracing::info!("the gateway has stopped");
    Ok(())
}
