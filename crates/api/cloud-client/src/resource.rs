//! [`Resource`]: what lies in a collection of the API, and the calls that all collections share.

use crate::call::{Prepared, escape};
use crate::{Api, Call, Query};
use cloud_api::balancer::{Balancer, Listener, Pool};
use cloud_api::compute::flavors::Flavor;
use cloud_api::compute::hosts::ComputeService;
use cloud_api::compute::keypairs::KeyPairSummary;
use cloud_api::compute::servers::Server;
use cloud_api::identity::{Domain, Endpoint, Project, Role, Service, User, UserGroup};
use cloud_api::image::Image;
use cloud_api::network::floating::FloatingIp;
use cloud_api::network::groups::{Group, Rule};
use cloud_api::network::networks::Network;
use cloud_api::network::ports::Port;
use cloud_api::network::routers::Router;
use cloud_api::network::segment_ranges::SegmentRange;
use cloud_api::network::subnets::Subnet;
use cloud_api::volume::backups::Backup;
use cloud_api::volume::snapshots::Snapshot;
use cloud_api::volume::types::VolumeType;
use cloud_api::volume::volumes::Volume;
use cloud_api::{Decode, IdOf, Invalid, Json, Minor};
use http_core::Method;
use serde_json::json;

/// Where the resources of one type are.
pub struct Collection {
    /// `{project}` stands for the session's project.
    path: &'static str,
    /// Follows the path in a list of whole resources.
    list_suffix: &'static str,
    /// The key around one resource in a body. Images have none.
    one: &'static str,
    /// The key around a list.
    pub many: &'static str,
}

/// What lies in a collection.
pub trait Resource: Decode<Value = Self> + Sized + 'static {
    /// Where all of this type are.
    const COLLECTION: Collection;

    /// What names it in paths.
    fn id(&self) -> IdOf<Self>;

    /// Decodes a list of them.
    fn decode_list(json: &Json, minor: Minor) -> Result<Vec<Self>, Invalid> {
        Vec::<Self>::decode(json, minor)
    }
}

macro_rules! resources {
    ($($type:ty: $path:literal $(+ $suffix:literal)?, $one:literal, $many:literal, $($id:ident).+;)*) => {$(
        impl Resource for $type {
            const COLLECTION: Collection =
                Collection { path: $path, list_suffix: concat!("" $(, $suffix)?), one: $one, many: $many };

            fn id(&self) -> IdOf<Self> {
                self.$($id).+.as_str().into()
            }
        }
    )*};
}

// The type: its path, what follows that in a list, its keys for one and for many, and its id's field.
resources! {
    Domain: "/identity/v3/domains", "domain", "domains", id;
    Project: "/identity/v3/projects", "project", "projects", id;
    User: "/identity/v3/users", "user", "users", id;
    UserGroup: "/identity/v3/groups", "group", "groups", id;
    Role: "/identity/v3/roles", "role", "roles", id;
    Service: "/identity/v3/services", "service", "services", id;
    Endpoint: "/identity/v3/endpoints", "endpoint", "endpoints", id;

    Image: "/image/v2/images", "", "images", id;

    Volume: "/volume/v3/{project}/volumes" + "/detail", "volume", "volumes", id;
    Snapshot: "/volume/v3/{project}/snapshots" + "/detail", "snapshot", "snapshots", id;
    Backup: "/volume/v3/{project}/backups" + "/detail", "backup", "backups", id;
    VolumeType: "/volume/v3/{project}/types", "volume_type", "volume_types", id;

    Network: "/network/v2.0/networks", "network", "networks", id;
    Subnet: "/network/v2.0/subnets", "subnet", "subnets", id;
    Port: "/network/v2.0/ports", "port", "ports", id;
    Router: "/network/v2.0/routers", "router", "routers", id;
    FloatingIp: "/network/v2.0/floatingips", "floatingip", "floatingips", id;
    Group: "/network/v2.0/security-groups", "security_group", "security_groups", id;
    Rule: "/network/v2.0/security-group-rules", "security_group_rule", "security_group_rules", id;
    SegmentRange: "/network/v2.0/network_segment_ranges",
        "network_segment_range", "network_segment_ranges", id;

    Balancer: "/load-balancer/v2/lbaas/loadbalancers", "loadbalancer", "loadbalancers", standard.status.id;
    Listener: "/load-balancer/v2/lbaas/listeners", "listener", "listeners", standard.status.id;
    Pool: "/load-balancer/v2/lbaas/pools", "pool", "pools", standard.status.id;

    Server: "/compute/v2.1/servers" + "/detail", "server", "servers", id;
    Flavor: "/compute/v2.1/flavors" + "/detail", "flavor", "flavors", summary.id;
    ComputeService: "/compute/v2.1/os-services", "service", "services", id;
}

