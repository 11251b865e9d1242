//! [`Call`]: a request whose sender is known, and the check of its rights.

use crate::acl;
use crate::checksum::{Algorithm, Digester};
use crate::clock;
use crate::crypto::Vault;
use crate::error::{Code, Error, Result};
use crate::iam::actor::{Actor, Verdict};
use crate::keystone::Membership;
use crate::payload::Payload;
use crate::policy::{Budget, Policy, PolicyRequest};
use crate::request::{Head, parse_query};
use crate::signature::Signature;
use crate::xml::Element;
use crate::{container_acl, names};
use bytes::Bytes;
use s3_store::records::{Bucket, ENFORCED, User, bucket_name, tenant_of};
use s3_store::{Attributes, DAY_MS, Object, Owner, Store, Version, VersionId};
use std::rc::Rc;

/// The largest is the deletion of a thousand long keys.
const DOCUMENT_BYTES_MAX: usize = 2 << 20;
/// Of anything.
pub const TAGS_MAX: usize = 50;
/// A request that has taken longer, by a slow body, must look at its bucket again before it changes anything.
const FRESH_MS: u64 = 1000;

/// Who has sent a request.
#[derive(Clone, Default)]
pub struct Identity {
    /// `None` is anonymous.
    pub user: Option<Rc<User>>,
    /// The id of the cloud's user, if `user` is a project.
    pub member: Option<String>,
    /// A project's reader.
    pub is_read_only: bool,
    /// The IAM user or session that acts for `user`. A check that looks only at `user` must refuse it.
    pub actor: Option<Rc<Actor>>,
    pub signature: Option<Signature>,
    /// Of a member that calls STS, or of a session that a member has asked for.
    pub membership: Option<Rc<Membership>>,
}

impl Identity {
    pub fn of(user: Rc<User>) -> Identity {
        Identity { user: Some(user), ..Identity::default() }
    }

    /// The user's number in IAM.
    pub fn account(&self) -> Option<&str> {
        self.user.as_ref()?.account.as_deref()
    }

    /// The narrowest principal by which a policy can name it.
    pub fn arn(&self) -> Option<String> {
        if let Some(actor) = &self.actor {
            return Some(actor.arn.clone());
        }

        let id = self.user.as_ref()?.id.as_str();
        let (group, name) = match &self.member {
            Some(member) => (id, member.as_str()),
            None => id.split_once('$').unwrap_or(("", id)),
        };
        Some(format!("arn:aws:iam::{group}:user/{name}"))
    }

    /// Only by its role in the cloud. The whole checks are [`Call::may`] and [`Call::check_in_account`].
    pub fn role_allows(&self, action: &str) -> bool {
        !self.is_read_only || action.starts_with("Get") || action.starts_with("List")
    }
}

/// Who may do something, beside those whom a policy allows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// The bucket's owner.
    Owner,
    /// Also whom the bucket's ACL gives this permission.
    Bucket(&'static str),
    /// The version's owner, and whom its ACL gives this permission.
    Object(&'static str),
    /// The owners of both.
    Owners,
}

/// A bucket with its policy.
#[derive(Default)]
pub struct Guarded {
    pub bucket: Rc<Bucket>,
    pub policy: Policy,
    /// The sender has a limited key, for whose project the plain name means another bucket.
    pub is_hidden: bool,
}

impl Guarded {
    pub fn new(bucket: Rc<Bucket>, is_hidden: bool) -> Result<Guarded> {
        let policy = bucket.policy.as_deref().map(Policy::parse).transpose()?.unwrap_or_default();
        Ok(Guarded { bucket, policy, is_hidden })
    }
}

/// What a right is asked for.
#[derive(Clone, Copy)]
pub struct Subject<'a> {
    pub of: &'a Guarded,
    /// Empty for the bucket itself.
    pub key: &'a str,
    pub version: Option<&'a Version>,
    /// The version that the request names for it: in the query, a document or a copy's source.
    pub id: Option<VersionId>,
    /// In place of the request's `prefix`.
    pub prefix: Option<&'a str>,
}

/// What only a request of Swift has.
#[derive(Default)]
pub struct SwiftScope {
    /// The user whose containers the path names. The sender may be another.
    pub account: String,
    /// It is signed with a container's key, and reaches no other container.
    pub is_confined: bool,
    /// Its token allows only certain requests, so it must neither learn nor set what allows more.
    pub has_access_rules: bool,
}

