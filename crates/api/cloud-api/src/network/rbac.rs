//! RBAC policies.

use super::Owner;
use super::envelope::resources;
use crate::{Flatten, Text, choice, request, response};

choice! {
    /// What can be shared.
    pub enum ObjectType {
        Network = "network",
        QosPolicy = "qos_policy",
        SecurityGroup = "security_group",
        AddressScope = "address_scope",
        SubnetPool = "subnetpool",
    }

    /// What the target may use it as.
    pub enum Action {
        Shared = "access_as_shared",
        External = "access_as_external",
    }
}

request! {
    /// `POST /v2.0/rbac-policies`.
    pub struct CreateRbacPolicy: Closed {
        rbac_policy: NewRbacPolicy,
    }

    /// A new policy. Its target is a project's id, or `*`.
    pub struct NewRbacPolicy: Closed {
        object_type: ObjectType,
        object_id: Text<1, 64>,
        action: Action,
        target_tenant: Text<1, 255>,
        owner: Flatten<Owner>,
    }

    /// `PUT /v2.0/rbac-policies/{id}`.
    pub struct UpdateRbacPolicy: Closed {
        rbac_policy: RbacPolicyUpdate,
    }

    /// Only the target can change.
    pub struct RbacPolicyUpdate: Closed {
        target_tenant: Text<1, 255>,
    }
}

response! {
    pub struct RbacPolicy {
        id: String,
        project_id: String,
        tenant_id: String,
        object_type: ObjectType,
        object_id: String,
        action: Action,
        target_tenant: String,
    }
}

resources! { RbacPolicy = "rbac_policy", "rbac_policies"; }
