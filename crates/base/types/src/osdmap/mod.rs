//! [`OsdMap`] (`OSDMap`): the state of every OSD and pool at one epoch. [`OsdMapIncremental`]
//! (`OSDMap::Incremental`) is the step to the next epoch. Both have byte-exact encodings. The map also says
//! which OSDs an object belongs to.
//!
//! Invariants:
//! - A full map has the crc that `full_crc` gives, if it is encoded with the features of the incremental
//!   that led to it.
//! - Every vector with an entry for each OSD is `max_osd` long. (The primary affinities may be absent as a
//!   whole.)
//! - Big parts are behind `Arc`. To clone a map copies a few dozen pointers, and epochs share everything that
//!   did not change.
//!
//! Not here, on purpose: decisions (`mon-core` makes them), dumps, and encodings older than luminous.

mod apply;
mod codec;
mod create;
mod encoding;
mod fuzz;
mod hosts;
mod incremental;
mod map;
mod osd_flags;
mod osd_info;
mod placement;

pub use apply::ApplyError;
pub use create::NewMap;
pub use encoding::{PACIFIC_ENCODING, encoding_for, reads_every_encoding};
pub use fuzz::{fuzz_incremental, fuzz_osdmap, with_right_crc, without_full_crc};
pub use incremental::OsdMapIncremental;
pub use map::{
    AFFINITY_MAX, Blocklist, EcProfiles, OSDS_MAX, OsdMap, PoolSnaps, StretchMode, WEIGHT_IN, WEIGHT_OUT,
    flag, release, state,
};
pub use osd_info::{OsdInfo, OsdXInfo};
pub use placement::UpActing;
