//! [`Eye`]: what a caller sees, and which fields are for administrators alone.
//!
//! A thing that somebody may not see is not there for him: he is told 404, not 403.

use crate::input::fault;
use cloud_state::Ctx;
use cloud_state::index::IndexKey;
use cloud_state::network::{
    Floating, Group, GroupRule, Network, NetworksBy, Pool, Port, Router, Scope, Subnet, Tables,
};
use cloud_state::table::{Rows, Selection, Table};
use http_core::{Fault, Fields};
use serde_json::Value;

/// See the module's documentation.
#[derive(Clone, Debug)]
pub struct Eye {
    pub is_admin: bool,
    /// Empty without one.
    project: String,
}

impl Eye {
    pub fn of(ctx: &Ctx<'_>) -> Eye {
        let caller = ctx.caller();
        Eye { is_admin: caller.has("admin"), project: caller.project().unwrap_or_default().to_owned() }
    }
    /// His own, or he is an administrator.
    pub fn owns(&self, project: &str) -> bool {
        self.is_admin || !project.is_empty() && project == self.project
    }
    /// The project that he works for.
    pub fn project(&self) -> &str {
        &self.project
    }

    /// The records that may be his: all for an administrator, else those under these keys.
    pub fn select<'t, R, K: IndexKey<R>>(
        &self,
        table: &'t Table<R>,
        keys: impl IntoIterator<Item = K>,
    ) -> Selection<'t, R> {
        if self.is_admin { table.select_all() } else { table.select(keys) }
    }
    /// The networks of his project.
    pub fn own_networks<'t>(&self, all: &'t Tables) -> Rows<'t, Network> {
        all.networks.by(NetworksBy::Project(&self.project))
    }

    pub fn network(&self, n: &Network) -> bool {
        self.owns(&n.project) || n.shared || n.external
    }
    pub fn subnet(&self, all: &Tables, s: &Subnet) -> bool {
        self.owns(&s.project)
            || all.networks.get(&s.network).is_some_and(|n| n.shared || self.owns(&n.project))
    }
    pub fn pool(&self, p: &Pool) -> bool {
        self.owns(&p.project) || p.shared
    }
    pub fn scope(&self, s: &Scope) -> bool {
        self.owns(&s.project) || s.shared
    }
    /// (The owner of a network sees who is in it.)
    pub fn port(&self, all: &Tables, p: &Port) -> bool {
        self.owns(&p.project) || all.networks.get(&p.network).is_some_and(|n| self.owns(&n.project))
    }
    pub fn group(&self, g: &Group) -> bool {
        self.owns(&g.project)
    }
    pub fn rule(&self, all: &Tables, r: &GroupRule) -> bool {
        self.owns(&r.project) || all.groups.get(&r.group).is_some_and(|g| self.owns(&g.project))
    }
    pub fn router(&self, r: &Router) -> bool {
        self.owns(&r.project)
    }
    pub fn floating(&self, f: &Floating) -> bool {
        self.owns(&f.project)
    }

    /// Refuses a request that sets one of these.
    pub fn only_admin(&self, rule: &str, f: Fields<'_>, fields: &[&str]) -> Result<(), Fault> {
        self.only(self.is_admin, rule, f, fields)
    }
    /// Refuses a request that sets one of these, unless `may`.
    pub fn only(&self, may: bool, rule: &str, f: Fields<'_>, fields: &[&str]) -> Result<(), Fault> {
        match fields.iter().find(|name| f.get(name).is_some_and(|v| *v != Value::Bool(false))) {
            Some(name) if !may => {
                let says = format!("((rule:{rule} and rule:{rule}:{name})) is disallowed by policy");
                Err(fault(403, "PolicyNotAuthorized", says))
            }
            _ => Ok(()),
        }
    }
}
