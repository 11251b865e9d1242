//! What a request's sender brings to the check of its rights: its condition keys, and its own policies.

use super::actor::Verdict;
use crate::acl;
use crate::call::{Call, Right, Subject};
use crate::clock;
use crate::error::{Error, Result};
use crate::policy::PolicyRequest;
use s3_store::VersionId;

impl Call {
    /// The value of a condition key about the sender. `is_own` says that the policy is of its account.
    ///
    /// Anybody can make an IAM user of any name. So other accounts' policies see the account's name instead.
    pub fn sender_value(&self, key: &str, is_own: bool) -> Option<String> {
        let actor = self.who.actor.as_deref();
        let signature = self.who.signature.as_ref();
        let now = self.store.now();

        match (key, actor.filter(|_| is_own)) {
            ("aws:userid", Some(actor)) => Some(actor.id.clone()),
            ("aws:userid", None) => self.user_id().map(str::to_owned),
            ("aws:username", Some(actor)) => actor.name.clone(),
            ("aws:username", None) => self.user_id()?.rsplit('$').next().map(str::to_owned),
            ("aws:principalarn", _) => {
                actor.and_then(|actor| actor.role_arn.clone()).or_else(|| self.who.arn())
            }
            ("aws:principalaccount", _) => self.who.account().map(str::to_owned),
            ("aws:tokenissuetime", _) => Some(clock::iso(actor?.session.as_ref()?.issued)),
            ("aws:sourceip", _) => Some(self.head.client.to_string()),
            ("aws:securetransport", _) => Some(self.head.is_tls.to_string()),
            ("aws:referer", _) => self.head.header("referer").map(str::to_owned),
            ("aws:useragent", _) => self.head.header("user-agent").map(str::to_owned),
            ("aws:currenttime", _) => Some(clock::iso(now)),
            ("aws:epochtime", _) => Some((now / 1000).to_string()),
            ("s3:authtype", _) => Some(signature?.place.to_owned()),
            ("s3:signatureversion", _) => Some(signature?.version.to_owned()),
            ("s3:signatureage", _) => {
                // A signature that hides its age counts as old.
                let signed = clock::parse_iso(&signature?.time).unwrap_or(0);
                Some(self.began.saturating_sub(signed).to_string())
            }
            (_, actor) => actor?.session.as_ref()?.web_identity.as_ref()?.value(key),
        }
    }

    pub fn policy_request<'a>(
        &'a self,
        action: &'a str,
        resource: &'a str,
        values: &'a dyn Fn(&str) -> Vec<String>,
    ) -> PolicyRequest<'a> {
        PolicyRequest {
            user: self.who.user.as_deref(),
            member: self.who.member.as_deref(),
            actor: self.who.actor.as_ref().and_then(|actor| actor.own_arns()),
            action,
            resource,
            values,
            budget: &self.budget,
        }
    }

    /// What the sender's own policies say about an action of S3 on a bucket or an object.
    pub fn own_verdict(&self, subject: Subject<'_>, action: &str) -> Verdict {
        let Some(actor) = &self.who.actor else { return Verdict::Allowed };

        // A key for `photos` is none for another tenant's `photos`.
        let bucket = &subject.of.bucket;
        let (tenant, name) = bucket.split_name();
        let is_in_namespace = self.user_id() == Some(&bucket.owner) || self.full_name(name) == bucket.name;
        let mut arn = if is_in_namespace && !subject.of.is_hidden {
            format!("arn:aws:s3:::{name}")
        } else {
            format!("arn:aws:s3:::{tenant}:{name}")
        };
        if !subject.key.is_empty() {
            arn.extend(["/", subject.key]);
        }

        let values = |key: &str| self.condition_values(subject, key, true);
        actor.judge(&self.policy_request(&format!("s3:{action}"), &arn, &values))
    }

    /// What they say about an action on which no bucket is consulted.
    pub fn verdict_in_account(&self, service: &str, action: &str, arn: &str) -> Verdict {
        let Some(actor) = &self.who.actor else { return Verdict::Allowed };
        let values = |key: &str| self.condition_values(self.subject(), key, true);
        actor.judge(&self.policy_request(&format!("{service}:{action}"), arn, &values))
    }

    /// Checks the right to an action that an account may do by being one.
    pub fn check_in_account(&self, service: &str, action: &str, arn: &str) -> Result<()> {
        let is_allowed = self.who.user.is_some()
            && self.who.role_allows(action)
            && self.verdict_in_account(service, action, arn) == Verdict::Allowed;
        if is_allowed { Ok(()) } else { Err(Error::denied(format!("Access denied to {service}:{action}."))) }
    }

    /// The same for S3. The settings that come with a new bucket need the rights to set them later.
    pub fn check_account_action(&self, action: &str) -> Result<()> {
        let bucket = if self.bucket_name.is_empty() { "*" } else { &self.bucket_name };
        let check = |action| self.check_in_account("s3", action, &format!("arn:aws:s3:::{bucket}"));
        check(action)?;
        if action != "CreateBucket" {
            return Ok(());
        }

        let is_set =
            |name, default| self.head.header(name).is_some_and(|value| !value.eq_ignore_ascii_case(default));
        if acl::has_grant_headers(&self.head) || is_set("x-amz-acl", "private") {
            check("PutBucketAcl")?;
        }
        if is_set("x-amz-bucket-object-lock-enabled", "false") {
            check("PutBucketObjectLockConfiguration")?;
        }
        Ok(())
    }

    /// Checks the right to list or abort an upload. As in S3, who has begun it only needs to be a writer.
    pub async fn check_upload_right(&self, action: &str, right: Right) -> Result<()> {
        let subject = self.subject();
        let Err(denial) = self.check(subject, action, right) else { return Ok(()) };
        self.check_not_denied(subject, action)?;

        // An upload knows only its account, so a limited key must have the action itself.
        let is_writer = self.who.role_allows(action)
            && self.own_verdict(subject, action) == Verdict::Allowed
            && self.may(subject, "PutObject", right);
        let id = self.head.parameter("uploadId").and_then(VersionId::parse);
        let Some(id) = id.filter(|_| is_writer) else { return Err(denial) };

        let (upload, ..) = self.store.upload(self.bucket(), &self.key, id, 0, 0).await?;
        if self.user_id() == Some(&upload.initiator.id) { Ok(()) } else { Err(denial) }
    }
}
