//! From entries to a [`User`] or a [`Group`], with the ids that Keystone gives them.

use crate::entry::{Entry, decoded};
use crate::server::{Error, NO_SUCH_OBJECT, Scope, Search, Server};
use crate::settings::{Enabled, Members, Nesting, Settings, Tree};
use crate::syntax;
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

const ID_BYTES_MAX: usize = 64;
const NAME_CHARS_MAX: usize = 255;
/// Longer addresses and descriptions are cut.
const TEXT_CHARS_MAX: usize = 1024;
/// The end of an account in Active Directory, in units of 100 ns since 1601.
const ACCOUNT_EXPIRES: &str = "accountexpires";
const SECONDS_FROM_1601_TO_1970: i64 = 11_644_473_600;
/// The end of a `shadowAccount`, in days since 1970.
const SHADOW_EXPIRE: &str = "shadowexpire";

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    pub id: String,
    pub name: String,
    pub enabled: bool,
    pub email: Option<String>,
    pub description: Option<String>,
    pub default_project: Option<String>,
    /// The ids of its groups, also of those that it is in through others.
    pub groups: BTreeSet<String>,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    pub id: String,
    pub name: String,
    pub description: String,
}

/// True if the cloud can have a user or group with this id, in its keys and in paths.
pub fn is_usable_id(id: &str) -> bool {
    let is_allowed = |c: char| c.is_alphanumeric() || "-_.@ ".contains(c);
    (1..=ID_BYTES_MAX).contains(&id.len()) && !id.starts_with('.') && id.chars().all(is_allowed)
}

impl Tree {
    /// The filter for its entries that also match `more`.
    pub(crate) fn filter_with(&self, more: &str) -> String {
        format!("(&(objectClass={}){}{more})", self.object_class, self.filter)
    }

    /// The value that identifies an entry. Of several, Keystone takes the one in the DN, or else the first.
    pub(crate) fn id_value(&self, entry: &Entry) -> Option<Vec<u8>> {
        let values = entry.values(&self.id);
        if values.len() > 1
            && let Some((attribute, value)) = syntax::components(&entry.dn)?.into_iter().flatten().next()
            && attribute == self.id
        {
            return Some(value.into_bytes());
        }

        values.first().cloned()
    }
}

impl Members {
    /// The value that stands for a user in this attribute.
    pub(crate) fn value_for(&self, user: &Entry, users: &Tree) -> String {
        match self.are_ids {
            true => users.id_value(user).and_then(|id| decoded(&id)).unwrap_or_default(),
            false => user.dn.clone(),
        }
    }

    /// The form in which two such values are compared.
    pub(crate) fn key(&self, value: &str) -> String {
        if self.are_ids { value.to_owned() } else { syntax::normalized(value) }
    }
}

fn optional_text(entry: &Entry, attribute: Option<&String>) -> Option<String> {
    Some(entry.text(attribute?)?.chars().take(TEXT_CHARS_MAX).collect())
}

/// In both attributes, 0 or less stands for never.
fn has_expired(entry: &Entry, now: i64) -> bool {
    let number = |attribute: &str| entry.text(attribute)?.parse::<i64>().ok().filter(|number| *number > 0);
    let of_windows = number(ACCOUNT_EXPIRES).map(|ticks| ticks / 10_000_000 - SECONDS_FROM_1601_TO_1970);
    let of_unix = number(SHADOW_EXPIRE).map(|days| days.saturating_mul(86_400));
    of_windows.into_iter().chain(of_unix).any(|end| end <= now)
}

impl Settings {
    /// The search for the users that match `filter`.
    pub(crate) fn user_search(&self, filter: &str) -> Search {
        let enabled = match &self.enabled {
            Enabled::Flag { attribute, .. } | Enabled::Mask { attribute, .. } => Some(attribute),
            Enabled::Always | Enabled::MemberOf { .. } => None,
        };
        let users = &self.users;
        let optional =
            [users.description.as_ref(), self.mail.as_ref(), self.default_project.as_ref(), enabled];
        let mut attributes = BTreeSet::from([&*users.id, &users.name, ACCOUNT_EXPIRES, SHADOW_EXPIRE]);
        attributes.extend(optional.into_iter().flatten().map(String::as_str));

        Search {
            base: users.base.clone(),
            scope: self.scope,
            filter: users.filter_with(filter),
            attributes: attributes.into_iter().map(str::to_owned).collect(),
        }
    }

