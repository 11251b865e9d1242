//! Descriptions: a server of the cloud as a domain of libvirt, with stock's names.

use crate::secrets::Needed;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use host_state::identity::HostIdentity;
use host_state::source::{Credential, DiskSource, IscsiSource, RbdSource};
use host_state::{Disk, Port, Server};
use libvirt_core::xml::{self, Domain, Flavor, Interface, Iscsi, NovaMetadata, Rbd, Source};
use libvirt_core::{Hidden, Secret, SecretKind};
use sha2::{Digest, Sha256};
use uuid::Uuid;

/// The file in a server's folder that gets the text of its console.
pub const CONSOLE: &str = "console.log";

/// The connection settings for the disks that name no source: the cloud's own cluster, as the host sees it
/// now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Storage {
    /// The user that opens them, without `client.`.
    pub user: String,
    /// The libvirt secret with the user's key.
    pub secret: Uuid,
    /// Host and port of each monitor.
    pub monitors: Vec<(String, u16)>,
    /// Joins the name of each user of this cluster. The agent takes it from the desired state.
    pub identity: Option<HostIdentity>,
    /// Processors by their own means (KVM), or emulated.
    pub accelerated: bool,
    /// Each server has a folder in this one, for the text of its console.
    pub consoles: String,
    /// The folder of the librbd that guests load in place of the system's.
    pub client_lib: Option<String>,
}

/// An id that the cloud gave. One that is none belongs to no domain.
pub fn id(text: &str) -> Uuid {
    Uuid::parse_str(text).unwrap_or_default()
}

/// A secret's UUID follows from that of the host's own, so agents that share a libvirt share no secret.
fn secret_uuid(storage: &Storage, service: &str, user: &str) -> Uuid {
    let digest = Sha256::digest(format!("{} {service} {user}", storage.secret));
    uuid::Builder::from_custom_bytes(std::array::from_fn(|n| digest[n])).into_uuid()
}

/// The secret of a login to an iSCSI target.
fn iscsi_secret(storage: &Storage, iscsi: &IscsiSource) -> Needed {
    let uuid = secret_uuid(storage, &iscsi.target, &iscsi.user);
    let usage = format!("{} {uuid}", iscsi.target);
    let value = Hidden::new(iscsi.secret.0.clone().into_bytes());
    Needed { secret: Secret { uuid, kind: SecretKind::Iscsi, usage, value, on_disk: false }, is_named: false }
}

/// The secret of a user of a cluster.
fn rbd_secret(storage: &Storage, rbd: &RbdSource) -> Needed {
    let fsid = rbd.cluster.as_ref().map_or("", |cluster| &cluster.fsid);
    let named = rbd.secret_uuid.as_deref().map(id);
    let uuid = named.unwrap_or_else(|| secret_uuid(storage, fsid, &rbd.user));

    // The cloud has checked the key. Ceph would refuse an empty one.
    let value = Hidden::new(STANDARD.decode(&rbd.key.0).unwrap_or_default());
    let usage = format!("client.{} secret {uuid}", rbd.user);
    Needed {
        secret: Secret { uuid, kind: SecretKind::Ceph, usage, value, on_disk: false },
        is_named: named.is_some(),
    }
}

/// The secret of an encrypted disk.
fn luks_secret(storage: &Storage, d: &Disk) -> Option<Needed> {
    let Credential(passphrase) = d.passphrase.as_ref()?;
    let uuid = secret_uuid(storage, "luks", &d.id);
    let usage = format!("{} {uuid}", d.id);
    let value = Hidden::new(passphrase.clone().into_bytes());
    let secret = Secret { uuid, kind: SecretKind::Luks, usage, value, on_disk: false };
    Some(Needed { secret, is_named: false })
}

/// The secrets that a server's disks name, besides the host's own.
pub fn secrets(storage: &Storage, s: &Server) -> Vec<Needed> {
    let secret = |source: &DiskSource| match source {
        DiskSource::Rbd(rbd) => rbd_secret(storage, rbd),
        DiskSource::Iscsi(iscsi) => iscsi_secret(storage, iscsi),
    };
    s.disk_sources().map(secret).chain(s.disks.iter().filter_map(|d| luks_secret(storage, d))).collect()
}

