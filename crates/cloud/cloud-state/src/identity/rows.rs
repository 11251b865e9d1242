//! The records of identity.

use super::delegation::{Trust, UserCredential};
use super::directory::{Directory, Mirrored};
use super::limits::{Limit, RegisteredLimit};
use super::openid::{FEDERATED, FederatedId};
use super::password_rules::{Authorization, PasswordState};
use crate::index::{Entries, IndexKey};
use crate::owned::{Target, owned};
use crate::table::{Migration, Row};
use crate::timestamp::Timestamp;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// Fields that stock does not know and keeps all the same.
pub type Extra = Map<String, Value>;

crate::table::tables! {
    /// The tables of identity.
    Tables {
        /// Projects, and domains, which are projects too.
        projects: Project,
        users: User,
        groups: Group,
        /// Users in groups.
        members: Membership,
        roles: Role,
        /// Roles that come with others.
        implied: Implied,
        /// Grants.
        assignments: Assignment,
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
        /// Roles that users lend to others.
        trusts: Trust,
        /// Secrets that users keep here, such as EC2 keys.
        user_credentials: UserCredential,
        /// The default limits of resources.
        registered_limits: RegisteredLimit,
        /// The limits of single projects and domains.
        limits: Limit,
        /// The LDAP directories of domains.
        directories: Directory,
        /// The users and groups that come from those.
        mirrored: Mirrored,
        /// One record, or none.
        strict_defaults: StrictDefaults,
    }
}

/// Marks a cloud that release 0.6 or a later one has made. Options whose former defaults gave wide rights
/// have narrow ones there. An upgrade does not add it, because it must take nobody's rights.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct StrictDefaults {}

impl Row for StrictDefaults {
    const PREFIX: &'static str = "identity/defaults/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        "strict".to_owned()
    }
}

impl Tables {
    /// See [`StrictDefaults`].
    pub fn has_strict_defaults(&self) -> bool {
        !self.strict_defaults.is_empty()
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
}

impl Row for Project {
    const PREFIX: &'static str = "identity/project/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Project>) {
        entries.add(ProjectsBy::Name(self.domain.as_deref(), &self.name));
        entries.extend(self.parent.as_deref().map(ProjectsBy::Parent));
        entries.extend(self.domain.as_deref().map(ProjectsBy::Domain));
    }
}

/// The indexes of [`Project`].
#[derive(Hash)]
pub enum ProjectsBy<'a> {
    /// The domain, which a domain itself has not, and the name.
    Name(Option<&'a str>, &'a str),
    Parent(&'a str),
    Domain(&'a str),
}

impl IndexKey<Project> for ProjectsBy<'_> {}

/// Stands before a hash that Keystone has made. It cuts a long password where we digest it.
pub const IMPORTED_HASH: &str = "keystone:";
/// A user's option that makes [`MULTI_FACTOR_RULES`] bind.
pub const MULTI_FACTOR_ENABLED: &str = "multi_factor_auth_enabled";
/// A user's option with lists of [`LOGIN_METHODS`], each of which makes a login.
pub const MULTI_FACTOR_RULES: &str = "multi_factor_auth_rules";
pub const LOGIN_METHODS: [&str; 5] = ["password", "totp", "token", "application_credential", "openid"];

#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct User {
    pub id: String,
    pub name: String,
    pub domain: String,
    pub enabled: bool,
    pub default_project: Option<String>,
    /// Hash of the password.
    pub password: Option<String>,
    #[serde(default, skip_serializing_if = "PasswordState::is_empty")]
    pub password_state: PasswordState,
    pub options: Extra,
    pub extra: Extra,
    /// Tokens from before this time are void (microseconds).
    pub tokens_from: u64,
}

impl User {
    /// An enabled user without a password.
    pub fn new(id: String, name: String, domain: String) -> User {
        User {
            id,
            name,
            domain,
            enabled: true,
            default_project: None,
            password: None,
            password_state: PasswordState::default(),
            options: Extra::new(),
            extra: Extra::new(),
            tokens_from: 0,
        }
    }

    /// True if this option is on.
    pub fn has_option(&self, name: &str) -> bool {
        self.options.get(name) == Some(&Value::Bool(true))
    }

    /// The rules that bind its logins; none if any method will do. A rule with a method that is unknown here
    /// binds, too, and no login fits it.
    pub fn login_rules(&self) -> Vec<Vec<String>> {
        let rules = self.options.get(MULTI_FACTOR_RULES).filter(|_| self.has_option(MULTI_FACTOR_ENABLED));
        rules.and_then(|rules| serde_json::from_value(rules.clone()).ok()).unwrap_or_default()
    }

    /// Its links to identity providers.
    pub fn federated_ids(&self) -> impl Iterator<Item = FederatedId<'_>> {
        let entries = self.extra.get(FEDERATED).and_then(Value::as_array).into_iter().flatten();
        entries.flat_map(|entry| {
            entry["protocols"].as_array().into_iter().flatten().filter_map(move |protocol| {
                Some(FederatedId {
                    idp_id: entry["idp_id"].as_str()?,
                    issuer: entry["issuer"].as_str(),
                    unique_id: protocol["unique_id"].as_str()?,
                })
            })
        })
    }

    /// The end of the password.
    pub fn password_expiry(&self) -> Option<Timestamp> {
        self.password_state.expires.filter(|_| !self.has_option("ignore_password_expiry"))
    }
}