/// A key pair goes by its name, and has its key around it also within a list.
impl Resource for KeyPairSummary {
    const COLLECTION: Collection =
        Collection { path: "/compute/v2.1/os-keypairs", list_suffix: "", one: "keypair", many: "keypairs" };

    fn id(&self) -> IdOf<Self> {
        self.name.as_str().into()
    }

    fn decode_list(json: &Json, minor: Minor) -> Result<Vec<Self>, Invalid> {
        let items = Vec::<Json>::decode(json, minor)?;
        items.iter().map(|item| Self::field(item, "keypair", minor)).collect()
    }
}

/// The path of a resource, with `below` after it.
pub(crate) fn path_of<R: Resource>(id: &IdOf<R>, below: &str) -> String {
    R::COLLECTION.path_of(id) + below
}

impl Collection {
    fn path_of(&self, id: &str) -> String {
        format!("{}/{}", self.path, escape(id))
    }

    fn wrap(&self, fields: Json) -> Json {
        if self.one.is_empty() { fields } else { json!({self.one: fields}) }
    }

    fn list<'a>(&self, api: &'a Api, query: Query<'_>) -> Prepared<'a> {
        api.prepare(Method::Get, &[self.path, self.list_suffix].concat()).query(query).within(self.many)
    }

    pub(crate) fn create<'a>(&self, api: &'a Api, fields: Json) -> Prepared<'a> {
        api.prepare(Method::Post, self.path).body(self.wrap(fields)).within(self.one)
    }

    fn update<'a>(&self, api: &'a Api, id: &str, fields: Json) -> Call<'a, ()> {
        let method = if self.path.starts_with("/identity/") { Method::Patch } else { Method::Put };
        api.prepare(method, &self.path_of(id)).body(self.wrap(fields)).returning_nothing()
    }
}

impl Api {
    /// One resource.
    pub fn show<R: Resource>(&self, id: &IdOf<R>) -> Call<'_, R> {
        self.prepare(Method::Get, &path_of(id, "")).within(R::COLLECTION.one).returning::<R>()
    }

    /// One page of the resources that a query finds.
    pub fn list<R: Resource>(&self, query: Query<'_>) -> Call<'_, Vec<R>> {
        R::COLLECTION.list(self, query).decoded_by(R::decode_list)
    }

    /// Creates a resource. `fields` are those of OpenStack's API, without the key around them.
    pub(crate) fn create<R: Resource>(&self, fields: Json) -> Call<'_, IdOf<R>> {
        R::COLLECTION.create(self, fields).decoded_by(|json, minor| IdOf::<R>::field(json, "id", minor))
    }

    /// Changes some fields of a resource. Images and compute services have calls of their own for that.
    pub(crate) fn update<R: Resource>(&self, id: &IdOf<R>, fields: Json) -> Call<'_, ()> {
        R::COLLECTION.update(self, id, fields)
    }

    /// Gives a resource another name. Only a volume, a snapshot or a backup can have none.
    pub fn rename<R: Resource>(&self, id: &IdOf<R>, name: Option<&str>) -> Call<'_, ()> {
        R::COLLECTION.update(self, id, json!({"name": name}))
    }

    /// Deletes a resource.
    pub fn delete<R: Resource>(&self, id: &IdOf<R>) -> Call<'_, ()> {
        self.prepare(Method::Delete, &path_of(id, "")).returning_nothing()
    }
}
