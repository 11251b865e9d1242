//! Security groups, their rules, and the rules that new groups get.

use super::envelope::{bodies, resources};
use super::qos::Direction;
use super::{Naming, Number, Owner, Prefix, Standard};
use crate::{Flag, Flatten, Id, IdOf, Ignored, Omit, SecondsTimestamp, Text, request, response};

request! {
    pub struct NewGroup: Closed {
        settings: Flatten<GroupSettings>,
        owner: Flatten<Owner>,
    }

    /// The fields of a group that can change. Only an RBAC policy shares it.
    pub struct GroupSettings: Closed {
        naming: Flatten<Naming>,
        stateful: Option<Flag>,
        shared: Ignored,
    }

    /// A new rule. It belongs to its group's project.
    pub struct NewRule: Closed {
        security_group_id: Text<1, 64>,
        settings: Flatten<RuleSettings>,
        owner: Flatten<Owner>,
    }

    /// A new rule for future groups. Its `remote_group_id` can only be `PARENT`, the new group itself.
    pub struct NewDefaultRule: Closed {
        settings: Flatten<RuleSettings>,
        owner: Flatten<Owner>,
        used_in_default_sg: Option<Flag>,
        used_in_non_default_sg: Option<Flag>,
    }

    /// The packets that a rule allows.
    pub struct RuleSettings: Closed {
        direction: Direction,
        ethertype: Option<Text<0, 32>>,
        /// A name or a number.
        protocol: Option<Id>,
        port_range_min: Option<Number>,
        port_range_max: Option<Number>,
        remote_ip_prefix: Option<Prefix>,
        remote_group_id: Option<Text<1, 64>>,
        remote_address_group_id: Option<Text<0, 255>>,
        description: Option<Text<0, 255>>,
    }
}

response! {
    pub struct Group: Decode {
        id: IdOf<Group>,
        name: String,
        stateful: bool,
        shared: bool,
        security_group_rules: Vec<Rule>,
        standard: Flatten<Standard>,
    }

    /// A rule. Only within its group it has `tags`.
    pub struct Rule: Decode {
        id: IdOf<Rule>,
        security_group_id: IdOf<Group>,
        selector: Flatten<Selector>,
        normalized_cidr: Option<String>,
        tags: Omit<Vec<String>>,
        created_at: SecondsTimestamp,
        updated_at: SecondsTimestamp,
        revision_number: u64,
        tenant_id: String,
        project_id: String,
    }

    /// A rule for future groups.
    pub struct DefaultRule {
        id: String,
        selector: Flatten<Selector>,
        used_in_default_sg: bool,
        used_in_non_default_sg: bool,
    }

    /// The packets that a rule allows.
    pub struct Selector: Decode {
        ethertype: String,
        direction: Direction,
        protocol: Option<String>,
        port_range_min: Option<u16>,
        port_range_max: Option<u16>,
        remote_ip_prefix: Option<String>,
        remote_address_group_id: (),
        remote_group_id: Option<IdOf<Group>>,
        description: Option<String>,
    }
}

resources! {
    Group = "security_group", "security_groups";
    Rule = "security_group_rule", "security_group_rules";
    DefaultRule = "default_security_group_rule", "default_security_group_rules";
}
bodies! {
    Group: NewGroup, GroupSettings;
    Rule: NewRule;
    DefaultRule: NewDefaultRule;
}
