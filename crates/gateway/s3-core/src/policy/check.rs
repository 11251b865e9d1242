//! What a new policy must meet beyond its syntax.
//!
//! A denial that can never apply looks like protection, and is none. So it is refused. Stored policies do not
//! pass through here: one that an earlier release has accepted stays in force as far as it can.

use super::{
    ACCOUNT_ACTIONS, BUCKET_ACTIONS, Budget, Condition, OBJECT_ACTIONS, Policy, PolicyRequest, Statement,
};
use super::{LEVEL_4_KEYS, bad, network, wildcard};
use crate::error::Result;
use crate::iam::account::{Account, account_in};
use crate::inputs;
use s3_store::Store;
use s3_store::records::User;
use s3_store::registry::key;
use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use std::collections::BTreeSet;
use std::fmt;

/// Words in S3's actions for what is absent here. A policy may name them, since nobody can do them.
const ABSENT: &str = "accelerate accessgrant accesspoint account analytics inventory job logging metadata metrics \
    objectowner replicat requestpayment restore session storagelens tiering torrent";

/// The condition keys that have one of a few values, with all that S3 knows.
const CHOICES: [(&str, &str); 10] = [
    ("s3:authtype", "REST-HEADER REST-QUERY-STRING POST"),
    ("s3:signatureversion", "AWS AWS4-HMAC-SHA256"),
    ("aws:securetransport", "true false"),
    ("s3:object-lock-legal-hold", "ON OFF"),
    ("s3:object-lock-mode", "GOVERNANCE COMPLIANCE"),
    (
        "s3:x-amz-acl",
        "private public-read public-read-write authenticated-read aws-exec-read bucket-owner-read \
         bucket-owner-full-control log-delivery-write",
    ),
    ("s3:x-amz-metadata-directive", "COPY REPLACE"),
    ("s3:x-amz-server-side-encryption", "AES256 aws:kms aws:kms:dsse aws:fsx"),
    ("s3:x-amz-server-side-encryption-customer-algorithm", "AES256"),
    ("s3:x-amz-tagging-directive", "COPY REPLACE"),
];

impl Policy {
    /// Parses a policy that is to be set on the bucket of this name.
    pub async fn parse_new(text: &str, bucket: &str, store: &Store) -> Result<Policy> {
        let policy = Policy::parse(text)?;
        policy.check_statements(bucket)?;
        check_unique_keys(text)?;
        Policy::check_level(text, store).await?;

        let mut conditions = policy.0.iter().flat_map(|statement| &statement.conditions);
        if conditions.any(|condition| LEVEL_4_KEYS.split(' ').any(|key| key == condition.key)) {
            store.require_level_4("A condition key of this policy").await?;
        }

        let mut principals = BTreeSet::new();
        for statement in &policy.0 {
            let must_match = !statement.allows && !statement.principals.is_inverted;
            principals.extend(statement.principals.items.iter().map(|named| (named, must_match)));
        }
        for (named, must_match) in principals {
            check_principal(store, named, must_match).await?;
        }
        Ok(policy)
    }

    pub(super) fn check_statements(&self, bucket: &str) -> Result<()> {
        for statement in &self.0 {
            statement.check_names(bucket)?;
            if !statement.allows {
                statement.check_denial(bucket)?;
                statement.conditions.iter().try_for_each(Condition::check_values)?;
            }
        }

        Ok(())
    }
}

/// The actions in a list that a pattern names, in lower case.
fn matching(pattern: &str, actions: &str) -> Vec<String> {
    actions.split(' ').map(str::to_ascii_lowercase).filter(|action| wildcard(pattern, action)).collect()
}

fn is_absent(pattern: &str) -> bool {
    ABSENT.split(' ').any(|word| pattern.contains(word))
}

impl Statement {
    pub(super) fn check_lists(&self) -> Result<()> {
        let has_empty_set =
            [&self.principals, &self.actions, &self.resources].iter().any(|set| set.items.is_empty());
        if has_empty_set || self.conditions.iter().any(|condition| condition.values.is_empty()) {
            return Err(bad("A list in a statement is empty."));
        }
        Ok(())
    }

