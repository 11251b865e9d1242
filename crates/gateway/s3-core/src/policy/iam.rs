//! What IAM's policies add to those of buckets: other services, principals by name, and a token's claims.

use super::check::{check_principal, check_unique_keys};
use super::{ACCOUNT_ACTIONS, Condition, Policy, PolicyKind, PolicyRequest, Set, Statement, bad, wildcard};
use crate::error::Result;
use crate::iam::account::{Kind, account_in};
use s3_store::Store;
use s3_store::iam::{Directory, is_account_number};

const STS_ACTIONS: [&str; 3] = ["AssumeRole", "AssumeRoleWithWebIdentity", "GetSessionToken"];
/// The call `GetTopic` is judged as `GetTopicAttributes`.
const SNS_ACTIONS: [&str; 6] =
    ["CreateTopic", "DeleteTopic", "GetTopicAttributes", "ListTopics", "Publish", "SetTopicAttributes"];

fn names_any(pattern: &str, actions: &[&str]) -> bool {
    actions.iter().any(|action| wildcard(pattern, &action.to_ascii_lowercase()))
}

impl Set {
    /// The items that have a prefix, without it.
    fn below(&self, prefix: &str) -> Set {
        let strip = |item: &String| {
            if item == "*" { Some(item.clone()) } else { item.strip_prefix(prefix).map(str::to_owned) }
        };
        Set { is_inverted: self.is_inverted, items: self.items.iter().filter_map(strip).collect() }
    }
}

impl Statement {
    /// Allowing what nobody can do is harmless, and catalogs do it for KMS. A denial must name a real call.
    fn check_other_services(&self, iam_actions: &[&str]) -> Result<()> {
        for action in &self.actions.items {
            let is_known = match action.split_once(':') {
                None | Some(("s3" | "kms", _)) => true,
                Some(("iam", pattern)) => names_any(pattern, iam_actions),
                Some(("sts", pattern)) => names_any(pattern, &STS_ACTIONS),
                Some(("sns", pattern)) => names_any(pattern, &SNS_ACTIONS),
                Some(_) => return Err(bad(format!("{action} is no action of S3, IAM, STS or SNS."))),
            };
            if !is_known && self.allows == self.actions.is_inverted {
                return Err(bad(format!("{action} is no action of this gateway, so it cannot be withheld.")));
            }
        }
        Ok(())
    }

    /// Refuses to withhold a user, role or topic by an ARN that no request has.
    fn check_accounts(&self) -> Result<()> {
        if self.allows != self.resources.is_inverted {
            return Ok(());
        }

        for arn in &self.resources.items {
            let has_account = arn.starts_with("arn:aws:iam:") || arn.starts_with("arn:aws:sns:");
            let account = account_in(arn);
            let can_match = is_account_number(account) || account == "aws" || account.contains(['*', '?']);
            if has_account && !can_match {
                return Err(bad(format!(
                    "{arn} lacks the account's twelve digits, so it cannot be withheld."
                )));
            }
        }
        Ok(())
    }

    /// Checks what it says about S3 as if it stood in a bucket's policy.
    fn check_s3_part(&self) -> Result<()> {
        let resources = self.resources.below("arn:aws:s3:::");
        let mut part = Statement { actions: self.actions.below("s3:"), resources, ..self.clone() };
        part.check_actions_and_keys()?;
        if self.allows {
            return Ok(());
        }

        let account_actions = Vec::from_iter(ACCOUNT_ACTIONS.split(' '));
        part.actions.items.retain(|pattern| !names_any(pattern, &account_actions));
        let bucket = part.resources.items.iter().find(|resource| !resource.contains('/'));
        part.check_denial(bucket.map_or("BUCKET", String::as_str))?;
        self.conditions.iter().try_for_each(Condition::check_values)
    }

    async fn check_trust(&self, directory: &Directory, store: &Store) -> Result<()> {
        self.check_lists()?;
        if !self.actions.below("sts:").items.iter().any(|pattern| names_any(pattern, &STS_ACTIONS[..2])) {
            return Err(bad("A trust policy is about sts:AssumeRole or sts:AssumeRoleWithWebIdentity."));
        }

        self.check_other_services(&[])?;
        if !self.allows {
            self.conditions.iter().try_for_each(Condition::check_values)?;
        }

        let mut prefixes = vec!["aws:".to_owned(), "sts:".to_owned()];
        for named in &self.principals.items {
            match Kind::Provider.with_arn(directory, named) {
                Ok(provider) => prefixes.push(format!("{}:", provider.name.to_ascii_lowercase())),
                Err(_) => check_principal(store, named, true).await?,
            }
        }

        for Condition { key, .. } in &self.conditions {
            if !prefixes.iter().any(|prefix| key.starts_with(prefix)) {
                return Err(bad(format!("The condition key {key} is no claim of the statement's provider.")));
            }
        }
        Ok(())
    }
}

impl Policy {
    /// Checks a new policy of a user, group, role or session.
    pub fn check_new_identity(text: &str, iam_actions: &[&str]) -> Result<()> {
        for statement in &Policy::parse_as(PolicyKind::Identity, text)?.0 {
            statement.check_lists()?;
            statement.check_other_services(iam_actions)?;
            statement.check_accounts()?;
            statement.check_s3_part()?;
        }
        check_unique_keys(text)
    }

    /// Checks a new trust policy of a role in this directory.
    pub async fn check_new_trust(text: &str, directory: &Directory, store: &Store) -> Result<()> {
        for statement in &Policy::parse_as(PolicyKind::Trust, text)?.0 {
            statement.check_trust(directory, store).await?;
        }
        Policy::check_level(text, store).await?;
        check_unique_keys(text)
    }

    /// Whether it allows the request by a statement that names its actor, and not only its account.
    pub fn allows_by_name(&self, request: &PolicyRequest<'_>) -> bool {
        let action = request.action.to_ascii_lowercase();
        let mut naming =
            self.0.iter().filter(|statement| statement.principals.has(|named| request.is_actor(named)));
        naming.any(|statement| statement.allows && statement.applies(request, &action))
            && self.allows(request) == Some(true)
    }

    pub fn reads_existing_tags(&self) -> bool {
        let mut conditions = self.0.iter().flat_map(|statement| &statement.conditions);
        conditions.any(|condition| condition.key.starts_with("s3:existingobjecttag/"))
    }

    /// Whether each statement that allows something names the audiences that a token may have.
    pub fn demands_audience(&self) -> bool {
        let names_audience = |condition: &Condition| {
            let is_audience = condition.key.ends_with(":aud") || condition.key.ends_with(":app_id");
            is_audience && !condition.is_negated && !condition.is_null
        };
        self.0.iter().all(|statement| !statement.allows || statement.conditions.iter().any(names_audience))
    }
}
