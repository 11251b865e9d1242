//! A project's buckets, and a user's keys for them.

use super::limited_keys::{self, LimitedKeys};
use super::resource::{Outcome, no_page, submit};
use super::session::{ObjectStore, Session};
use crate::buckets::{Account, Buckets};
use crate::format::escape;
use crate::{Action, Block, Cell, Column, Form, LocalFuture, NavGroup, Page, Response, Row, Table, Visit};
use http::{Body, Client, Reply};
use http_core::Fault;
use std::time::Duration;

const BUCKETS: &str = "/dashboard/buckets";
const KEYS: &str = "/dashboard/s3-keys";
const TIMEOUT: Duration = Duration::from_secs(50);

pub fn nav() -> NavGroup {
    NavGroup {
        title: "Objects",
        links: vec![("Buckets", BUCKETS), ("S3 keys", KEYS), (limited_keys::TITLE, limited_keys::URL)],
    }
}

struct Swift<'a>(Client, &'a Session);

impl Account for Swift<'_> {
    fn send<'a>(
        &'a self,
        method: &'a str,
        path: &'a str,
        mut file: Option<Body>,
    ) -> LocalFuture<'a, Result<Reply, Fault>> {
        Box::pin(async move {
            let token = self.1.api.token();
            let reply = self.0.relay(method, path, &[("x-auth-token", &token)], file.as_mut()).await;
            if let Some(rest) = file {
                rest.refuse().await;
            }
            reply.map_err(|e| Fault::new(502, format!("The S3 gateway does not answer: {e}.")))
        })
    }
}

fn client(store: &ObjectStore, url: &str) -> Option<Client> {
    match url.strip_prefix("https://") {
        Some(rest) => {
            Some(Client::new(&format!("http://{rest}"), TIMEOUT)?.pinned(store.ca.as_ref()?.parse().ok()?))
        }
        None => Client::new(url, TIMEOUT),
    }
}

pub async fn route(s: &Session, store: ObjectStore, visit: &mut Visit, path: &[&str]) -> Outcome {
    let endpoint = store.swift.split("/swift/").next().unwrap_or_default();
    let connect = |url: &str| {
        client(&store, url)
            .ok_or(Fault::new(502, "The catalog's object store is not one of `loligo s3 join-cloud`."))
    };

    match path {
        ["s3-limited-keys", rest @ ..] => {
            LimitedKeys { session: s, gateway: connect(endpoint)?, endpoint }.route(visit, rest).await
        }
        ["buckets", rest @ ..] => {
            let client = connect(&store.swift.replace("$(project_id)s", s.project_id()))?;
            Buckets { account: &Swift(client, s), root: BUCKETS }.route(visit, rest).await
        }
        [_] if visit.is_post() => {
            let key = s.api.create_ec2_key().await?;
            Ok(Response::Redirect(format!("{KEYS}/{}", escape(&key.access))))
        }
        [_] => {
            let keys = s.api.ec2_keys().await?;
            let rows = keys.iter().filter(|key| key.tenant_id == s.project_id()).map(|key| {
                let url = format!("{KEYS}/{}", escape(&key.access));
                Row::new(&key.access, [Cell::link(&key.access, &url)])
                    .action(Action::link("Delete", url + "/delete").danger())
            });
            let table = Table::new("keys", &[Column("Access key", "")], rows)
                .empty("No keys yet. A key lets S3 clients use this project's buckets.");
            Ok(Page::new("S3 keys").action(Action::post("Create key", KEYS).primary()).with(table).into())
        }
        [_, access] => {
            let key = s.api.ec2_key(&(*access).into()).await?;
            let facts = [
                ("Endpoint", endpoint),
                ("Region", "us-east-1"),
                ("Access key", key.access.as_str()),
                ("Secret key", key.secret.as_str()),
            ];

            Ok(Page::new("S3 key")
                .under("S3 keys", KEYS)
                .with(Block::Facts(facts.map(|(name, text)| (name, Cell::code(text))).into()))
                .into())
        }
        [_, access, "delete"] => {
            let form = Form::new(visit, "Delete", [])
                .confirm("Delete this key? It stops working within a minute.", vec![Cell::code(*access)]);
            submit(Page::new("Delete key"), form.danger().cancel(KEYS), async |_| {
                s.api.delete_ec2_key(&(*access).into()).await?;
                Ok(KEYS.to_owned())
            })
            .await
        }
        _ => Err(no_page()),
    }
}
