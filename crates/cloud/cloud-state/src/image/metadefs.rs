//! The records of metadata definitions: a catalog of properties that dashboards offer in their forms.

use crate::index::{Entries, IndexKey};
use crate::list::{Key, Listed};
use crate::table::Row;
use crate::timestamp::Timestamp;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// A namespace with all definitions in it. Each map is by name.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Namespace {
    pub name: String,
    pub display_name: Option<String>,
    pub description: Option<String>,
    pub is_public: bool,
    pub protected: bool,
    pub owner: String,
    pub associations: BTreeMap<String, Association>,
    /// JSON schemas.
    pub properties: BTreeMap<String, Value>,
    pub objects: BTreeMap<String, PropertyGroup>,
    pub tags: BTreeMap<String, Times>,
    pub times: Times,
}

/// When a definition was created and last changed.
#[derive(Serialize, Deserialize, Clone, Copy, Debug)]
pub struct Times {
    pub created: Timestamp,
    pub updated: Timestamp,
}

/// A namespace applies to a type of resources.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Association {
    pub prefix: Option<String>,
    pub properties_target: Option<String>,
    pub created: Timestamp,
}

/// Properties that belong together. The API calls this an object.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct PropertyGroup {
    pub description: Option<String>,
    pub required: Vec<String>,
    pub properties: BTreeMap<String, Value>,
    pub times: Times,
}

impl Row for Namespace {
    const PREFIX: &'static str = "image/namespace/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.name.clone()
    }

    fn index(&self, entries: &mut Entries<Namespace>) {
        entries.add(AllNamespaces).rank(self.times.created.as_micros());
    }
}

/// The index of all namespaces, ranked by creation.
#[derive(Hash)]
pub struct AllNamespaces;
impl IndexKey<Namespace> for AllNamespaces {}

impl Listed for Namespace {
    const SORT_KEYS: &'static [&'static str] = &["namespace", "display_name", "created_at", "updated_at"];

    fn id(&self) -> &str {
        &self.name
    }

    fn sort_key(&self, name: &str) -> Key {
        match name {
            "display_name" => (&self.display_name).into(),
            "created_at" => self.times.created.as_micros().into(),
            "updated_at" => self.times.updated.as_micros().into(),
            _ => self.name.as_str().into(),
        }
    }
}