    /// Refuses an empty list, an action or header that S3 lacks, and a resource outside the bucket.
    fn check_names(&self, bucket: &str) -> Result<()> {
        self.check_lists()?;
        self.check_actions_and_keys()?;

        for resource in &self.resources.items {
            let head = resource.split('/').next().unwrap_or_default();
            // A star may stand for the rest of the name, the slash and more.
            let up_to_star = head.find('*').map_or(head, |at| &head[..=at]);
            if !head.contains("${") && !wildcard(up_to_star, bucket) {
                return Err(bad(format!("The resource {resource} is not in the bucket {bucket}.")));
            }
        }
        Ok(())
    }

    pub(super) fn check_actions_and_keys(&self) -> Result<()> {
        for pattern in &self.actions.items {
            let lists = [OBJECT_ACTIONS, BUCKET_ACTIONS, ACCOUNT_ACTIONS];
            if !is_absent(pattern) && lists.iter().all(|list| matching(pattern, list).is_empty()) {
                return Err(bad(format!("s3:{pattern} is no action of S3.")));
            }
        }

        for Condition { key, .. } in &self.conditions {
            let header = key.strip_prefix("s3:").filter(|name| name.starts_with("x-amz-"));
            if !header.is_none_or(inputs::is_known_header) {
                return Err(bad(format!("The condition key {key} is not supported.")));
            }
        }
        Ok(())
    }

    /// Refuses an action that the statement's resources or conditions can never fit.
    pub(super) fn check_denial(&self, bucket: &str) -> Result<()> {
        if self.actions.is_inverted {
            return Ok(());
        }

        let has_resource = |fits: &dyn Fn(&str) -> bool| {
            self.resources.is_inverted
                || self.resources.items.iter().any(|item| item.contains("${") || fits(item))
        };
        let has_objects = has_resource(&|resource| resource.contains(['/', '*']));
        let has_bucket = has_resource(&|resource| wildcard(resource, bucket));

        for pattern in self.actions.items.iter().filter(|pattern| !is_absent(pattern)) {
            let mut actions = Vec::new();
            if has_objects {
                actions.extend(matching(pattern, OBJECT_ACTIONS));
            }
            if has_bucket {
                actions.extend(matching(pattern, BUCKET_ACTIONS));
            }
            if actions.is_empty() {
                return Err(bad(format!(
                    "The denial of s3:{pattern} fits none of its resources. Actions on objects need {bucket}/..., \
                     and those on the bucket need {bucket}."
                )));
            }

            for condition in self.conditions.iter().filter(|condition| condition.needs_value()) {
                actions.retain(|action| has_key(action, &condition.key));
                if actions.is_empty() {
                    let key = &condition.key;
                    return Err(bad(format!(
                        "The denial of s3:{pattern} never applies: that action has no {key}."
                    )));
                }
            }
        }
        Ok(())
    }
}

impl Condition {
    /// Refuses a value that no request can match. A negated condition with one denies more, which shows.
    pub(super) fn check_values(&self) -> Result<()> {
        if self.is_null || self.is_negated {
            return Ok(());
        }

        let key = &self.key;
        let choices = CHOICES.iter().find(|(name, _)| *name == key.as_str()).map(|(_, choices)| *choices);
        for value in self.values.iter().filter(|value| !value.contains("${")) {
            let matches = |found: &str| (self.test)(found, value) == Some(true);
            if let Some(choices) = choices
                && !choices.split(' ').any(matches)
            {
                return Err(bad(format!(
                    "The denial never applies to {value:?}: {key} is one of: {choices}."
                )));
            }

            if key == "aws:sourceip" {
                let is_possible = match network(value) {
                    Some(network) => matches(&network.addr().to_string()),
                    // Only a pattern matches a text that differs from itself.
                    None => {
                        !value.contains('/')
                            && value.contains(['*', '?'])
                            && matches(&value.replace(['*', '?'], "1"))
                    }
                };

                if !is_possible {
                    return Err(bad(format!(
                        "The denial never applies to {value:?}: {key} is one address. IpAddress compares it with a network."
                    )));
                }
            }
        }
        Ok(())
    }

    /// It fails for each request that lacks its key.
    fn needs_value(&self) -> bool {
        let budget = Budget::default();
        let values = |_: &str| Vec::new();
        !self.holds(&PolicyRequest {
            user: None,
            member: None,
            actor: None,
            action: "",
            resource: "",
            values: &values,
            budget: &budget,
        })
    }
}

