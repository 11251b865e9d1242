//! [`Event`]: a change of an object, and the types by which notifications select it.

use crate::version::{Attributes, Version};

/// All types that an event can have.
pub const EVENT_TYPES: [&str; 17] = [
    "s3:ObjectCreated:Put",
    "s3:ObjectCreated:Post",
    "s3:ObjectCreated:Copy",
    "s3:ObjectCreated:CompleteMultipartUpload",
    "s3:ObjectRemoved:Delete",
    "s3:ObjectRemoved:DeleteMarkerCreated",
    "s3:LifecycleExpiration:Delete",
    "s3:LifecycleExpiration:DeleteMarkerCreated",
    "s3:ObjectLifecycle:Expiration:Current",
    "s3:ObjectLifecycle:Expiration:NonCurrent",
    "s3:ObjectLifecycle:Expiration:DeleteMarker",
    "s3:ObjectTagging:Put",
    "s3:ObjectTagging:Delete",
    "s3:ObjectAcl:Put",
    "s3:ObjectRetention:Put",
    "s3:ObjectLegalHold:Put",
    "s3:ObjectMetadata:Put",
];

/// Whether a notification's pattern, which may end with `:*`, selects a type.
pub fn selects(pattern: &str, event_type: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(family) => family.ends_with(':') && event_type.starts_with(family),
        None => pattern == event_type,
    }
}

/// Why an object changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Cause {
    /// A command of the operator.
    #[default]
    Operator,
    Lifecycle,
    Form,
    Copy,
    /// Any other request of a client.
    Request,
}

/// Who changes objects. Only a client has more than a cause.
#[derive(Clone, Debug, Default)]
pub struct Origin {
    pub cause: Cause,
    pub user: String,
    pub address: Option<core::net::IpAddr>,
    pub request_id: u64,
}

/// What a commit does with a version.
#[derive(Clone, Copy)]
pub(crate) enum Action<'a> {
    Put,
    CompleteUpload,
    /// Of the name: the version is the new delete marker, or the one that is removed.
    Delete,
    DeleteVersion,
    /// With the former attributes.
    Update(&'a Attributes),
}

impl Action<'_> {
    /// The event's types. An expiry has two, since S3 and RADOS Gateway name it differently.
    pub(super) fn event_types(self, cause: Cause, version: &Version) -> Vec<&'static str> {
        match (self, cause, version.is_marker) {
            (Action::Put, Cause::Form, _) => vec!["s3:ObjectCreated:Post"],
            (Action::Put, Cause::Copy, _) => vec!["s3:ObjectCreated:Copy"],
            (Action::Put, ..) => vec!["s3:ObjectCreated:Put"],
            (Action::CompleteUpload, ..) => vec!["s3:ObjectCreated:CompleteMultipartUpload"],

            (Action::Delete, Cause::Lifecycle, true) => {
                vec!["s3:LifecycleExpiration:DeleteMarkerCreated", "s3:ObjectLifecycle:Expiration:Current"]
            }
            (Action::Delete, Cause::Lifecycle, false) => {
                vec!["s3:LifecycleExpiration:Delete", "s3:ObjectLifecycle:Expiration:Current"]
            }
            (Action::DeleteVersion, Cause::Lifecycle, true) => {
                vec!["s3:LifecycleExpiration:Delete", "s3:ObjectLifecycle:Expiration:DeleteMarker"]
            }
            (Action::DeleteVersion, Cause::Lifecycle, false) => {
                vec!["s3:LifecycleExpiration:Delete", "s3:ObjectLifecycle:Expiration:NonCurrent"]
            }

            (Action::Delete, _, true) => vec!["s3:ObjectRemoved:DeleteMarkerCreated"],
            (Action::Delete | Action::DeleteVersion, ..) => vec!["s3:ObjectRemoved:Delete"],
            (Action::Update(old), ..) => update_types(old, &version.attributes),
        }
    }
}

fn update_types(old: &Attributes, new: &Attributes) -> Vec<&'static str> {
    let tagging = if new.tags.is_empty() { "s3:ObjectTagging:Delete" } else { "s3:ObjectTagging:Put" };
    let candidates = [
        (tagging, old.tags != new.tags),
        ("s3:ObjectAcl:Put", old.grants != new.grants || old.owner != new.owner),
        ("s3:ObjectRetention:Put", old.retention != new.retention),
        ("s3:ObjectLegalHold:Put", old.legal_hold != new.legal_hold),
        ("s3:ObjectMetadata:Put", old.headers != new.headers),
    ];
    candidates.into_iter().filter_map(|(name, has_changed)| has_changed.then_some(name)).collect()
}

cls::s3_records! {
    /// A committed change. It needs no other record, since its bucket may be gone when it is delivered.
    pub struct Event {
        /// The stamp of its commit.
        id: u64,
        /// Nanoseconds since 1970.
        time: u64,
        user: String,
        address: String,
        request_id: u64,
        /// Without its tenant.
        bucket: String,
        bucket_id: u64,
        key: String,
        /// Empty in a bucket that has never had versions.
        version_id: String,
        size: u64,
        etag: String,
        metadata: Vec<(String, String)>,
        tags: Vec<(String, String)>,
    }
    /// A notification that has selected an event.
    pub struct Target {
        topic_name: String,
        topic_id: u64,
        notification: String,
        event_type: String,
    }
    /// An event in its object's shard.
    pub struct OutboxEntry {
        event: Event,
        /// Of the bucket and the topics.
        owner: String,
        targets: Vec<Target>,
    }
    /// An event in a topic's queue.
    pub struct Message {
        event: Event,
        /// Tells apart the messages of one event.
        number: u32,
        /// The id of the notification that has selected it.
        notification: String,
        event_type: String,
        failed_attempts: u32,
    }
}