pub struct Call {
    pub store: Store,
    pub master: Rc<Vault>,
    pub head: Head,
    pub payload: Payload,
    pub who: Identity,
    pub is_swift: bool,
    pub swift: SwiftScope,
    /// As the request names it; empty for none.
    pub bucket_name: String,
    pub target: Guarded,
    pub key: String,
    /// The body, if the operation has one of XML.
    pub document: Element,
    /// The version that the operation is about, if it needs one.
    pub object: Option<Object>,
    /// See [`Call::existing_version`].
    pub existing: Option<Version>,
    /// What the beginning of an upload has decided, if a part or a completion is judged by that.
    pub upload: Option<Attributes>,
    pub budget: Budget,
    /// The access key of the session that it has begun.
    pub issued_key: Option<String>,
    /// When the request arrived.
    pub began: u64,
}

pub fn parse_tag(tag: &Element) -> Result<(String, String)> {
    Ok((tag.need("Key")?.text.clone(), tag.need("Value")?.text.clone()))
}

pub fn parse_version(text: Option<&str>) -> Result<Option<VersionId>> {
    let parse = |text| {
        VersionId::parse(text).ok_or_else(|| Error::invalid(format!("{text:?} is no id of a version.")))
    };
    text.map(parse).transpose()
}

/// The action of a request that names a version: `GetObjectAcl` becomes `GetObjectVersionAcl`.
pub fn versioned(action: &str, id: Option<VersionId>) -> String {
    let has_twin = id.is_some() && !action.ends_with("Retention") && !action.ends_with("LegalHold");
    if has_twin { action.replacen("Object", "ObjectVersion", 1) } else { action.to_owned() }
}

impl Call {
    pub fn bucket(&self) -> &Rc<Bucket> {
        &self.target.bucket
    }

    pub fn user_id(&self) -> Option<&str> {
        self.who.user.as_ref().map(|user| user.id.as_str())
    }

    pub fn requester(&self) -> Owner {
        self.who
            .user
            .as_ref()
            .map(|user| Owner { id: user.id.clone(), name: user.display_name.clone() })
            .unwrap_or_default()
    }

    pub async fn bucket_owner(&self) -> Result<Owner> {
        let id = self.bucket().owner.clone();
        Ok(Owner { name: self.store.user(&id).await?.display_name.clone(), id })
    }

    /// `tenant:name` is a bucket of that tenant, and a plain name one of the user's.
    pub fn full_name(&self, name: &str) -> String {
        let (tenant, name) =
            name.split_once(':').unwrap_or((tenant_of(self.user_id().unwrap_or_default()), name));
        bucket_name(tenant, name)
    }

    /// The container that hides S3's bucket of this name from the user's project: see `names`.
    pub async fn scoped_bucket(&self, name: &str) -> Result<Option<Rc<Bucket>>> {
        match &self.who.user {
            Some(user) if user.is_project => Ok(names::scoped(&self.store, &user.id, name).await?),
            _ => Ok(None),
        }
    }

    /// Whether Swift's ACLs of a container allow an action. They do not count in S3.
    pub fn container_acl_allows(&self, bucket: &Bucket, action: &str) -> bool {
        let member = self.user_id().zip(self.who.member.as_deref());
        self.is_swift && container_acl::allows(bucket, member, self.head.header("referer"), action)
    }

    /// `expected` is the header that may name its owner.
    pub async fn open_bucket(&self, name: &str, expected: &str) -> Result<Guarded> {
        let bucket = if self.is_swift {
            names::container(&self.store, &self.swift.account, name).await?
        } else if let Some(scoped) = self.scoped_bucket(name).await? {
            scoped
        } else {
            self.store.bucket(&self.full_name(name)).await?
        };

        // Clients of AWS name an owner by its account's number.
        let owner = self.store.user(&bucket.owner).await?;
        let is_owner = |named: &str| named == owner.id || owner.account.as_deref() == Some(named);
        if owner.is_suspended {
            return Err(Error::new(Code::UserSuspended, "The bucket's owner is suspended."));
        } else if self.head.header(expected).is_some_and(|named| !is_owner(named)) {
            return Err(Error::denied("The bucket has another owner than expected."));
        }

        self.guard(bucket).await
    }

