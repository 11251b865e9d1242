//! The records of an index: versions, uploads and their parts. Times are milliseconds since 1970.

use crate::error::Result;
use bytes::Bytes;
use cls::s3::{Row, decode};
use serde::{Deserialize, Serialize};
use std::fmt;
use types::PoolId;

cls::s3_records! {
    /// A user as answers name it.
    pub struct Owner {
        /// With its tenant: `tenant$name`. Empty for an anonymous client.
        id: String,
        /// Its display name at the time.
        name: String,
    }
    /// A version's object lock.
    pub struct Retention {
        /// Nobody can shorten it. Otherwise the mode is governance.
        is_compliance: bool,
        /// Its end.
        until: u64,
    }
    /// How data is encrypted.
    pub struct Encryption {
        /// The client keeps the key that seals the data key. Otherwise that is the master key.
        is_customers: bool,
        /// The data key.
        sealed_key: Bytes,
    }
    /// A checksum of the client's choice.
    pub struct Checksum {
        /// Such as `CRC32`.
        algorithm: String,
        /// It is of the parts' checksums, not of the bytes.
        is_composite: bool,
        /// Empty in an upload.
        digest: Bytes,
    }
    /// What a writer says about an object.
    pub struct Attributes {
        owner: Owner,
        /// Its ACL; `None` is private.
        grants: Option<Vec<Grant>>,
        /// Headers that reads repeat, with names in lower case.
        headers: Vec<(String, String)>,
        tags: Vec<(String, String)>,
        class: String,
        retention: Option<Retention>,
        /// Its legal hold, if that was ever set.
        legal_hold: Option<bool>,
        encryption: Option<Encryption>,
        checksum: Option<Checksum>,
    }
    /// A version of an object, or a delete marker.
    pub struct Version {
        /// Greater than those of the name's older versions. The store sets it.
        sequence: u64,
        /// Random; of a multipart object, its upload's.
        id: u64,
        /// Its id is `null`. The store sets it.
        is_null: bool,
        /// It is a delete marker.
        is_marker: bool,
        /// When it was written. The store sets it.
        modified: u64,
        /// Its length as clients see it.
        size: u64,
        /// Without quotes.
        etag: String,
        /// The number of its parts; 0 unless it was uploaded in parts.
        parts: u32,
        /// The rest.
        attributes: Attributes,
    }
    /// A multipart upload.
    pub struct Upload {
        /// When it began.
        initiated: u64,
        /// Random.
        id: u64,
        /// Who began it.
        initiator: Owner,
        /// Of the object that it will be.
        attributes: Attributes,
    }
    /// Bytes that never change, in chunks of a data pool.
    pub struct Blob {
        pool: i64,
        /// Random.
        id: (u64, u64),
        /// Its bytes. In a lease, as many as it may get.
        length: u64,
        /// Those of a chunk.
        chunk: u64,
    }
    /// A part of an object or an upload. An object of one PUT has one.
    pub struct Part {
        number: u32,
        /// When it was written.
        modified: u64,
        /// Its length as clients see it.
        size: u64,
        /// The digest of its entity tag.
        md5: [u8; 16],
        checksum: Option<Checksum>,
        /// From which its key is derived, if it is encrypted.
        salt: Bytes,
        blob: Blob,
        /// The name under which it holds the blob.
        holder: u64,
    }
}

/// A line of an ACL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// A user's id, or a group's URI.
    pub grantee: String,
    /// The user's display name; `None` for a group.
    pub name: Option<String>,
    /// Such as `READ`.
    pub permission: String,
}

impl denc::Encode for Grant {
    fn encode(&self, e: &mut denc::Encoder) {
        e.put(&(&self.grantee, (&self.name, &self.permission)));
    }
}

impl denc::Decode for Grant {
    fn decode(d: &mut denc::Decoder<'_>) -> Result<Grant, denc::DencError> {
        Ok(Grant { grantee: d.get()?, name: d.get()?, permission: d.get()? })
    }
}

impl Blob {
    pub fn chunks(&self) -> u64 {
        self.length.div_ceil(self.chunk.max(1))
    }

    /// The RADOS object of a chunk.
    pub fn object(&self, chunk: u64) -> rados_core::Object {
        rados_core::Object::new(
            PoolId(self.pool),
            format!("blob.{:016x}{:016x}.{chunk}", self.id.0, self.id.1),
        )
    }
}

/// How a client names a version or an upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum VersionId {
    /// The version that was written while versioning was not enabled.
    Null,
    /// Its position among those of its name, and its random number.
    Id(u64, u64),
}

impl VersionId {
    /// Reads what `Display` writes.
    pub fn parse(text: &str) -> Option<VersionId> {
        let is_hex = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        match u128::from_str_radix(text, 16) {
            Ok(number) if is_hex => Some(VersionId::Id((number >> 64) as u64, number as u64)),
            _ => (text == "null").then_some(VersionId::Null),
        }
    }
}

impl fmt::Display for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            VersionId::Null => f.write_str("null"),
            VersionId::Id(sequence, id) => write!(f, "{sequence:016x}{id:016x}"),
        }
    }
}

impl Version {
    /// Its name for clients.
    pub fn version_id(&self) -> VersionId {
        if self.is_null { VersionId::Null } else { self.position() }
    }

    /// A name that keeps its position in a listing, also for a null version that is gone.
    pub fn position(&self) -> VersionId {
        VersionId::Id(self.sequence, self.id)
    }

    /// Whether its lock forbids to remove it.
    pub fn is_locked(&self, now: u64, bypasses_governance: bool) -> bool {
        let holds = |lock: &Retention| lock.until > now && (lock.is_compliance || !bypasses_governance);
        self.attributes.legal_hold == Some(true) || self.attributes.retention.as_ref().is_some_and(holds)
    }

    /// Whether its lock allows these attributes in place of its own.
    ///
    /// As in S3, a locked version's ACL, tags and legal hold may change, and its retention may grow.
    pub(crate) fn lock_allows(&self, new: &Attributes, now: u64, bypasses_governance: bool) -> bool {
        let old = &self.attributes;
        if let Some(lock) = old.retention.as_ref().filter(|lock| lock.until > now) {
            let extends =
                |new: &Retention| new.is_compliance == lock.is_compliance && new.until >= lock.until;
            let is_bypassed = bypasses_governance && !lock.is_compliance;
            if !is_bypassed && !new.retention.as_ref().is_some_and(extends) {
                return false;
            }
        }

        // Metadata can be as vital as the bytes: client-side encryption keeps its wrapped key there.
        let allowed = Attributes {
            owner: new.owner.clone(),
            grants: new.grants.clone(),
            tags: new.tags.clone(),
            retention: new.retention.clone(),
            legal_hold: new.legal_hold,
            ..old.clone()
        };
        *new == allowed || !self.is_locked(now, bypasses_governance)
    }
}

impl Upload {
    /// Its name for clients.
    pub fn upload_id(&self) -> VersionId {
        VersionId::Id(self.initiated, self.id)
    }
}

/// Where an object's bytes are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// In its index entry.
    Inline(Bytes),
    /// In blobs.
    Parts(Vec<Part>),
}

/// A version with its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    pub version: Version,
    /// Its bytes, or where they are stored.
    pub content: Content,
}

impl Object {
    pub(crate) fn of(row: &Row) -> Result<Object> {
        let content = match row.holds_data {
            true => Content::Parts(decode(&row.payload)?),
            false => Content::Inline(row.payload.clone()),
        };
        Ok(Object { version: decode(&row.value)?, content })
    }
}
