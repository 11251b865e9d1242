//! The records of identity, with the JSON that clients see of them.

use crate::table::Row;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// Fields that stock does not know and keeps all the same.
pub type Extra = Map<String, Value>;

crate::table::tables! {
    /// The tables of identity.
    Tables {
        /// Projects, and domains, which are projects too.
        projects: Project,
        /// Users.
        users: User,
        /// Groups.
        groups: Group,
        /// Users in groups.
        members: Membership,
        /// Roles.
        roles: Role,
        /// Roles that come with others.
        implied: Implied,
        /// Grants.
        assignments: Assignment,
        /// Regions.
        regions: Region,
        /// Services of the catalogue.
        services: CatalogService,
        /// Their addresses.
        endpoints: Endpoint,
        /// Application credentials.
        credentials: Credential,
        /// The only requests that some of them may send.
        access_rules: AccessRule,
        /// The keys that tokens are sealed with.
        keys: Key,
        /// Tokens that were taken back before their end.
        revoked: Revoked,
    }
}

/// A project, or a domain: that is a project without a parent, in which names are unique.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Project {
    pub id: String,
    pub name: String,
    /// `None` for a domain.
    pub domain: Option<String>,
    /// The project or domain above it.
    pub parent: Option<String>,
    pub enabled: bool,
    pub description: String,
    pub tags: Vec<String>,
    pub options: Extra,
    pub extra: Extra,
    /// Tokens from before this time are void (microseconds).
    pub tokens_from: u64,
}
impl Project {
    pub fn is_domain(&self) -> bool {
        self.domain.is_none()
    }
    /// The domain that it is in, or that it is.
    pub fn domain_id(&self) -> &str {
        self.domain.as_deref().unwrap_or(&self.id)
    }
    /// The word under which a name is found.
    pub fn named(domain: Option<&str>, name: &str) -> String {
        format!("name/{}/{name}", domain.unwrap_or_default())
    }
    /// As `/v3/projects` shows it.
    pub fn json(&self) -> Value {
        let mut all = self.extra.clone();
        let own = json!({
            "id": self.id, "name": self.name, "domain_id": self.domain, "description": self.description,
            "enabled": self.enabled, "parent_id": self.parent, "is_domain": self.is_domain(),
            "tags": self.tags, "options": self.options,
        });
        add(&mut all, own);
        Value::Object(all)
    }
    /// As `/v3/domains` shows it.
    pub fn domain_json(&self) -> Value {
        let mut all = self.extra.clone();
        let own = json!({
            "id": self.id, "name": self.name, "description": self.description, "enabled": self.enabled,
            "tags": self.tags, "options": self.options,
        });
        add(&mut all, own);
        Value::Object(all)
    }
}
impl Row for Project {
    const PREFIX: &'static str = "identity/project/";
    fn key(&self) -> String {
        self.id.clone()
    }
    fn words(&self) -> Vec<String> {
        let mut words = vec![Project::named(self.domain.as_deref(), &self.name)];
        words.extend(self.parent.iter().map(|p| format!("parent/{p}")));
        words.extend(self.domain.iter().map(|d| format!("domain/{d}")));
        words
    }
}

/// A user.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct User {
    pub id: String,
    pub name: String,
    pub domain: String,
    pub enabled: bool,
    pub default_project: Option<String>,
    /// Hash of the password.
    pub password: Option<String>,
    pub options: Extra,
    pub extra: Extra,
    /// Tokens from before this time are void (microseconds).
    pub tokens_from: u64,
}
impl User {
    pub fn named(domain: &str, name: &str) -> String {
        format!("name/{domain}/{name}")
    }
    pub fn json(&self) -> Value {
        let mut all = self.extra.clone();
        let own = json!({
            "id": self.id, "name": self.name, "domain_id": self.domain, "enabled": self.enabled,
            "password_expires_at": null, "options": self.options,
        });
        add(&mut all, own);
        if let Some(p) = &self.default_project {
            all.insert("default_project_id".into(), p.as_str().into());
        }
        Value::Object(all)
    }
}
impl Row for User {
    const PREFIX: &'static str = "identity/user/";
    fn key(&self) -> String {
        self.id.clone()
    }
    fn words(&self) -> Vec<String> {
        vec![User::named(&self.domain, &self.name), format!("domain/{}", self.domain)]
    }
}

