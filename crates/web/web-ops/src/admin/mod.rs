//! [`Operator`]: the cloud's Operator tab. Its own pages are below `/dashboard/admin/`.

mod changes;
mod common;
mod devices;
mod flavors;
mod groups;
mod hosts;
mod members;
mod projects;
mod roles;
mod search;
mod sentence;
mod servers;
mod users;

pub use members::{Member, Members};
pub use sentence::Sentence;

use crate::manage::{self, Cloud, Manager, OpenS3};
use crate::storage::{self, Cluster};
use http_core::{CLIENT_HEADER, Fault, Request};
use observer::Server;
use rados::Local;
use web::cloud::{Extension, Search, Session, no_page};
use web::{LocalFuture, NavGroup, Response, Visit};

/// What the pages read beside the API.
pub trait Backend {
    /// The cloud's clusters, its own first.
    fn clusters(&self) -> Vec<Cluster>;

    fn members(&self) -> Members;

    /// A server with its disks.
    fn server(&self, id: &str) -> Option<Server>;

    /// The whole lines in the last bytes of this member's audit log.
    fn audit_log(&self, bytes: u64) -> LocalFuture<'static, std::io::Result<String>>;

    /// The client of [`manage::CLOUD_USER`] in the cloud's own cluster. `None` without a valid key.
    fn operator_client(&self) -> LocalFuture<'_, Result<Option<Local>, Fault>>;

    /// Writes a change of the cluster into the audit log. `request` has the user's token.
    fn audit(&self, request: &Request, action: &str, name: &str, status: Option<u16>);
}

pub struct Operator<B> {
    pub backend: B,
    pub open_s3: OpenS3,
}

/// A browser's request as the audit log needs it: with the session's token, and without the form's secrets.
fn for_audit(browser: &Request, session: &Session) -> Request {
    let mut request = Request::new(browser.method, &browser.path);
    request.id.clone_from(&browser.id);
    request.headers.extend(browser.headers.iter().filter(|(name, _)| name == CLIENT_HEADER).cloned());
    request.headers.push(("x-auth-token".into(), session.api.token()));
    request
}

impl<B: Backend> Operator<B> {
    async fn manage(&self, session: &Session, visit: &mut Visit, path: &[&str]) -> Result<Response, Fault> {
        // These pages act with the node's own key, so only this rule stands between a user and the cluster.
        if visit.is_post() {
            session.api.check_cluster_change().await?;
        }
        session.api.check_operator().await?;

        let Some(rados) = self.backend.operator_client().await? else {
            return Ok(manage::without_key().into());
        };
        let request = for_audit(&visit.request, session);
        let audit = |action: &str, name: &str, status: Option<u16>| {
            self.backend.audit(&request, action, name, status)
        };
        let cloud = Some(Cloud { session, audit: &audit });
        let manager = Manager { rados, user: &session.user, cloud, open_s3: self.open_s3 };
        manage::route(&manager, visit, path).await
    }

    async fn route(&self, session: &Session, visit: &mut Visit) -> Result<Response, Fault> {
        let path = visit.path();
        let path = Vec::from_iter(path.iter().map(String::as_str));
        if let ["manage" | "s3", ..] = path[..] {
            return self.manage(session, visit, &path).await;
        }

        // Nothing of the backend is read before the API's rule has allowed it.
        session.api.check_operator().await?;
        let backend = &self.backend;
        match path.as_slice() {
            ["storage", rest @ ..] => {
                let checks = Vec::from_iter(backend.members().check());
                let page = storage::page(&backend.clusters(), checks, visit, rest).await?;
                Ok(manage::with_buttons(page, rest).into())
            }
            ["admin", "members"] => Ok(backend.members().page().into()),
            ["admin", "members", name, "remove"] => members::remove(session, visit, name).await,
            ["admin", "hosts"] => hosts::list(session, visit).await,
            ["admin", "hosts", name] => hosts::show(session, visit, name).await,
            ["admin", "hosts", name, "graphs"] => hosts::graphs(session, visit, name).await,
            ["admin", "hosts", name, action] => hosts::act(session, visit, name, action).await,
            ["admin", "servers"] => servers::list(session, visit).await,
            ["admin", "servers", "selected", operation] => servers::operate(session, visit, operation).await,
            ["admin", "servers", id] => hosts::server(session, backend.server(id), &backend.clusters()).await,
            ["admin", "servers", id, "migrate"] => hosts::migrate(session, visit, id).await,
            ["admin", "devices", rest @ ..] => devices::route(session, visit, rest).await,
            ["admin", "flavors", rest @ ..] => flavors::route(session, visit, rest).await,
            ["admin", "users", rest @ ..] => users::route(session, visit, rest).await,
            ["admin", "groups", rest @ ..] => groups::route(session, visit, rest).await,
            ["admin", "projects", rest @ ..] => projects::route(session, visit, rest).await,
            ["admin", "changes"] => changes::list(visit, backend.audit_log(changes::TAIL_BYTES).await),
            _ => Err(no_page()),
        }
    }
}

impl<B: Backend> Extension for Operator<B> {
    fn home(&self) -> &'static str {
        storage::ROOT
    }

    fn nav(&self) -> Vec<NavGroup> {
        let links = vec![
            ("All servers", servers::URL),
            ("Hosts", hosts::URL),
            ("PCI devices", devices::URL),
            ("Flavors", flavors::URL),
            ("Projects", projects::URL),
            ("Users", users::URL),
            ("Groups", groups::URL),
            ("Cloud nodes", members::URL),
            ("Changes", "/dashboard/admin/changes"),
        ];
        [manage::home_nav(), NavGroup { title: "Cloud", links }].into_iter().chain(manage::nav()).collect()
    }

    fn search<'a>(
        &'a self,
        session: &'a Session,
        search: &'a mut Search,
    ) -> LocalFuture<'a, Result<(), Fault>> {
        Box::pin(search::add(session, search))
    }

    fn handle<'a>(
        &'a self,
        session: &'a Session,
        visit: &'a mut Visit,
    ) -> LocalFuture<'a, Result<Response, Fault>> {
        Box::pin(self.route(session, visit))
    }
}
