//! What a client tells of itself: what it did, and the requests that it has under way.

use crate::client::Client;
use crate::counts::Counts;
use crate::event::Object;
use messages::{Message, OsdOp};
use std::time::Duration;
use types::{OsdId, PgId, SnapContext, SnapId, Utime};

/// Where something is done: an object, and how the client placed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The object's hash in its pool.
    pub pg: PgId,
    /// Nobody now: the cluster has none to ask, or wants nothing.
    pub osd: Option<OsdId>,
    /// As the caller named it.
    pub object: Object,
    /// As it is asked for.
    pub requested: Object,
    /// The cluster is paused or full.
    pub is_held: bool,
    /// Another copy than the primary was asked.
    pub by_replica: bool,
    /// The snapshot that is read.
    pub snap: SnapId,
}

/// A request without an answer.
#[derive(Clone, Debug, PartialEq)]
pub struct Pending {
    /// Its number on the wire.
    pub tid: u64,
    /// The object that the request is for.
    pub target: Target,
    /// When it was sent last.
    pub sent: Option<Utime>,
    /// Time since it was asked.
    pub age: Duration,
    /// Times that it was sent.
    pub attempts: i32,
    /// The snapshots that it respects.
    pub snapc: SnapContext,
    /// The time that it leaves on the object.
    pub mtime: Utime,
    /// The operations that the request carries.
    pub ops: Vec<OsdOp>,
}

impl Client {
    /// What it did since it began.
    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    /// Requests to the monitors without an answer, by their numbers.
    pub fn pending_mon_requests(&self) -> impl Iterator<Item = (u64, &Message)> {
        self.mon_requests.iter().filter_map(|(tid, request)| Some((*tid, request.message()?)))
    }

    /// Requests on objects that have waited for so long, as text by their numbers.
    pub fn late(&self, now: Utime, limit: Duration) -> impl Iterator<Item = (u64, String)> {
        let late = self.requests.iter().filter(move |(_, r)| now.since(r.since) >= limit);
        late.map(|(tid, r)| (*tid, r.to_string()))
    }

    /// Requests on objects without an answer.
    pub fn pending(&self, now: Utime) -> impl Iterator<Item = Pending> {
        self.requests.iter().map(move |(tid, r)| {
            let at = self.placements.pool(r.object.locator.pool, r.msg.flags);
            let sent = r.sent.as_ref();
            let target = Target {
                pg: self.hash(&r.object),
                osd: sent.map(|s| s.osd),
                object: r.object.clone(),
                requested: Object { locator: r.msg.locator.clone(), name: r.msg.oid.clone() },
                is_held: r.is_held(self.map(), at),
                by_replica: sent.is_some_and(|s| Some(s.osd) != s.placement.osds.acting_primary),
                snap: r.msg.snapid,
            };

            Pending {
                tid: *tid,
                target,
                sent: sent.map(|s| s.at),
                age: now.since(r.since),
                attempts: r.attempts,
                snapc: r.msg.snapc.clone(),
                mtime: r.msg.mtime,
                ops: r.msg.ops.clone(),
            }
        })
    }

    /// Watches and notifies: their numbers, their objects, and whether an OSD knows of them.
    pub fn lingering(&self) -> impl Iterator<Item = (u64, Target, bool)> {
        self.watches.all().map(|(id, object, osd)| {
            let pg = self.hash(object);
            let requested = object.clone();
            let object = object.clone();
            let snap = SnapId::HEAD;
            let target = Target { pg, osd, object, requested, is_held: false, by_replica: false, snap };
            (id.0, target, osd.is_some())
        })
    }

    fn hash(&self, object: &Object) -> PgId {
        self.map().object_to_raw_pg(&object.locator, &object.name).unwrap_or_default()
    }

    /// Sessions with OSDs: those that are open, and all that there were.
    pub fn session_count(&self) -> (u64, u64) {
        self.sessions.count()
    }
}
