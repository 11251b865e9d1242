//! The workers of the manager's role: they do what `mgr-core` requests, each with a client of its own.
//!
//! Ring 3. A [`Worker`] is a thread, so that no work with images holds up whoever has the role. It logs in
//! when it starts, and ends when it has had nothing to do for a while. Dropping it ends all at once: jobs are
//! such that another worker can go on with them. A [`VolumeWorker`] is the same for the volumes of CephFS,
//! and for their NFS exports.
//!
//! Not here: which jobs there are to do, and when (`mgr_core::rbd`).

mod jobs;
mod nfs;
mod volumes;
mod worker;

pub use volumes::VolumeWorker;
pub use worker::{Report, Worker};
