//! Ceph's nouns as Rust types: ids, addresses, versions, object names, errno, and, in a module each, the
//! maps.
//!
//! Ring 1: no async, no clock, no random numbers, no files. Each type has its own [`denc`] encoding. Tests
//! compare it with bytes that stock Ceph wrote.
//!
//! Not here, on purpose: messages (crate `messages`), placement (crate `crush`), and everything that decides.

pub mod addr;
pub mod bounds;
pub mod compatset;
pub mod conf;
pub mod errno;
pub mod features;
pub mod fsmap;
pub mod hash;
pub mod hobject;
pub mod host_identity;
pub mod ids;
pub mod interval_set;
pub mod known_crc;
pub mod lock;
pub mod logentry;
pub mod mdsmap;
pub mod mgrmap;
pub mod monmap;
pub mod options;
pub mod osdmap;
pub mod osdstat;
pub mod past_intervals;
pub mod pgdigest;
pub mod pgstat;
pub mod pool;
pub mod raw;
pub mod rbd;
pub mod release;
pub mod servicemap;
pub mod settings;
pub mod shard_set;
mod string_enum;
pub mod superblock;
pub mod time;

pub use addr::{AddrType, AddrVec, EntityAddr};
pub use errno::Errno;
pub use hobject::{HObject, ObjectLocator, SnapContext};
pub use ids::{
    EVersion, EntityName, EntityType, Epoch, Fsid, OsdId, PgId, PoolId, ReqId, ShardId, SnapId, SpgId,
};
pub use interval_set::IntervalSet;
pub use monmap::MonState;
pub use osdmap::{OsdMap, OsdMapIncremental, UpActing};
pub use pool::{PgPool, PoolType};
pub use release::Release;
pub use time::Utime;
