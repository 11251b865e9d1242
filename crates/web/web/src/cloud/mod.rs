//! The pages of a project's member.
//!
//! They are a client of the cloud's API: every read and action is a request with the session's token. So
//! they have no rights of their own, and know nothing of the cloud's records.

mod access;
mod backups;
mod balancer_forms;
mod balancers;
mod factors;
pub mod flavors;
mod floating_choice;
mod image_downloads;
mod images;
mod item;
mod json;
mod lan;
mod limited_keys;
mod login;
mod networks;
mod object_store;
mod ova;
mod overview;
mod refusals;
mod resource;
mod search;
mod server_clone;
mod server_deletion;
mod server_disks;
mod server_forms;
mod server_hardware;
mod server_networks;
mod server_page;
mod server_snapshots;
mod servers;
mod session;
pub mod tokens;
mod topology;
pub mod usage;
mod volumes;

pub use json::Json;
pub use resource::{no_page, submit};
pub use search::Search;
pub use server_page::printable;
pub use servers::{operate_on_servers, server_status, with_server_operations};
pub use session::{Api, ObjectStore, Session};

use crate::{Chrome, LocalFuture, NavGroup, Page, Response, Site, Visit};
use http_core::Fault;
use std::rc::Rc;

/// The operator's pages, below `admin/`, `storage/`, `manage/` and `s3/`. Only users with the role `admin`
/// reach them.
pub trait Extension {
    /// The URL of its first page.
    fn home(&self) -> &'static str;

    /// The side bar of its pages.
    fn nav(&self) -> Vec<NavGroup>;

    /// Adds what only an operator finds.
    fn search<'a>(
        &'a self,
        session: &'a Session,
        search: &'a mut Search,
    ) -> LocalFuture<'a, Result<(), Fault>>;

    /// As [`Site::handle`].
    fn handle<'a>(
        &'a self,
        session: &'a Session,
        visit: &'a mut Visit,
    ) -> LocalFuture<'a, Result<Response, Fault>>;
}

/// The site of a cloud.
pub struct Dashboard {
    api: Rc<dyn Api>,
    extension: Rc<dyn Extension>,
}

impl Dashboard {
    /// The member's pages, and the operator's.
    pub fn new(api: Rc<dyn Api>, extension: Rc<dyn Extension>) -> Dashboard {
        Dashboard { api, extension }
    }
}

fn nav() -> Vec<NavGroup> {
    let group = |title, resources: &[&resource::Resource]| NavGroup {
        title,
        links: resources.iter().map(|r| (r.title, r.url)).collect(),
    };
    let mut compute = group("Compute", &[&servers::SERVERS, &images::IMAGES, &access::KEYS]);
    compute.links.push((ova::TITLE, ova::URL));

    vec![
        NavGroup { title: "", links: vec![("Overview", crate::ROOT)] },
        compute,
        group("Disks", &[&volumes::VOLUMES, &volumes::SNAPSHOTS, &volumes::BACKUPS]),
        group(
            "Network",
            &[
                &networks::NETWORKS,
                &networks::ROUTERS,
                &balancers::BALANCERS,
                &access::GROUPS,
                &access::FLOATING,
            ],
        ),
    ]
}

impl Site for Dashboard {
    async fn handle(&self, visit: &mut Visit) -> Result<Response, Fault> {
        let path = visit.path();
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        let client = Session::anonymous(self.api.clone(), &visit.request);
        match path[..] {
            ["login"] => return login::login(&client, visit).await,
            ["sso"] => return factors::begin_sign_on(&client, visit).await,
            ["sso", "callback"] => return factors::finish_sign_on(&client, visit).await,
            _ => {}
        }

        let session = client.resume(visit.session.as_deref().ok_or_else(Fault::unauthorized)?).await?;
        let extension = session.is_admin.then_some(&self.extension);
        let s = &session;
        login::renew(s, visit).await;

        let is_operators = matches!(path.first(), Some(&"admin" | &"storage" | &"manage" | &"s3"));
        let operator = extension.filter(|_| is_operators);
        let areas = |e: &Rc<dyn Extension>| {
            vec![("Project", crate::ROOT, operator.is_none()), ("Operator", e.home(), operator.is_some())]
        };

        let store = self.api.object_store();
        let buckets = store.as_ref().map(|_| object_store::nav());
        let members_nav = || nav().into_iter().chain(buckets).chain([factors::nav()]).collect();
        visit.chrome = Chrome {
            user: s.user.clone(),
            user_id: s.api.user.to_string(),
            account: Some("/dashboard/password"),
            project: operator.is_none().then(|| (s.project.clone(), "/dashboard/projects")),
            search: Some(search::URL),
            renewal_seconds: s.renewal.map(|renewal| renewal.period_seconds),
            areas: extension.map(areas).unwrap_or_default(),
            nav: operator.map_or_else(members_nav, |e| e.nav()),
            work: Vec::new(),
        };

        let pages: LocalFuture<'_, _> = match (path.split_first(), extension) {
            (None, _) => Box::pin(overview::page(s)),
            (Some((&"logout", [])), _) if visit.is_post() => Box::pin(login::logout(s)),
            (Some((&"session", [])), _) => return Ok(Page::new("Your session goes on").into()),
            (Some((&"search", [])), _) => Box::pin(search::page(s, visit, extension.map(|e| &**e))),
            (Some((&"tokens", rest)), _) => Box::pin(tokens::route(s, visit, rest)),
            (Some((&"import", [])), _) => Box::pin(ova::page(s, visit)),
            (Some((&"projects", [])), _) => Box::pin(login::switch(s, visit)),
            (Some((&"password", [])), _) => Box::pin(login::change_password(s, visit)),
            (Some((&"totp", [])), _) => Box::pin(factors::enroll(s, visit)),
            (Some((&"servers", rest)), _) => Box::pin(server_page::route(s, visit, rest)),
            (Some((&"images", rest)), _) => Box::pin(images::route(s, visit, rest)),
            (Some((&"volumes" | &"snapshots", _)), _) => Box::pin(volumes::route(s, visit, &path)),
            (Some((&"backups", _)), _) => Box::pin(backups::route(s, visit, &path)),
            (Some((&"networks", [])), _) => Box::pin(topology::page(s, visit)),
            (Some((&"networks", ["lan"])), _) => Box::pin(lan::create(s, visit)),
            (Some((&"networks" | &"routers", _)), _) => Box::pin(networks::route(s, visit, &path)),
            (Some((&"balancers", rest)), _) => Box::pin(balancers::route(s, visit, rest)),
            (Some((&"groups" | &"floating" | &"keys", _)), _) => Box::pin(access::route(s, visit, &path)),
            (Some((&"buckets" | &"s3-keys" | &"s3-limited-keys", _)), _) => {
                Box::pin(object_store::route(s, store.ok_or_else(no_page)?, visit, &path))
            }
            (_, Some(extension)) if is_operators => extension.handle(s, visit),
            (_, None) if is_operators => {
                return Err(Fault::forbidden("This page is for administrators."));
            }
            _ => return Err(resource::no_page()),
        };

        let response = pages.await;
        if matches!(&response, Ok(Response::Page(page)) if page.live != crate::Live::No) {
            visit.chrome.work = backups::work(s).await;
            visit.chrome.work.extend(overview::work(s).await);
        }

        response
    }

    fn revision(&self) -> u64 {
        self.api.revision()
    }
}
