//! [`Imported`]: the note that a record has come from another cloud, which may still need its data.

use crate::index::{Entries, IndexKey};
use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// It lasts until the import is committed.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Imported {
    pub kind: String,
    pub id: String,
    /// Of the record as it came, without what changes by itself.
    pub digest: u64,
    /// A server, router or load balancer that is not handed over.
    pub is_waiting: bool,
    /// A server that shall run when it is handed over.
    pub runs: bool,
}

impl Imported {
    pub fn key_of(kind: &str, id: &str) -> String {
        format!("{kind}/{id}")
    }
}

impl Row for Imported {
    const PREFIX: &'static str = "compute/imported/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        Imported::key_of(&self.kind, &self.id)
    }

    fn index(&self, entries: &mut Entries<Imported>) {
        entries.add(ImportedBy::Kind(&self.kind));
    }
}

/// The indexes of [`Imported`].
#[derive(Hash)]
pub enum ImportedBy<'a> {
    Kind(&'a str),
}

impl IndexKey<Imported> for ImportedBy<'_> {}
