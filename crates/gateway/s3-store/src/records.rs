//! The records of the registry: users, and buckets with their settings. They are stored as JSON, so a field
//! keeps its name. Times are milliseconds since 1970.

use crate::iam::IssuerKeys;
use crate::notify::{Notification, WebhookRule};
use crate::version::Grant;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

macro_rules! records {
    ($($(#[$doc:meta])* pub struct $name:ident { $($(#[$about:meta])* $field:ident: $type:ty,)* })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default)]
        pub struct $name { $($(#[$about])* pub $field: $type,)* }
    )*};
}

/// The format with which a store begins.
pub const FORMAT: u32 = 1;
/// The format of a store that has used storage level 4: see [`crate::Store::require_level_4`].
pub const LEVEL_4_FORMAT: u32 = 2;
/// The storage class of objects that name none.
pub const STANDARD: &str = "STANDARD";
/// S3's outdated class, which some clients still name by default.
pub const REDUCED_REDUNDANCY: &str = "REDUCED_REDUNDANCY";
/// The ownership by which a bucket's owner owns all its objects, and ACLs have no effect.
pub const ENFORCED: &str = "BucketOwnerEnforced";
/// A new user may have so many buckets.
pub const BUCKETS_DEFAULT: i64 = 1000;
/// The names of the keys of temporary URLs. Each is also the purpose for which its key is sealed.
pub const TEMP_URL_KEYS: [&str; 2] = ["temp-url-key", "temp-url-key-2"];

records! {
    /// What all gateways of a cluster share.
    pub struct Config {
        /// [`FORMAT`] or [`LEVEL_4_FORMAT`].
        format: u32,
        /// The fingerprint of the master key.
        master_key: String,
        /// The keys that it has replaced, newest first, and sealed by it.
        former_keys: Vec<String>,
        /// The data pool of each storage class.
        classes: BTreeMap<String, i64>,
        /// The OIDC issuers that tenants may trust, by their URLs.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        issuers: BTreeMap<String, IssuerKeys>,
        limits: Limits,
        /// The gateways' own secrets, sealed.
        secrets: BTreeMap<String, String>,
        /// Where webhooks may be.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        webhook_rules: Vec<WebhookRule>,
    }
    /// Limits of a user or a bucket.
    pub struct Quota {
        /// They hold.
        is_enabled: bool,
        /// Of bytes.
        max_bytes: Option<u64>,
        /// Of objects.
        max_objects: Option<u64>,
    }
    /// What the operator has decided for all tenants.
    pub struct Limits {
        /// Of each user whose own is not enabled.
        user_quota: Quota,
        /// Of each bucket for which neither it nor its owner has one enabled.
        bucket_quota: Quota,
        /// A new retention ends within so many days.
        retention_days: Option<u32>,
        /// A deleted project's buckets are purged after so many days. Without it they stay.
        deleted_project_days: Option<u32>,
    }
    /// A project that the cloud no longer has.
    pub struct DeletedProject {
        /// From when the days until its purge count. `None` while the operator has enabled its user again.
        closed: Option<u64>,
        /// The operator had suspended it before, so it stays so if the project comes back.
        was_suspended: bool,
        /// The names of its buckets when it was closed.
        buckets: Vec<String>,
    }
    /// A user, or a project of the cloud.
    pub struct User {
        /// With its tenant: `tenant$name`.
        id: String,
        /// For people.
        display_name: String,
        /// Unique, unless empty.
        email: String,
        /// Nobody gets at its buckets, and its keys do not work.
        is_suspended: bool,
        /// It is a project.
        is_project: bool,
        /// 0 is no limit; below that it may make none.
        max_buckets: i64,
        /// Sealed secrets by access key.
        keys: BTreeMap<String, String>,
        /// Its number in IAM, from its first call there.
        #[serde(skip_serializing_if = "Option::is_none")]
        account: Option<String>,
        /// The ids of the cloud's users that have sent a request for this project.
        #[serde(skip_serializing_if = "BTreeSet::is_empty")]
        members: BTreeSet<String>,
        /// Rights in the admin API: 1 to read, 2 to write.
        caps: BTreeMap<String, u8>,
        /// Of all its buckets together.
        user_quota: Quota,
        /// Of each of its buckets that has none of its own.
        bucket_quota: Quota,
        /// Sealed, by their names in [`TEMP_URL_KEYS`].
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        temp_url_keys: BTreeMap<String, String>,
        /// Of its Swift account.
        metadata: BTreeMap<String, String>,
    }
    pub struct Bucket {
        /// Random, so that a later bucket of its name is another.
        id: u64,
        /// With its tenant: `tenant/name`.
        name: String,
        /// When it was made.
        created: u64,
        /// Its owner's id.
        owner: String,
        /// The region that its maker has named.
        location: String,
        /// Its ACL; `None` is private.
        grants: Option<Vec<Grant>>,
        /// `Some(false)` while it is suspended.
        versioning: Option<bool>,
        /// Its object lock, if that is enabled.
        lock: Option<ObjectLock>,
        /// As its owner has written it.
        policy: Option<String>,
        /// Its public access block.
        public_access: Option<PublicAccessBlock>,
        /// Such as `BucketOwnerEnforced`.
        ownership: Option<String>,
        /// New objects get SSE-S3 by default.
        is_encrypted: bool,
        /// `BucketKeyEnabled`. It concerns only SSE-KMS, and is kept for clients that read it back.
        #[serde(skip_serializing_if = "Option::is_none")]
        has_bucket_key: Option<bool>,
        /// New objects with SSE-C are refused.
        #[serde(skip_serializing_if = "Option::is_none")]
        blocks_customer_keys: Option<bool>,
        tags: Vec<(String, String)>,
        /// Its rules for browsers.
        cors: Vec<CorsRule>,
        /// Its rules of expiry.
        lifecycle: Vec<LifecycleRule>,
        /// The smallest object of a transition, unless it is S3's default. It is only read back.
        #[serde(skip_serializing_if = "Option::is_none")]
        transition_minimum: Option<String>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        notifications: Vec<Notification>,
        /// Its own limits.
        quota: Quota,
        #[serde(skip_serializing_if = "Option::is_none")]
        website: Option<Website>,
        #[serde(skip_serializing_if = "ContainerAccess::is_private")]
        container: ContainerAccess,
        /// Whom it was shared with before storage level 4. `None` until that changes at level 4.
        #[serde(skip_serializing_if = "Option::is_none")]
        former_sharing: Option<Sharing>,
        /// Of it as a Swift container.
        metadata: BTreeMap<String, String>,
        /// The attempt to delete it that may still succeed.
        deletion: Option<u64>,
    }
    /// The settings of a bucket that can name other users.
    pub struct Sharing {
        grantees: Vec<String>,
        policy: Option<String>,
    }
    /// A deleted bucket whose index is still there.
    pub struct Tombstone {
        id: u64,
        /// When it was deleted.
        deleted: u64,
        /// Its index is empty, and is being removed.
        is_drained: bool,
    }
    /// The default retention of new versions.
    pub struct ObjectLock {
        /// The mode is compliance, not governance.
        is_compliance: bool,
        /// Its length.
        days: Option<u32>,
        /// Or this.
        years: Option<u32>,
    }
    /// What keeps a bucket from being public.
    pub struct PublicAccessBlock {
        /// Public ACLs are refused.
        blocks_acls: bool,
        /// They have no effect.
        ignores_acls: bool,
        /// Public policies are refused.
        blocks_policy: bool,
        /// They allow nothing.
        restricts: bool,
    }
    /// Whom Swift lets into a container, beside its owner.
    pub struct ContainerAccess {
        /// As in `X-Container-Read`.
        read_acl: String,
        write_acl: String,
        /// Sealed, by their names in [`TEMP_URL_KEYS`].
        temp_url_keys: BTreeMap<String, String>,
    }
    /// How a bucket is served as a static website.
    pub struct Website {
        /// With this, the other fields are empty.
        redirect_all: Option<Redirect>,
        index_suffix: String,
        error_key: Option<String>,
        rules: Vec<RoutingRule>,
    }
    /// A redirect for the keys with a prefix.
    pub struct RoutingRule {
        prefix: Option<String>,
        /// It holds only after a read has failed with this status.
        error_status: Option<u16>,
        redirect: Redirect,
    }
    /// The parts of a URL that a redirect replaces.
    pub struct Redirect {
        protocol: Option<String>,
        host: Option<String>,
        /// In place of the rule's prefix.
        key_prefix: Option<String>,
        key: Option<String>,
        /// 301 by default.
        status: Option<u16>,
    }
    /// Requests that pages of other origins may make.
    pub struct CorsRule {
        id: Option<String>,
        /// Each may have one `*`.
        origins: Vec<String>,
        /// Their methods.
        methods: Vec<String>,
        /// Their headers; each may have one `*`.
        headers: Vec<String>,
        /// Headers that the page may read.
        exposed: Vec<String>,
        /// For so many seconds a browser may keep the answer.
        max_age: Option<u32>,
    }
    /// Which objects expire, and when.
    pub struct LifecycleRule {
        id: String,
        /// It holds.
        is_enabled: bool,
        /// It was written with `Filter`, not with the older `Prefix`.
        has_filter: bool,
        /// Of their names.
        prefix: Option<String>,
        /// They have all of these.
        tags: Vec<(String, String)>,
        /// They are larger.
        larger_than: Option<u64>,
        /// They are smaller.
        smaller_than: Option<u64>,
        /// Current versions expire after so many days.
        days: Option<u32>,
        /// Or at this time.
        date: Option<u64>,
        /// A delete marker goes when it is all that is left.
        removes_markers: Option<bool>,
        /// Other versions go so many days after their successors came.
        noncurrent_days: Option<u32>,
        /// But so many of them stay.
        noncurrent_kept: Option<u32>,
        /// Uploads are aborted after so many days.
        upload_days: Option<u32>,
    }
}

/// The tenant in a user's id; empty without one.
pub fn tenant_of(user: &str) -> &str {
    user.split_once('$').map_or("", |(tenant, _)| tenant)
}

/// The full name of a tenant's bucket.
pub fn bucket_name(tenant: &str, name: &str) -> String {
    if tenant.is_empty() { name.to_owned() } else { format!("{tenant}/{name}") }
}

impl ContainerAccess {
    fn is_private(&self) -> bool {
        *self == ContainerAccess::default()
    }
}

impl Sharing {
    pub fn names(&self, user: &str) -> bool {
        self.grantees.iter().any(|grantee| grantee == user)
            || self.policy.as_ref().is_some_and(|policy| policy.contains(user))
    }
}

impl Bucket {
    pub fn sharing(&self) -> Sharing {
        let grantees = self.grants.iter().flatten().map(|grant| grant.grantee.clone()).collect();
        Sharing { grantees, policy: self.policy.clone() }
    }

    /// Its tenant, and its name there.
    pub fn split_name(&self) -> (&str, &str) {
        self.name.split_once('/').unwrap_or(("", &self.name))
    }
}
