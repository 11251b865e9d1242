//! Capabilities: stock's four grammars (`MonCap`, `OSDCap`, `MgrCap`, `MDSAuthCaps`), parsed, printed and
//! checked.
//!
//! The grammars of stock are parsing expression grammars (boost::spirit): an alternative that matched is not
//! reconsidered. The parsers here are written the same way over a cursor, so that what stock refuses, this
//! refuses. A capability that does not parse grants nothing.

mod clause;
mod constraint;
mod mds;
mod mgr;
mod mon;
mod osd;
mod text;

pub use constraint::{Args, Constraint, Constraints};
pub use mds::{MdsCap, MdsGrant};
pub use mgr::{MgrCap, MgrGrant};
pub use mon::{MonCap, MonGrant};
pub use osd::{ClassCall, OsdCap, OsdGrant, OsdMatch, OsdOpInfo, OsdSpec, PoolTag};
pub use text::{ANY, CapError, Network, R, W, X};
