//! Quiesce: a pause of all changes below some directories, in which their snapshots are consistent.
//!
//! `sets` is the database that operators see, with stock's states and errors. `trees` carries the pause out,
//! and `cover` says which inodes it concerns.
//!
//! A set never claims a pause that did not hold:
//! - A root is quiesced when nobody holds a cap below it under which data or attributes could change. From
//!   its first moment on no such cap is granted, and no request changes it, so nothing moves in or out.
//! - Sets live in memory. A next daemon knows none of them, and so confirms no release.
//! - An answer that tells of a pause waits for a write of the journal, which fails if the rank has a next
//!   daemon already.

mod cover;
mod request;
mod set;
mod sets;
mod trees;

pub(crate) use request::QuiesceRequest;
pub(crate) use trees::{Quiesce, WRITE_CAPS};
