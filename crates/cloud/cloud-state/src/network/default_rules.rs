//! [`DefaultRules`]: the rules that new security groups get.

use super::rows::GroupRule;
use crate::owned::Owned;
use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// The cloud has one such record, from the first change of the built-in rules on.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct DefaultRules {
    pub rules: Vec<DefaultRule>,
}

impl DefaultRules {
    pub const KEY: &str = "all";
}

impl Row for DefaultRules {
    const PREFIX: &'static str = "network/default-rules/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        DefaultRules::KEY.to_owned()
    }
}

#[derive(Serialize, Deserialize, Debug)]
pub struct DefaultRule {
    /// It has no project and no group. With any `remote`, a new rule names its own group.
    pub rule: GroupRule,
    /// For each project's group `default`.
    pub in_default: bool,
    /// For all other groups.
    pub in_others: bool,
}

/// Its rule is a template, which no project owns.
impl Clone for DefaultRule {
    fn clone(&self) -> DefaultRule {
        DefaultRule { rule: self.rule.for_cloud(), ..*self }
    }
}
