//! Policies of buckets, identities and roles, in IAM's language. What a policy could say without an
//! effect is refused.

mod check;
mod iam;
mod variables;

use crate::clock;
use crate::error::{Code, Error, Result};
use crate::notify::topic::REGION;
use core::net::IpAddr;
use ipnet::IpNet;
use s3_store::records::{User, tenant_of};
use serde_json::Value;
use std::cell::Cell;

pub use variables::CLAIMS;

pub const POLICY_BYTES_MAX: usize = 20 << 10;
/// Matching takes at most this many steps for each byte of a key.
const BEHIND_STARS_MAX: usize = 2048;
const KEYS: &str = "aws:sourceip aws:securetransport aws:referer aws:useragent aws:currenttime aws:epochtime \
    aws:userid aws:username s3:prefix s3:delimiter s3:max-keys s3:versionid s3:if-match s3:if-none-match \
    s3:requestobjecttagkeys s3:object-lock-mode s3:object-lock-legal-hold s3:object-lock-retain-until-date";
/// Release 0.4 cannot read a policy that has one of these.
const LEVEL_4_KEYS: &str = "aws:principalarn aws:principalaccount aws:tokenissuetime s3:authtype s3:signatureage \
    s3:signatureversion s3:object-lock-remaining-retention-days";
const TRUST_KEYS: [&str; 2] = ["sts:externalid", "sts:rolesessionname"];
const KEY_PREFIXES: [&str; 3] = ["s3:x-amz-", "s3:existingobjecttag/", "s3:requestobjecttag/"];

/// Actions whose resource is an object.
pub const OBJECT_ACTIONS: &str = "\
    AbortMultipartUpload BypassGovernanceRetention DeleteObject DeleteObjectTagging DeleteObjectVersion \
    DeleteObjectVersionTagging GetObject GetObjectAcl GetObjectAttributes GetObjectLegalHold GetObjectRetention \
    GetObjectTagging GetObjectVersion GetObjectVersionAcl GetObjectVersionAttributes GetObjectVersionTagging \
    ListMultipartUploadParts PutObject PutObjectAcl PutObjectLegalHold PutObjectRetention PutObjectTagging \
    PutObjectVersionAcl PutObjectVersionTagging";
/// Those whose resource is the bucket.
pub const BUCKET_ACTIONS: &str = "\
    DeleteBucketWebsite GetBucketWebsite PutBucketWebsite \
    DeleteBucket DeleteBucketPolicy GetBucketAcl GetBucketCORS GetBucketLocation \
    GetAccelerateConfiguration GetBucketLogging GetBucketRequestPayment GetReplicationConfiguration \
    GetBucketObjectLockConfiguration GetBucketOwnershipControls GetBucketPolicy GetBucketPolicyStatus \
    GetBucketPublicAccessBlock GetBucketTagging GetBucketVersioning GetEncryptionConfiguration \
    GetLifecycleConfiguration ListBucket ListBucketMultipartUploads ListBucketVersions PutBucketAcl \
    PutBucketCORS PutBucketObjectLockConfiguration PutBucketOwnershipControls PutBucketPolicy \
    GetBucketNotification PutBucketNotification \
    PutBucketPublicAccessBlock PutBucketTagging PutBucketVersioning PutEncryptionConfiguration \
    PutLifecycleConfiguration";
/// Those on which no bucket's policy is consulted.
pub const ACCOUNT_ACTIONS: &str = "CreateBucket GetUsage ListAllMyBuckets PutAccountMetadata";
/// For all the patterns of one request: about a tenth of a second.
const STEPS_MAX: u64 = 50_000_000;

/// The steps that matching has taken for a request. Its sender may have written both patterns and texts.
#[derive(Default)]
pub struct Budget(Cell<u64>);

impl Budget {
    fn is_spent(&self) -> bool {
        self.0.get() > STEPS_MAX
    }

