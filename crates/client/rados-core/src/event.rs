//! Everything that goes into a [`crate::Client`] and comes out of it.

use bytes::Bytes;
use messages::osd_op::OpReply;
use messages::{Message, OsdFlags, OsdOp};
use std::time::Duration;
use types::{AddrVec, Epoch, ObjectLocator, OsdId, PoolId, SnapContext, SnapId, Utime};

/// A request's number. Whoever asks gives it, and it comes back with the answer. No two open ones are alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AskId(pub u64);

/// A session with an OSD, numbered by the machine. No number is used twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionId(pub u64);

/// An object's address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// Pool, namespace, and the key that places it when that is not its name.
    pub locator: ObjectLocator,
    /// The object's name within its namespace.
    pub name: Bytes,
}

impl Object {
    /// An object in a pool's default namespace.
    pub fn new(pool: PoolId, name: impl Into<Bytes>) -> Object {
        Object { locator: ObjectLocator::pool(pool), name: name.into() }
    }

    /// Not an object but the PG of a pool that holds this hash, for listings.
    pub fn pg(pool: PoolId, hash: u32) -> Object {
        let locator = ObjectLocator { hash: i64::from(hash), ..ObjectLocator::pool(pool) };
        Object { locator, name: Bytes::new() }
    }
}

/// Operations on one object. They succeed or fail as one.
#[derive(Clone, Debug, PartialEq)]
pub struct Ask {
    /// The object that the operations apply to.
    pub object: Object,
    /// The operations, in order.
    pub ops: Vec<OsdOp>,
    /// `READ`, `WRITE` or both. With `BALANCE_READS` any copy may answer, with `LOCALIZE_READS` a near one.
    /// `FULL_TRY` and `FULL_FORCE` go to the OSD although the pool is full.
    pub flags: OsdFlags,
    /// Snapshot to read.
    pub snap: SnapId,
    /// The snapshots that a write respects.
    pub snapc: SnapContext,
    /// The modification time that a write leaves; that of the request unless said.
    pub mtime: Option<Utime>,
    /// Without an answer for so long, it fails with ETIMEDOUT. The OSD may carry it out nevertheless.
    pub timeout: Option<Duration>,
}

impl Ask {
    /// With the defaults.
    pub fn new(object: Object, flags: OsdFlags, ops: Vec<OsdOp>) -> Ask {
        let snap = SnapId::HEAD;
        let snapc = SnapContext::default();
        Ask { object, ops, flags, snap, snapc, mtime: None, timeout: None }
    }
}

/// The answer to an [`Ask`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Answer {
    /// 0 or a positive count, or a negative errno, for all operations.
    pub result: i32,
    /// Each operation with its output and its own result. Empty when no OSD was asked.
    pub ops: Vec<OpReply>,
    /// The object's version for users.
    pub user_version: u64,
    /// Another copy than the primary answered.
    pub by_replica: bool,
}

/// Something that happens to a client.
#[derive(Clone, Debug)]
pub enum Event {
    /// A session with a monitor is ready. What was sent on an earlier one may be lost.
    MonOpened,
    /// The session with the monitor ended.
    MonClosed,
    /// The monitor sent a message. Those that are not for this machine change nothing.
    Mon(Message),
    /// A session with an OSD ended, or could not be opened.
    Closed(SessionId),
    /// An OSD sent a message.
    Osd(SessionId, Message),
    /// A request on an object; [`Effect::Answered`] follows.
    Ask(AskId, Ask),
    /// A request to the monitors, which is sent again until it is answered: [`Effect::MonAnswered`].
    MonRequest(AskId, Message),
    /// [`Effect::Answered`] follows when the map of this epoch, or a later one, is there. `None` waits for
    /// the epoch that is the newest one now.
    AwaitMap(AskId, Option<Epoch>),
    /// Begins to watch an object; [`Effect::Answered`] follows. The number names the watch from then on.
    Watch(AskId, Object, Duration),
    /// Ends a watch. (The OSD hears of it by an operation, which is the caller's to send.)
    Unwatch(AskId),
    /// Tells everyone who watches an object, and gathers what they reply; [`Effect::Answered`] follows, with
    /// the replies as the output of one operation.
    Notify(AskId, Object, Bytes, Duration),
    /// Nobody waits for this answer any more.
    Cancel(AskId),
    /// Time passes. Comes at least once a second.
    Tick,
}

/// An order of a client.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Send to the monitor.
    Mon(Message),
    /// Open a session with an OSD; messages may follow at once.
    Connect(SessionId, OsdId, AddrVec),
    /// Send to an OSD.
    Osd(SessionId, Message),
    /// End a session with an OSD. Nothing more is heard of it.
    Close(SessionId),
    /// A request's answer.
    Answered(AskId, Answer),
    /// The monitors' answer.
    MonAnswered(AskId, Message),
    /// Somebody notified a watched object. The watcher replies by the operation `notify-ack`.
    Notified {
        /// The id of the watch that was notified.
        watch: AskId,
        /// The notify's number, for the reply.
        notify: u64,
        /// Global id of who notifies.
        by: u64,
        /// The notify's payload.
        payload: Bytes,
    },
    /// A watch broke: notifies may have been missed. The errno says why.
    WatchLost(AskId, i32),
    /// A daemon sent what no correct one sends, and its session ends; or a map that cannot be followed.
    Malformed(String),
}
