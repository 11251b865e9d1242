//! [`StorageSite`]: the storage's pages behind a login. Sessions are random numbers in this process's memory.

use crate::logins::{Logins, User};
use crate::object_store::open_s3;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http_core::Fault;
use runtime::System;
use sha2::{Digest, Sha256};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};
use web::{Field, Form, LOGIN, Page, Response, Site, Visit};
use web_ops::manage::{self, Manager};
use web_ops::storage::{self, Cluster};

const SESSION_LIFETIME: Duration = Duration::from_secs(12 * 3600);
/// A further login of a user ends its oldest session.
const USER_SESSIONS_MAX: usize = 64;

/// By the digest of the cookie, so that a look-up's time tells nothing of it.
type Sessions = BTreeMap<[u8; 32], (Instant, Rc<User>)>;

pub struct StorageSite {
    logins: Logins,
    sessions: RefCell<Sessions>,
}

fn digest(session: &str) -> [u8; 32] {
    Sha256::digest(session).into()
}

impl StorageSite {
    pub fn new(logins: Logins) -> Rc<StorageSite> {
        Rc::new(StorageSite { logins, sessions: RefCell::default() })
    }

    /// Forgets the sessions that have ended, and with the last one a user's key.
    pub fn expire(&self) {
        self.sessions
            .borrow_mut()
            .retain(|_, (since, user)| since.elapsed() < SESSION_LIFETIME && !user.is_revoked());
    }

    fn begin(&self, user: Rc<User>) -> String {
        let mut random = [0; 32];
        System::random(&mut random);

        let session = URL_SAFE_NO_PAD.encode(random);
        let mut all = self.sessions.borrow_mut();
        let own =
            all.iter().filter(|(_, (_, of))| of.name == user.name).map(|(key, (since, _))| (*since, *key));
        if let Some((_, oldest)) = own.clone().min().filter(|_| own.count() >= USER_SESSIONS_MAX) {
            all.remove(&oldest);
        }

        all.insert(digest(&session), (Instant::now(), user));
        session
    }

    async fn login(&self, visit: &Visit) -> Response {
        let fields = [
            Field::text("user", "Ceph user")
                .hint("Such as client.admin. Its caps say what you see and change."),
            Field::password("key", "Key").hint("\"ceph auth get-key USER\" prints it."),
        ];

        let mut form = Form::new(visit, "Log in", fields);
        if form.is_valid() {
            match self.logins.log_in(form.get("user"), form.get("key")).await {
                Ok(user) => return Response::Login(self.begin(user), visit.next()),
                Err(why) => form = form.refused(&Fault::new(401, why)),
            }
        }

        Page::new("Log in").with(form).into()
    }
}

/// The site, shared with the loop that expires its sessions.
pub struct Shared(pub Rc<StorageSite>);

impl Site for Shared {
    async fn handle(&self, visit: &mut Visit) -> Result<Response, Fault> {
        let site = &self.0;
        let path = visit.path();
        if visit.request.path == LOGIN {
            return Ok(site.login(visit).await);
        }

        site.expire();
        let key = digest(visit.session.as_deref().ok_or_else(Fault::unauthorized)?);
        let user = site.sessions.borrow().get(&key).ok_or_else(Fault::unauthorized)?.1.clone();
        (visit.chrome.user, visit.chrome.user_id) = (user.name.clone(), user.name.clone());
        visit.chrome.nav = [manage::home_nav()].into_iter().chain(manage::nav()).collect();

        let path = Vec::from_iter(path.iter().map(String::as_str));
        match path.as_slice() {
            [] => Ok(Response::Redirect(storage::ROOT.into())),
            ["logout"] if visit.is_post() => {
                site.sessions.borrow_mut().remove(&key);
                Ok(Response::Logout)
            }
            ["manage" | "s3", ..] => {
                let manager = Manager { rados: user.rados(), user: &user.name, cloud: None, open_s3 };
                manage::route(&manager, visit, &path).await
            }
            ["storage", rest @ ..] => {
                let cluster = Cluster { fsid: None, observer: user.observer.clone(), impact: None };
                let page = storage::page(&[cluster], Vec::new(), visit, rest).await?;
                Ok(manage::with_buttons(page, rest).into())
            }
            _ => Err(Fault::not_found("There is no such page.")),
        }
    }
}
