//! [`Storage`]: the clusters, pools and users that keep volumes, images, backups and servers' disks.
//!
//! It is one record, so a change of it is checked and committed whole. A cloud without that record, as each
//! one at format level 1, has [`Storage::default`]: the pools and users of Ceph's guide for OpenStack.

use crate::table::Row;
use core::net::SocketAddr;
use host_state::hardware::CacheMode;
use host_state::source::{Credential, DiskSource, RbdCluster, RbdSource};
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The backend that a new cloud has, and that older records mean.
pub const DEFAULT_BACKEND: &str = "ceph";
/// The zone of a backend that names none. Compute's first zone has the same name.
pub const DEFAULT_ZONE: &str = "nova";
/// The user whose key compute hosts have in their own keyrings.
pub const HOST_USER: &str = "cinder";

/// A cluster by its FSID. `None` is the cloud's own, which each member finds by its `--ceph-conf`.
pub type ClusterId = Option<String>;

/// A user of a cluster. A member has one RADOS client for each, and a host one libvirt secret.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Account {
    pub cluster: ClusterId,
    /// The user, without `client.`.
    pub user: String,
}

impl Account {
    /// A user of the cloud's own cluster.
    pub fn own(user: &str) -> Account {
        Account { cluster: None, user: user.to_owned() }
    }

    /// The user as Ceph names it.
    pub fn entity(&self) -> String {
        format!("client.{}", self.user)
    }
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client.{}", self.user)?;
        self.cluster.iter().try_for_each(|fsid| write!(f, " of cluster {fsid}"))
    }
}

/// A Ceph pool, with the user by which it is reached.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CephPool {
    /// The cluster and the user.
    pub account: Account,
    pub name: String,
}

impl CephPool {
    fn own(user: &str, name: &str) -> CephPool {
        CephPool { account: Account::own(user), name: name.to_owned() }
    }

    /// True for the same pool of the same cluster, whatever the users are.
    pub fn is_same(&self, other: &CephPool) -> bool {
        self.account.cluster == other.account.cluster && self.name == other.name
    }

    /// An image in it.
    pub fn locate(&self, image: impl Into<String>) -> Location {
        Location { pool: self.clone(), image: image.into() }
    }
}

/// An RBD image. It shows as `pool/image`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Location {
    pub pool: CephPool,
    /// Its name there.
    pub image: String,
}

impl Location {
    pub fn cluster(&self) -> &ClusterId {
        &self.pool.account.cluster
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.pool.name, self.image)
    }
}

/// Another cluster than the cloud's own.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    /// What a client needs of its `ceph.conf`: `mon_host`, and the modes of connections.
    pub options: BTreeMap<String, String>,
    /// Host and port of each monitor, as QEMU wants them. The leader keeps them up to date.
    pub monitors: Vec<(String, u16)>,
    /// The user that lifts fences. No host gets its key.
    pub fence_user: Option<String>,
}

types::string_enum! {
    /// How hosts reach a volume.
    Protocol {
        /// They open its image themselves.
        Rbd = "ceph",
        /// Through a gateway.
        Iscsi = "iSCSI",
    }
}

types::string_enum! {
    /// What has defined a backend. A file removes only the backends that it has defined.
    Owner {
        /// It came with the cloud.
        Default = "default",
        /// `loligo cloud backend`.
        Command = "command",
        /// A member's `cloud.conf`.
        CloudConf = "cloud.conf",
        /// The file of `loligo deploy apply`.
        Deploy = "deploy",
    }
}

/// How a backend makes images. The fields are Cinder's options.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    /// `rbd_store_chunk_size`, as log2 of an object's bytes.
    pub order: u8,
    /// `rbd_flatten_volume_from_snapshot`: a volume of a snapshot is a copy, not a clone.
    pub flatten_from_snapshot: bool,
    /// `rbd_max_clone_depth`: a volume with so many volumes as ancestors is copied, not cloned.
    pub max_clone_depth: u8,
}

impl Default for Layout {
    fn default() -> Layout {
        Layout { order: 22, flatten_from_snapshot: false, max_clone_depth: 5 }
    }
}

