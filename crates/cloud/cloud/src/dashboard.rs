//! The web page at `/dashboard/`. Its requests to the API take the same path as any client's.

use crate::admin::role;
use crate::operator_login::OperatorLogin;
use crate::shell::Shell;
use cloud_core::audit::AuditEntry;
use http::{Body, Handler};
use http_core::{Answer, Fault, Request};
use observer::Server;
use rados::Local;
use runtime::System;
use std::cell::OnceCell;
use std::io;
use std::rc::{Rc, Weak};
use web::cloud::{Api, Dashboard, ObjectStore};
use web::{Frame, LocalFuture};
use web_ops::manage::OpenS3;
use web_ops::storage::Cluster;
use web_ops::{Backend, Member, Members, Operator};

#[derive(Clone)]
struct InProcess {
    handler: Handler,
    shell: Rc<OnceCell<Weak<Shell>>>,
    login: Rc<OperatorLogin>,
}

impl InProcess {
    /// `None` while the member starts or stops. The API refuses everything then.
    fn shell(&self) -> Option<Rc<Shell>> {
        self.shell.get()?.upgrade()
    }
}

impl Api for InProcess {
    fn call(&self, request: Request, file: Option<Body>) -> LocalFuture<'_, Answer> {
        Box::pin(async move { (self.handler)(request, file).await.answer })
    }

    fn download(&self, request: Request) -> LocalFuture<'_, http::Reply> {
        (self.handler)(request, None)
    }

    fn revision(&self) -> u64 {
        self.shell().map_or(0, |shell| shell.requests.raft_group.machine().commits())
    }

    fn object_store(&self) -> Option<ObjectStore> {
        let shell = self.shell()?;
        let machine = shell.requests.raft_group.machine();
        let catalog = &machine.state().identity;
        let service =
            catalog.services.iter().find(|service| service.enabled && service.kind == "object-store")?;
        let endpoint = catalog
            .endpoints
            .iter()
            .find(|e| e.enabled && e.service == service.id && e.interface == "public")?;
        let ca = service.extra.get("ca_sha256").and_then(|ca| ca.as_str()).map(str::to_owned);
        Some(ObjectStore { swift: endpoint.url.clone(), ca })
    }
}

impl Backend for InProcess {
    fn clusters(&self) -> Vec<Cluster> {
        self.shell().map(|shell| shell.clusters.all()).unwrap_or_default()
    }

    fn members(&self) -> Members {
        let Some(shell) = self.shell() else { return Members::default() };
        let member = |name: &str, addresses| Member {
            name: name.to_owned(),
            role: role(&shell.requests, name),
            addresses,
        };

        let machine = shell.requests.raft_group.machine();
        let membership = machine.membership();
        let all = match &membership.members[..] {
            [] => vec![member(&machine.view().own.name, None)],
            recorded => recorded.iter().map(|m| member(&m.name, Some([m.api, m.peer]))).collect(),
        };
        Members { all, shared_address: membership.shared_address }
    }

    fn server(&self, id: &str) -> Option<Server> {
        self.shell()?.clusters.servers.get(id)
    }

    fn audit_log(&self, bytes: u64) -> LocalFuture<'static, io::Result<String>> {
        let tail = self.shell().map(|shell| shell.audit.tail(bytes));
        Box::pin(async { tail.ok_or_else(|| io::Error::other("the member stops"))?.await })
    }

    fn operator_client(&self) -> LocalFuture<'_, Result<Option<Local>, Fault>> {
        Box::pin(async move {
            let shell = self.shell().ok_or_else(|| Fault::busy("The cloud is starting or stopping."))?;
            self.login.client(&shell.ceph()).await
        })
    }

    fn audit(&self, request: &Request, action: &str, name: &str, status: Option<u16>) {
        let Some(shell) = self.shell() else { return };
        let entry = AuditEntry::begin(System::now(), request, shell.requests.raft_group.machine().state());
        if let Some(line) = entry.and_then(|entry| entry.of_cluster_change(action, name, status).line()) {
            shell.audit.write(&line);
        }
    }
}

/// The page on top of the API's handler.
pub fn new(handler: Handler, shell: Rc<OnceCell<Weak<Shell>>>, open_s3: OpenS3) -> Rc<Frame<Dashboard>> {
    let member = InProcess { handler, shell, login: Rc::default() };
    let operator = Operator { backend: member.clone(), open_s3 };
    Frame::new(Dashboard::new(Rc::new(member), Rc::new(operator)), "loligo")
}

/// A handler for both the page and the API.
pub fn beside(page: Rc<Frame<Dashboard>>, api: Handler) -> Handler {
    Rc::new(move |request, file| match web::is_page(&request.path) {
        true => Box::pin(page.clone().serve(request, file)),
        false => api(request, file),
    })
}
