//! What a transport and a block store exchange with a [`Disk`](crate::Disk).

use bytes::Bytes;
use std::ops::Range;

/// Bytes in a logical block.
pub const BLOCK: u32 = 512;

/// The most bytes that one command transfers, and that one [`Io`] reads or writes.
pub const MAX_TRANSFER: u32 = 4 << 20;

/// The most commands that one nexus may have under way. More get [`Status::TaskSetFull`].
pub const MAX_TASKS: usize = 256;

/// What a disk says about itself. It must be the same at every gateway.
#[derive(Clone, Debug)]
pub struct Config {
    /// The size in bytes. A last partial block is not served.
    pub size: u64,
    /// The unit in which the store frees space, in bytes: an image's object size.
    pub allocation_unit: u32,
    /// The serial number, in ASCII. The disk's WWN is a digest of it, so it must be unique in the world.
    pub serial: String,
    /// The name of the target port, such as `iqn.2010-10.org.openstack:volume-1,t,0x0001`.
    pub target_port: String,
}

/// The initiator's end of an I_T nexus.
#[derive(Clone, Debug)]
pub struct Initiator {
    /// The name of its port, such as `iqn.1993-08.org.debian:01:ab,i,0x00023d000001`, in lower case.
    /// Persistent reservations belong to this name.
    pub port: String,
    /// It may change nothing: no block, no mode and no reservation.
    pub read_only: bool,
}

/// An I_T nexus, from its login to its logout. A disk never gives one out twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Nexus(pub(crate) u64);

/// A command under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    /// Where it came from.
    pub nexus: Nexus,
    /// The initiator's task tag.
    pub tag: u32,
}

/// How a command is ordered among those of its nexus.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attribute {
    /// It waits only for older ordered and head-of-queue commands. Untagged commands are simple, too.
    Simple,
    /// It waits for all older commands.
    Ordered,
    /// It waits for nothing.
    HeadOfQueue,
    /// It is refused: there is no auto contingent allegiance.
    Aca,
}

/// A command, without its data.
#[derive(Clone, Copy, Debug)]
pub struct Command {
    /// Its name. The transport must not use it again before the task's response or abort.
    pub task: Task,
    /// The eight bytes of the LUN, big-endian. The disk is LUN 0.
    pub lun: u64,
    /// The command descriptor block, padded.
    pub cdb: [u8; 16],
    /// Its position in the queue.
    pub attribute: Attribute,
    /// How many bytes the initiator offers: the expected transfer length of a write, else 0.
    pub data_out: u32,
}

/// How a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Status {
    /// It succeeded.
    Good = 0x00,
    /// It failed, and sense data says why.
    CheckCondition = 0x02,
    /// A reservation forbids it.
    ReservationConflict = 0x18,
    /// Its nexus has too many commands under way.
    TaskSetFull = 0x28,
    /// Another nexus aborted it.
    TaskAborted = 0x40,
}

/// The end of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    pub task: Task,
    /// How it ended.
    pub status: Status,
    /// Sense data; empty unless the status is [`Status::CheckCondition`].
    pub sense: Bytes,
    /// Data for the initiator. The transport cuts it to what the initiator expects.
    pub data: Bytes,
    /// How many bytes the command itself moves, in either direction. The difference to the expected transfer
    /// length is the residual.
    pub length: u32,
}

/// A task management function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Function {
    /// Aborts the command with this tag, if it is still under way.
    AbortTask(u32),
    /// Aborts all commands of the nexus. CLEAR TASK SET is the same, since each nexus has its own task set.
    AbortTaskSet,
    /// Aborts every command, ends a RESERVE, and restores the modes. Persistent reservations stay. A target
    /// reset is the same.
    Reset,
}

/// Names an [`Io`] until its completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IoId(pub(crate) u64);

/// Work for the store. Offsets and lengths are in bytes, and within the disk.
///
/// A change must be durable when it completes: the disk announces no write cache. Two changes of one block
/// are never under way together, so the store may work in any order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Io {
    /// Reads; completes with [`Completion::Data`].
    Read {
        offset: u64,
        length: u32,
    },
    Write {
        offset: u64,
        data: Bytes,
    },
    /// Frees space. Every byte of the range reads as zero afterwards.
    Deallocate {
        offset: u64,
        length: u64,
    },
    /// Writes one block if it holds `expected`, in one step; else completes with [`Completion::Miscompare`].
    CompareAndWrite {
        offset: u64,
        /// What must be there.
        expected: Bytes,
        /// What replaces it.
        data: Bytes,
    },
    /// Finds the parts of a range that take space; completes with [`Completion::Allocated`].
    Allocation {
        offset: u64,
        length: u64,
    },
    /// Replaces the stored reservations, which the next [`Disk::new`](crate::Disk::new) gets. One at a time.
    Store(Bytes),
}

/// How an [`Io`] ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Completion {
    /// The change is durable.
    Done,
    /// All the bytes that were asked for.
    Data(Bytes),
    /// Nothing was written; the first difference is so many bytes into the block.
    Miscompare(u32),
    /// Ranges of bytes of the disk, in any order. All else reads as zero.
    Allocated(Vec<Range<u64>>),
    /// The pool or its quota is full.
    NoSpace,
    /// Any other error. A gateway that was fenced drops the disk instead, so that initiators try again.
    Failed,
}

/// What a disk wants done, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Collect the first `length` bytes of the command's data, and call
    /// [`Disk::received`](crate::Disk::received). It is never 0, nor more than the initiator offers.
    Receive {
        task: Task,
        /// How many bytes.
        length: u32,
    },
    /// Do this, and call [`Disk::complete`](crate::Disk::complete), even if the command is aborted meanwhile.
    Io(IoId, Io),
    /// Send this. It may come without a `Receive`, or before the data has arrived.
    Response(Response),
    /// Forget the command, and send nothing: its own nexus aborted it.
    Aborted(Task),
    /// The management function with this tag is complete: no command that it aborted has I/O under way.
    Managed(Task),
}