/// A group of users.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Group {
    pub id: String,
    pub name: String,
    pub domain: String,
    pub description: String,
    pub extra: Extra,
}
impl Group {
    pub fn named(domain: &str, name: &str) -> String {
        format!("name/{domain}/{name}")
    }
    pub fn json(&self) -> Value {
        let mut all = self.extra.clone();
        add(
            &mut all,
            json!({
                "id": self.id, "name": self.name, "domain_id": self.domain, "description": self.description,
            }),
        );
        Value::Object(all)
    }
}
impl Row for Group {
    const PREFIX: &'static str = "identity/group/";
    fn key(&self) -> String {
        self.id.clone()
    }
    fn words(&self) -> Vec<String> {
        vec![Group::named(&self.domain, &self.name), format!("domain/{}", self.domain)]
    }
}

/// A user in a group.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Membership {
    pub user: String,
    pub group: String,
}
impl Row for Membership {
    const PREFIX: &'static str = "identity/member/";
    fn key(&self) -> String {
        format!("{}/{}", self.user, self.group)
    }
    fn words(&self) -> Vec<String> {
        vec![self.group.clone()]
    }
}

/// A role; one of a domain counts there only.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Role {
    pub id: String,
    pub name: String,
    pub domain: Option<String>,
    pub description: Option<String>,
    pub options: Extra,
    pub extra: Extra,
}
impl Role {
    pub fn named(domain: Option<&str>, name: &str) -> String {
        format!("name/{}/{name}", domain.unwrap_or_default())
    }
    pub fn json(&self) -> Value {
        let mut all = self.extra.clone();
        add(
            &mut all,
            json!({
                "id": self.id, "name": self.name, "domain_id": self.domain, "description": self.description,
                "options": self.options,
            }),
        );
        Value::Object(all)
    }
}
impl Row for Role {
    const PREFIX: &'static str = "identity/role/";
    fn key(&self) -> String {
        self.id.clone()
    }
    fn words(&self) -> Vec<String> {
        vec![Role::named(self.domain.as_deref(), &self.name)]
    }
}

/// A role that brings another one along: holders of `prior` also have `implied`.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Implied {
    pub prior: String,
    pub implied: String,
}
impl Row for Implied {
    const PREFIX: &'static str = "identity/implied/";
    fn key(&self) -> String {
        format!("{}/{}", self.prior, self.implied)
    }
}

/// The holder of a role.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Actor {
    User(String),
    Group(String),
}
impl Actor {
    /// The beginning of the keys of its assignments.
    pub fn prefix(&self) -> String {
        match self {
            Actor::User(id) => format!("u/{id}/"),
            Actor::Group(id) => format!("g/{id}/"),
        }
    }
}

/// Where a role counts.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Place {
    Project(String),
    Domain(String),
    System,
}
impl Place {
    fn word(&self) -> String {
        match self {
            Place::Project(id) => format!("p/{id}"),
            Place::Domain(id) => format!("d/{id}"),
            Place::System => "s/all".to_owned(),
        }
    }
}

/// A role of somebody somewhere.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    pub actor: Actor,
    pub place: Place,
    pub role: String,
    /// It counts in the projects below the place, not in the place itself.
    pub inherited: bool,
}
impl Row for Assignment {
    const PREFIX: &'static str = "identity/assignment/";
    fn key(&self) -> String {
        let inherited = if self.inherited { "/inherited" } else { "" };
        format!("{}{}/{}{inherited}", self.actor.prefix(), self.place.word(), self.role)
    }
}

