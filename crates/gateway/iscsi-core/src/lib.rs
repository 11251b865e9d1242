//! An iSCSI target over RBD images (RFC 7143): one connection a session, error recovery level 0.
//!
//! Ring 2: no sockets, clocks or threads. `docs/design/iscsi.md` has the reasons.
//!
//! - The protocol is three machines without any I/O: `login`, `session`, and `target`, which joins the
//!   sessions of an export to its [`scsi::Disk`].
//! - [`Gateway`] drives them over a [`Transport`] and a [`rados_core::Host`]. It decides who owns an export.
//! - [`Exports`] adds and removes exports and logins, with or without a running gateway.
//!
//! Not here: SCSI's commands (`scsi`), iSER, iSNS, markers, and authentication other than CHAP with MD5.

#![forbid(unsafe_code)]

mod chap;
mod connection;
mod exports;
pub mod fuzz;
mod gateway;
mod image_io;
mod login;
pub mod mark;
mod negotiation;
mod node;
mod ownership;
mod pdu;
mod peers;
mod records;
mod served;
mod session;
mod store;
mod target;
#[cfg(test)]
mod tests;
mod text;
mod transport;

pub use exports::{DEFAULT_POOL, ExportError, Exports, MAX_LOGINS};
pub use gateway::{Gateway, StartError};
pub use records::{Credentials, Export, ImageRef, Instance, Invalid, Iqn, Login};
pub use transport::Transport;
