//! [`Request`]: one that has no answer yet.

use crate::event::{Ask, AskId, Object, SessionId};
use crate::placements::Placement;
use messages::{MOsdOp, OsdFlags};
use std::fmt;
use types::osdmap::{OsdMap, flag};
use types::{Epoch, OsdId, SpgId, Utime, pool};

/// Who gets the answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The caller that submitted the request.
    Caller(AskId),
    /// A watch, which begins or is taken up again.
    Watch(AskId),
    /// A watch that is kept alive.
    Ping(AskId),
    /// A notify: the answer only says that it began.
    Notify(AskId),
}

/// Where a request was sent.
#[derive(Clone, Debug)]
pub(crate) struct Sent {
    pub session: SessionId,
    pub osd: OsdId,
    pub placement: Placement,
    pub epoch: Epoch,
    pub at: Utime,
    /// The PG has begun another interval since.
    pub is_outdated: bool,
}

/// A request that has no answer yet.
pub(crate) struct Request {
    pub origin: Origin,
    /// As the caller named it. (A cache tier or a redirection may lead elsewhere.)
    pub object: Object,
    /// As it is sent. PG, epoch and attempt are set each time.
    pub msg: MOsdOp,
    /// `None` while it waits for a map, for free space, or for a session.
    pub sent: Option<Sent>,
    /// A map that came since it was sent holds it back.
    pub was_held: bool,
    pub attempts: i32,
    /// Times that an answer led on to another object.
    pub redirections: u32,
    pub since: Utime,
    pub deadline: Option<Utime>,
    /// The pool is unknown. The monitors were asked for the newest epoch, and said this one.
    pub newest: Option<Option<Epoch>>,
}

impl Request {
    pub fn new(origin: Origin, request: Ask, now: Utime) -> Request {
        let Ask { object, ops, flags, snap, snapc, mtime, timeout } = request;
        let locator = object.locator.clone();
        let name = object.name.clone();
        let mut msg = MOsdOp::new(SpgId::default(), 0, Epoch(0), locator, name, ops);

        // (A listing names its PG by the hash; on the wire the PG's id does.)
        msg.locator.hash = -1;
        msg.flags |= flags;
        msg.snapid = snap;
        msg.snapc = snapc;
        msg.mtime = mtime.unwrap_or(now);

        Request {
            origin,
            object,
            msg,
            sent: None,
            was_held: false,
            attempts: 0,
            redirections: 0,
            since: now,
            deadline: timeout.map(|t| now + t),
            newest: None,
        }
    }

    /// The cluster is paused or full, and so the request stays here.
    pub fn is_held(&self, map: &OsdMap, at: types::PoolId) -> bool {
        let flags = self.msg.flags;
        if flags.has(OsdFlags::READ) && map.has_flag(flag::PAUSERD) {
            return true;
        }
        if !flags.has(OsdFlags::WRITE) {
            return false;
        }

        let is_full =
            || map.has_flag(flag::FULL) || map.pool(at).is_some_and(|p| p.has_flag(pool::flag::FULL));
        map.has_flag(flag::PAUSEWR) || (!flags.any(OsdFlags::FULL_TRY | OsdFlags::FULL_FORCE) && is_full())
    }

    /// It shall be asked anew, as if it never had been.
    pub fn begin_again(&mut self) {
        self.sent = None;
        self.attempts = 0;
        self.msg.flags = self.msg.flags.without(OsdFlags::RETRY);
    }

    /// True when the request is on its way on this session.
    pub fn is_on(&self, session: SessionId) -> bool {
        self.sent.as_ref().is_some_and(|s| s.session == session)
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} for {:?}, sent {} times, ", self.msg, self.origin, self.attempts)?;
        match &self.sent {
            Some(s) => write!(f, "last to osd.{} on session {}", s.osd, s.session.0),
            None => f.write_str("waits"),
        }
    }
}
