//! What an application asks of a client, and what comes out of the client.

use crate::model::{Key, Node, Values};
use fs_types::client::OpenFlags;
use fs_types::{Caps, Ino, Layout};
use messages::{Message, OsdOp};
use types::{AddrVec, Errno, SnapContext};

/// The number of a call.
pub type CallId = u64;

/// An inode, with its number in the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Handle {
    pub ino: Ino,
    pub node: Node,
}

/// A name in a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirEntry {
    pub dir: Handle,
    pub name: u8,
}

impl DirEntry {
    pub fn key(self) -> Key {
        Key::Name(self.dir.node, self.name)
    }
}

/// Something in a snapshot.
#[derive(Clone, Debug)]
pub struct SnapPath {
    /// The directory of which the snapshot was taken.
    pub dir: Handle,
    pub serial: u64,
    /// The path from there.
    pub names: Vec<u8>,
}

#[derive(Clone, Debug)]
pub enum Call {
    Lookup(DirEntry),
    /// The attributes that these caps cover.
    Stat(Handle, Caps),
    /// By number, as an NFS server does.
    Find(Handle),
    Readdir(Handle),
    /// Makes a file, and opens it for writing.
    Create(DirEntry, Node),
    Mkdir(DirEntry, Node),
    Link(Handle, DirEntry),
    Unlink(DirEntry),
    Rmdir(DirEntry),
    Rename(DirEntry, DirEntry),
    Chmod(Handle, u64),
    SetXattr(Handle, u64),
    SetLayout(Handle, Layout),
    Truncate(Handle, u64),
    /// Extends the file to this size.
    Write(Handle, u64),
    Open(Handle, OpenFlags),
    /// Waits for an exclusive flock.
    Lock(Handle),
    Unlock(Handle),
    /// Takes the snapshot with this serial number.
    Mksnap(Handle, u64),
    Rmsnap(Handle, u64),
    Lssnap(Handle),
    StatSnapshot(SnapPath),
    ReaddirSnapshot(SnapPath),
}

impl Call {
    /// The inodes that the client keeps until the call is safe.
    pub fn handles(&self) -> [Handle; 2] {
        match self {
            Call::Link(target, entry) => [*target, entry.dir],
            Call::Rename(from, to) => [from.dir, to.dir],
            Call::StatSnapshot(path) | Call::ReaddirSnapshot(path) => [path.dir; 2],
            Call::Lookup(entry)
            | Call::Create(entry, _)
            | Call::Mkdir(entry, _)
            | Call::Unlink(entry)
            | Call::Rmdir(entry) => [entry.dir; 2],
            Call::Stat(handle, _)
            | Call::Find(handle)
            | Call::Readdir(handle)
            | Call::Chmod(handle, _)
            | Call::SetXattr(handle, _)
            | Call::SetLayout(handle, _)
            | Call::Truncate(handle, _)
            | Call::Write(handle, _)
            | Call::Open(handle, _)
            | Call::Lock(handle)
            | Call::Unlock(handle)
            | Call::Mksnap(handle, _)
            | Call::Rmsnap(handle, _)
            | Call::Lssnap(handle) => [*handle; 2],
        }
    }

    /// The names that it changes.
    pub fn entries(&self) -> Vec<DirEntry> {
        match *self {
            Call::Rename(from, to) => vec![from, to],
            Call::Create(entry, _)
            | Call::Mkdir(entry, _)
            | Call::Link(_, entry)
            | Call::Unlink(entry)
            | Call::Rmdir(entry) => vec![entry],
            _ => Vec::new(),
        }
    }
}

/// What a call has read.
#[derive(Debug, Default)]
pub struct Outcome {
    pub values: Values,
    /// The id of the snapshot in which it read them.
    pub snap_id: u64,
}

#[derive(Debug)]
pub enum Output {
    /// Ends the connection to the MDS, and opens one to this address if there is one.
    Connect(Option<AddrVec>),
    Send(Message),
    /// The call returns.
    Returned(CallId, Result<Outcome, Errno>),
    /// The MDS has acknowledged that the call's change is durable.
    Safe(CallId),
    /// The call's change is only in the cache.
    Buffered(CallId),
    /// The call's write to an object of the data pool.
    Data(CallId, String, SnapContext, OsdOp),
    /// [`super::Client::written_back`] shall follow.
    WriteBack(Ino),
    /// The MDS has given this inode this number.
    Numbered(Handle),
    /// The client has new bits of this inode.
    Granted(Ino),
    /// The MDS has ended the session.
    Ended,
    Violation(String),
}
