//! [`Visibility`]: what a caller sees, and which fields are for administrators alone.
//!
//! A resource that somebody may not see is not there for him: he gets 404, not 403.

use crate::input::fault;
use crate::sharing;
use cloud_state::Ctx;
use cloud_state::index::IndexKey;
use cloud_state::network::{
    Access, Floating, Group, GroupRule, Network, NetworksBy, Pool, Port, QosPolicy, Router, Scope, Subnet,
    Tables,
};
use cloud_state::table::{Rows, Selection, Table};
use http_core::Fault;

#[derive(Clone, Debug)]
pub struct Visibility {
    pub is_admin: bool,
    /// Empty without one.
    project: String,
}

impl Visibility {
    pub fn of(ctx: &Ctx<'_>) -> Visibility {
        let caller = ctx.caller();
        Visibility { is_admin: caller.is_admin(), project: caller.project().unwrap_or_default().to_owned() }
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

    /// An RBAC policy shares this resource with his project.
    pub fn is_granted(&self, all: &Tables, id: &str) -> bool {
        sharing::grants(all, id, Access::Shared, &self.project)
    }

    /// His project may have ports in it.
    pub fn shares(&self, all: &Tables, n: &Network) -> bool {
        n.shared || self.is_granted(all, &n.id)
    }

    /// His project may have gateways and floating addresses in it.
    pub fn has_as_external(&self, all: &Tables, n: &Network) -> bool {
        n.is_external_for_all()
            || n.external
                && (self.owns(&n.project) || sharing::grants(all, &n.id, Access::External, &self.project))
    }

    pub fn network(&self, all: &Tables, n: &Network) -> bool {
        self.owns(&n.project) || self.shares(all, n) || self.has_as_external(all, n)
    }

    pub fn subnet(&self, all: &Tables, s: &Subnet) -> bool {
        self.owns(&s.project)
            || all.networks.get(&s.network).is_some_and(|n| self.shares(all, n) || self.owns(&n.project))
    }

    pub fn pool(&self, all: &Tables, p: &Pool) -> bool {
        self.owns(&p.project) || p.shared || self.is_granted(all, &p.id)
    }

    pub fn scope(&self, all: &Tables, s: &Scope) -> bool {
        self.owns(&s.project) || s.shared || self.is_granted(all, &s.id)
    }

    pub fn qos(&self, all: &Tables, q: &QosPolicy) -> bool {
        self.owns(&q.project) || q.shared || self.is_granted(all, &q.id)
    }

    /// (The owner of a network sees who is in it.)
    pub fn port(&self, all: &Tables, p: &Port) -> bool {
        self.owns(&p.project) || all.networks.get(&p.network).is_some_and(|n| self.owns(&n.project))
    }

    pub fn group(&self, all: &Tables, g: &Group) -> bool {
        self.owns(&g.project) || self.is_granted(all, &g.id)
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

    /// Refuses a request that sets one of these fields. Each has true if it is set.
    pub fn only_admin(&self, rule: &str, fields: &[(&str, bool)]) -> Result<(), Fault> {
        only(self.is_admin, rule, fields)
    }
}

/// As [`Visibility::only_admin`], for any right.
pub fn only(may: bool, rule: &str, fields: &[(&str, bool)]) -> Result<(), Fault> {
    let Some((name, _)) = fields.iter().find(|(_, is_set)| *is_set && !may) else { return Ok(()) };
    let message = format!("((rule:{rule} and rule:{rule}:{name})) is disallowed by policy");
    Err(fault(403, "PolicyNotAuthorized", message))
}
