//! Capabilities and leases: what each client may cache and change by itself.

mod flush;
mod issue;
mod leases;
mod owed;
pub(crate) mod policy;
mod ranges;
mod recall;
mod table;

pub(crate) use leases::{Activity, LEASE_TIME, Leases};
pub(crate) use policy::Claim;
pub(crate) use table::{Cap, CapTable};
