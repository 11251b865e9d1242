//! Virtual machines by libvirt: its protocol, its XML, and the steps that carry out an [`Order`].
//!
//! Ring 2 (cores): no sockets, no clock. Crate `libvirt` is the shell with the socket.
//!
//! - [`Link`] is one connection to libvirt's daemon: calls, answers, events, signs of life.
//! - [`xml::Domain`] describes a virtual machine (libvirt's word for it is *domain*); [`xml::Seen`] is what
//!   is read back.
//! - [`Jobs`] carries out orders over any connection. Each order may be given twice, so each may also begin
//!   anew after a broken connection.
//! - [`Hypervisor`] is what the agent of a host works with: the shell's `Libvirt`, or [`Fake`], which keeps
//!   its machines in memory and draws delays and failures from a seed. [`contract`] checks both.
//!
//! Not here: what should run on a host. The agent knows that.

#![forbid(unsafe_code)]

mod block_copy;
#[allow(missing_docs)] // Fields are named as in libvirt's protocol.
pub mod calls;
pub mod contract;
mod event;
mod fake;
pub mod frame;
pub mod fuzz;
mod jobs;
mod link;
mod migration;
mod order;
mod refusal;
mod values;
pub mod xdr;
pub mod xml;

pub use block_copy::{CopyState, CopyStep, DiskCopy};
pub use event::{Event, Lifecycle};
pub use fake::{Fake, Machine, Temper, Writer};
pub use jobs::{Jobs, Manner};
pub use link::{Broken, CallError, CallId, Link};
pub use migration::MigrationStep;
pub use order::{
    Console, Fault, Hypervisor, Observed, Order, Outcome, Report, Secret, SecretKind, State, Stop, Ticket,
};
pub use refusal::{ErrorNumber, Refusal};
pub use values::{BlockInfo, DomainRef, NodeInfo, Param, Record, SecretRef, Value};
pub use xdr::Hidden;
