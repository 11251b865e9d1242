//! What stored RBAC policies allow, and who depends on them.

use crate::input::fault;
use cloud_state::network::{
    ALL_PROJECTS, Access, NetworksBy, ObjectType, PoolsBy, PortsBy, RbacBy, RulesBy, SubnetsBy, Tables,
};
use http_core::Fault;
use std::collections::BTreeSet;

pub fn is_stored(all: &Tables, object: &str, access: Access, target: &str) -> bool {
    all.rbac.totals(RbacBy::Grant(object, access, target)).count > 0
}

/// True if a stored policy gives a project this access.
pub fn grants(all: &Tables, object: &str, access: Access, project: &str) -> bool {
    [project, ALL_PROJECTS].iter().any(|target| is_stored(all, object, access, target))
}

/// True if a policy shares the object with this very project.
pub fn is_shared_by_name(all: &Tables, object: &str, project: &str) -> bool {
    is_stored(all, object, Access::Shared, project)
}

/// The ids of the resources that stored policies open to a project.
pub fn granted<'t>(all: &'t Tables, project: &str) -> impl Iterator<Item = &'t str> + use<'t> {
    let policies = all.rbac.by(RbacBy::Target(project)).chain(all.rbac.by(RbacBy::Target(ALL_PROJECTS)));
    policies.map(|policy| policy.object.as_str())
}

/// Removes the policies of a resource that is deleted.
pub fn forget(all: &mut Tables, object: &str) {
    for access in [Access::Shared, Access::External] {
        all.rbac.remove_by_for_cloud(RbacBy::Object(object, access));
    }
}

/// A resource's field `shared` has become false.
pub fn unshare(all: &mut Tables, object_type: ObjectType, object: &str) -> Result<(), Fault> {
    all.rbac.remove_by_for_cloud(RbacBy::Grant(object, Access::Shared, ALL_PROJECTS));
    check_unused(all, object_type, object, Access::Shared, ALL_PROJECTS)
}

pub fn owner<'t>(all: &'t Tables, object_type: ObjectType, id: &str) -> Option<&'t str> {
    Some(match object_type {
        ObjectType::Network => &all.networks.get(id)?.project,
        ObjectType::QosPolicy => &all.qos.get(id)?.project,
        ObjectType::SecurityGroup => &all.groups.get(id)?.project,
        ObjectType::AddressScope => &all.scopes.get(id)?.project,
        ObjectType::SubnetPool => &all.pools.get(id)?.project,
    })
}

/// The projects whose resources depend on this access.
fn users<'t>(all: &'t Tables, object_type: ObjectType, id: &str, access: Access) -> BTreeSet<&'t String> {
    let ports = |key| all.ports.by(key).filter(|p| !p.project.is_empty()).map(|p| &p.project);
    match (object_type, access) {
        (_, Access::External) => {
            let own = all.ports.by(PortsBy::Network(id)).filter(|p| p.project.is_empty());
            let router = |id| all.routers.get(id).map(|r| &r.project);
            own.filter_map(|p| router(&p.device).or_else(|| Some(&all.floating.get(&p.device)?.project)))
                .collect()
        }
        (ObjectType::Network, _) => ports(PortsBy::Network(id)).collect(),
        (ObjectType::QosPolicy, _) => {
            ports(PortsBy::Qos(id)).chain(all.networks.by(NetworksBy::Qos(id)).map(|n| &n.project)).collect()
        }
        (ObjectType::SecurityGroup, _) => {
            ports(PortsBy::Group(id)).chain(all.rules.by(RulesBy::Remote(id)).map(|r| &r.project)).collect()
        }
        (ObjectType::AddressScope, _) => all.pools.by(PoolsBy::Scope(id)).map(|p| &p.project).collect(),
        (ObjectType::SubnetPool, _) => all.subnets.by(SubnetsBy::Pool(id)).map(|s| &s.project).collect(),
    }
}

/// A policy for `target` is gone. Refuses that if a project has lost an access that it uses.
pub fn check_unused(
    all: &Tables,
    object_type: ObjectType,
    object: &str,
    access: Access,
    target: &str,
) -> Result<(), Fault> {
    let owner = owner(all, object_type, object);
    let has_lost = |project: &str| {
        [ALL_PROJECTS, project].contains(&target)
            && Some(project) != owner
            && !grants(all, object, access, project)
    };

    match users(all, object_type, object, access).into_iter().find(|project| has_lost(project)) {
        None => Ok(()),
        Some(project) => {
            let message = format!(
                "RBAC policy on object {object} cannot be removed because other objects depend on it.\nDetails: project_id={project}"
            );
            Err(fault(409, "RbacPolicyInUse", message))
        }
    }
}
