//! The records of the key manager: users' secrets, and containers of them.

use crate::Timestamp;
use crate::index::{Entries, IndexKey};
use crate::owned::{Target, owned};
use crate::table::{Row, Table};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use levels::CloudLevel;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

crate::table::tables! {
    /// The tables of the key manager.
    Tables {
        secrets: Entity<Secret>,
        containers: Entity<Container>,
        quotas: Quota,
    }
}

owned! {
    /// A secret or a container.
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Entity<T> {
        pub id: String,
        pub project: String,
        /// A user's id.
        pub creator: String,
        pub name: Option<String>,
        pub created: Timestamp,
        pub updated: Timestamp,
        /// Only a secret has one.
        pub expiration: Option<Timestamp>,
        pub acl: Option<Acl>,
        pub consumers: Vec<Consumer>,
        pub details: T,
    }

    fn target(&self) -> Target {
        Target {
            user: Some(self.creator.clone()),
            readers: self.acl.iter().flat_map(|acl| acl.users.clone()).collect(),
            is_private: self.acl.as_ref().is_some_and(|acl| !acl.has_project_access),
            ..Target::project(&self.project)
        }
    }
}

/// What only one kind of [`Entity`] has.
pub trait Details: Serialize + DeserializeOwned + Clone + 'static {
    /// As [`Row::PREFIX`].
    const PREFIX: &'static str;
    /// Its name in messages.
    const TITLE: &'static str;
    /// Its name in paths and quotas.
    const PLURAL: &'static str;

    fn table(all: &Tables) -> &Table<Entity<Self>>;
    fn table_mut(all: &mut Tables) -> &mut Table<Entity<Self>>;
}

macro_rules! details {
    ($($type:ident: $table:ident,)*) => {$(
        impl Details for $type {
            const PREFIX: &'static str = concat!("key_manager/", stringify!($table), "/");
            const TITLE: &'static str = stringify!($type);
            const PLURAL: &'static str = stringify!($table);

            fn table(all: &Tables) -> &Table<Entity<Self>> {
                &all.$table
            }
            fn table_mut(all: &mut Tables) -> &mut Table<Entity<Self>> {
                &mut all.$table
            }
        }
    )*};
}

details! { Secret: secrets, Container: containers, }

impl<T: Details> Row for Entity<T> {
    const PREFIX: &'static str = T::PREFIX;
    const SINCE: CloudLevel = CloudLevel::V4;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Self>) {
        let created = self.created.as_micros();
        entries.add(By::Project(&self.project)).rank(created).sum([self.consumers.len() as u64, 0, 0]);
        for user in self.acl.iter().flat_map(|acl| &acl.users) {
            entries.add(By::Reader(user)).rank(created);
        }
        if let Some(expiration) = self.expiration {
            entries.add(By::Expiration).rank(expiration.as_micros());
        }
    }
}

/// The indexes of each [`Entity`].
#[derive(Hash, Clone, Copy)]
pub enum By<'a> {
    /// The oldest first. Its first sum counts the consumers.
    Project(&'a str),
    /// A user in its ACL.
    Reader(&'a str),
    /// Those that expire, the earliest first.
    Expiration,
}

impl<T> IndexKey<Entity<T>> for By<'_> {}

/// Who may read an entity.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Acl {
    /// They may be of any project.
    pub users: Vec<String>,
    /// False: of its project, only its creator and the administrators.
    pub has_project_access: bool,
    pub created: Timestamp,
    pub updated: Timestamp,
}

/// A note that something uses an entity. It prevents nothing.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Consumer {
    /// That of the caller who has added it.
    pub project: String,
    pub created: Timestamp,
    pub user: ConsumerName,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct ConsumerName {
    pub service: String,
    /// Empty for the consumer of a container.
    pub resource_type: String,
    /// An id; for the consumer of a container a URL.
    pub resource: String,
}

#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Secret {
    pub kind: String,
    pub algorithm: Option<String>,
    pub mode: Option<String>,
    pub bit_length: Option<i64>,
    pub metadata: BTreeMap<String, String>,
    /// It is set once, and never changes.
    pub payload: Option<Payload>,
}

/// A secret's bytes. They are never printed.
#[derive(Serialize, Deserialize, Clone)]
pub struct Payload {
    pub content_type: String,
    base64: String,
}

impl Payload {
    pub fn new(content_type: &str, bytes: &[u8]) -> Payload {
        Payload { content_type: content_type.to_owned(), base64: STANDARD.encode(bytes) }
    }

    pub fn bytes(&self) -> Vec<u8> {
        STANDARD.decode(&self.base64).expect("a sealed record is as it was written")
    }
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Payload")
    }
}

#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Container {
    pub kind: String,
    pub secrets: Vec<Contained>,
}

/// A secret in a container. It stays listed when the secret is deleted.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Contained {
    pub name: Option<String>,
    pub secret: String,
}

/// The limits that an administrator has set for a project.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Quota {
    pub project: String,
    /// -1 is no limit.
    pub limits: BTreeMap<String, i64>,
}

impl Row for Quota {
    const PREFIX: &'static str = "key_manager/quotas/";
    const SINCE: CloudLevel = CloudLevel::V4;

    fn key(&self) -> String {
        self.project.clone()
    }
}
