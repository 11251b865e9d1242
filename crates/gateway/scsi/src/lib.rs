//! A thin-provisioned SCSI disk, after SAM-5, SPC-4 and SBC-3.
//!
//! Ring 2 (cores). A transport gives a [`Disk`] its initiators' commands, and polls it for [`Output`]: data
//! to collect, [`Io`] for the block store, and responses.
//!
//! Invariants:
//! - A response to a change follows its last [`Io`], so the disk has no write cache.
//! - Commands that change the same block run one after the other, from whichever nexus, and also if the
//!   first was aborted. So COMPARE AND WRITE is atomic, and a repeated write cannot be overtaken.
//! - Persistent reservations take effect, and are acknowledged, only once they are stored.
//! - An abort, a reset or PREEMPT AND ABORT is acknowledged only when no aborted command has I/O under way.
//!
//! Deliberately absent: protection information, EXTENDED COPY, SANITIZE, FORMAT UNIT, atomic writes, log
//! pages, ACA, and REGISTER AND MOVE.

#![forbid(unsafe_code)]

mod blocks;
mod cdb;
mod disk;
mod fields;
pub mod fuzz;
mod inquiry;
mod interface;
mod locks;
mod modes;
mod opcodes;
mod reservations;
mod sense;
mod unit;

pub use cdb::footprint;
pub use disk::Disk;
pub use interface::{
    Attribute, BLOCK, Command, Completion, Config, Function, Initiator, Io, IoId, MAX_TASKS, MAX_TRANSFER,
    Nexus, Output, Response, Status, Task,
};
