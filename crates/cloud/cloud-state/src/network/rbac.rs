//! [`RbacPolicy`]: a resource that is shared with another project, or with all.

use crate::index::{Entries, IndexKey};
use crate::owned::{Target, owned};
use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// The target that stands for all projects.
pub const ALL_PROJECTS: &str = "*";

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ObjectType {
    Network,
    QosPolicy,
    SecurityGroup,
    AddressScope,
    SubnetPool,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Access {
    Shared,
    /// Of a network: for routers' gateways and floating addresses.
    External,
}

owned! {
    #[derive(Serialize, Deserialize, Debug)]
    pub struct RbacPolicy {
        pub id: String,
        pub project: String,
        pub object_type: ObjectType,
        pub object: String,
        pub access: Access,
        /// A project, or [`ALL_PROJECTS`].
        pub target: String,
    }

    fn target(&self) -> Target {
        Target::project(&self.project)
    }
}

impl Row for RbacPolicy {
    const PREFIX: &'static str = "network/rbac/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<RbacPolicy>) {
        entries.add(RbacBy::Project(&self.project));
        entries.add(RbacBy::Object(&self.object, self.access));
        entries.add(RbacBy::Target(&self.target));
        entries.add(RbacBy::Grant(&self.object, self.access, &self.target));
    }
}

/// The indexes of [`RbacPolicy`].
#[derive(Hash)]
pub enum RbacBy<'a> {
    Project(&'a str),
    Object(&'a str, Access),
    Target(&'a str),
    /// Object, access and target.
    Grant(&'a str, Access, &'a str),
}

impl IndexKey<RbacPolicy> for RbacBy<'_> {}