    /// Counts the worst case of a comparison. False if it must not be made.
    fn affords(&self, pattern: &str, text: &str) -> bool {
        let steps = text.len() as u64 * behind_star(pattern) as u64 + text.len().min(pattern.len()) as u64;
        self.0.set(self.0.get().saturating_add(steps));
        !self.is_spent()
    }
}

fn behind_star(pattern: &str) -> usize {
    pattern.split_once('*').map_or(0, |(_, rest)| rest.len())
}

/// `*` is any text, and `?` any character.
pub fn wildcard(pattern: &str, text: &str) -> bool {
    let mut pattern = pattern.chars();
    let mut text = text.chars();
    let mut retry = None;
    loop {
        let before = text.clone();
        match (pattern.next(), text.next()) {
            (Some('*'), _) if pattern.as_str().is_empty() => return true,
            (Some('*'), _) => (retry, text) = (Some((pattern.clone(), before.clone())), before),
            (None, None) => return true,
            (Some(wanted), Some(found)) if wanted == found || wanted == '?' => {}
            _ => {
                let Some((rest, from)) = &mut retry else { return false };
                if from.next().is_none() {
                    return false;
                }
                (pattern, text) = (rest.clone(), from.clone());
            }
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PolicyKind {
    /// It is only about S3, so its actions and resources are kept without `s3:` and `arn:aws:s3:::`.
    Bucket,
    /// Of a user, group, role or session. It has no principals.
    Identity,
    /// It says who may assume a role, and has no resources.
    Trust,
}

/// What a request wants.
pub struct PolicyRequest<'a> {
    /// `None` is anonymous.
    pub user: Option<&'a User>,
    /// The id of the cloud's user, if `user` is a project.
    pub member: Option<&'a str>,
    /// The ARNs of the IAM user, the session and its role, or the OIDC provider that has sent it.
    pub actor: Option<[&'a str; 2]>,
    /// Such as `GetObject` for a bucket's policy, and `s3:GetObject` for others.
    pub action: &'a str,
    /// `bucket` or `bucket/key` for a bucket's policy, and an ARN for others.
    pub resource: &'a str,
    /// The values of a key. It is in lower case, up to a slash.
    pub values: &'a dyn Fn(&str) -> Vec<String>,
    pub budget: &'a Budget,
}

impl PolicyRequest<'_> {
    /// Whether a principal is `arn:aws:iam::PROJECT:user/MEMBER` of the request.
    fn is_member(&self, named: &str) -> bool {
        let (Some(project), Some(member)) = (self.user, self.member) else { return false };
        let parts = named.strip_prefix("arn:aws:iam::").and_then(|rest| rest.split_once(":user/"));
        parts == Some((project.id.as_str(), member))
    }

    fn is_actor(&self, named: &str) -> bool {
        self.actor.is_some_and(|arns| arns.contains(&named))
    }

    /// `None` if it has a variable for which the request has no value.
    fn fill(&self, text: &str) -> Option<String> {
        variables::fill(text, |name| (self.values)(name).pop())
    }
}

/// A list, or all that it does not name.
#[derive(Clone)]
struct Set {
    is_inverted: bool,
    items: Vec<String>,
}

impl Set {
    fn has(&self, matches: impl Fn(&str) -> bool) -> bool {
        self.items.iter().any(|item| matches(item)) != self.is_inverted
    }
}

/// Compares a request's value with a policy's. `None` if one has the wrong form.
type Test = fn(&str, &str) -> Option<bool>;

#[derive(Clone)]
struct Condition {
    key: String,
    test: Test,
    is_negated: bool,
    is_null: bool,
    /// It holds without a value.
    is_optional: bool,
    needs_all: bool,
    values: Vec<String>,
}

#[derive(Clone)]
struct Statement {
    allows: bool,
    principals: Set,
    actions: Set,
    resources: Set,
    conditions: Vec<Condition>,
}

#[derive(Default)]
pub struct Policy(Vec<Statement>);

fn bad(message: impl Into<String>) -> Error {
    Error::new(Code::MalformedPolicy, message)
}

fn strings(value: &Value) -> Result<Vec<String>> {
    let one = |value: &Value| match value {
        Value::String(text) => variables::check(text).map(|()| text.clone()),
        Value::Bool(_) | Value::Number(_) => Ok(value.to_string()),
        _ => Err(bad(format!("{value} is no text."))),
    };
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter().map(one).collect()
}

fn fields<'a>(value: &'a Value, known: &[&str]) -> Result<&'a serde_json::Map<String, Value>> {
    let fields = value.as_object().ok_or_else(|| bad(format!("{value} is no object.")))?;
    match fields.keys().find(|name| !known.is_empty() && !known.contains(&name.as_str())) {
        Some(other) => Err(bad(format!("The element {other:?} is not known."))),
        None => Ok(fields),
    }
}

