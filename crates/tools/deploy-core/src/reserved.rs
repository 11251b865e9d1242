//! The memory and processors that a compute host keeps from its servers, for the daemons beside them.

use crate::conf::Conf;
use crate::facts::{ConfigEntry, Host};
use crate::spec::{HostSpec, Role};
use crate::step::Daemon;
use host_state::ratio::Ratio;
use serde::{Deserialize, Serialize};

/// The option that sizes an OSD, and the one that sizes an MDS.
pub const MEMORY_OPTIONS: [&str; 2] = ["osd_memory_target", "mds_cache_memory_limit"];
/// The default of both.
const DEFAULT_TARGET_MIB: u64 = 4096;
/// For the system and the agent: Nova's default.
const SYSTEM_MIB: u64 = 512;
/// The roles whose memory no option bounds. These figures fit some hundred hosts.
const FIXED_MIB: [(Role, u64); 5] =
    [(Role::Mon, 512), (Role::Cloud, 1024), (Role::Iscsi, 512), (Role::Nfs, 1024), (Role::S3, 1024)];

/// What one host keeps for itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    /// The host's name.
    pub host: String,
    /// Nova's `reserved_host_memory_mb`.
    pub memory_mib: u64,
    /// Nova's `reserved_host_cpus`.
    pub cpus: u32,
    /// The file names one of the two. So the command fails if the cloud cannot take it.
    pub is_explicit: bool,
    /// The ratios that the file names.
    #[serde(default)]
    pub cpu_allocation_ratio: Option<Ratio>,
    #[serde(default)]
    pub ram_allocation_ratio: Option<Ratio>,
}

impl Reservation {
    /// Its ratios as flags of `loligo cloud host overcommit`.
    pub fn ratio_flags(&self) -> Vec<String> {
        let cpu = self.cpu_allocation_ratio.map(|ratio| format!("--cpu-allocation-ratio={ratio}"));
        let ram = self.ram_allocation_ratio.map(|ratio| format!("--ram-allocation-ratio={ratio}"));
        cpu.into_iter().chain(ram).collect()
    }
}

/// The sources of a daemon's options.
#[derive(Clone, Copy, Debug)]
pub struct Config<'a> {
    /// `ceph.conf`, which wins.
    pub file: &'a Conf,
    /// The monitors' database.
    pub database: &'a [ConfigEntry],
}

impl Config<'_> {
    /// A size as the daemon `kind.id` has it on a host. `id` is empty for a daemon that is yet to be made.
    fn mib(&self, host: &str, kind: &str, id: &str, option: &str) -> u64 {
        let mib = |text: &str| Some(types::options::parse_si(text, true).ok()?.div_ceil(1 << 20));
        if let Some(mib) = self.file.of_daemon(kind, id, option).and_then(mib) {
            return mib;
        }

        let sections = ["global", kind, &format!("{kind}.{id}")];
        let own_mask = format!("host:{host}");
        let mut certain = Vec::new();
        let mut possible = Vec::new();
        for entry in self.database.iter().filter(|entry| entry.name == option) {
            let section = sections.iter().position(|section| *section == entry.section);
            let Some((section, mib)) = section.zip(mib(&entry.value)) else { continue };
            if entry.mask.is_empty() || entry.mask == own_mask {
                certain.push((section, !entry.mask.is_empty(), mib));
            } else if entry.mask.split('/').all(|part| part == own_mask || !part.starts_with("host:")) {
                // A device class or a rack may match. Too much is the safer error.
                possible.push(mib);
            }
        }

        let most_specific = certain.into_iter().max().map_or(DEFAULT_TARGET_MIB, |(_, _, mib)| mib);
        possible.into_iter().fold(most_specific, u64::max)
    }
}

/// The MiB and the processors that a host's daemons need. `osds` has the numbers of those that exist.
pub(crate) fn of_daemons(
    name: &str,
    spec: &HostSpec,
    host: &Host,
    osds: &[Option<u32>],
    config: Config<'_>,
) -> (u64, u32) {
    let [osd_option, mds_option] = MEMORY_OPTIONS;
    let has = |role| spec.roles.contains(&role);
    let osd = |id: &Option<u32>| {
        config.mib(name, "osd", &id.map(|id| id.to_string()).unwrap_or_default(), osd_option)
    };

    let mut mds: Vec<&str> = Vec::new();
    if has(Role::Mds) {
        mds.extend(host.daemons.iter().filter_map(|(daemon, _)| match daemon {
            Daemon::Mds(id) => Some(id.as_str()),
            _ => None,
        }));
        mds.extend(mds.is_empty().then_some(name));
    }

    // The limit is that of the cache, and the process is up to half as large again.
    let caches = mds.iter().map(|id| config.mib(name, "mds", id, mds_option) * 3 / 2);
    let fixed = FIXED_MIB.into_iter().filter(|(role, _)| has(*role)).map(|(_, mib)| mib);
    let memory = osds.iter().map(osd).chain(caches).chain(fixed).fold(SYSTEM_MIB, u64::saturating_add);

    // Each has one busy thread. A monitor and the cloud are mostly idle, and share one.
    let others: usize = [has(Role::Iscsi), has(Role::Nfs), has(Role::S3), has(Role::Mon) || has(Role::Cloud)]
        .map(usize::from)
        .iter()
        .sum();
    (memory, u32::try_from(osds.len() + mds.len() + others).unwrap_or(u32::MAX))
}

/// The reservation of a compute host, and a warning for each part that the host is too small for.
///
/// Unless the file says otherwise, servers keep a quarter of the memory and one processor. So a small cluster
/// whose daemons never reach their targets still runs servers.
pub fn reservation(
    name: &str,
    spec: &HostSpec,
    host: &Host,
    osds: &[Option<u32>],
    config: Config<'_>,
) -> (Reservation, Vec<String>) {
    let (memory_mib, cpus) =
        if spec.runs_guests() { of_daemons(name, spec, host, osds, config) } else { (SYSTEM_MIB, 0) };
    let memory_max = SYSTEM_MIB.max(host.memory_mib / 4 * 3);
    let cpus_max = host.cpus.saturating_sub(1);
    let mut warnings = Vec::new();
    if spec.reserved_host_memory_mb.is_none() && memory_mib > memory_max {
        warnings.push(format!(
            "its daemons may take {memory_mib} MiB of {}, but only {memory_max} are kept from servers: lower \
             osd_memory_target, or set reserved_host_memory_mb",
            host.memory_mib
        ));
    }

    if spec.reserved_host_cpus.is_none() && cpus > cpus_max {
        warnings.push(format!(
            "its daemons may take {cpus} processors of {}, but only {cpus_max} are kept from servers: see \
             reserved_host_cpus",
            host.cpus
        ));
    }

    let reservation = Reservation {
        host: name.to_owned(),
        memory_mib: spec.reserved_host_memory_mb.unwrap_or(memory_mib.min(memory_max)),
        cpus: spec.reserved_host_cpus.unwrap_or(cpus.min(cpus_max)),
        is_explicit: spec.reserved_host_memory_mb.is_some() || spec.reserved_host_cpus.is_some(),
        cpu_allocation_ratio: spec.cpu_allocation_ratio,
        ram_allocation_ratio: spec.ram_allocation_ratio,
    };
    (reservation, warnings)
}
