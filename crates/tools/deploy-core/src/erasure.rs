//! [`ErasureCode`]: `[erasure_codes.POOL]` of the file. The images of that pool keep their data in an erasure
//! coded pool beside it.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The most shards that the monitors accept.
const SHARDS_MAX: usize = 127;

/// The buckets of which each gets at most one shard of a PG.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FailureDomain {
    /// Each shard is on another disk. This is for a cluster that need not outlive a host.
    Osd,
    /// Each shard is on another host.
    #[default]
    Host,
    /// Each shard is in another rack. You must have entered the racks into CRUSH.
    Rack,
}

/// The profile of a data pool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ErasureCode {
    /// The number of data shards, at least 2.
    pub k: u8,
    /// The number of parity shards. So many can be lost without a loss of data.
    pub m: u8,
    /// What the shards are spread over.
    #[serde(default)]
    pub failure_domain: FailureDomain,
    /// Only OSDs of this class, such as `hdd`, get shards.
    pub device_class: Option<String>,
}

/// The name of a pool's data pool, and of its profile.
pub fn data_pool(pool: &str) -> String {
    format!("{pool}.data")
}

/// A user's OSD capabilities, with the same rights to the data pool as to `pool`.
pub fn with_data_pool(caps: &str, pool: &str) -> String {
    let own = format!(" pool={pool}");
    let data = format!(" pool={}", data_pool(pool));
    let grants: Vec<&str> = caps.split(',').map(str::trim).collect();
    let alike = grants.iter().filter_map(|grant| Some(format!("{}{data}", grant.strip_suffix(&own)?)));
    alike.filter(|new| !grants.contains(&new.as_str())).fold(caps.to_owned(), |all, new| all + ", " + &new)
}

impl ErasureCode {
    /// Refuses a code that makes no sense, or that has more shards than there are hosts with OSDs, or OSDs.
    pub fn check(&self, hosts: usize, osds: usize) -> Result<(), String> {
        let shards = usize::from(self.k) + usize::from(self.m);
        if self.k < 2 || self.m < 1 || shards > SHARDS_MAX {
            return Err(format!("k must be at least 2, m at least 1, and their sum at most {SHARDS_MAX}"));
        }

        let (domains, what) = match self.failure_domain {
            FailureDomain::Osd => (osds, "OSDs"),
            FailureDomain::Host | FailureDomain::Rack => (hosts, "hosts with OSDs"),
        };
        match domains < shards {
            true => Err(format!("{self} needs {shards} {what}, one for each shard, but there are {domains}")),
            false => Ok(()),
        }
    }

    /// The arguments of the `ceph` commands that make the data pool of `pool`. They may be repeated, and fail
    /// if it has another code.
    pub fn commands(&self, pool: &str, pg_num: u32) -> Vec<Vec<String>> {
        let ErasureCode { k, m, .. } = self;
        let data = data_pool(pool);
        let domain = format!("{:?}", self.failure_domain).to_lowercase();
        let class = self.device_class.as_deref().unwrap_or_default();
        let lines = [
            format!(
                "osd erasure-code-profile set {data} k={k} m={m} crush-failure-domain={domain} \
                 crush-device-class={class}"
            ),
            format!("osd pool create {data} {pg_num} {pg_num} erasure {data}"),
            format!("osd pool set {data} allow_ec_overwrites true"),
            format!("osd pool application enable {data} rbd"),
        ];
        lines.iter().map(|line| line.split(' ').map(str::to_owned).collect()).collect()
    }
}

impl fmt::Display for ErasureCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{}", self.k, self.m)
    }
}
