//! The settings of a bucket that is restored under another name.

use super::BucketSettings;
use s3_store::records::{Bucket, ENFORCED, bucket_name};
use serde_json::Value;

/// An ARN with another bucket. `None` if it has a pattern that may fit the old name, and not the new one.
fn renamed_arn(arn: &str, old: &str, new: &str) -> Option<String> {
    // `arn:aws:s3:REGION:TENANT:BUCKET/KEY`
    let Some((colon, _)) = arn.match_indices(':').nth(4) else { return (arn == "*").then(|| arn.to_owned()) };
    let (head, resource) = arn.split_at(colon + 1);
    let (bucket, key) = resource.split_at(resource.find('/').unwrap_or(resource.len()));

    match bucket.strip_prefix(old) {
        Some(rest @ ("" | "*")) => Some(format!("{head}{new}{rest}{key}")),
        _ if bucket == "*" => Some(arn.to_owned()),
        _ => None,
    }
}

/// A policy that says of the bucket `new` what this one says of `old`.
fn renamed_policy(policy: &str, old: &str, new: &str) -> Option<String> {
    fn one_or_many(value: &mut Value) -> &mut [Value] {
        match value {
            Value::Array(all) => all,
            one => std::slice::from_mut(one),
        }
    }

    let mut policy: Value = serde_json::from_str(policy).ok()?;
    for statement in one_or_many(policy.get_mut("Statement")?) {
        for field in ["Resource", "NotResource"] {
            for arn in statement.get_mut(field).map(one_or_many).unwrap_or_default() {
                *arn = renamed_arn(arn.as_str()?, old, new)?.into();
            }
        }
    }
    Some(policy.to_string())
}

impl BucketSettings {
    /// The settings for a bucket of this name in the owner's tenant, with a sentence for each that differs.
    pub fn for_copy(&self, name: &str) -> (Bucket, Vec<&'static str>) {
        let (tenant, old) = self.bucket.split_name();
        let mut bucket = Bucket { name: bucket_name(tenant, name), ..self.bucket.clone() };
        let mut notes = Vec::new();

        if let Some(policy) = self.bucket.policy.as_ref().filter(|_| name != old) {
            bucket.policy = renamed_policy(policy, old, name);

            // The policy may have denied what an ACL allows.
            if bucket.policy.is_none() {
                bucket.grants = None;
                bucket.ownership = Some(ENFORCED.to_owned());
                notes.push(
                    "its policy does not fit the new name, so it has none, and its ACLs are turned off",
                );
            }
        }

        // They may have been revoked since, and no URL that they have signed fits another name.
        if name != old && !bucket.container.temp_url_keys.is_empty() {
            bucket.container.temp_url_keys.clear();
            notes.push("it has no keys for temporary URLs");
        }

        // The original's consumers would act on what happens to the copy.
        if name != old && !bucket.notifications.is_empty() {
            bucket.notifications.clear();
            notes.push("it sends no notifications");
        }

        // The versions keep their times, and these rules may be what has deleted them.
        if bucket.lifecycle.iter().any(|rule| rule.is_enabled) {
            bucket.lifecycle.iter_mut().for_each(|rule| rule.is_enabled = false);
            notes.push(
                "its lifecycle rules are disabled, since they could expire the restored versions at once",
            );
        }
        (bucket, notes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn copy_with(resource: Value) -> Bucket {
        let principal = json!({"AWS": "arn:aws:iam:::user/user"});
        let policy = json!({"Statement": {"Effect": "Deny", "Principal": principal, "Resource": resource}});
        let bucket = Bucket { name: "t/user".into(), policy: Some(policy.to_string()), ..Bucket::default() };
        BucketSettings { bucket, ..BucketSettings::default() }.for_copy("new").0
    }

    #[test]
    fn a_policy_follows_its_bucket_and_its_principals_stay() {
        let copy =
            copy_with(json!(["arn:aws:s3::t:user", "arn:aws:s3:::user/a:user/*", "arn:aws:s3:::user*", "*"]));
        let statement = &serde_json::from_str::<Value>(&copy.policy.unwrap()).unwrap()["Statement"];

        assert_eq!(copy.name, "t/new");
        assert_eq!(statement["Principal"]["AWS"], "arn:aws:iam:::user/user");
        assert_eq!(
            statement["Resource"],
            json!(["arn:aws:s3::t:new", "arn:aws:s3:::new/a:user/*", "arn:aws:s3:::new*", "*"])
        );
    }

    #[test]
    fn keys_of_temporary_urls_come_back_only_under_the_former_name() {
        let mut bucket = Bucket { name: "old".into(), ..Bucket::default() };
        bucket.container.temp_url_keys.insert("temp-url-key".into(), "sealed".into());
        let saved = BucketSettings { bucket, ..BucketSettings::default() };

        let key_count = |name: &str| saved.for_copy(name).0.container.temp_url_keys.len();
        assert_eq!(["old", "new"].map(key_count), [1, 0]);
    }

    #[test]
    fn notifications_come_back_only_under_the_former_name() {
        let mut bucket = Bucket { name: "old".into(), ..Bucket::default() };
        bucket.notifications.push(s3_store::notify::Notification::default());
        let saved = BucketSettings { bucket, ..BucketSettings::default() };

        let count = |name: &str| saved.for_copy(name).0.notifications.len();
        assert_eq!(["old", "new"].map(count), [1, 0]);
    }

    #[test]
    fn a_denial_that_cannot_follow_closes_the_bucket() {
        let copy = copy_with(json!("arn:aws:s3:::us*/secret"));

        assert_eq!(copy.policy, None);
        assert_eq!(copy.ownership.as_deref(), Some(ENFORCED));
    }
}
