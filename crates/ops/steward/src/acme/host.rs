//! [`AcmeHost`]: what every steward does for ACME on its own host.

use super::settings::has_unreadable_settings;
use crate::cluster::{Cluster, read, to_json};
use anyhow::Context;
use http::{Handler, Limits, Server};
use http_core::{Answer, Request};
use runtime::output::OutputFile;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use steward_core::Settings;
use steward_core::certificates::{CHALLENGES, CertificateRecord, Challenges, REPORTS, StewardReport};
use tls_core::Identity;
use tls_core::acme::Service;
use tokio::net::TcpListener;

const CHALLENGE_PATH: &str = "/.well-known/acme-challenge/";
const HTTP_PORT: u16 = 80;
const CONNECTIONS_MAX: usize = 256;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The web page runs as another user, who has the group of the file's folder.
const DASHBOARD_FILE_MODE: u32 = 0o640;

#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct HostArgs {
    /// Answer ACME's HTTP challenges here, in place of the address that all stewards have
    #[arg(long, value_name = "ADDRESS:PORT")]
    acme_listen: Option<SocketAddr>,
    /// Keep the certificate from ACME for this host's `loligo dashboard` in this file, which its group may
    /// read
    #[arg(long, value_name = "FILE")]
    dashboard_certificate: Option<PathBuf>,
}

#[derive(Default)]
pub struct AcmeHost {
    /// It listens only while an order is under way.
    server: Option<Server>,
    /// By token.
    responses: Rc<RefCell<BTreeMap<String, String>>>,
}

/// A socket of IPv6 takes IPv4, too, but a host may lack IPv6.
async fn bind_all_addresses() -> io::Result<TcpListener> {
    match TcpListener::bind((Ipv6Addr::UNSPECIFIED, HTTP_PORT)).await {
        Err(e) if e.kind() != ErrorKind::AddrInUse => {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, HTTP_PORT)).await
        }
        bound => bound,
    }
}

/// Makes the web page's file have this certificate, or removes it.
fn keep_dashboard_file(path: Option<&Path>, identity: Option<&Identity>) -> anyhow::Result<()> {
    let Some(identity) = identity else {
        if let Some(path) = path.filter(|path| path.exists()) {
            fs::remove_file(path).with_context(|| format!("cannot remove {}", path.display()))?;
        }
        return Ok(());
    };

    let path = path.context("it runs without --dashboard-certificate")?;
    let text = format!("{}{}", identity.chain, identity.key);
    if fs::read_to_string(path).is_ok_and(|present| present == text) {
        return Ok(());
    }

    let write = || {
        let mut file = OutputFile::staged(path, DASHBOARD_FILE_MODE)?;
        file.write_all(text.as_bytes())?;
        file.commit()
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

impl AcmeHost {
    async fn listen(&self, at: Option<SocketAddr>) -> anyhow::Result<Server> {
        let listener = match at {
            Some(at) => TcpListener::bind(at).await.with_context(|| format!("cannot listen at {at}"))?,
            None => {
                bind_all_addresses().await.with_context(|| format!("cannot listen at port {HTTP_PORT}"))?
            }
        };

        let responses = self.responses.clone();
        let handler: Handler = Rc::new(move |request: Request, _| {
            let token = request.path.strip_prefix(CHALLENGE_PATH);
            let response = token.and_then(|token| responses.borrow().get(token).cloned());
            let answer = response.map_or(Answer::empty(404), |text| Answer::text(200, "text/plain", text));
            Box::pin(async { answer.into() })
        });

        let limits = Limits {
            connections: CONNECTIONS_MAX,
            head_time: REQUEST_TIMEOUT,
            body_time: REQUEST_TIMEOUT,
            ..Limits::default()
        };
        Ok(Server::serve(listener, "", limits, |_| false, handler, &tls::Acceptor::default())?)
    }

    async fn answer(
        &mut self,
        responses: BTreeMap<String, String>,
        at: Option<SocketAddr>,
    ) -> anyhow::Result<()> {
        if responses.is_empty() {
            self.server = None;
        } else if self.server.is_none() {
            self.server = Some(self.listen(at).await?);
        }

        self.responses.replace(responses);
        Ok(())
    }

    /// One round of the steward with the name `id`.
    pub async fn follow(
        &mut self,
        cluster: &Cluster,
        settings: &Settings,
        id: &str,
        args: &HostArgs,
    ) -> anyhow::Result<()> {
        let dashboard_file = args.dashboard_certificate.as_deref();
        let Some(acme) = &settings.acme else {
            self.server = None;
            if has_unreadable_settings(settings) {
                return Ok(());
            }
            return keep_dashboard_file(dashboard_file, None);
        };

        let challenges: Option<Challenges> = read(&cluster.keys(CHALLENGES).await?, CHALLENGES);
        let order = challenges.as_ref().map(|challenges| challenges.order.clone());
        let responses = challenges.unwrap_or_default().http;
        let listening = self.answer(responses, args.acme_listen.or(acme.http_listen)).await;

        let key = CertificateRecord::key(&Service::Dashboard);
        let record: CertificateRecord = read(&cluster.keys(&key).await?, &key).unwrap_or_default();
        let identity = record.issued.as_ref().map(|issued| &issued.certificate.identity);
        let kept = keep_dashboard_file(dashboard_file, identity);

        let report = StewardReport {
            order,
            listen_error: listening.err().map(|e| format!("{e:#}")),
            dashboard_error: kept.err().map(|e| format!("{e:#}")),
        };
        let key = format!("{REPORTS}{id}");
        if read(&cluster.keys(&key).await?, &key).as_ref() == Some(&report) {
            return Ok(());
        }
        cluster.change(&[(key, Some(to_json(&report)))].into()).await
    }
}