/// Whether requests for an action can have a condition key. Both are in lower case.
fn has_key(action: &str, key: &str) -> bool {
    let is_about_object = !matching(action, OBJECT_ACTIONS).is_empty();
    let Some(key) = key.strip_prefix("s3:") else { return true };
    match key.split('/').next().unwrap_or_default() {
        "prefix" | "delimiter" | "max-keys" => action.starts_with("listbucket"),
        "versionid" => ["objectversion", "retention", "legalhold"].iter().any(|word| action.contains(word)),
        "existingobjecttag" | "if-match" | "if-none-match" => is_about_object,
        "authtype" | "signatureage" | "signatureversion" => true,
        "x-amz-content-sha256" | "x-amz-expected-bucket-owner" => true,
        "x-amz-bypass-governance-retention" | "x-amz-copy-source" => is_about_object,
        header if header.contains("-customer-") => is_about_object,
        // The rest describes what a request stores.
        _ => action.starts_with("put"),
    }
}

/// Refuses a principal that is nobody. An account may be allowed something before it has a user.
pub(super) async fn check_principal(store: &Store, named: &str, must_match: bool) -> Result<()> {
    let account = Account::load(store, if named.contains(':') { account_in(named) } else { named }).await?;
    if account.is_some_and(|account| account.has_principal(named)) {
        return Ok(());
    }

    let find = async |id: &str| store.registry.get::<User>(&key::user(id)).await;
    let is_account = async |account: &str| {
        let is_project = find(account).await?.is_some_and(|user| user.is_project);
        let tenants_users = store.registry.list::<User>(&key::user(&format!("{account}$")), "", 1).await?;
        Ok::<_, s3_store::Error>(is_project || !tenants_users.is_empty())
    };

    let is_valid = match named.strip_prefix("arn:aws:iam::").and_then(|rest| rest.split_once(':')) {
        None if named == "*" => true,
        None if named.contains([':', '*']) => false,
        None => !must_match || find(named).await?.is_some() || is_account(named).await?,
        Some((account, "root")) => !account.is_empty() && (!must_match || is_account(account).await?),
        Some((tenant, rest)) => match rest.strip_prefix("user/").filter(|name| !name.contains('$')) {
            Some(name) if tenant.is_empty() => find(name).await?.is_some(),
            Some(name) if find(tenant).await?.is_some_and(|project| project.members.contains(name)) => true,
            Some(name) => find(&format!("{tenant}${name}")).await?.is_some(),
            None => false,
        },
    };
    if is_valid {
        return Ok(());
    }
    Err(bad(format!(
        "Invalid principal in policy: {named} is nobody. A user is arn:aws:iam::TENANT:user/NAME, and a tenant or \
         project is arn:aws:iam::ID:root. A project's member is arn:aws:iam::PROJECT_ID:user/USER_ID. \
         Projects and members are known after their first request."
    )))
}

pub(super) fn check_unique_keys(text: &str) -> Result<()> {
    serde_json::from_str::<UniqueKeys>(text).map(drop).map_err(|e| bad(format!("The policy has {e}.")))
}

/// Any JSON in which no object has a key twice. A parser keeps only the last of such keys.
struct UniqueKeys;

impl<'de> Deserialize<'de> for UniqueKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<UniqueKeys, D::Error> {
        deserializer.deserialize_any(UniqueKeys)
    }
}

impl<'de> Visitor<'de> for UniqueKeys {
    type Value = UniqueKeys;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<UniqueKeys, A::Error> {
        let mut keys = BTreeSet::new();
        while let Some((key, UniqueKeys)) = map.next_entry::<String, UniqueKeys>()? {
            if let Some(key) = keys.replace(key) {
                return Err(de::Error::custom(format!("{key:?} twice")));
            }
        }

        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<UniqueKeys, A::Error> {
        while list.next_element::<UniqueKeys>()?.is_some() {}
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<UniqueKeys, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<UniqueKeys, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<UniqueKeys, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<UniqueKeys, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<UniqueKeys, E> {
        Ok(self)
    }

    fn visit_unit<E>(self) -> Result<UniqueKeys, E> {
        Ok(self)
    }
}