fn set(statement: &Value, name: &str, items: impl Fn(&Value) -> Result<Vec<String>>) -> Result<Set> {
    match (statement.get(name), statement.get(format!("Not{name}"))) {
        (Some(value), None) => Ok(Set { is_inverted: false, items: items(value)? }),
        (None, Some(value)) => Ok(Set { is_inverted: true, items: items(value)? }),
        _ => Err(bad(format!("A statement has either {name} or Not{name}."))),
    }
}

/// Stands for an element that a kind of policy cannot have.
fn implied(statement: &Value, name: &str) -> Result<Set> {
    if statement.get(name).or(statement.get(format!("Not{name}"))).is_some() {
        return Err(bad(format!("This kind of policy has no {name}.")));
    }
    Ok(Set { is_inverted: false, items: vec!["*".to_owned()] })
}

fn principals(value: &Value, types: &[&str]) -> Result<Vec<String>> {
    if value == "*" {
        return strings(value);
    }
    let lists = fields(value, types)?.values().map(strings);
    Ok(lists.collect::<Result<Vec<_>>>()?.concat())
}

fn is_principal(named: &str, user: Option<&User>) -> bool {
    let Some(user) = user.filter(|_| named != "*") else { return named == "*" };
    let tenant = tenant_of(&user.id);
    let name = user.id.rsplit('$').next().unwrap_or_default();
    let group = if user.is_project { &user.id } else { tenant };
    let is_account =
        |account: &str| user.account.as_deref() == Some(account) || (!account.is_empty() && account == group);
    match named.strip_prefix("arn:aws:iam::").and_then(|rest| rest.split_once(':')) {
        Some((account, "root")) => is_account(account),
        Some((account, rest)) => account == tenant && rest.strip_prefix("user/") == Some(name),
        None => named == user.id || is_account(named),
    }
}

fn number(text: &str) -> Option<f64> {
    text.parse().ok()
}

fn time(text: &str) -> Option<u64> {
    text.parse::<u64>()
        .ok()
        .filter(|_| text.len() != 8)
        .map(|seconds| seconds.saturating_mul(1000))
        .or_else(|| clock::parse_iso(text))
}

fn network(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}

/// A condition key in lower case. Only a tag's name keeps its case.
fn condition_key(kind: PolicyKind, written: &str) -> Result<String> {
    let (family, tag) = written.split_at(written.find('/').unwrap_or(written.len()));
    let key = family.to_ascii_lowercase() + tag;
    let is_known = KEYS.split(' ').chain(LEVEL_4_KEYS.split(' ')).any(|known| known == key)
        || KEY_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
    if is_known {
        return Ok(key);
    }

    // A claim of a token is `ISSUER:CLAIM`.
    let is_claim = key.split_once(':').is_some_and(|(service, _)| !["aws", "sts"].contains(&service));
    if kind == PolicyKind::Trust && (is_claim || TRUST_KEYS.contains(&key.as_str())) {
        return Ok(key.to_ascii_lowercase());
    }
    Err(bad(format!("The condition key {key} is not supported.")))
}

