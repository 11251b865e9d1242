//! [`Account`]: a directory as requests read it. [`Kind`]: how its entities are named and found.

use crate::clock;
use crate::error::{Code, Error, Result};
use crate::policy::{Policy, PolicyKind};
use s3_store::Store;
use s3_store::iam::{Directory, Entity, is_account_number};
use s3_store::registry::key;
use serde::Deserialize;
use serde_json::json;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// IAM's calls have no expiry, but every client can set a tag.
pub const EXPIRY_TAG: &str = "loligo:expires";

/// The policies of `arn:aws:iam::aws:policy/` with their actions.
const BUILT_IN: [(&str, &[&str]); 6] = [
    ("AmazonS3FullAccess", &["s3:*"]),
    ("AmazonS3ReadOnlyAccess", &["s3:Get*", "s3:List*"]),
    ("AmazonSNSFullAccess", &["sns:*"]),
    ("AmazonSNSReadOnlyAccess", &["sns:Get*", "sns:List*"]),
    ("IAMFullAccess", &["iam:*"]),
    ("IAMReadOnlyAccess", &["iam:Get*", "iam:List*"]),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    User,
    Group,
    Role,
    Policy,
    Provider,
}

impl Kind {
    /// As in the names of calls and parameters.
    pub fn title(self) -> &'static str {
        match self {
            Kind::User => "User",
            Kind::Group => "Group",
            Kind::Role => "Role",
            Kind::Policy => "Policy",
            Kind::Provider => "OpenIDConnectProvider",
        }
    }

    /// As in an ARN.
    pub fn label(self) -> &'static str {
        match self {
            Kind::User => "user",
            Kind::Group => "group",
            Kind::Role => "role",
            Kind::Policy => "policy",
            Kind::Provider => "oidc-provider",
        }
    }

    /// Its key among a directory's entities.
    pub fn key(self, name: &str) -> String {
        format!("{}/{}", self.label(), name.to_ascii_lowercase())
    }

    pub fn arn(self, account: &str, entity: &Entity) -> String {
        format!("arn:aws:iam::{account}:{}{}{}", self.label(), entity.path, entity.name)
    }

    /// In the order of their names.
    pub fn all(self, directory: &Directory) -> impl Iterator<Item = &Entity> {
        let prefix = self.key("");
        let from = directory.entities.range(prefix.clone()..);
        from.take_while(move |(key, _)| key.starts_with(&prefix)).map(|(_, entity)| entity)
    }

    pub fn named<'a>(self, directory: &'a Directory, name: &str) -> Result<&'a Entity> {
        directory.entities.get(&self.key(name)).ok_or_else(|| no_such(self.label(), name))
    }

    pub fn with_arn<'a>(self, directory: &'a Directory, arn: &str) -> Result<&'a Entity> {
        // Only a provider's name has slashes, and it has no path.
        let parts = if self == Kind::Provider { arn.split_once('/') } else { arn.rsplit_once('/') };
        let found = directory.entities.get(&self.key(parts.unwrap_or_default().1));
        found
            .filter(|entity| self.arn(&directory.account, entity) == arn)
            .ok_or_else(|| no_such(self.label(), arn))
    }
}

pub fn no_such(what: &str, name: &str) -> Error {
    Error::new(Code::NoSuchEntity, format!("The {what} {name} does not exist."))
}

pub fn account_in(arn: &str) -> &str {
    arn.split(':').nth(4).unwrap_or_default()
}

/// When a user's keys, or a role's sessions, stop working.
pub fn expiry(entity: &Entity) -> Option<u64> {
    entity.tags.get(EXPIRY_TAG).map(|time| clock::parse_iso(time).unwrap_or(0))
}

/// The current document of a managed policy, which may be built in.
pub fn managed_document(directory: &Directory, arn: &str) -> Result<String> {
    let built_in = arn.strip_prefix("arn:aws:iam::aws:policy/");
    if let Some((_, actions)) = BUILT_IN.iter().find(|(name, _)| Some(*name) == built_in) {
        return Ok(json!({"Statement": {"Effect": "Allow", "Action": actions, "Resource": "*"}}).to_string());
    }

    let policy = &Kind::Policy.with_arn(directory, arn)?.policy;
    let version = policy.versions.get(&policy.default_version);
    Ok(version.ok_or(s3_store::Error::Damaged("A managed policy"))?.document.clone())
}

/// It lives in the registry's cache, so each policy is parsed once for each version of the registry.
#[derive(Deserialize)]
#[serde(transparent)]
pub struct Account {
    pub directory: Directory,
    /// By the id of an entity, or the ARN of a managed policy.
    #[serde(skip)]
    parsed: RefCell<BTreeMap<String, Vec<Rc<Policy>>>>,
}

impl Account {
    pub async fn load(store: &Store, number: &str) -> Result<Option<Rc<Account>>> {
        if !is_account_number(number) {
            return Ok(None);
        }
        Ok(store.registry.get(&key::iam(number)).await?)
    }

    fn cached(&self, name: &str, parse: impl FnOnce() -> Result<Vec<Rc<Policy>>>) -> Result<Vec<Rc<Policy>>> {
        if let Some(policies) = self.parsed.borrow().get(name) {
            return Ok(policies.clone());
        }

        let policies = parse()?;
        self.parsed.borrow_mut().insert(name.to_owned(), policies.clone());
        Ok(policies)
    }

    pub fn managed_policy(&self, arn: &str) -> Result<Vec<Rc<Policy>>> {
        self.cached(arn, || {
            let document = managed_document(&self.directory, arn)?;
            Ok(vec![Policy::parse_as(PolicyKind::Identity, &document)?.into()])
        })
    }

    /// Its inline and attached policies, and those of its groups.
    pub fn policies_of(&self, entity: &Entity) -> Result<Vec<Rc<Policy>>> {
        self.cached(&entity.id, || {
            let mut policies = Vec::new();
            for document in entity.inline_policies.values() {
                policies.push(Policy::parse_as(PolicyKind::Identity, document)?.into());
            }
            for arn in &entity.attached_policies {
                policies.extend(self.managed_policy(arn)?);
            }
            for group in Kind::Group.all(&self.directory).filter(|group| entity.groups.contains(&group.id)) {
                policies.extend(self.policies_of(group)?);
            }
            Ok(policies)
        })
    }

    /// Whether a principal is this account, or a user, a role or a role's session in it.
    pub fn has_principal(&self, named: &str) -> bool {
        let directory = &self.directory;
        let number = &directory.account;
        if let Some(session) = named.strip_prefix(&format!("arn:aws:sts::{number}:assumed-role/")) {
            let (role, name) = session.split_once('/').unwrap_or_default();
            return !name.contains('*')
                && Kind::Role.named(directory, role).is_ok_and(|found| found.name == role);
        }

        named == number
            || named == format!("arn:aws:iam::{number}:root")
            || [Kind::User, Kind::Role].iter().any(|kind| kind.with_arn(directory, named).is_ok())
    }
}
