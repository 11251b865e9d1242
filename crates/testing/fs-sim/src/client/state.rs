//! [`Client`]'s fields, and what it may answer from its cache.

use super::call::{Call, CallId, Handle, Outcome, Output};
use super::inode::Inode;
use super::realms::Realms;
use crate::clock::Clock;
use crate::model::{Key, NAMES, Values};
use denc::Features;
use fs_types::client::{CapRelease, MClientRequest};
use fs_types::{Caps, Ino};
use messages::{Message, Payload};
use std::collections::BTreeMap;
use types::{AddrVec, Errno};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Session {
    #[default]
    None,
    Opening,
    Open,
    Closing,
}

/// A request without a safe reply.
#[derive(Debug)]
pub struct Request {
    pub id: CallId,
    pub call: Call,
    pub message: MClientRequest,
    pub first_sent: Option<u64>,
    /// After an unsafe reply: the inode that it described.
    pub unsafe_target: Option<Ino>,
    /// For a listing: the names of earlier pages.
    pub listed: BTreeMap<u8, u64>,
    /// For a listing: the directory's `losses` at the first page.
    pub losses: Option<u64>,
}

/// Times are nanoseconds of the simulation.
#[derive(Debug, Default)]
pub struct Client {
    pub id: u64,
    /// Set it before each call of a method.
    pub now: u64,
    /// Likewise: the data pool takes no writeback.
    pub is_data_stalled: bool,
    /// For the times of its changes.
    pub clock: Clock,
    /// Take it after each.
    pub out: Vec<Output>,
    /// It also buffers xattrs and larger sizes, and gives up more caps with its requests.
    pub is_like_linux: bool,
    pub ignores_recalls: bool,
    /// How long dirty and unused caps stay.
    pub cap_delay: u64,
    /// The most names in one page of a listing; 0 for all.
    pub page_size: u32,

    pub(super) session: Session,
    pub(super) is_unmounting: bool,
    pub(super) mds: Option<AddrVec>,
    pub(super) mds_state: i32,
    pub(super) session_timeout: u64,
    /// Counts the messages that the MDS has pushed.
    pub(super) pushes: u64,
    /// The number and time of the last renewal that was asked for.
    pub(super) renewal: (u64, u64),
    pub(super) caps_until: u64,
    /// Counts how often the session was stale.
    pub(super) generation: u64,

    pub(super) inodes: BTreeMap<Ino, Inode>,
    pub(super) realms: Realms,
    pub(super) releases: Vec<CapRelease>,
    pub(super) last_flush: u64,
    /// The file that it has locked, until the reply to the unlock.
    pub(super) lock: Option<Ino>,

    pub(super) last_tid: u64,
    pub(super) requests: BTreeMap<u64, Request>,
    /// In the order of their unsafe replies.
    pub(super) unsafe_tids: Vec<u64>,
    /// Calls that wait for caps.
    pub(super) waiting: Vec<(CallId, Call)>,
}

impl Client {
    /// The bits of a cap that have not expired.
    pub(super) fn issued(&self, inode: &Inode) -> Caps {
        let cap = inode.cap.filter(|cap| cap.generation == self.generation && self.now < self.caps_until);
        cap.map_or(Caps::NONE, |cap| cap.issued)
    }

    /// The bits on which it relies.
    pub fn caps(&self, ino: Ino) -> Caps {
        self.inodes.get(&ino).map_or(Caps::NONE, |inode| {
            let issued = self.issued(inode);
            issued | inode.used().when(issued != Caps::NONE)
        })
    }

    /// The inodes of which it has a cap, and whether each is open for writing.
    pub fn handles(&self) -> impl Iterator<Item = (Handle, bool)> {
        let capped = self.inodes.iter().filter(|(_, inode)| inode.cap.is_some());
        capped
            .map(|(ino, i)| (Handle { ino: *ino, node: i.node }, i.open.is_some_and(|flags| flags.writes())))
    }

    pub(super) fn cached_name(&self, dir: &Inode, name: u8) -> Option<u64> {
        let has_shared = self.issued(dir).contains(Caps::FILE_SHARED);
        let dentry = dir.names.get(&name).copied().unwrap_or_default();
        let is_leased = dentry.lease.is_some_and(|lease| {
            self.now < lease.until.min(self.caps_until) && lease.generation == self.generation
        });
        let is_current = has_shared && dentry.shared_generation == dir.shared_generation;
        let is_absent = has_shared && dir.is_complete && dentry.target.is_none();
        (is_leased || is_current || is_absent).then(|| dentry.target.map_or(0, |target| target.node.into()))
    }

