//! [`NovaMetadata`]: what a domain's description says of the server behind it, in Nova's format. Tools read
//! it (`virsh dumpxml`, exporters of metrics), libvirt does not.

use super::Element;
use uuid::Uuid;

const NAMESPACE: &str = "http://openstack.org/xmlns/libvirt/nova/1.1";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NovaMetadata {
    /// The version of who made the server.
    pub version: String,
    /// The server's name, as its user gave it.
    pub name: String,
    /// When it was made: `2026-01-02 00:00:00`.
    pub created: String,
    /// Its size.
    pub flavor: Flavor,
    /// Its user: id and name.
    pub user: (String, String),
    /// Its project: id and name.
    pub project: (String, String),
    /// The image that its root disk began as.
    pub image: Option<Uuid>,
    pub ports: Vec<Port>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flavor {
    pub name: String,
    pub memory_mib: u64,
    /// Root disk in GiB.
    pub disk_gib: u64,
    pub swap_mib: u64,
    /// Further disk in GiB.
    pub ephemeral_gib: u64,
    pub vcpus: u32,
}

/// A port, with its fixed addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Port {
    pub uuid: Uuid,
    pub addresses: Vec<core::net::IpAddr>,
}

impl NovaMetadata {
    pub(super) fn element(&self) -> Element {
        let f = &self.flavor;
        let flavor = Element::new("nova:flavor").with("name", &f.name).holding([
            Element::text("nova:memory", f.memory_mib),
            Element::text("nova:disk", f.disk_gib),
            Element::text("nova:swap", f.swap_mib),
            Element::text("nova:ephemeral", f.ephemeral_gib),
            Element::text("nova:vcpus", f.vcpus),
        ]);

        let person = |kind, (id, name): &(String, String)| Element::text(kind, name).with("uuid", id);
        let root = |id: &Uuid| Element::new("nova:root").with("type", "image").with("uuid", id);
        Element::new("nova:instance")
            .with("xmlns:nova", NAMESPACE)
            .holding([
                Element::new("nova:package").with("version", &self.version),
                Element::text("nova:name", &self.name),
                Element::text("nova:creationTime", &self.created),
                flavor,
                Element::new("nova:owner")
                    .holding([person("nova:user", &self.user), person("nova:project", &self.project)]),
            ])
            .holding(self.image.iter().map(root))
            .holding([Element::new("nova:ports").holding(self.ports.iter().map(Port::element))])
    }
}

impl Port {
    fn element(&self) -> Element {
        let address = |ip: &core::net::IpAddr| {
            let version = if ip.is_ipv4() { 4 } else { 6 };
            Element::new("nova:ip").with("type", "fixed").with("address", ip).with("ipVersion", version)
        };
        Element::new("nova:port").with("uuid", self.uuid).holding(self.addresses.iter().map(address))
    }
}
