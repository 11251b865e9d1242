//! [`Client`]: a CephFS client as a pure machine, which caches, buffers and recovers as libcephfs does.
//!
//! It trusts every cap and lease as far as stock's clients do, so whatever the MDS forgets to revoke shows as
//! a stale read. Where stock's client asserts, it reports a violation. It keeps no times and no file data.

mod call;
mod calls;
mod caps;
mod inode;
mod realms;
mod replies;
mod requests;
mod session;
mod state;

pub use call::{Call, CallId, DirEntry, Handle, Outcome, Output, SnapPath};
pub use requests::name_text;
pub use state::Client;