impl Condition {
    fn parse(operator: &str, key: String, values: &Value) -> Result<Condition> {
        let (quantifier, name) = operator.split_once(':').unwrap_or(("", operator));
        let is_optional = name.ends_with("IfExists");
        let is_negated = name.contains("Not");
        let test: Test = match name.trim_end_matches("IfExists").replacen("Not", "", 1).as_str() {
            _ if !["", "ForAnyValue", "ForAllValues"].contains(&quantifier) => {
                return Err(bad(format!("{operator} is not known.")));
            }
            "StringEquals" => |found, wanted| Some(found == wanted),
            "StringEqualsIgnoreCase" => |found, wanted| Some(found.to_lowercase() == wanted.to_lowercase()),
            "StringLike" => |found, wanted| Some(wildcard(wanted, found)),
            "ArnEquals" | "ArnLike" if key == "aws:principalarn" => {
                |found, wanted| Some(wildcard(wanted, found))
            }
            "Bool" | "Null" => |found, wanted| {
                Some(found.eq_ignore_ascii_case("true") == wanted.to_lowercase().parse::<bool>().ok()?)
            },
            "IpAddress" => |found, wanted| Some(network(wanted)?.contains(&network(found)?)),
            "NumericEquals" => |found, wanted| Some(number(found)? == number(wanted)?),
            "NumericLessThan" => |found, wanted| Some(number(found)? < number(wanted)?),
            "NumericLessThanEquals" => |found, wanted| Some(number(found)? <= number(wanted)?),
            "NumericGreaterThan" => |found, wanted| Some(number(found)? > number(wanted)?),
            "NumericGreaterThanEquals" => |found, wanted| Some(number(found)? >= number(wanted)?),
            "DateEquals" => |found, wanted| Some(time(found)? == time(wanted)?),
            "DateLessThan" => |found, wanted| Some(time(found)? < time(wanted)?),
            "DateLessThanEquals" => |found, wanted| Some(time(found)? <= time(wanted)?),
            "DateGreaterThan" => |found, wanted| Some(time(found)? > time(wanted)?),
            "DateGreaterThanEquals" => |found, wanted| Some(time(found)? >= time(wanted)?),
            _ => return Err(bad(format!("The operator {operator} is not known."))),
        };

        let values = strings(values)?;
        if let Some(wrong) = values.iter().find(|value| test(value, value).is_none()) {
            return Err(bad(format!("{operator} cannot compare with {wrong:?}.")));
        }

        let needs_all = quantifier == "ForAllValues" || (quantifier.is_empty() && is_negated);
        Ok(Condition { key, test, is_negated, is_null: name == "Null", is_optional, needs_all, values })
    }

    fn holds(&self, request: &PolicyRequest<'_>) -> bool {
        let mut found = if request.budget.is_spent() { Vec::new() } else { (request.values)(&self.key) };
        if self.is_null {
            found = vec![found.is_empty().to_string()];
        }

        let wanted: Vec<String> = self.values.iter().filter_map(|value| request.fill(value)).collect();
        let passes = |found: &String| {
            // Other tests than patterns read the whole text, too.
            let is_affordable =
                |wanted| request.budget.affords(wanted, found) && request.budget.affords("*?", found);
            wanted.iter().any(|wanted| is_affordable(wanted) && (self.test)(found, wanted) == Some(true))
                != self.is_negated
        };

        (found.is_empty() && self.is_optional)
            || if self.needs_all { found.iter().all(passes) } else { found.iter().any(passes) }
    }

    /// It leaves only a known few.
    fn narrows(&self) -> bool {
        let is_narrow = |value: &String| match self.key.as_str() {
            "aws:sourceip" => network(value).is_some_and(|net| net.prefix_len() >= net.max_prefix_len() / 4),
            "aws:userid" | "aws:username" | "aws:principalarn" | "aws:principalaccount" => {
                !value.contains(['*', '?', '$'])
            }
            _ => false,
        };

        !self.is_negated
            && !self.is_null
            && !self.is_optional
            && !self.needs_all
            && self.values.iter().all(is_narrow)
    }
}

