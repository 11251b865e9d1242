//! [`Ctx`]: all that a handler knows besides the state: the request, who asks, the time, and fresh ids.

use crate::feed::TopicId;
use crate::identity::{Caller, Scope};
use crate::image::Flow;
use crate::local_state::LocalState;
use crate::vault::mac;
use crate::work::{Work, WorkResult};
use http_core::{Answer, Fault, Microversion, Params, Request};
use serde_json::{Value, json};
use std::cell::Cell;
use types::{Fsid, Utime};

/// Why a handler did not come to an answer.
#[derive(Debug)]
pub enum Halt {
    /// It refuses.
    Fault(Fault),
    /// It needs this first, and runs again then.
    Work(Work),
    /// It has nothing new to tell, and runs again when one of these topics changes. The client gives up when
    /// it likes; after some time the answer is 304. The first topic should be the client's own.
    Wait(Vec<TopicId>),
    /// Its answer must wait for a job. Its changes so far are committed, and it runs again when this topic
    /// changes. After some time the answer is 503.
    Pending(TopicId),
}

impl From<Fault> for Halt {
    fn from(fault: Fault) -> Halt {
        Halt::Fault(fault)
    }
}

/// The result of a handler.
pub type Reply = Result<Answer, Halt>;

pub struct Ctx<'a> {
    /// The time of this change, for all members.
    pub now: Utime,
    pub request: &'a Request,
    /// The request has just arrived: it is not run again after a wait.
    pub is_new: bool,
    /// The named parts of its path.
    pub params: Params,
    /// The service's root as the client sees it, without a slash at the end.
    pub root: String,
    /// The microversion whose rules the client wants; nothing where a service has none.
    pub version: Option<Microversion>,
    /// This member's own memory and options.
    pub local: &'a LocalState,
    /// The caller; nobody on paths that need no token.
    pub caller: Option<Caller>,
    /// Work that was done for this request.
    pub done: &'a [(Work, WorkResult)],
    /// How often [`Ctx::random`] was asked.
    pub draws: Cell<u32>,
    /// A handler puts here the transfer that goes with its answer. A refusal or a 304 drops it.
    pub flow: Cell<Option<Flow>>,
}

/// A UUID of random bytes.
pub fn uuid_of(random: &[u8; 32]) -> String {
    let mut bytes: [u8; 16] = std::array::from_fn(|n| random[n]);
    // The variant's digit is always 8. Some ids are derived, and every release must arrive at the same ones.
    bytes[8] &= 0x0f;
    Fsid::from_random(bytes).to_string()
}

impl Ctx<'_> {
    /// Random bytes of the request. A handler that runs again gets the same ones, in the same order.
    pub fn random(&self) -> [u8; 32] {
        let n = self.draws.get();
        self.draws.set(n + 1);
        mac(&self.request.random, &[b"draw", &n.to_le_bytes()])
    }

    /// The same as a number.
    pub fn random_u64(&self) -> u64 {
        u64::from_le_bytes(self.random()[..8].try_into().unwrap_or_default())
    }

    /// A new id: 32 digits, as identity, projects and users have.
    pub fn new_id(&self) -> String {
        self.new_uuid().replace('-', "")
    }

    /// A new id with dashes, as all other services have them.
    pub fn new_uuid(&self) -> String {
        uuid_of(&self.random())
    }

    /// The minor version that the client wants; 0 where a service has no microversions.
    pub fn minor(&self) -> u16 {
        self.version.map_or(0, |version| version.1)
    }

    /// True when the client wants the rules of this minor version, or later ones.
    pub fn is_from(&self, minor: u16) -> bool {
        self.version.is_some_and(|v| v.1 >= minor)
    }

    /// The caller.
    ///
    /// # Panics
    /// On a path that needs no token: its handler must not ask.
    pub fn caller(&self) -> &Caller {
        self.caller.as_ref().expect("a route with a rule has a caller")
    }

    /// A named part of the path.
    pub fn param(&self, name: &str) -> &str {
        self.params.get(name)
    }

    /// Result of some work, or a halt until it is done.
    pub fn work(&self, work: Work) -> Result<WorkResult, Halt> {
        let done = self.done.iter().find(|(w, _)| *w == work).map(|(_, d)| d.clone());
        done.ok_or(Halt::Work(work))
    }

    /// The domain that a domain's token confines its holder to.
    pub fn only_domain(&self) -> Option<&str> {
        match &self.caller.as_ref()?.token.scope {
            Scope::Domain(d) => Some(d),
            _ => None,
        }
    }

    /// The query's `is_public`, for flavors and volume types; `None` is both kinds. Only an administrator's
    /// counts: all others get what they may use.
    pub fn public_filter(&self) -> Result<Option<bool>, Fault> {
        match self.request.query("is_public").filter(|_| self.caller().is_admin()) {
            None => Ok(Some(true)),
            Some(text) if text.eq_ignore_ascii_case("none") => Ok(None),
            Some(_) => self.request.boolean("is_public"),
        }
    }

    /// This request's own URL.
    pub fn url(&self) -> String {
        let path = self.request.path.trim_end_matches('/');
        let query = if self.request.query.is_empty() { "" } else { "?" };
        format!("{}{path}{query}{}", self.request.host, self.request.query)
    }

    /// The URL of the page behind the item `last`.
    pub fn next_url(&self, last: &str) -> String {
        format!("{}{}", self.request.host, self.request.next_page(last))
    }

    /// `{"user": {..., "links": {"self": ...}}}`; `path` leads to the resource, from the service's root.
    pub fn member(&self, status: u16, name: &str, path: &str, value: Value) -> Answer {
        let mut body = serde_json::Map::new();
        body.insert(name.to_owned(), self.linked(path, value));
        Answer::json(status, &Value::Object(body))
    }

    /// With a link to itself.
    pub fn linked(&self, path: &str, mut value: Value) -> Value {
        value["links"] = json!({"self": format!("{}{path}", self.root)});
        value
    }
}