/// Where an image is, for libvirt.
pub fn source(storage: &Storage, image: &str, source: Option<&DiskSource>) -> Source {
    let (user, secret, monitors) = match source {
        None => (&storage.user, storage.secret, &storage.monitors),
        Some(DiskSource::Iscsi(iscsi)) => {
            let name = format!("{}/0", iscsi.target);
            let secret = iscsi_secret(storage, iscsi).secret.uuid;
            return Source::Iscsi(Iscsi { name, portal: iscsi.portal, user: iscsi.user.clone(), secret });
        }
        Some(DiskSource::Rbd(rbd)) => {
            let monitors = rbd.cluster.as_ref().map_or(&storage.monitors, |cluster| &cluster.monitors);
            (&rbd.user, rbd_secret(storage, rbd).secret.uuid, monitors)
        }
    };

    let is_elsewhere = matches!(source, Some(DiskSource::Rbd(RbdSource { cluster: Some(_), .. })));
    let identity = storage.identity.filter(|_| !is_elsewhere);
    let user = identity.map_or_else(|| user.clone(), |identity| identity.login(user));
    Source::Rbd(Rbd { image: image.to_owned(), user, secret, monitors: monitors.clone() })
}

pub fn disk(storage: &Storage, d: &Disk) -> xml::Disk {
    xml::Disk {
        target: d.target.clone(),
        bus: d.bus.clone(),
        cdrom: d.cdrom,
        source: source(storage, &d.image, d.source.as_ref()),
        luks_secret: luks_secret(storage, d).map(|needed| needed.secret.uuid),
        serial: d.serial.clone(),
        options: d.options.clone(),
    }
}

/// A network card. Its tap is there already: the host's networks make it.
pub fn interface(s: &Server, p: &Port) -> Interface {
    Interface {
        mac: p.mac.clone(),
        tap: p.tap.clone(),
        bridge: None,
        mtu: p.mtu,
        nic: s.hardware.nic.clone(),
    }
}

pub fn domain_name(s: &Server) -> String {
    format!("instance-{:08x}", s.number)
}

/// A server as its host defines it.
pub fn domain(storage: &Storage, s: &Server) -> Domain {
    let g = &s.guest;
    let gib = |name: &str| s.disks.iter().filter(|d| d.id.ends_with(name)).count() as u64;
    let addresses = |p: &Port| -> Vec<core::net::IpAddr> {
        p.addresses.iter().filter_map(|a| a.ip.parse().ok()).collect()
    };
    Domain {
        name: domain_name(s),
        uuid: id(&s.id),
        accelerated: storage.accelerated,
        memory_mib: s.memory_mib,
        vcpus: s.vcpus,
        hardware: s.hardware.clone(),
        about: Some(NovaMetadata {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            name: g.name.clone(),
            created: g.created.clone(),
            flavor: Flavor {
                name: g.flavor.clone(),
                memory_mib: s.memory_mib,
                disk_gib: 0,
                swap_mib: 0,
                ephemeral_gib: gib(".eph0"),
                vcpus: s.vcpus,
            },
            user: g.user.clone(),
            project: g.project.clone(),
            image: g.image.as_deref().and_then(|i| Uuid::parse_str(i).ok()),
            ports: s.ports.iter().map(|p| xml::Port { uuid: id(&p.id), addresses: addresses(p) }).collect(),
        }),
        disks: s.disks.iter().filter(|d| !d.leaves).map(|d| disk(storage, d)).collect(),
        interfaces: s.ports.iter().filter(|p| !p.leaves).map(|p| interface(s, p)).collect(),
        console_log: Some(format!("{}/{}/{CONSOLE}", storage.consoles, s.id)),
        vnc: Some(xml::Listen::Socket),
        library_path: storage.client_lib.clone(),
    }
}