/// A region.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Region {
    pub id: String,
    pub description: String,
    pub parent: Option<String>,
    pub extra: Extra,
}
impl Region {
    pub fn json(&self) -> Value {
        let mut all = self.extra.clone();
        add(
            &mut all,
            json!({"id": self.id, "description": self.description, "parent_region_id": self.parent}),
        );
        Value::Object(all)
    }
}
impl Row for Region {
    const PREFIX: &'static str = "identity/region/";
    fn key(&self) -> String {
        self.id.clone()
    }
}

/// A service of the catalogue.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct CatalogService {
    pub id: String,
    pub kind: String,
    pub enabled: bool,
    /// Name and description, mostly.
    pub extra: Extra,
}
impl CatalogService {
    pub fn json(&self) -> Value {
        let mut all = self.extra.clone();
        add(&mut all, json!({"id": self.id, "type": self.kind, "enabled": self.enabled}));
        Value::Object(all)
    }
}
impl Row for CatalogService {
    const PREFIX: &'static str = "identity/service/";
    fn key(&self) -> String {
        self.id.clone()
    }
}

/// An address of a service.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Endpoint {
    pub id: String,
    pub service: String,
    pub interface: String,
    pub region: Option<String>,
    /// With places for the project's id and the like.
    pub url: String,
    pub enabled: bool,
    pub extra: Extra,
}
impl Row for Endpoint {
    const PREFIX: &'static str = "identity/endpoint/";
    fn key(&self) -> String {
        self.id.clone()
    }
    fn words(&self) -> Vec<String> {
        vec![self.service.clone()]
    }
}

/// An application credential: a way to log in for one project, with some of a user's roles.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Credential {
    pub id: String,
    pub name: String,
    pub description: Option<String>,
    pub user: String,
    pub project: String,
    pub roles: Vec<String>,
    /// Microseconds.
    pub expires: Option<u64>,
    /// It may make others. `None` (nobody said) is no.
    pub unrestricted: Option<bool>,
    /// Access rules that it is confined to, by their ids.
    pub access_rules: Option<Vec<String>>,
    pub secret: Secret,
}
impl Credential {
    pub fn named(user: &str, name: &str) -> String {
        format!("name/{user}/{name}")
    }
}
impl Row for Credential {
    const PREFIX: &'static str = "identity/credential/";
    fn key(&self) -> String {
        self.id.clone()
    }
    fn words(&self) -> Vec<String> {
        vec![Credential::named(&self.user, &self.name), format!("user/{}", self.user)]
    }
}

/// The part of a secret that is kept.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub enum Secret {
    /// We made it, of 256 random bits: a fast hash is enough.
    Ours(String),
    /// Somebody chose it: it is a password.
    Chosen(String),
}

/// One kind of request, by service, method and path.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct AccessRule {
    pub id: String,
    pub user: String,
    pub service: String,
    pub path: String,
    pub method: String,
}
impl AccessRule {
    pub fn json(&self) -> Value {
        json!({"id": self.id, "service": self.service, "path": self.path, "method": self.method})
    }
}
impl Row for AccessRule {
    const PREFIX: &'static str = "identity/access_rule/";
    fn key(&self) -> String {
        self.id.clone()
    }
    fn words(&self) -> Vec<String> {
        vec![self.user.clone()]
    }
}

/// A key for tokens: half of it signs, half of it encrypts.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Key {
    /// Grows; the newest seals.
    pub number: u64,
    pub secret: [u8; 32],
    /// Microseconds.
    pub since: u64,
}
impl Row for Key {
    const PREFIX: &'static str = "identity/key/";
    fn key(&self) -> String {
        format!("{:020}", self.number)
    }
}

/// A token that was taken back.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Revoked {
    pub audit: String,
    /// The token's own end: then this is of no use any more (microseconds).
    pub until: u64,
}
impl Row for Revoked {
    const PREFIX: &'static str = "identity/revoked/";
    fn key(&self) -> String {
        self.audit.clone()
    }
}

/// Adds the fields of an object; they win over those that are there.
fn add(to: &mut Extra, own: Value) {
    if let Value::Object(own) = own {
        to.extend(own);
    }
}
