//! [`Meta`]: the standard attributes of the network service's resources.

use http_core::time;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use types::Utime;

/// Fields that nearly every kind of thing has.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Meta {
    pub description: String,
    pub tags: Vec<String>,
    /// Seconds since 1970.
    pub created: u32,
    pub updated: u32,
    /// Grows with each change.
    pub revision: u64,
}

/// A time as this service writes it.
fn when(sec: u32) -> String {
    let text = time::plain(Utime { sec, nsec: 0 });
    format!("{}Z", text.split('.').next().unwrap_or_default())
}

impl Meta {
    pub fn new(now: Utime, description: &str) -> Meta {
        let tags = Vec::new();
        Meta { description: description.to_owned(), tags, created: now.sec, updated: now.sec, revision: 0 }
    }
    /// Something has changed.
    pub fn touch(&mut self, now: Utime) {
        (self.updated, self.revision) = (now.sec, self.revision + 1);
    }
    /// Adds its fields, and the owner under both of his names.
    pub fn show(&self, project: &str, mut thing: Value) -> Value {
        let own = json!({
            "description": self.description, "tags": self.tags, "created_at": when(self.created),
            "updated_at": when(self.updated), "revision_number": self.revision, "tenant_id": project,
            "project_id": project,
        });
        if let (Value::Object(thing), Value::Object(own)) = (&mut thing, own) {
            thing.extend(own);
        }
        thing
    }
}