/// The iSCSI gateways of a backend.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Gateways {
    /// Where initiators reach them. There is at least one, and servers use the first.
    pub portals: Vec<SocketAddr>,
    /// Their pool of exports, in the backend's cluster.
    pub pool: String,
    /// The user that writes that pool, and may open the backend's images. No host gets its key.
    pub user: String,
}

/// A place for volumes: what a section of `enabled_backends` is to Cinder.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct Backend {
    /// The section's name. Volumes name it.
    pub name: String,
    /// Types choose by it. Several backends may have the same.
    pub volume_backend_name: String,
    /// Where its volumes are.
    pub pool: CephPool,
    /// How they are made.
    pub layout: Layout,
    /// `rbd_secret_uuid`.
    pub secret_uuid: Option<String>,
    /// `rados_connect_timeout`, in seconds.
    pub connect_timeout: Option<u32>,
    /// `max_over_subscription_ratio`: its volumes' sizes may add up to so many times its capacity.
    pub over_subscription: f64,
    /// `reserved_percentage`: the scheduler leaves so much of its capacity alone.
    pub reserved_percentage: u8,
    /// `backend_availability_zone`, unless that is [`DEFAULT_ZONE`]. From format level 3 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// For volumes whose type names none.
    pub protocol: Protocol,
    /// The iSCSI gateways that serve its pool.
    pub gateways: Option<Gateways>,
    /// It gets no new volumes; with the reason, which may be empty.
    pub disabled: Option<String>,
    /// What has defined it.
    pub owner: Owner,
}

impl Backend {
    /// The host of all services, as administrators see it.
    pub const MACHINE: &str = "loligo";

    /// Its availability zone, which is that of its volumes.
    pub fn zone(&self) -> &str {
        self.zone.as_deref().unwrap_or(DEFAULT_ZONE)
    }

    /// With Cinder's defaults.
    pub fn new(name: &str, pool: CephPool, owner: Owner) -> Backend {
        Backend {
            name: name.to_owned(),
            volume_backend_name: name.to_owned(),
            pool,
            layout: Layout::default(),
            secret_uuid: None,
            connect_timeout: None,
            over_subscription: 20.0,
            reserved_percentage: 0,
            zone: None,
            protocol: Protocol::Rbd,
            gateways: None,
            disabled: None,
            owner,
        }
    }

    /// The pool in which its gateways find their targets.
    pub fn exports_pool(&self) -> Option<CephPool> {
        let gateways = self.gateways.as_ref()?;
        let account = Account { cluster: self.pool.account.cluster.clone(), user: gateways.user.clone() };
        Some(CephPool { account, name: gateways.pool.clone() })
    }

    /// Its service, as Cinder names it: `host@section`.
    pub fn service(&self) -> String {
        format!("{}@{}", Backend::MACHINE, self.name)
    }

    /// Its volumes' host, as Cinder names it: `host@section#pool`. That pool is not Ceph's.
    pub fn host(&self) -> String {
        format!("{}#{}", self.service(), self.volume_backend_name)
    }
}

/// Glance's settings.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct ImageStore {
    /// `rbd_store_pool` and `rbd_store_user`, in the cloud's own cluster. No host gets this user's key.
    pub pool: CephPool,
    /// `rbd_store_chunk_size`, as log2 of an object's bytes.
    pub order: u8,
    /// `show_image_direct_url`.
    pub show_direct_url: bool,
}

/// Nova's settings.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct DiskStore {
    /// `images_rbd_pool` and `rbd_user`, in the cloud's own cluster.
    pub pool: CephPool,
    /// `rbd_secret_uuid`.
    pub secret_uuid: Option<String>,
    /// The mode for `network` in `disk_cachemodes`, for volumes too.
    pub cache_mode: CacheMode,
    /// `hw_disk_discard` is `ignore`. As in Nova, that does not concern volumes.
    pub ignores_discard: bool,
}

