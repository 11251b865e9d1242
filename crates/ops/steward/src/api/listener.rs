//! [`Listener`]: the API's port, its certificate, and its record in the cloud's catalog.
//!
//! Each start makes a CA of its own, which lives only in memory. The cloud pins the fingerprint in the
//! record. So no key needs distributing, and no token goes to whoever has the port after this process.

use super::context::Context;
use anyhow::Context as _;
use backup_api::service;
use cloud_api::identity::{Service, ServiceRequest};
use http::{Handler, Limits, Server};
use http_core::Form;
use runtime::listen;
use serde_json::{Map, json};
use std::cell::Cell;
use std::net::SocketAddr;
use tls::{Acceptor, INTERNAL_NAME, authority};
use tls_core::Authorities;
use tokio::net::TcpListener;

const CONNECTIONS_MAX: usize = 1024;
const BODY_BYTES_MAX: usize = 16 << 10;
const DESCRIPTION: &str = "Where the cloud relays /backup/v1 to. It is disabled, since no client needs it.";

pub struct Listener {
    server: Server,
    tls: Acceptor,
    cas: Authorities,
    /// When the present certificate was issued.
    issued: Cell<i64>,
}

/// A port in the cluster's public network and in Ceph's range, which the cloud's nodes reach already.
async fn bind(context: &Context) -> anyhow::Result<TcpListener> {
    let monmap = context.cluster.json(json!({"prefix": "mon dump"})).await?;
    let monitor = monmap["mons"][0]["public_addrs"]["addrvec"][0]["addr"].as_str();
    let ip = listen::toward(monitor.context("the monitors have no address")?.parse()?)?;
    let ports = listen::ports(&context.cluster.conf.config(), ip)?;

    // OSDs take theirs from the other end.
    for port in ports.clone().rev() {
        if let Ok(listener) = TcpListener::bind(SocketAddr::new(ip, port)).await {
            return Ok(listener);
        }
    }
    anyhow::bail!("{ip} has no free port from {} to {}", ports.start(), ports.end())
}

impl Listener {
    pub async fn start(context: &Context, handler: Handler) -> anyhow::Result<Listener> {
        let limits = Limits {
            connections: CONNECTIONS_MAX,
            body_bytes: BODY_BYTES_MAX,
            refusal: |request, fault| Form::Keyed.answer(fault, request, ""),
            ..Limits::default()
        };
        let tls = Acceptor::default();
        tls.refuse_plain(true);

        let cas = authority::create(tls::now())?;
        let server = Server::serve(bind(context).await?, service::TYPE, limits, |_| false, handler, &tls)?;
        tracing::info!("the API of backups is at {}", server.addr());
        Ok(Listener { server, tls, cas, issued: Cell::new(0) })
    }

    fn renew_certificate(&self) -> anyhow::Result<()> {
        let now = tls::now();
        if (now - self.issued.get()).abs() >= authority::RENEW_AFTER {
            self.tls.serve(&authority::issue(&self.cas.api, &[INTERNAL_NAME.to_owned()], now)?, None)?;
            self.issued.set(now);
        }
        Ok(())
    }

    /// Makes the cloud's record name this listener, unless it does.
    pub async fn register(&self, context: &Context) -> anyhow::Result<()> {
        self.renew_certificate()?;

        let attributes = [
            ("name", "steward".to_owned()),
            ("description", DESCRIPTION.to_owned()),
            (service::ADDRESS, self.server.addr().to_string()),
            (service::CA, self.cas.fingerprint.to_string()),
        ];
        let wanted = ServiceRequest {
            service_type: service::TYPE.into(),
            enabled: false.into(),
            extra: Map::from_iter(attributes.map(|(key, value)| (key.to_owned(), value.into()))),
            ..ServiceRequest::default()
        };
        let is_current =
            |found: &Service| wanted.extra.iter().all(|(key, value)| found.extra.get(key) == Some(value));

        context
            .as_admin(async |api| {
                // Two stewards that both believed to lead may each have made one.
                let found = api.list::<Service>(&[("type", service::TYPE)]).await?;
                for outdated in found.iter().filter(|found| !is_current(found)) {
                    api.update_service(&outdated.id, &wanted).await?;
                }
                if found.is_empty() {
                    api.create_service(&wanted).await?;
                }
                Ok(())
            })
            .await
    }
}