impl Statement {
    fn parse(kind: PolicyKind, value: &Value) -> Result<Statement> {
        fields(
            value,
            &[
                "Sid",
                "Effect",
                "Principal",
                "NotPrincipal",
                "Action",
                "NotAction",
                "Resource",
                "NotResource",
                "Condition",
            ],
        )?;

        let action = |text: String| match text.to_ascii_lowercase() {
            all if all == "*" => Ok(all),
            name if kind != PolicyKind::Bucket && name.contains(':') => Ok(name),
            name => name
                .strip_prefix("s3:")
                .map(str::to_owned)
                .ok_or_else(|| bad(format!("{text} is no action of S3."))),
        };

        let resource = |text: String| match Vec::from_iter(text.splitn(6, ':'))[..] {
            ["arn", "aws", "s3", _, "" | "*", rest] if kind == PolicyKind::Identity => {
                Ok(format!("arn:aws:s3:::{rest}"))
            }
            // Without its tenant, it would be the sender's own bucket of that name.
            ["arn", "aws", "s3", ..] if kind == PolicyKind::Identity => Err(bad(format!(
                "{text} has an account. A bucket is arn:aws:s3:::BUCKET, and one of another tenant is \
                 arn:aws:s3:::TENANT:BUCKET."
            ))),
            // A call may name any region, and is judged with ours.
            ["arn", "aws", "sns", _, account, topic] if kind == PolicyKind::Identity => {
                Ok(format!("arn:aws:sns:{REGION}:{account}:{topic}"))
            }
            ["arn", "aws", "iam" | "sts" | "kms", _, _, _] if kind == PolicyKind::Identity => {
                Ok(text.clone())
            }
            [all @ "*"] | ["arn", "aws", "s3", _, _, all] => Ok(all.to_owned()),
            _ => Err(bad(format!("{text} is no resource of S3."))),
        };

        let mut conditions = Vec::new();
        for (operator, keys) in
            value.get("Condition").map(|all| fields(all, &[])).transpose()?.into_iter().flatten()
        {
            for (key, values) in fields(keys, &[])? {
                conditions.push(Condition::parse(operator, condition_key(kind, key)?, values)?);
            }
        }

        let allows = value["Effect"] == "Allow";
        let principals = match kind {
            PolicyKind::Bucket => {
                set(value, "Principal", |list| principals(list, &["AWS", "CanonicalUser"]))?
            }
            PolicyKind::Trust => set(value, "Principal", |list| principals(list, &["AWS", "Federated"]))?,
            PolicyKind::Identity => implied(value, "Principal")?,
        };
        if !allows && value["Effect"] != "Deny" {
            return Err(bad("Effect is Allow or Deny."));
        } else if allows && principals.is_inverted {
            return Err(bad("NotPrincipal goes only with Deny."));
        }

        let actions = set(value, "Action", |list| strings(list)?.into_iter().map(action).collect())?;
        let resources = match kind {
            PolicyKind::Trust => implied(value, "Resource")?,
            _ => set(value, "Resource", |list| strings(list)?.into_iter().map(resource).collect())?,
        };
        Ok(Statement { allows, principals, actions, resources, conditions })
    }

    /// Whether it is about the request's principal, action and resource.
    fn selects(&self, request: &PolicyRequest<'_>, action: &str) -> bool {
        // To name an account is to name its IAM users. But an exception from a denial is not handed down.
        let counts_as_account = !self.principals.is_inverted || request.actor.is_none();
        let is_sender = |named: &str| {
            request.is_actor(named)
                || request.is_member(named)
                || (counts_as_account && is_principal(named, request.user))
        };

        self.principals.has(is_sender)
            && self.actions.has(|pattern| wildcard(pattern, action))
            && self.resources.has(|pattern| {
                request.fill(pattern).is_some_and(|pattern| {
                    request.budget.affords(&pattern, request.resource) && wildcard(&pattern, request.resource)
                })
            })
    }