    /// Loads what the check of the sender's rights needs to know of a bucket.
    pub async fn guard(&self, bucket: Rc<Bucket>) -> Result<Guarded> {
        let is_hidden = self.who.actor.is_some()
            && self.scoped_bucket(bucket.split_name().1).await?.is_some_and(|own| own.id != bucket.id);
        Guarded::new(bucket, is_hidden)
    }

    /// Whether the bucket's owner or rights may have changed since the request arrived.
    pub fn is_stale(&self) -> bool {
        self.store.now().abs_diff(self.began) > FRESH_MS
    }

    /// The version that a change would replace or remove, if the policy decides by its tags. Where there is
    /// none, it is a blank one. The change must be conditional on those tags.
    pub async fn existing_version(&self, key: &str, id: Option<VersionId>) -> Result<Option<Version>> {
        let is_judged_by_tags = self.target.policy.guards_changes_by_tags()
            || self.who.actor.as_ref().is_some_and(|actor| actor.reads_existing_tags());
        if key.is_empty() || !is_judged_by_tags {
            return Ok(None);
        }

        match self.store.get(self.bucket(), key, id).await {
            Ok(object) => Ok(Some(object.version)),
            Err(s3_store::Error::NoSuchKey | s3_store::Error::NoSuchVersion) => Ok(Some(Version::default())),
            Err(error) => Err(error.into()),
        }
    }

    pub fn version_id(&self) -> Result<Option<VersionId>> {
        parse_version(self.head.parameter("versionId"))
    }

    pub fn version(&self) -> &Version {
        &self.object.as_ref().expect("the operation's row loads it").version
    }

    /// The whole body, after its digests were checked. Rights must be checked after this, not before.
    pub async fn whole_body(&mut self, has_checksum: bool) -> Result<Bytes> {
        let body = self.payload.whole(DOCUMENT_BYTES_MAX).await?;
        let mut digester = Digester::new(Algorithm::sent(&self.head)?.filter(|_| has_checksum));
        digester.update(&body);
        digester.finish(Some(&self.head), &self.payload)?;

        if self.is_stale() && !self.bucket().name.is_empty() {
            self.target = Guarded::new(self.store.reload(self.bucket()).await?, self.target.is_hidden)?;
        }
        Ok(body)
    }

