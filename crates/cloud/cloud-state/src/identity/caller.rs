//! [`Caller`]: who asks, with the roles that count now. A token only says who somebody is and what it is for;
//! everything else is looked up each time, so a role that was taken away is gone at once.

use super::grantor::Grantor;
use super::password_rules::Authorization;
use super::rows::{Actor, Assignment, AssignmentTarget, Credential, Project, Tables, User};
use super::token::{Scope, Token, micros};
use crate::state::State;
use crate::timestamp::Timestamp;
use http_core::{Method, path_fits};
use std::collections::BTreeSet;
use types::Utime;

/// The roles whose holder changes things also if it is a `reader`.
pub(crate) const CHANGING_ROLES: [&str; 4] = ["member", "_member_", "admin", "service"];

/// Levels of projects, and so the longest path to the root.
pub const DEPTH_MAX: usize = 5;

#[derive(Clone, Debug)]
pub struct Caller {
    pub token: Token,
    /// Ids of the roles that count.
    pub roles: BTreeSet<String>,
    pub role_names: BTreeSet<String>,
    /// The domain that the token is for, or that its project is in.
    pub scope_domain: Option<String>,
}

impl Caller {
    /// True with a role of this name. Services ask a [`Rule`](crate::rights::Rule) instead.
    pub(crate) fn has(&self, role: &str) -> bool {
        self.role_names.contains(role)
    }

    /// True for an administrator of the cloud. It is for what stock, too, decides without a named rule.
    pub fn is_admin(&self) -> bool {
        self.has("admin")
    }

    /// True for the login of a stock service.
    pub fn is_service(&self) -> bool {
        self.has("service")
    }

    /// True if the resources of this project exist for the caller, even those that are not shared.
    pub fn sees(&self, project: &str) -> bool {
        self.is_admin() || self.project() == Some(project)
    }

    /// The project that the token is for.
    pub fn project(&self) -> Option<&str> {
        match &self.token.scope {
            Scope::Project(id) => Some(id),
            _ => None,
        }
    }

    /// True unless the token came from an application credential that is confined to other requests. One
    /// from an EC2 signature is not for identity, where it could get a lasting login.
    pub fn may_call(&self, state: &State, service: &str, method: Method, path: &str) -> bool {
        if service == "identity" && self.token.is_by_signature() {
            return false;
        }

        let credential = self.token.credential.as_ref().and_then(|c| state.identity.credentials.get(c));
        let Some(rules) = credential.and_then(|c| c.access_rules.as_ref()) else { return true };
        let rules = rules.iter().filter_map(|id| state.identity.access_rules.get(id));
        let allows = |named: &str| named == method.name() || method == Method::Head && named == "GET";
        rules.into_iter().any(|r| r.service == service && allows(&r.method) && path_fits(&r.path, path))
    }
}

impl Tables {
    /// The projects above this one, the domain last.
    pub fn above(&self, project: &Project) -> Vec<&Project> {
        let mut all = Vec::new();
        let mut next = project.parent.as_deref();
        while let Some(p) = next.and_then(|id| self.projects.get(id)) {
            all.push(p);
            next = p.parent.as_deref();
            if all.len() > DEPTH_MAX {
                break;
            }
        }

        all
    }

    /// True when the assignment gives its role at this scope.
    pub fn counts(&self, a: &Assignment, target: &AssignmentTarget) -> bool {
        match (target, a.inherited) {
            (_, false) => a.target == *target,
            (AssignmentTarget::Project(id), true) => self.projects.get(id).is_some_and(|p| {
                let of = match &a.target {
                    AssignmentTarget::Project(id) | AssignmentTarget::Domain(id) => id,
                    AssignmentTarget::System => return false,
                };
                self.above(p).iter().any(|above| above.id == *of)
            }),
            (_, true) => false,
        }
    }

    /// With all roles that these bring along.
    pub fn with_implied(&self, mut roles: BTreeSet<String>) -> BTreeSet<String> {
        let mut new: Vec<String> = roles.iter().cloned().collect();
        while let Some(role) = new.pop() {
            for i in self.implied.starting(&format!("{role}/")) {
                if roles.insert(i.implied.clone()) {
                    new.push(i.implied.clone());
                }
            }
        }

        roles
    }

    /// The user himself, and the groups that he is in.
    pub fn actors(&self, user: &str) -> Vec<Actor> {
        let groups = self
            .members
            .starting(&format!("{user}/"))
            .map(|m| Actor::Group(m.group.clone()))
            .collect::<Vec<_>>();
        [Actor::User(user.to_owned())].into_iter().chain(groups).collect()
    }

    /// All assignments of a user, by himself and by his groups.
    pub fn assigned(&self, user: &str) -> Vec<&Assignment> {
        let mut all = Vec::new();
        for actor in self.actors(user) {
            all.extend(self.assignments.starting(&actor.prefix()));
        }
        all
    }

    /// The roles that a user has at a scope.
    pub fn roles_at(&self, user: &str, target: &AssignmentTarget) -> BTreeSet<String> {
        // Each request asks this, so it must not read a user's assignments in all other projects.
        let project = if let AssignmentTarget::Project(id) = target { self.projects.get(id) } else { None };
        let above = project.into_iter().flat_map(|p| self.above(p));
        let above = above
            .flat_map(|p| [AssignmentTarget::Project(p.id.clone()), AssignmentTarget::Domain(p.id.clone())]);
        let targets: Vec<String> = above.chain([target.clone()]).map(|target| target.index_key()).collect();

        let actors = self.actors(user);
        let starts =
            actors.iter().flat_map(|actor| targets.iter().map(|at| format!("{}{at}/", actor.prefix())));
        let assignments =
            starts.flat_map(|start| self.assignments.starting(&start)).filter(|a| self.counts(a, target));

        // (A role of a domain counts only by the roles that it implies.)
        let all = self.with_implied(assignments.map(|a| a.role.clone()).collect());
        all.into_iter().filter(|r| self.roles.get(r).is_some_and(|r| r.domain.is_none())).collect()
    }