    /// The search for the groups that match `filter`, without their members.
    pub(crate) fn group_search(&self, filter: &str) -> Search {
        let groups = &self.groups;
        let attributes =
            BTreeSet::from_iter([&groups.id, &groups.name].into_iter().chain(&groups.description));

        Search {
            base: groups.base.clone(),
            scope: self.scope,
            filter: groups.filter_with(filter),
            attributes: attributes.into_iter().cloned().collect(),
        }
    }

    /// The search for one attribute of the groups that match `filter`, among all that nesting passes through.
    pub(crate) fn link_search(&self, filter: &str, attribute: String) -> Search {
        let (base, scope) = match self.nesting {
            Nesting::ActiveDirectory => (syntax::naming_context(&self.groups.base), Scope::Subtree),
            Nesting::None | Nesting::Tree => (self.groups.base.clone(), self.scope),
        };

        let filter = format!("(&(objectClass={}){filter})", self.groups.object_class);
        Search { base, scope, filter, attributes: vec![attribute] }
    }

    /// Runs a search in the groups' tree. A tree that nobody has named, and that is absent, has no groups.
    pub(crate) async fn find_groups(
        &self,
        server: &mut impl Server,
        search: &Search,
    ) -> Result<Vec<Entry>, Error> {
        match server.search(search).await {
            Err(Error::Search { status, .. })
                if status.code == NO_SUCH_OBJECT && self.are_groups_optional =>
            {
                Ok(Vec::new())
            }
            result => result,
        }
    }

    /// An entry's public id and name, or why it has none. `entity_type` is `user` or `group`.
    fn id_and_name(&self, tree: &Tree, entity_type: &str, entry: &Entry) -> Result<(String, String), String> {
        let lacks = |attribute: &str| format!("{} has no usable {attribute}", entry.dn);
        let local_id = tree.id_value(entry).and_then(|id| decoded(&id)).filter(|id| !id.is_empty());
        let local_id = local_id.ok_or_else(|| lacks(&tree.id))?;
        let is_name = |name: &String| !name.trim().is_empty() && name.chars().count() <= NAME_CHARS_MAX;
        let name = entry.text(&tree.name).filter(is_name).ok_or_else(|| lacks(&tree.name))?;

        let id = match self.has_hashed_ids {
            true => HEXLOWER.encode(&Sha256::digest([self.domain.as_str(), entity_type, &local_id].concat())),
            false if is_usable_id(&local_id) => local_id,
            false => return Err(lacks(&tree.id)),
        };
        Ok((id, name))
    }

    /// A value that makes no sense disables. Keystone would enable its user if the flag is inverted.
    fn is_enabled_by_attribute(&self, entry: &Entry) -> bool {
        match &self.enabled {
            Enabled::Always | Enabled::MemberOf { .. } => true,
            Enabled::Mask { attribute, default, mask } => {
                let bits = entry.text(attribute).map_or(*default, |text| text.parse().ok());
                bits.is_some_and(|bits| bits & mask != *mask)
            }
            Enabled::Flag { attribute, default, is_inverted } => {
                let flag = entry.text(attribute).map_or(Some(*default), |text| match text.parse::<i64>() {
                    // Keystone takes numbers only from an attribute of this name.
                    Ok(number) if attribute == "enabled" => Some(number != 0),
                    _ => text.to_lowercase().parse().ok(),
                });
                flag.is_some_and(|flag| flag != *is_inverted)
            }
        }
    }

    /// Without its groups, and before [`Enabled::MemberOf`] is looked at.
    pub(crate) fn user(&self, entry: &Entry, now: i64) -> Result<User, String> {
        let (id, name) = self.id_and_name(&self.users, "user", entry)?;
        let is_over = !matches!(self.enabled, Enabled::Always) && has_expired(entry, now);
        Ok(User {
            id,
            name,
            enabled: !is_over && self.is_enabled_by_attribute(entry),
            email: optional_text(entry, self.mail.as_ref()),
            description: optional_text(entry, self.users.description.as_ref()),
            default_project: optional_text(entry, self.default_project.as_ref()),
            groups: BTreeSet::new(),
        })
    }

    pub(crate) fn group(&self, entry: &Entry) -> Result<Group, String> {
        let (id, name) = self.id_and_name(&self.groups, "group", entry)?;
        let description = optional_text(entry, self.groups.description.as_ref()).unwrap_or_default();
        Ok(Group { id, name, description })
    }
}
