//! What a takeover moves, and to where. It is fixed before the first change.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::str::FromStr;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    pub fsid: String,
    pub osds: Vec<NewOsd>,
    /// The pools that belong to no file system.
    pub pools: Vec<PoolMove>,
    pub file_systems: Vec<FileSystemMove>,
    /// Each pool's `pg_autoscale_mode`, by its name. A successor gets it when the old pool is gone.
    pub autoscale_modes: BTreeMap<String, String>,
}

impl Plan {
    /// Takes `--forget-stopped-ranks`. Once it was given, it holds for the later commands too.
    pub fn allow_forgetting_ranks(&mut self, is_given: bool) {
        for fs in &mut self.file_systems {
            fs.may_forget_ranks |= is_given;
        }
    }

    pub fn all_pools(&self) -> impl Iterator<Item = &PoolMove> {
        let of_file_systems = self.file_systems.iter();
        let of_file_systems = of_file_systems.flat_map(|fs| fs.data_pools.iter().chain([&fs.metadata_pool]));
        self.pools.iter().chain(of_file_systems)
    }

    pub fn all_pools_mut(&mut self) -> impl Iterator<Item = &mut PoolMove> {
        let of_file_systems = self.file_systems.iter_mut();
        let of_file_systems =
            of_file_systems.flat_map(|fs| fs.data_pools.iter_mut().chain([&mut fs.metadata_pool]));
        self.pools.iter_mut().chain(of_file_systems)
    }

    pub fn pools_of(&self, kind: PoolKind) -> impl Iterator<Item = &PoolMove> {
        self.all_pools().filter(move |pool| pool.kind == kind)
    }
}

/// A disk that becomes an OSD of loligo.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewOsd {
    /// The host's name, in the CRUSH map and for ssh.
    pub host: String,
    /// An empty block device, or an existing empty file of the OSD's size.
    pub device: String,
    /// The CRUSH device class. Without one, the survey of the host chooses it.
    pub class: Option<String>,
    /// Bytes; the survey of the host fills it in.
    pub size: u64,
    /// Pairs of a bucket's type and name, from the host up to the root.
    pub location: Vec<(String, String)>,
}

impl FromStr for NewOsd {
    type Err = String;

    /// Reads `HOST:DEVICE[,class=CLASS]`.
    fn from_str(text: &str) -> Result<NewOsd, String> {
        let (host, rest) = text.split_once(':').ok_or("write HOST:DEVICE, as in node1:/dev/sdc")?;
        let (device, class) = match rest.rsplit_once(",class=") {
            Some((device, class)) => (device, Some(class)),
            None => (rest, None),
        };

        if let Some(name) = class.into_iter().chain([host]).find(|name| !crush::is_valid_name(name)) {
            return Err(format!("{name:?} is no valid name in a CRUSH map"));
        }
        if !device.starts_with('/') {
            return Err(format!("the device {device:?} is no absolute path"));
        }

        let class = class.map(str::to_owned);
        Ok(NewOsd { host: host.to_owned(), device: device.to_owned(), class, size: 0, location: Vec::new() })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PoolKind {
    /// It has RBD images, or their data. They move by live migration.
    Images,
    /// It belongs to a file system.
    FileSystem,
    /// Its objects are copied as they are.
    Objects,
}

/// A pool on Ceph's OSDs, and its successor on loligo's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolMove {
    /// The name that clients know. The two pools swap it, so refer to them by their ids.
    pub name: String,
    pub kind: PoolKind,
    pub old: i64,
    /// `None` until the successor exists.
    pub new: Option<i64>,
}

/// A file system with its pools.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSystemMove {
    pub name: String,
    pub id: i64,
    pub metadata_pool: PoolMove,
    /// The default data pool comes first.
    pub data_pools: Vec<PoolMove>,
    /// The operator has accepted that the monitors forget its stopped ranks.
    #[serde(default)]
    pub may_forget_ranks: bool,
}