    /// A user who may log in.
    pub fn active_user(&self, id: &str) -> Option<&User> {
        let user = self.users.get(id)?;
        let has_lapsed = user.password_state.authorization == Some(Authorization::Lapsed);
        (user.enabled && !has_lapsed && self.projects.get(&user.domain)?.enabled).then_some(user)
    }

    /// A project or domain that is enabled, as all above it are.
    pub fn active_project(&self, id: &str) -> Option<&Project> {
        let p = self.projects.get(id)?;
        (p.enabled && self.above(p).iter().all(|p| p.enabled)).then_some(p)
    }

    /// Projects (or domains) in which a user has any role.
    pub fn entered(&self, user: &str, domains: bool) -> Vec<&Project> {
        let assigned = self.assigned(user);
        let is_target = |p: &&Project| {
            let target = if domains {
                AssignmentTarget::Domain(p.id.clone())
            } else {
                AssignmentTarget::Project(p.id.clone())
            };
            p.is_domain() == domains && assigned.iter().any(|a| self.counts(a, &target))
        };
        self.projects.iter().filter(is_target).collect()
    }

    /// The roles that a trust gives to one of its tokens. `None` once the trust is gone, one of its users is
    /// disabled or has a new password, or the trustor lacks any of the roles.
    fn trusted_roles(&self, trust: &str, token: &Token) -> Option<BTreeSet<String>> {
        let trust = self.trusts.get(trust)?;
        for user in [&trust.trustor, &trust.trustee] {
            self.active_user(user).filter(|user| user.tokens_from <= token.issued)?;
        }

        let Some(project) = &trust.project else { return Some(BTreeSet::new()) };
        let held = self.roles_at(&trust.trustor, &AssignmentTarget::Project(project.clone()));
        trust.roles.is_subset(&held).then(|| &self.with_implied(trust.roles.clone()) & &held)
    }

    /// The roles that an application credential gives, out of those that its user has. As in Zed, these are
    /// the named ones. A cloud that a release up to 0.5 has made also gives those that they imply.
    fn credential_roles(&self, credential: &Credential, held: &BTreeSet<String>) -> BTreeSet<String> {
        let named: BTreeSet<String> = credential.roles.iter().cloned().collect();
        let mut roles = &self.with_implied(named.clone()) & held;
        if !self.has_strict_defaults() {
            return roles;
        }

        // Beside roles of the operator's own, `reader` is what keeps a token from changing things.
        let name_of = |id: &String| self.roles.get(id).map_or("", |role| role.name.as_str());
        let may_change = roles.iter().any(|id| CHANGING_ROLES.contains(&name_of(id)));
        let needs_reader = !may_change && !roles.is_disjoint(&named);

        roles.retain(|id| named.contains(id) || needs_reader && name_of(id) == "reader");
        roles
    }

    /// The caller that a grantor would be after a new login. `None` if that login would fail.
    pub fn caller_of_grantor(&self, grantor: &Grantor, now: Utime) -> Option<Caller> {
        let trust = grantor.trust.as_ref().and_then(|id| self.trusts.get(id));
        let trust_expiry = trust.and_then(|trust| trust.expires).map(Timestamp::as_micros);

        let Grantor { user, scope, credential, trust } = grantor.clone();
        let token = Token {
            user,
            scope,
            methods: Vec::new(),
            issued: u64::MAX,
            expires: trust_expiry.unwrap_or(u64::MAX),
            audit: vec![String::new()],
            credential,
            trust,
            session_end: None,
        };
        self.caller(&token, now)
    }

    /// The caller that a token stands for. `None`: it does not count, for whatever reason.
    pub fn caller(&self, token: &Token, now: Utime) -> Option<Caller> {
        let now = micros(now);
        let is_old =
            token.expires <= now || token.audit.first().is_none_or(|a| self.revoked.get(a).is_some());
        let user = self.active_user(&token.user)?;
        if is_old || token.issued < user.tokens_from {
            return None;
        }

        let (target, domain) = match &token.scope {
            Scope::None => (None, None),
            Scope::System => (Some(AssignmentTarget::System), None),
            Scope::Project(id) | Scope::Domain(id) => {
                let p = self.active_project(id)?;
                let is_right = p.is_domain() == matches!(token.scope, Scope::Domain(_));
                let is_void = [p].into_iter().chain(self.above(p)).any(|p| token.issued < p.tokens_from);
                if !is_right || is_void {
                    return None;
                }

                let target = if p.is_domain() {
                    AssignmentTarget::Domain(id.clone())
                } else {
                    AssignmentTarget::Project(id.clone())
                };
                (Some(target), Some(p.domain_id().to_owned()))
            }
        };

        let mut roles = match (&token.trust, &target) {
            (Some(trust), _) => self.trusted_roles(trust, token)?,
            (None, Some(target)) => self.roles_at(&token.user, target),
            (None, None) => BTreeSet::new(),
        };

        if target.is_some() {
            if let Some(id) = &token.credential {
                let c = self.credentials.get(id)?;
                if c.expires.is_some_and(|e| e <= now) {
                    return None;
                }
                roles = self.credential_roles(c, &roles);
            }

            if roles.is_empty() {
                return None;
            }
        }

        let role_names = roles.iter().filter_map(|r| Some(self.roles.get(r)?.name.clone())).collect();
        Some(Caller { token: token.clone(), roles, role_names, scope_domain: domain })
    }
}
