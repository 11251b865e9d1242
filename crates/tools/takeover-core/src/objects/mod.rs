//! Copying a pool's objects with their snapshots, over any [`rados_core::Rados`].
//!
//! A client cannot write a clone. So the copy repeats an object's history: it writes the oldest state to the
//! target's head, lets the OSD preserve that under the clone's snapshot ids, and goes on to the next state.
//!
//! Three facts make a pass safe while clients write, and after a kill:
//! - What a snapshot up to an object's `seq` sees never changes. So clones that the target has stay right.
//! - The target's head is read back and compared before it becomes a clone.
//! - The [`Ledger`] gets an object only when the source was the same before and after its copy.
//!
//! The source is only read.

mod contents;
mod error;
mod history;
mod ledger;
mod listing;
mod pass;
mod rules;
mod snapshots;

pub use error::CopyError;
pub use ledger::{Ledger, LedgerError, Match};
pub use pass::{PassReport, PoolCopy};
pub use rules::{Part, Rules, Scope};

pub(crate) use contents::Reader;