/// All storage of the cloud.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct Storage {
    /// By name.
    pub backends: BTreeMap<String, Backend>,
    pub images: ImageStore,
    /// The disks that go with servers.
    pub disks: DiskStore,
    /// The backups of all backends.
    pub backups: CephPool,
    /// By FSID.
    pub clusters: BTreeMap<String, Cluster>,
    /// For the cloud's own cluster, a member falls back on its keyring.
    pub keys: Vec<(Account, Credential)>,
    /// By member: the digest of the storage sections of its `cloud.conf`, when they were last applied.
    pub applied: BTreeMap<String, u64>,
}

impl Default for Storage {
    fn default() -> Storage {
        let backend = Backend::new(DEFAULT_BACKEND, CephPool::own(HOST_USER, "volumes"), Owner::Default);
        Storage {
            backends: [(backend.name.clone(), backend)].into(),
            images: ImageStore { pool: CephPool::own("glance", "images"), order: 23, show_direct_url: true },
            disks: DiskStore {
                pool: CephPool::own(HOST_USER, "vms"),
                secret_uuid: None,
                cache_mode: CacheMode::default(),
                ignores_discard: false,
            },
            backups: CephPool::own(HOST_USER, "backups"),
            clusters: BTreeMap::new(),
            keys: Vec::new(),
            applied: BTreeMap::new(),
        }
    }
}

impl Row for Storage {
    const PREFIX: &'static str = "volume/storage/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        "settings".to_owned()
    }
}

impl Storage {
    /// All pools; those of clones before those of their parents. One may come twice.
    pub fn pools(&self) -> impl Iterator<Item = &CephPool> {
        let volumes = self.backends.values().map(|backend| &backend.pool);
        [&self.disks.pool].into_iter().chain(volumes).chain([&self.backups, &self.images.pool])
    }

    /// The stored key of a user.
    pub fn key_of(&self, account: &Account) -> Option<&Credential> {
        self.keys.iter().find(|(of, _)| of == account).map(|(_, key)| key)
    }

    /// The backend that a host names: `loligo@fast`, with or without `#pool`.
    pub fn backend_at(&self, host: &str) -> Option<&Backend> {
        self.backends.values().find(|backend| backend.host() == host || backend.service() == host)
    }

    /// A host's connection details for a pool's images. `None` if its own key and secret open them.
    pub fn source(&self, pool: &CephPool, secret_uuid: Option<&String>) -> Option<DiskSource> {
        let account = &pool.account;
        if *account == Account::own(HOST_USER) && secret_uuid.is_none() {
            return None;
        }

        let cluster = account
            .cluster
            .as_ref()
            .map(|fsid| RbdCluster { fsid: fsid.clone(), monitors: self.clusters[fsid].monitors.clone() });
        let key = self.key_of(account).expect("settings without a key that hosts need are refused").clone();
        let user = account.user.clone();
        let secret_uuid = secret_uuid.cloned();
        Some(DiskSource::Rbd(RbdSource { cluster, user, key, secret_uuid }))
    }
}

/// The capacity of a backend's pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Capacity {
    /// Bytes that it could hold if it were empty.
    pub total_bytes: u64,
    /// Bytes that still go into it.
    pub free_bytes: u64,
}

/// What a member found at its last probe of a backend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// Its monitors answer. Not each user may see the capacity.
    Up(Option<Capacity>),
    /// With the reason.
    Down(String),
}

impl Health {
    /// Its capacity, if that is known.
    pub fn capacity(&self) -> Option<Capacity> {
        match self {
            Health::Up(capacity) => *capacity,
            Health::Down(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Protocol;

    #[test]
    fn a_value_has_one_string_everywhere() {
        assert_eq!(Protocol::Iscsi.word(), "iSCSI");
        assert_eq!(Protocol::parse("iSCSI"), Some(Protocol::Iscsi));
        assert_eq!(Protocol::parse("x"), None);
        assert_eq!(serde_json::to_string(&Protocol::Iscsi).unwrap(), "\"iSCSI\"");
        assert_eq!(serde_json::from_str::<Protocol>("\"ceph\"").unwrap(), Protocol::Rbd);
    }
}