    pub fn subject(&self) -> Subject<'_> {
        let id = self.version_id().unwrap_or_default();
        Subject { of: &self.target, key: &self.key, version: self.existing.as_ref(), id, prefix: None }
    }

    /// The tags in the document or the header.
    pub fn request_tags(&self) -> Result<Vec<(String, String)>> {
        if self.document.name != "Tagging" {
            return parse_query(self.head.header("x-amz-tagging").unwrap_or_default());
        }
        // One more than fits is enough to refuse them.
        self.document.need("TagSet")?.all("Tag").take(TAGS_MAX + 1).map(parse_tag).collect()
    }

    /// The value of a header that would have given the upload its attributes.
    fn upload_header(&self, name: &str) -> Option<&str> {
        let upload = self.upload.as_ref()?;
        let has_customers_key = upload.encryption.as_ref().map(|encryption| encryption.is_customers);
        match name {
            "x-amz-server-side-encryption" if has_customers_key == Some(false) => Some("AES256"),
            "x-amz-server-side-encryption-customer-algorithm" if has_customers_key == Some(true) => {
                Some("AES256")
            }
            "x-amz-storage-class" => Some(upload.class.as_str()),
            "x-amz-acl" => acl::canned_name(&upload.grants, &upload.owner.id, &self.bucket().owner),
            _ => None,
        }
    }

    /// See [`Call::sender_value`] for `is_own`.
    pub fn condition_values(&self, subject: Subject<'_>, key: &str, is_own: bool) -> Vec<String> {
        let header =
            |name: &str| self.head.header(name).or_else(|| self.upload_header(name)).map(str::to_owned);
        let request_tags = || match &self.upload {
            Some(upload) => upload.tags.clone(),
            None => self.request_tags().unwrap_or_default(),
        };

        let lock =
            |element, name| self.document.trimmed_text(element).map(str::to_owned).or_else(|| header(name));
        let tag =
            |tags: &[(String, String)], name: &str| Some(tags.iter().find(|tag| tag.0 == name)?.1.clone());
        Vec::from_iter(match key.split_once('/').unwrap_or((key, "")) {
            _ if !key.starts_with("s3:") => self.sender_value(key, is_own),
            ("s3:authtype" | "s3:signatureage" | "s3:signatureversion", _) => self.sender_value(key, is_own),
            ("s3:prefix", _) => subject.prefix.or(self.head.parameter("prefix")).map(str::to_owned),
            ("s3:delimiter", _) => self.head.parameter("delimiter").map(str::to_owned),
            // Swift calls it `limit`.
            ("s3:max-keys", _) => {
                self.head.parameter(if self.is_swift { "limit" } else { "max-keys" }).map(str::to_owned)
            }
            ("s3:versionid", _) => subject.id.map(|id| id.to_string()),
            ("s3:object-lock-mode", _) => lock("Mode", "x-amz-object-lock-mode"),
            ("s3:object-lock-legal-hold", _) => lock("Status", "x-amz-object-lock-legal-hold"),
            ("s3:object-lock-retain-until-date", _) => {
                lock("RetainUntilDate", "x-amz-object-lock-retain-until-date")
            }
            ("s3:object-lock-remaining-retention-days", _) => {
                let until = lock("RetainUntilDate", "x-amz-object-lock-retain-until-date");
                let until = until.as_deref().and_then(clock::parse_iso);
                until.map(|until| until.saturating_sub(self.began).div_ceil(DAY_MS).to_string())
            }
            ("s3:existingobjecttag", name) => {
                subject.version.and_then(|version| tag(&version.attributes.tags, name))
            }
            ("s3:requestobjecttag", name) => tag(&request_tags(), name),
            ("s3:requestobjecttagkeys", _) => {
                return request_tags().into_iter().map(|tag| tag.0).collect();
            }
            _ => key.strip_prefix("s3:").and_then(header),
        })
    }

    /// Lets `judge` answer whether the request may do an action.
    fn consult<T>(
        &self,
        subject: Subject<'_>,
        action: &str,
        judge: impl FnOnce(&PolicyRequest<'_>) -> T,
    ) -> T {
        let separator = if subject.key.is_empty() { "" } else { "/" };
        let resource = [subject.of.bucket.split_name().1, subject.key].join(separator);
        let is_own = self.user_id() == Some(&subject.of.bucket.owner);
        let values = |key: &str| self.condition_values(subject, key, is_own);
        judge(&self.policy_request(action, &resource, &values))
    }

    fn evaluate_policy(&self, subject: Subject<'_>, action: &str) -> Option<bool> {
        let Guarded { bucket, policy, .. } = Some(subject.of).filter(|of| !of.policy.is_empty())?;
        let verdict = self.consult(subject, action, |request| policy.allows(request));
        let is_restricted =
            bucket.public_access.as_ref().is_some_and(|block| block.restricts) && policy.is_public();
        verdict.filter(|allows| !allows || !is_restricted)
    }

    /// Whether owning an object in another user's bucket gives the right to an action.
    ///
    /// It does while the bucket's ACL lets the user write. A policy gives no more than it names, so one that
    /// allows `PutObject` only lets the writer read its uploads.
    fn is_owners_right(&self, subject: Subject<'_>, action: &str, ignores_public: bool) -> bool {
        let Guarded { bucket, policy, .. } = subject.of;
        acl::allows(&bucket.grants, self.user_id(), "WRITE", ignores_public)
            || (action.starts_with("Get")
                && self.consult(subject, "PutObject", |request| policy.could_allow(request)))
    }

    pub fn may(&self, subject: Subject<'_>, action: &str, right: Right) -> bool {
        let bucket = &subject.of.bucket;
        let user = self.user_id();
        let owns_bucket = user == Some(&bucket.owner);
        if !self.who.role_allows(action) {
            return false;
        }

        match self.own_verdict(subject, action) {
            Verdict::Allowed => {}
            Verdict::Unmentioned if owns_bucket => {
                return self.consult(subject, action, |request| subject.of.policy.allows_by_name(request));
            }
            _ => return false,
        }

        // An owner can always mend a policy that denies it access.
        let is_mending = owns_bucket && self.who.actor.is_none() && action.ends_with("BucketPolicy");
        if let Some(verdict) = self.evaluate_policy(subject, action).filter(|_| !is_mending) {
            return verdict;
        }

        if self.container_acl_allows(bucket, action) {
            return true;
        }

        let ignores_public = bucket.public_access.as_ref().is_some_and(|block| block.ignores_acls);
        let attributes = subject.version.map(|version| &version.attributes);

        // What an anonymous client has written belongs to the bucket's owner.
        let owns_object = attributes
            .is_some_and(|a| if a.owner.id.is_empty() { owns_bucket } else { user == Some(&a.owner.id) });
        if owns_object && !owns_bucket && !self.is_owners_right(subject, action, ignores_public) {
            // The user has written the object's ACL itself, so only what that gives to everybody counts.
            let grants = attributes.map_or(&None, |attributes| &attributes.grants);
            let is_enforced = bucket.ownership.as_deref() == Some(ENFORCED);
            return matches!(right, Right::Object(permission)
                if !is_enforced && acl::allows(grants, Some(""), permission, ignores_public));
        }

        match right {
            _ if bucket.ownership.as_deref() == Some(ENFORCED) => owns_bucket,
            Right::Owner => owns_bucket,
            Right::Owners => owns_bucket || owns_object,
            Right::Bucket(permission) => {
                owns_bucket || acl::allows(&bucket.grants, user, permission, ignores_public)
            }
            Right::Object(permission) => {
                owns_object
                    || attributes.is_some_and(|a| acl::allows(&a.grants, user, permission, ignores_public))
            }
        }
    }

    pub fn check(&self, subject: Subject<'_>, action: &str, right: Right) -> Result<()> {
        if self.may(subject, action, right) { Ok(()) } else { Err(denied(action)) }
    }

    /// For an action that another right includes: only a policy's denial stops it.
    pub fn check_not_denied(&self, subject: Subject<'_>, action: &str) -> Result<()> {
        match (self.evaluate_policy(subject, action), self.own_verdict(subject, action)) {
            (Some(false), _) | (_, Verdict::Denied) => Err(denied(action)),
            _ => Ok(()),
        }
    }

    /// A version that the request may act on. Only who may list its name learns that it is absent.
    pub async fn open_object(
        &self,
        of: &Guarded,
        key: &str,
        id: Option<VersionId>,
        action: &str,
        right: Right,
    ) -> Result<Object> {
        let subject = Subject { of, key, version: None, id, prefix: None };
        let absent = match self.store.get(&of.bucket, key, id).await {
            Ok(object) if !object.version.is_marker => {
                self.check(
                    Subject { version: Some(&object.version), ..subject },
                    &versioned(action, id),
                    right,
                )?;
                return Ok(object);
            }
            Ok(Object { version, .. }) => {
                let error = match id {
                    Some(_) => Error::new(Code::MethodNotAllowed, "The version is a delete marker."),
                    None => s3_store::Error::NoSuchKey.into(),
                };
                error.with("x-amz-delete-marker", true).with("x-amz-version-id", version.version_id())
            }
            Err(e @ (s3_store::Error::NoSuchKey | s3_store::Error::NoSuchVersion)) => {
                Error::from(e).with("x-amz-delete-marker", false)
            }
            Err(e) => return Err(e.into()),
        };

        self.check(Subject { key: "", prefix: Some(key), ..subject }, "ListBucket", Right::Bucket("READ"))?;
        Err(absent)
    }

    pub fn bypasses_governance(&self, subject: Subject<'_>) -> bool {
        self.head
            .header("x-amz-bypass-governance-retention")
            .is_some_and(|value| value.eq_ignore_ascii_case("true"))
            && self.may(subject, "BypassGovernanceRetention", Right::Owner)
    }

    /// Refuses an ACL that the bucket's settings forbid.
    pub fn check_acl(bucket: &Bucket, acl: &acl::Acl) -> Result<()> {
        match acl::is_public(acl) && bucket.public_access.as_ref().is_some_and(|block| block.blocks_acls) {
            true => Err(Error::denied("The bucket blocks public ACLs.")),
            false => Ok(()),
        }
    }
}

fn denied(action: &str) -> Error {
    Error::denied(format!("Access denied to s3:{action}."))
}

pub fn acls_disabled() -> Error {
    Error::new(Code::AccessControlListNotSupported, "The bucket's owner has turned ACLs off.")
}
