//! Virtual machines by libvirt: its protocol, its XML, and the steps that carry out a [`VirtCommand`].
//!
//! Ring 2 (cores): no sockets, no clock. Crate `libvirt` is the shell with the socket.
//!
//! - [`Link`] is one connection to libvirt's daemon: calls, answers, events, keepalives.
//! - [`xml::Domain`] describes a virtual machine (libvirt's word for it is *domain*); [`xml::ObservedDomain`]
//!   is what is read back.
//! - [`Jobs`] carries out commands over any connection. Each command may be given twice, so each may also
//!   begin anew after a broken connection.
//! - [`Hypervisor`] is what the agent of a host works with: the shell's `Libvirt`, or [`Fake`], which keeps
//!   its machines in memory and draws delays and failures from a seed. [`contract`] checks both.
//!
//! Not here: what should run on a host. The agent knows that.

#![forbid(unsafe_code)]

mod block_copy;
pub mod calls;
mod command;
pub mod contract;
mod event;
mod fake;
pub mod frame;
pub mod fuzz;
mod jobs;
mod link;
mod migration;
mod refusal;
mod values;
pub mod xdr;
pub mod xml;

pub use block_copy::{CopyState, CopyStep, DiskCopy};
pub use command::{
    Console, Fault, Hypervisor, Observed, Outcome, Report, Secret, SecretKind, State, Stop, Ticket,
    VirtCommand,
};
pub use event::{Event, Lifecycle, ShutoffReason};
pub use fake::{Fake, FaultProfile, Incident, Machine, Writer};
pub use jobs::{JobTimeouts, Jobs};
pub use link::{Broken, CallError, CallId, Link};
pub use migration::MigrationStep;
pub use refusal::{ErrorNumber, Refusal};
pub use values::{BlockInfo, DomainRef, NodeInfo, Param, Record, SecretRef, Value};
pub use xdr::Hidden;
