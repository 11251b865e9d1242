//! [`Service`]: the parts of a service. [`Entry`]: the end of a route, with the callers that may take it.

use crate::ctx::{Ctx, Reply};
use crate::feed::Changes;
use crate::jobs::{Job, JobOutcome, JobUpdate};
use crate::rights::{Rule, Target};
use crate::state::State;
use http_core::{Answer, Form, Method, Microversions, Route};
use serde_json::Value;
use types::Utime;

#[derive(Debug)]
pub struct Service {
    /// Its type in the catalogue.
    pub kind: &'static str,
    /// Its name in the catalogue, which is stock's.
    pub name: &'static str,
    /// Behind the prefix, the part of its paths that clients want in the catalogue: `/v3`.
    pub endpoint: &'static str,
    /// Where its paths begin on the port that all services share: `/identity`.
    pub prefix: &'static str,
    /// The port that stock gives it. There its paths begin at `/`.
    pub port: u16,
    /// How it says that something is wrong.
    pub form: Form,
    /// Its microversions, if it has any.
    pub microversions: Option<Microversions>,
    /// Paths and handlers; the first that fits is taken.
    pub routes: &'static [Route<Entry>],
    /// What stock has, and this cloud does not.
    pub absent: &'static [Absent],

    /// Work that its records want after these changes.
    pub jobs: fn(&State, Utime, &Changes) -> JobUpdate,
    /// Takes the result of one of them into the tables; those of other services are not its business. The
    /// record may have changed meanwhile, or be gone.
    pub finished: fn(&mut State, Utime, &Job, &JobOutcome),
}

/// A pattern of paths, and what they are for: `("/v3/OS-OAUTH1", "OAuth1")`. With any method, these paths and
/// all below them answer 501 unless a route takes the request.
pub type Absent = (&'static str, &'static str);

/// A service without work outside of the state.
pub fn no_jobs(_: &State, _: Utime, _: &Changes) -> JobUpdate {
    JobUpdate::NONE
}

/// The same.
pub fn none_finished(_: &mut State, _: Utime, _: &Job, _: &JobOutcome) {}

/// The end of a route.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// The callers that may take it.
    pub may: May,
    pub run: Run,
    /// What it takes and gives in a minor version. Empty if its handler is not typed.
    pub signatures: fn(u16) -> Vec<Signature>,
}

impl Entry {
    /// With a handler that is not typed.
    pub const fn new(may: May, run: Run) -> Entry {
        Entry { may, run, signatures: |_| Vec::new() }
    }
}

/// A call's request and successful responses, as JSON schemas.
#[derive(Clone, Debug, Default)]
pub struct Signature {
    /// Of the query as an object, if it is typed.
    pub query: Option<Value>,
    /// The request's body, if it has one.
    pub request: Option<Content>,
    /// Each status, with its body if it has one. Empty if the response is not typed.
    pub responses: Vec<(u16, Option<Content>)>,
}

#[derive(Clone, Debug)]
pub struct Content {
    pub media_type: &'static str,
    /// Its JSON schema.
    pub schema: Value,
}

impl Content {
    /// JSON of this schema.
    pub fn json(schema: Value) -> Content {
        Content { media_type: "application/json", schema }
    }

    /// Any bytes.
    pub fn bytes() -> Content {
        let schema = serde_json::json!({"type": "string", "format": "binary"});
        Content { media_type: "application/octet-stream", schema }
    }
}

/// The callers that may take a route.
#[derive(Clone, Copy, Debug)]
pub enum May {
    /// Everybody, without a token.
    Everybody,
    /// Callers that this rule of the service allows, for the resources that the request is about.
    Rule(Rule, fn(&Ctx<'_>, &State) -> Target),
}

#[derive(Clone, Copy, Debug)]
pub enum Run {
    /// Answers from the committed state, at any member.
    Read(fn(&Ctx<'_>, &State) -> Reply),
    /// Changes the state, at the leader. The answer leaves when the change is durable at a majority. A
    /// handler that refuses has changed nothing, whatever it did before.
    Change(fn(&Ctx<'_>, &mut State) -> Reply),
    /// Answers from the committed state and from the leader's memory, at the leader.
    Leader(fn(&Ctx<'_>, &State) -> Reply),
    /// A change that mostly is none. If the first function has an answer, that leaves at once, past the log.
    Report(fn(&Ctx<'_>, &State) -> Option<Answer>, fn(&Ctx<'_>, &mut State) -> Reply),
    /// A read, unless the second function names another handler for this request.
    MostlyRead(fn(&Ctx<'_>, &State) -> Reply, fn(&Ctx<'_>, &State) -> Option<Run>),
}

impl Run {
    /// The handler of one request.
    pub fn chosen(self, ctx: &Ctx<'_>, state: &State) -> Run {
        match self {
            Run::MostlyRead(_, other) => other(ctx, state).unwrap_or(self),
            _ => self,
        }
    }
}

/// A route that reads.
pub const fn read(path: &'static str, may: May, run: fn(&Ctx<'_>, &State) -> Reply) -> Route<Entry> {
    Route { method: Method::Get, path, entry: Entry::new(may, Run::Read(run)) }
}

/// A route that changes.
pub const fn change(
    method: Method,
    path: &'static str,
    may: May,
    run: fn(&Ctx<'_>, &mut State) -> Reply,
) -> Route<Entry> {
    Route { method, path, entry: Entry::new(may, Run::Change(run)) }
}
