//! A small CephFS client, for backups and the manager's commands about volumes. It works with our MDS and
//! with stock's.
//!
//! Ring 2. [`Session`] is a pure machine that keeps a session with rank 0 through failovers. [`Client`] is
//! written over the trait [`Mount`], which a shell implements with a `Session`.
//!
//! It caches nothing: each cap goes back as soon as it comes, so this client never holds up another one.
//! A change returns when it is in the journal. It follows no symbolic link.
//!
//! Absent: several ranks, inline data, locks, and changes of a file's data. Data is written once, into a new
//! file that nobody else uses yet.

#![forbid(unsafe_code)]

mod client;
pub mod data;
mod session;

pub use client::{Client, Cursor, Mount, Node};
pub use data::{NewFile, WhenFull};
pub use session::{Call, Effect, Reply, Session};
