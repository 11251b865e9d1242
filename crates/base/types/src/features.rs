//! Feature bits of connections (`include/ceph_features.h`). Several names share a bit. Further bits, the
//! "incarnation", tell them apart.

/// Incarnation 1 bit (CEPH_FEATURE_INCARNATION_1).
pub const INCARNATION_1: u64 = 0;
/// Incarnation 2 (jewel and later).
pub const INCARNATION_2: u64 = 1 << 57;
pub const INCARNATION_3: u64 = (1 << 57) | (1 << 28);

/// The features that every peer of Ceph 16.2.15 advertises, and loligo up to 0.4.
pub const PACIFIC: u64 = 0x3f01_cfbd_fffd_ffff;
/// The features that this program advertises, which are those of Ceph 20.2. They say what it understands.
/// What a cluster uses depends on its [`crate::Release`]. Nothing is stored with them.
pub const SUPPORTED: u64 = PACIFIC | SERVER_QUINCY | SERVER_REEF | CRUSH_MSR | SERVER_SQUID | SERVER_TENTACLE;

/// Requests and replies carry msgr2-style addresses.
pub const MSG_ADDR2: u64 = 1 << 59;
/// Server speaks luminous encodings.
pub const SERVER_LUMINOUS: u64 = (1 << 21) | INCARNATION_2;
/// Server speaks mimic encodings.
pub const SERVER_MIMIC: u64 = (1 << 28) | INCARNATION_2;
/// Server speaks nautilus encodings.
pub const SERVER_NAUTILUS: u64 = (1 << 2) | INCARNATION_3;
/// Server speaks octopus encodings.
pub const SERVER_OCTOPUS: u64 = (1 << 16) | INCARNATION_3;
/// Server speaks pacific encodings.
pub const SERVER_PACIFIC: u64 = (1 << 20) | INCARNATION_3;
/// Descriptions of commands may have booleans in place of "true" and "false".
pub const SERVER_QUINCY: u64 = (1 << 33) | INCARNATION_3;
/// OSDMaps have upmapped primaries. Test it with [`has_reused`].
pub const SERVER_REEF: u64 = (1 << 31) | INCARNATION_3;
/// `MOSDOp` may have version 9. Test it with [`has_reused`].
pub const SERVER_SQUID: u64 = (1 << 49) | INCARNATION_2;
/// Pools have version 32, and `pg_temp` may list primaries first. Test it with [`has_reused`].
pub const SERVER_TENTACLE: u64 = (1 << 50) | INCARNATION_2;
/// Multi-step retry rules.
pub const CRUSH_MSR: u64 = crush::feature::MSR;
/// What a client needs to follow upmapped primaries. Ceph 17 has these bits too, but does not follow them.
pub const UPMAP_PRIMARY: u64 = SERVER_REEF | SERVER_QUINCY;
/// Every peer has this bit. The features that Ceph's monitors choose for an OSDMap lack it.
const NOSRCADDR: u64 = 1 << 1;
/// `objectstore_perf_stat_t` carries nanoseconds. Not in [`SUPPORTED`]: stock 16.2 forgets to advertise it.
pub const OS_PERF_STAT_NS: u64 = (1 << 17) | INCARNATION_3;
/// Placement hashes the pool in (`FLAG_HASHPSPOOL`).
pub const OSDHASHPSPOOL: u64 = 1 << 30;
/// Cache tiers.
pub const OSD_CACHEPOOL: u64 = 1 << 35;
/// Primary affinity (shares its bit with CRUSH_TUNABLES3).
pub const OSD_PRIMARY_AFFINITY: u64 = 1 << 41;

/// True if `features` has a feature of Ceph 18 or later.
///
/// Those took over bits that older releases still set, without a new incarnation: Ceph 16 seems to have
/// [`SERVER_REEF`], and Ceph 14 even [`SERVER_TENTACLE`]. Neither has [`SERVER_QUINCY`].
pub const fn has_reused(features: denc::Features, mask: u64) -> bool {
    let is_older_peer = features.has(NOSRCADDR) && !features.has(SERVER_QUINCY);
    features.has(mask) && !is_older_peer
}
