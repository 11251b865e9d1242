//! The records of IAM. They are JSON in the registry, so a field keeps its name.
//!
//! An account's entities share one record. So each change is atomic, a request needs one cached read, and
//! requests with the account's own keys never parse it.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const ACCOUNT_DIGITS: usize = 12;

/// What a user of the gateway, or a project, has made by IAM's calls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Directory {
    /// The account's twelve digits, as ARNs have them.
    pub account: String,
    /// The id of its [`crate::records::User`].
    pub owner: String,
    /// By kind and name in lower case, such as `role/reader`.
    pub entities: BTreeMap<String, Entity>,
}

/// A user, group, role, managed policy or OIDC provider.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Entity {
    /// Random, so that a later entity of its name is another.
    pub id: String,
    pub name: String,
    pub path: String,
    pub created: u64,
    /// The ARN of who has made it.
    pub creator: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// Documents by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub inline_policies: BTreeMap<String, String>,
    /// The ARNs of managed policies.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub attached_policies: BTreeSet<String>,
    /// The ids of a user's groups.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub groups: BTreeSet<String>,
    /// A user's keys.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub keys: BTreeMap<String, AccessKey>,
    #[serde(skip_serializing_if = "is_default")]
    pub role: Role,
    #[serde(skip_serializing_if = "is_default")]
    pub policy: ManagedPolicy,
    #[serde(skip_serializing_if = "is_default")]
    pub provider: Provider,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessKey {
    /// Sealed by the master key, with the access key as its purpose.
    pub secret: String,
    pub created: u64,
    pub is_active: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Role {
    pub trust_policy: String,
    pub max_session_seconds: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManagedPolicy {
    pub versions: BTreeMap<u32, PolicyVersion>,
    pub default_version: u32,
    /// No number is used twice.
    pub last_version: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyVersion {
    pub document: String,
    pub created: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provider {
    pub url: String,
    /// The audiences that a token may have.
    pub client_ids: BTreeSet<String>,
    /// Only read back: the operator decides whom TLS trusts.
    pub thumbprints: Vec<String>,
}

/// Where the keys of an OIDC issuer come from, which the operator has allowed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IssuerKeys {
    /// A JSON Web Key Set.
    Fixed(String),
    /// The URL of one, and the CAs of its server if they are not the host's.
    Fetched { url: String, ca: Option<String> },
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

pub fn is_account_number(text: &str) -> bool {
    text.len() == ACCOUNT_DIGITS && text.bytes().all(|byte| byte.is_ascii_digit())
}

impl Directory {
    pub(crate) fn access_keys(&self) -> BTreeSet<&String> {
        self.entities.values().flat_map(|entity| entity.keys.keys()).collect()
    }

    /// Each access key with its sealed secret.
    pub fn secrets_mut(&mut self) -> impl Iterator<Item = (&String, &mut String)> {
        let keys = self.entities.values_mut().flat_map(|entity| &mut entity.keys);
        keys.map(|(access, key)| (access, &mut key.secret))
    }
}