impl Row for User {
    const PREFIX: &'static str = "identity/user/";
    const MIGRATIONS: &'static [Migration] = &[Migration {
        level: CloudLevel::V2,
        up: |_| {},
        down: |user| drop(user.as_object_mut().and_then(|fields| fields.shift_remove("password_state"))),
    }];

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<User>) {
        entries.add(UsersBy::Name(&self.domain, &self.name));
        entries.add(UsersBy::Domain(&self.domain));
        entries.extend(self.federated_ids().map(UsersBy::Federated));

        if self.password.is_none() && self.federated_ids().next().is_some() {
            let rank = match self.password_state.authorization {
                None => 0,
                Some(Authorization::Since(login)) => login.as_micros(),
                Some(Authorization::Lapsed) => return,
            };
            entries.add(UsersBy::Authorization).rank(rank);
        }
    }
}

/// The indexes of [`User`].
#[derive(Hash)]
pub enum UsersBy<'a> {
    /// Domain and name.
    Name(&'a str, &'a str),
    Domain(&'a str),
    Federated(FederatedId<'a>),
    /// Those who log in only by single sign-on and have not lapsed, the longest absent first.
    Authorization,
}

impl IndexKey<User> for UsersBy<'_> {}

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

    fn index(&self, entries: &mut Entries<Group>) {
        entries.add(GroupsBy::Name(&self.domain, &self.name));
        entries.add(GroupsBy::Domain(&self.domain));
    }
}

/// The indexes of [`Group`].
#[derive(Hash)]
pub enum GroupsBy<'a> {
    /// Domain and name.
    Name(&'a str, &'a str),
    Domain(&'a str),
}

impl IndexKey<Group> for GroupsBy<'_> {}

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

    fn index(&self, entries: &mut Entries<Membership>) {
        entries.add(MembersBy::Group(&self.group));
    }
}

/// The indexes of [`Membership`].
#[derive(Hash)]
pub enum MembersBy<'a> {
    Group(&'a str),
}

impl IndexKey<Membership> for MembersBy<'_> {}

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

impl Row for Role {
    const PREFIX: &'static str = "identity/role/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Role>) {
        entries.add(RolesBy::Name(self.domain.as_deref(), &self.name));
    }
}

/// The indexes of [`Role`].
#[derive(Hash)]
pub enum RolesBy<'a> {
    /// The domain, if any, and the name.
    Name(Option<&'a str>, &'a str),
}

impl IndexKey<Role> for RolesBy<'_> {}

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
pub enum AssignmentTarget {
    Project(String),
    Domain(String),
    System,
}

impl AssignmentTarget {
    pub(super) fn index_key(&self) -> String {
        match self {
            AssignmentTarget::Project(id) => format!("p/{id}"),
            AssignmentTarget::Domain(id) => format!("d/{id}"),
            AssignmentTarget::System => "s/all".to_owned(),
        }
    }
}

/// A role of somebody somewhere.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    pub actor: Actor,
    #[serde(rename = "place")]
    pub target: AssignmentTarget,
    pub role: String,
    /// It counts in the projects below the scope, not in the scope itself.
    pub inherited: bool,
}

impl Row for Assignment {
    const PREFIX: &'static str = "identity/assignment/";

    fn key(&self) -> String {
        let inherited = if self.inherited { "/inherited" } else { "" };
        format!("{}{}/{}{inherited}", self.actor.prefix(), self.target.index_key(), self.role)
    }
}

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
    /// With placeholders for the project's id and the like.
    pub url: String,
    pub enabled: bool,
    pub extra: Extra,
}

impl Row for Endpoint {
    const PREFIX: &'static str = "identity/endpoint/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Endpoint>) {
        entries.add(EndpointsBy::Service(&self.service));
    }
}

/// The indexes of [`Endpoint`].
#[derive(Hash)]
pub enum EndpointsBy<'a> {
    Service(&'a str),
}

impl IndexKey<Endpoint> for EndpointsBy<'_> {}

owned! {
    /// An application credential: a way to log in for one project, with some of a user's roles.
    #[derive(Serialize, Deserialize, Debug)]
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

    fn target(&self) -> Target {
        Target::user(&self.user)
    }
}

impl Row for Credential {
    const PREFIX: &'static str = "identity/credential/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Credential>) {
        entries.add(CredentialsBy::Name(&self.user, &self.name));
        entries.add(CredentialsBy::User(&self.user));
        entries.add(CredentialsBy::Project(&self.project));
    }
}

/// The indexes of [`Credential`].
#[derive(Hash)]
pub enum CredentialsBy<'a> {
    /// User and name.
    Name(&'a str, &'a str),
    User(&'a str),
    Project(&'a str),
}

impl IndexKey<Credential> for CredentialsBy<'_> {}

/// The part of a secret that is kept.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub enum Secret {
    /// We made it, of 256 random bits: a fast hash is enough.
    Ours(String),
    /// Somebody chose it: it is a password.
    Chosen(String),
}

owned! {
    /// One kind of request, by service, method and path.
    #[derive(Serialize, Deserialize, Debug, PartialEq, Eq)]
    pub struct AccessRule {
        pub id: String,
        pub user: String,
        pub service: String,
        pub path: String,
        pub method: String,
    }

    fn target(&self) -> Target {
        Target::user(&self.user)
    }
}

impl Row for AccessRule {
    const PREFIX: &'static str = "identity/access_rule/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<AccessRule>) {
        entries.add(AccessRulesBy::User(&self.user));
    }
}

/// The indexes of [`AccessRule`].
#[derive(Hash)]
pub enum AccessRulesBy<'a> {
    User(&'a str),
}

impl IndexKey<AccessRule> for AccessRulesBy<'_> {}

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
