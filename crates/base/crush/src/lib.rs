//! CRUSH: the map of a cluster's hierarchy, its encoding, and the placement function. All are bit-exact with
//! Ceph.
//!
//! Ring 1: pure. [`CrushMap`] is Ceph's `CrushWrapper`, and [`CrushMap::do_rule`] is `crush_do_rule`.
//!
//! Invariants: a decoded map is valid ([`CrushMap::validate`]): slots match ids, arrays match sizes, there
//! are no cycles. On such a map the mapper ends within a fixed amount of work and never panics.
//!
//! Not here, on purpose: the text form of maps (use stock's `crushtool`), and encodings from before tunables.

mod builder;
mod classes;
mod codec;
mod error;
pub mod feature;
pub mod fuzz;
pub mod hash;
mod ln;
mod ln_table;
mod map;
mod mapper;
mod msr;
mod weight_sets;

pub use builder::{DEFAULT_TYPES, Location, RuleMode, is_valid_name, to_f32};
pub use error::CrushError;
pub use map::*;
