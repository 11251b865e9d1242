//! [`Directory`]: the LDAP directory of a domain. [`Mirrored`]: a user or group that comes from one.
//!
//! Such users and groups lie in the ordinary tables, so lists, grants and tokens know no difference.

use super::rows::{Group, GroupsBy, ProjectsBy, Tables, User, UsersBy};
use crate::table::Row;
use ldap_core::{DEFAULT_DOMAIN, Options};
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Directory {
    /// The domain's id.
    pub domain: String,
    /// With the password and the CAs.
    pub options: Options,
    /// The operator has removed it. Nobody logs in, and the record goes when its users have.
    pub is_leaving: bool,
}

impl Row for Directory {
    const PREFIX: &'static str = "identity/directory/";
    const SINCE: CloudLevel = CloudLevel::V4;

    fn key(&self) -> String {
        self.domain.clone()
    }
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum MirroredKind {
    User,
    Group,
}

impl MirroredKind {
    fn key(self, domain: &str, id: &str) -> String {
        match self {
            MirroredKind::User => format!("{domain}/u/{id}"),
            MirroredKind::Group => format!("{domain}/g/{id}"),
        }
    }
}

#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Mirrored {
    pub domain: String,
    pub kind: MirroredKind,
    pub id: String,
    /// The directory no longer has it. It is kept for its roles or credentials, which give no access now.
    pub is_removed: bool,
}

impl Row for Mirrored {
    const PREFIX: &'static str = "identity/mirrored/";
    const SINCE: CloudLevel = CloudLevel::V4;

    fn key(&self) -> String {
        self.kind.key(&self.domain, &self.id)
    }
}

fn is_hex(id: &str, digits: usize) -> bool {
    id.len() == digits && id.bytes().all(|byte| byte.is_ascii_hexdigit())
}

impl User {
    /// True if an import seems to have brought it from a directory. Keystone's own users, and ours, have ids
    /// of 32 digits. The administrator must stay local in any case.
    pub fn seems_mirrored(&self) -> bool {
        let is_admin = self.domain == DEFAULT_DOMAIN && self.name == "admin";
        let has_fitting_id = is_hex(&self.id, 64) || self.password.is_none() && !is_hex(&self.id, 32);
        has_fitting_id && !is_admin && self.federated_ids().next().is_none()
    }
}

impl Tables {
    /// The id of the domain that has this name.
    pub fn domain_named(&self, name: &str) -> Option<&str> {
        self.projects.by(ProjectsBy::Name(None, name)).next().map(|domain| domain.id.as_str())
    }

    pub fn mirror_of(&self, domain: &str, kind: MirroredKind, id: &str) -> Option<&Mirrored> {
        self.mirrored.get(&kind.key(domain, id))
    }

    /// Those of a domain that its directory still has.
    pub fn mirrored_in(&self, domain: &str, kind: MirroredKind) -> impl Iterator<Item = &Mirrored> {
        self.mirrored.starting(&kind.key(domain, "")).filter(|mirrored| !mirrored.is_removed)
    }

    pub fn mirror_of_user(&self, user: &User) -> Option<&Mirrored> {
        self.mirror_of(&user.domain, MirroredKind::User, &user.id)
    }

    pub fn mirror_of_group(&self, group: &Group) -> Option<&Mirrored> {
        self.mirror_of(&group.domain, MirroredKind::Group, &group.id)
    }

    pub fn set_mirrored(&mut self, domain: &str, kind: MirroredKind, id: &str, is_removed: bool) {
        if self.mirror_of(domain, kind, id).is_none_or(|old| old.is_removed != is_removed) {
            self.mirrored.put(Mirrored { domain: domain.to_owned(), kind, id: id.to_owned(), is_removed });
        }
    }

    /// Removes a user's own record. What refers to it is the caller's business.
    pub fn remove_user_record(&mut self, id: &str) {
        if let Some(key) = self.users.get(id).and_then(|user| self.mirror_of_user(user)).map(Row::key) {
            self.mirrored.remove(&key);
        }
        self.users.remove(id);
    }

    /// The same for a group.
    pub fn remove_group_record(&mut self, id: &str) {
        if let Some(key) = self.groups.get(id).and_then(|group| self.mirror_of_group(group)).map(Row::key) {
            self.mirrored.remove(&key);
        }
        self.groups.remove(id);
    }

    /// Hands an imported user to its domain's directory, if it is one of those.
    pub fn claim_user(&mut self, id: &str) {
        let is_new = |user: &&User| user.seems_mirrored() && self.mirror_of_user(user).is_none();
        let Some(user) = self.users.get(id).filter(is_new).cloned() else { return };
        if self.directories.get(&user.domain).is_none() {
            return;
        }

        self.set_mirrored(&user.domain, MirroredKind::User, id, false);
        if user.password.is_some() {
            self.users.put(User { password: None, password_state: Default::default(), ..user });
        }
    }

    /// The same for a group.
    pub fn claim_group(&mut self, id: &str) {
        let is_new = |group: &&Group| !is_hex(id, 32) && self.mirror_of_group(group).is_none();
        let Some(domain) = self.groups.get(id).filter(is_new).map(|group| group.domain.clone()) else {
            return;
        };
        if self.directories.get(&domain).is_some() {
            self.set_mirrored(&domain, MirroredKind::Group, id, false);
        }
    }

    /// The same for all users and groups of a domain.
    pub fn claim_all(&mut self, domain: &str) {
        for id in Vec::from_iter(self.users.by(UsersBy::Domain(domain)).map(Row::key)) {
            self.claim_user(&id);
        }
        for id in Vec::from_iter(self.groups.by(GroupsBy::Domain(domain)).map(Row::key)) {
            self.claim_group(&id);
        }
    }
}
