//! QoS policies, their rules, and the types of rules.

use super::envelope::resources;
use crate::{Count, Flag, Flatten, Json, Omit, SecondsTimestamp, Text, choice, request, response};

choice! {
    /// As the guest sees it.
    pub enum Direction {
        Egress = "egress",
        Ingress = "ingress",
    }
}

request! {
    /// `POST /v2.0/qos/policies`.
    pub struct CreatePolicy: Closed {
        policy: NewPolicy,
    }

    pub struct NewPolicy: Closed {
        settings: Flatten<PolicySettings>,
        project_id: Option<Text<1, 255>>,
        tenant_id: Option<Text<1, 255>>,
    }

    /// `PUT /v2.0/qos/policies/{id}`.
    pub struct UpdatePolicy: Closed {
        policy: PolicySettings,
    }

    /// The fields of a policy that can change.
    pub struct PolicySettings: Closed {
        name: Option<Text<0, 255>>,
        description: Option<Text<0, 255>>,
        shared: Option<Flag>,
        is_default: Option<Flag>,
    }

    /// A rule's creation or update.
    pub struct SetRule: Closed {
        bandwidth_limit_rule: RuleSettings,
    }

    /// The fields of a rule. A new one needs `max_kbps`.
    pub struct RuleSettings: Closed {
        max_kbps: Option<Count<0>>,
        max_burst_kbps: Option<Count<0>>,
        direction: Option<Direction>,
    }
}

response! {
    pub struct Policy {
        id: String,
        project_id: String,
        tenant_id: String,
        name: String,
        description: String,
        shared: bool,
        is_default: bool,
        rules: Vec<PolicyRule>,
        tags: Vec<String>,
        revision_number: u64,
        created_at: SecondsTimestamp,
        updated_at: SecondsTimestamp,
    }

    /// A rule within its policy.
    pub struct PolicyRule {
        rule: Flatten<Rule>,
        qos_policy_id: String,
        rule_type: String as "type",
    }

    /// A limit of bandwidth.
    pub struct Rule {
        id: String,
        max_kbps: u32,
        max_burst_kbps: u32,
        direction: Direction,
    }

    /// A type of rules. A list has no drivers.
    pub struct RuleType {
        name: String as "type",
        drivers: Omit<Vec<Driver>>,
    }

    /// What enforces rules.
    pub struct Driver {
        name: String,
        supported_parameters: Vec<Parameter>,
    }

    /// A field of rules, with its range or its choices.
    pub struct Parameter {
        parameter_name: String,
        parameter_type: String,
        parameter_values: Json,
    }
}

resources! {
    Policy = "policy", "policies";
    Rule = "bandwidth_limit_rule", "bandwidth_limit_rules";
    RuleType = "rule_type", "rule_types";
}