    fn applies(&self, request: &PolicyRequest<'_>, action: &str) -> bool {
        self.selects(request, action) && self.conditions.iter().all(|condition| condition.holds(request))
    }
}

impl Policy {
    /// A bucket's policy.
    pub fn parse(text: &str) -> Result<Policy> {
        Policy::parse_as(PolicyKind::Bucket, text)
    }

    pub fn parse_as(kind: PolicyKind, text: &str) -> Result<Policy> {
        if text.len() > POLICY_BYTES_MAX {
            return Err(bad(format!("A policy may have {POLICY_BYTES_MAX} bytes.")));
        }

        let document: Value =
            serde_json::from_str(text).map_err(|e| bad(format!("The policy is no JSON: {e}.")))?;
        if fields(&document, &["Version", "Id", "Statement"])?
            .get("Version")
            .is_some_and(|v| v != "2012-10-17" && v != "2008-10-17")
        {
            return Err(bad("Version is 2012-10-17 or 2008-10-17."));
        }

        let statements = document["Statement"]
            .as_array()
            .map_or(std::slice::from_ref(&document["Statement"]), Vec::as_slice);
        let statements =
            statements.iter().map(|value| Statement::parse(kind, value)).collect::<Result<Vec<_>>>()?;
        let patterns = statements
            .iter()
            .flat_map(|s| s.resources.items.iter().chain(s.conditions.iter().flat_map(|c| &c.values)));
        if patterns.map(|pattern| behind_star(pattern)).sum::<usize>() > BEHIND_STARS_MAX {
            return Err(bad(format!(
                "A policy may have {BEHIND_STARS_MAX} bytes behind the stars of its patterns."
            )));
        }

        Ok(Policy(statements))
    }

    /// Whether it allows the request under some conditions, which need not hold.
    pub fn could_allow(&self, request: &PolicyRequest<'_>) -> bool {
        let action = request.action.to_ascii_lowercase();
        let selected = || self.0.iter().filter(|statement| statement.selects(request, &action));

        let is_always_denied =
            selected().any(|statement| !statement.allows && statement.conditions.is_empty());
        !is_always_denied && selected().any(|statement| statement.allows)
    }

    /// Whether its verdict on a change of an object can depend on that object's tags.
    pub fn guards_changes_by_tags(&self) -> bool {
        let reads_tags = |statement: &&Statement| {
            statement.conditions.iter().any(|condition| condition.key.starts_with("s3:existingobjecttag/"))
        };

        let is_about_changes = |statement: &Statement| {
            let mut changes = OBJECT_ACTIONS.split(' ').filter(|action| !action.starts_with("Get"));
            changes.any(|action| {
                statement.actions.has(|pattern| wildcard(pattern, &action.to_ascii_lowercase()))
            })
        };
        self.0.iter().filter(reads_tags).any(is_about_changes)
    }