    /// All that it would answer about an inode without asking.
    pub fn cached(&self, ino: Ino) -> Values {
        let Some(inode) = self.inodes.get(&ino) else { return Vec::new() };
        let mut values = inode.values(self.issued(inode));
        if inode.attributes.mode.is_dir() {
            let name = |name| Some((Key::Name(inode.node, name), self.cached_name(inode, name)?));
            values.extend((0..NAMES).filter_map(name));
        }

        values
    }

    pub fn has_buffers(&self) -> bool {
        self.inodes.values().any(|inode| inode.has_buffers)
    }

    /// Whether only its cache has some change of this inode.
    pub fn has_unflushed(&self, ino: Ino) -> bool {
        self.inodes.get(&ino).is_some_and(|inode| inode.has_buffers || !inode.dirty.is_empty())
    }

    /// Nothing waits, and all its changes are safe.
    pub fn is_idle(&self) -> bool {
        self.requests.is_empty() && self.waiting.is_empty() && self.inodes.values().all(Inode::is_clean)
    }

    /// What keeps it from being idle, for a report.
    pub fn describe(&self) -> String {
        let requests: Vec<_> = self.requests.iter().map(|(tid, r)| (tid, &r.call, r.unsafe_target)).collect();
        let waits = |ino: Ino| self.waiting.iter().any(|(_, call)| call.handles()[0].ino == ino);
        let inodes: Vec<_> = self.inodes.iter().filter(|(ino, i)| !i.is_clean() || waits(**ino)).collect();
        format!(
            "client.{}: {:?}, {requests:?}, waiting {:?}, {inodes:?}",
            self.id, self.session, self.waiting
        )
    }

    pub(super) fn inode(&mut self, ino: Ino) -> &mut Inode {
        self.inodes.get_mut(&ino).expect("an inode that is in use stays cached")
    }

    pub(super) fn send(&mut self, tid: u64, payload: &impl Payload) {
        self.out
            .push(Output::Send(Message::new(payload, Features(types::features::SUPPORTED)).with_tid(tid)));
    }

    pub(super) fn succeed(&mut self, id: CallId, values: Values) {
        self.out.push(Output::Returned(id, Ok(Outcome { values, snap_id: 0 })));
    }

    pub(super) fn refuse(&mut self, id: CallId, errno: Errno) {
        self.out.push(Output::Returned(id, Err(errno)));
    }

    pub(super) fn violation(&mut self, what: String) {
        self.out.push(Output::Violation(what));
    }

    fn is_in_a_call(&self, ino: Ino) -> bool {
        let mut calls = self.requests.values().map(|r| &r.call).chain(self.waiting.iter().map(|w| &w.1));
        calls.any(|call| call.handles().iter().any(|handle| handle.ino == ino))
            || self.requests.values().any(|r| r.unsafe_target == Some(ino))
    }

    /// Closes a file, unless it is locked or in a call.
    pub fn close(&mut self, ino: Ino) {
        if self.lock != Some(ino) && !self.is_in_a_call(ino) && self.inode(ino).open.take().is_some() {
            self.check_cap(ino, false);
        }
    }

    /// Drops an inode and its cap from the cache, unless it is in use.
    pub fn forget(&mut self, ino: Ino) {
        let is_unused = |inode: &Inode| inode.is_clean() && inode.open.is_none();
        if ino == Ino::ROOT || !self.inodes.get(&ino).is_some_and(is_unused) || self.is_in_a_call(ino) {
            return;
        }

        if let Some(cap) = self.inodes.remove(&ino).and_then(|inode| inode.cap) {
            self.releases.push(CapRelease { ino, cap_id: cap.id, mseq: 0, issue_seq: cap.issue_seq });
        }

        for dir in self.inodes.values_mut() {
            let before = dir.names.len();
            dir.names.retain(|_, dentry| dentry.target.is_none_or(|target| target.ino != ino));
            if dir.names.len() < before {
                dir.lose_completeness();
            }
        }

        self.realms.keep_only(self.inodes.values().map(|inode| inode.realm));
    }
}