    /// `None` if it says nothing. A denial wins, and so does the end of the budget.
    pub fn allows(&self, request: &PolicyRequest<'_>) -> Option<bool> {
        let action = request.action.to_ascii_lowercase();
        let applying = self.0.iter().filter(|statement| statement.applies(request, &action));
        let verdict = applying.map(|statement| statement.allows).min();
        if request.budget.is_spent() { Some(false) } else { verdict }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// It allows something to anybody.
    pub fn is_public(&self) -> bool {
        self.0.iter().any(|s| {
            s.allows && s.principals.has(|named| named == "*") && !s.conditions.iter().any(Condition::narrows)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn policy(more: Value) -> Result<Policy> {
        let mut statement =
            json!({"Effect": "Allow", "Principal": "*", "Action": "s3:Get*", "Resource": "arn:aws:s3:::b/*"});
        statement.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        Policy::parse(&json!({"Statement": statement}).to_string())
    }

    fn allows(more: Value, user: &str, resource: &str) -> bool {
        let user = User { id: user.into(), ..User::default() };
        let values = |key: &str| match key {
            "aws:sourceip" => vec!["10.1.2.3".to_owned()],
            "aws:username" if !user.id.is_empty() => vec![user.id.clone()],
            _ => Vec::new(),
        };
        let request = PolicyRequest {
            user: Some(&user).filter(|user| !user.id.is_empty()),
            member: None,
            actor: None,
            action: "GetObject",
            resource,
            values: &values,
            budget: &Budget::default(),
        };
        policy(more).unwrap().allows(&request) == Some(true)
    }

    #[test]
    fn wildcards_match_as_in_iam() {
        for (pattern, text) in [("*", ""), ("a*c", "abcbc"), ("a?c", "aéc"), ("*a*b", "xaxab"), ("a**", "a")]
        {
            assert!(wildcard(pattern, text), "{pattern}");
        }

        for (pattern, text) in [("", "a"), ("a*c", "abcb"), ("a?", "a"), ("*a", "")] {
            assert!(!wildcard(pattern, text), "{pattern}");
        }
    }

    #[test]
    fn principals_variables_and_conditions_narrow_a_statement() {
        let named = |arn: &str, user| allows(json!({"Principal": {"AWS": arn}}), user, "b/k");
        assert!(
            named("arn:aws:iam::t:user/a", "t$a")
                && named("arn:aws:iam::t:root", "t$b")
                && named("arn:aws:iam:::user/a", "a")
        );

        assert!(
            !named("arn:aws:iam:::user/a", "t$a")
                && !named("arn:aws:iam:::root", "a")
                && !named("arn:aws:iam::t:root", "")
        );

        let home = json!({"Resource": "arn:aws:s3:::b/${aws:username}/*"});
        assert_eq!(["a", "b", ""].map(|user| allows(home.clone(), user, "b/a/k")), [true, false, false]);

        for (condition, holds) in [
            (json!({"IpAddress": {"aws:SourceIp": ["10.0.0.0/8"]}}), true),
            (json!({"NotIpAddress": {"aws:SourceIp": "10.1.2.3"}}), false),
            (json!({"StringEquals": {"aws:Referer": "x"}}), false),
            (json!({"StringEqualsIfExists": {"aws:Referer": "x"}}), true),
            (json!({"StringNotLike": {"aws:Referer": "x*"}}), true),
            (json!({"Null": {"aws:Referer": false}}), false),
        ] {
            assert_eq!(allows(json!({"Condition": condition}), "", "b/k"), holds, "{condition}");
        }
    }

    #[test]
    fn a_new_policy_names_actions_of_s3_and_its_own_bucket() {
        let is_taken =
            |key: &str, value: &str| policy(json!({key: value})).unwrap().check_statements("b").is_ok();
        for action in ["s3:DeleteObjectVersion", "s3:List*", "s3:GetBucketWebsite", "*"] {
            assert!(is_taken("Action", action), "{action}");
        }

        for resource in ["*", "arn:aws:s3:::b", "arn:aws:s3:::*.jpg", "arn:aws:s3:::b*/x"] {
            assert!(is_taken("Resource", resource), "{resource}");
        }
        assert!(!is_taken("Action", "s3:DeleteObjects") && !is_taken("Resource", "arn:aws:s3:::other/*"));
    }

    #[test]
    fn what_would_have_no_effect_is_refused() {
        for wrong in [
            json!({"Condition": {"StringEquals": {"aws:SourceVpc": "x"}}}),
            json!({"Condition": {"StringSounds": {"aws:Referer": "x"}}}),
            json!({"Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/33"}}}),
            json!({"Conditions": {}}),
            json!({"Effect": "allow"}),
            json!({"Principal": {"Service": "x"}}),
            json!({"Resource": "arn:aws:s3:::b/${aws:other}"}),
            json!({"Resource": format!("arn:aws:s3:::*{}", "a".repeat(3000))}),
        ] {
            assert!(policy(wrong.clone()).is_err_and(|e| e.code == Code::MalformedPolicy), "{wrong}");
        }
    }
}
