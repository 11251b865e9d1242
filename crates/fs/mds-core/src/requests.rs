//! The way of a request: from its arrival through the runs of its handler to its replies.
//!
//! A change gets an *unsafe* reply at once, and a *safe* one when it is durable. After a failover the client
//! repeats what has no safe reply; the journal has the ids of those that were done.

use crate::blocked::{Blocked, Stop, Waiter};
use crate::context::{Context, Footprint, Reply};
use crate::ops;
use crate::state::{Request, State};
use crate::undurable::Subject;
use bytes::Bytes;
use fs_types::client::{Created, MClientReply, MClientRequest, Op};
use fs_types::{Caps, ClientId, Ino};
use mds_store::Miss;
use messages::Message;
use types::Errno;

/// A client with more unanswered requests is evicted. Real ones have one for each thread.
const WAITING_MAX: usize = 1 << 16;
const WAITING_BYTES_MAX: usize = 64 << 20;

impl State {
    pub(crate) fn new_request(
        &self,
        client: ClientId,
        wire: &Message,
        message: MClientRequest,
        is_replay: bool,
    ) -> Request {
        Request {
            client,
            tid: wire.header.tid,
            message,
            bytes: wire.len(),
            arrived: self.now,
            is_replay,
            blocked: None,
            claimed: Vec::new(),
            pinned: Vec::new(),
        }
    }

    /// The inode that a finished request created, or [`Ino::NONE`].
    pub(crate) fn completed(&self, client: ClientId, tid: u64) -> Option<Ino> {
        self.store
            .session(client)?
            .completed_requests
            .get(&tid)
            .copied()
            .filter(|_| !planted!(self, ForgetCompleted))
    }

    pub(crate) fn start_request(&mut self, mut request: Request) {
        let client = request.client;
        let tid = request.tid;
        let own = self.requests.index.get(&client);
        if own.is_some_and(|own| own.numbers.contains_key(&tid)) {
            return;
        } else if let Some(own) =
            own.filter(|own| own.numbers.len() >= WAITING_MAX || own.bytes >= WAITING_BYTES_MAX)
        {
            let reason = format!("it has {} requests of {} bytes waiting", own.numbers.len(), own.bytes);
            return self.evict(client, &reason, self.settings.blocklist_on_timeout);
        }

        self.counters.requests += 1;
        let releases = std::mem::take(&mut request.message.releases);
        releases.iter().for_each(|release| self.release_with_request(client, release));
        if !request.is_replay {
            self.store.trim_requests(client, request.message.oldest_client_tid);
        }

        self.requests.last_number += 1;
        let number = self.requests.last_number;
        if !request.is_replay && self.is_throttled(client, &request.message.op) {
            self.block(number, &mut request, Blocked::Recall, &Footprint::default());
            self.keep_waiting(number, request);
        } else {
            self.run(number, request);
        }

        for release in releases {
            self.waiters.wake(Blocked::Caps(release.ino));
            self.evaluate(release.ino, Some(client));
        }
    }

    /// What a request has waited for is over.
    pub(crate) fn resume_request(&mut self, number: u64) {
        if let Some(request) = self.take_request(number) {
            self.run(number, request);
        }
    }

    fn take_request(&mut self, number: u64) -> Option<Request> {
        let request = self.requests.waiting.remove(&number)?;
        if let Some(own) = self.requests.index.get_mut(&request.client) {
            own.numbers.remove(&request.tid);
            own.bytes -= request.bytes;
            if own.numbers.is_empty() {
                self.requests.index.remove(&request.client);
            }
        }

        Some(request)
    }

    /// Forgets the requests of a client whose session is ending.
    pub(crate) fn abandon_requests(&mut self, client: ClientId) {
        self.recovery.replays.retain(|request| request.client != client);
        for number in
            self.requests.index.remove(&client).into_iter().flat_map(|own| own.numbers.into_values())
        {
            let Some(request) = self.requests.waiting.remove(&number) else { continue };
            if let Some(blocked) = request.blocked {
                self.waiters.cancel(blocked, Waiter::Request(number));
            }
            self.drop_claims(number, &request.claimed);
            request.claimed.iter().for_each(|ino| self.evaluate(*ino, None));
            self.unpin_all(&request.pinned);
        }
    }

    /// Answers a request that was done before. The reply has no trace, since the namespace has moved on.
    fn answer_again(&mut self, number: u64, mut request: Request, created: Ino) {
        let client = request.client;

        // A client that missed the first reply has kept its shared bits, and the old fields with them.
        let inos = [request.message.path.ino, request.message.path2.ino];
        let is_unanswered = !request.is_replay;
        for ino in inos.into_iter().filter(|_| is_unanswered) {
            if self.caps.get(ino, client).is_some()
                && let Err(Miss::Wait(wait)) = self.store.load_inode(ino)
            {
                self.block(number, &mut request, Blocked::Store(wait), &Footprint::default());
                return self.keep_waiting(number, request);
            }
            self.adopt(ino);
            self.refresh_cap(ino, client);
        }

        let mut reply = self.bare_reply(&request.message, None);
        reply.extra = self.created_extra(&request, created);
        self.counters.replies += 1;
        self.send_after(self.store.last_seq(), client, &reply, request.tid);
    }

    fn keep_waiting(&mut self, number: u64, request: Request) {
        let own = self.requests.index.entry(request.client).or_default();
        own.numbers.insert(request.tid, number);
        own.bytes += request.bytes;
        self.requests.waiting.insert(number, request);
    }

    fn run(&mut self, number: u64, mut request: Request) {
        let has_snapshot =
            !request.is_replay && self.has_taken_snapshot(request.client, request.tid, &request.message);
        if !has_snapshot && let Some(created) = self.completed(request.client, request.tid) {
            return self.answer_again(number, request, created);
        }

        let op = &request.message.op;
        let adds_to_journal = op.is_write() && !matches!(op, Op::SetFileLock(_) | Op::ReaddirSnapdiff(_));
        let backpressure = if adds_to_journal { self.backpressure(&request) } else { None };

        let mut cx = Context::new(self, request.client, request.tid, request.is_replay);
        let outcome = match backpressure {
            _ if has_snapshot => ops::finish_mksnap(&mut cx, &request.message),
            Some(blocked) => Err(blocked.into()),
            None => ops::handle(&mut cx, &request.message),
        };
        let reply = match outcome {
            Ok(reply) => reply,
            Err(Stop::Errno(errno)) => {
                // Its cause may be anything that the handler has looked at.
                cx.show(Subject::Any);
                Reply { error: Some(errno), ..Reply::default() }
            }
            Err(Stop::Blocked(blocked)) => {
                let footprint = cx.footprint;
                let may_stop = !footprint.has_committed || matches!(request.message.op, Op::Mksnap);
                assert!(may_stop, "a handler stopped after its transaction");
                if let Some(name) = &footprint.resume_after {
                    request.message.path2.path = name.clone();
                    self.unpin_all(&std::mem::take(&mut request.pinned));
                }

                self.block(number, &mut request, blocked, &footprint);
                return self.keep_waiting(number, request);
            }
        };

        cx.state.drop_claims(number, &request.claimed);
        finish(&mut cx, &request, &reply);

        // Only now, so that the reply has its caps before a revocation of them follows.
        let accessed =
            cx.footprint.accesses.iter().filter(|a| !a.written.is_empty() || Some(a.ino) == reply.target);
        let mut touched: Vec<Ino> = accessed.map(|access| access.ino).chain(request.claimed).collect();
        touched.sort_unstable();
        touched.dedup();
        touched.into_iter().for_each(|ino| self.evaluate(ino, Some(request.client)));
        self.unpin_all(&request.pinned);
    }

    /// Why a change must wait before its handler runs.
    fn backpressure(&self, request: &Request) -> Option<Blocked> {
        if self.store.is_congested() {
            return Some(Blocked::Journal);
        }

        // One that has claimed bits goes on: the older request may need them.
        let is_full = self.remembered(request.client) >= self.settings.max_remembered;
        (is_full && request.claimed.is_empty() && self.oldest_waits(request))
            .then_some(Blocked::OldestRequest)
    }

    /// True when the request that its client names as the oldest is an earlier one that waits here.
    fn oldest_waits(&self, request: &Request) -> bool {
        let oldest = request.message.oldest_client_tid;
        let own = self.requests.index.get(&request.client);
        oldest < request.tid && own.is_some_and(|own| own.numbers.contains_key(&oldest))
    }

    /// Makes a request wait. What it has claimed so far stays claimed and cached, so each run gets further.
    fn block(&mut self, number: u64, request: &mut Request, blocked: Blocked, footprint: &Footprint) {
        request.blocked = Some(blocked);
        self.waiters.add(blocked, Waiter::Request(number));
        for access in &footprint.accesses {
            if !request.pinned.contains(&access.ino) && self.store.node(access.ino).is_some() {
                self.store.pin(access.ino);
                request.pinned.push(access.ino);
            }
        }

        let mut changed = Vec::new();
        // A wait for a lock can be long, and its holder needs caps to get done. During a pause, readers do.
        if matches!(blocked, Blocked::Caps(_) | Blocked::FileLock(..) | Blocked::Quiesce) {
            changed = std::mem::take(&mut request.claimed);
            self.drop_claims(number, &changed);
        }

        if matches!(blocked, Blocked::Caps(_)) {
            for access in footprint.accesses.iter().filter(|access| !access.claim.others.is_empty()) {
                self.claims.entry(access.ino).or_default().push((number, request.client, access.claim));
                request.claimed.push(access.ino);
            }
            changed.retain(|ino| !request.claimed.contains(ino));
        }

        for ino in changed.iter().chain(&request.claimed) {
            self.evaluate(*ino, None);
        }
    }

    fn drop_claims(&mut self, number: u64, claimed: &[Ino]) {
        for ino in claimed {
            let Some(claims) = self.claims.get_mut(ino) else { continue };
            claims.retain(|claim| claim.0 != number);
            if claims.is_empty() {
                self.claims.remove(ino);
            }
        }
    }

    fn unpin_all(&mut self, pinned: &[Ino]) {
        for ino in pinned {
            self.store.unpin(*ino);
            self.stray_found(*ino);
        }
    }

    /// A safe reply without a trace.
    fn bare_reply(&self, request: &MClientRequest, error: Option<Errno>) -> MClientReply {
        let op = request.op.code();
        let result = error.map_or(0, Errno::negated);
        MClientReply { op, result, mdsmap_epoch: self.mdsmap.epoch, safe: true, ..MClientReply::default() }
    }

    /// By this a client knows that its create has made the file.
    fn created_extra(&self, request: &Request, ino: Ino) -> Bytes {
        let is_create = matches!(request.message.op, Op::Create(_)) && ino != Ino::NONE;
        let session = self.sessions.get(request.client).filter(|_| is_create);
        session.map_or(Bytes::new(), |s| {
            Created { ino, ..Created::default() }.encode_for(&s.features, s.wire_features())
        })
    }

    /// Notes what a request has changed.
    fn record_changes(&mut self, author: ClientId, footprint: &Footprint) {
        let seq = self.store.last_seq();
        let written =
            footprint.accesses.iter().filter(|access| !access.written.is_empty()).map(|access| access.ino);
        let created = footprint.created.map(|(ino, _)| ino);
        for ino in written.chain(created) {
            self.undurable.record(Subject::Inode(ino), seq, Some(author));
        }

        if footprint.changes_ancestry {
            self.undurable.record(Subject::Ancestry, seq, Some(author));
        }

        for (dir, name) in &footprint.names {
            self.undurable.record(Subject::name(*dir, name), seq, Some(author));
            self.undurable.record(Subject::Listing(*dir), seq, Some(author));
            self.activity.record(*dir, author, self.now);
        }

        if let Some(dir) =
            created.filter(|ino| self.store.node(*ino).is_some_and(|node| node.inode().mode.is_dir()))
        {
            self.activity.record(dir, author, self.now);
        }
    }
}

/// Sends the replies to a request whose handler has ended.
fn finish(cx: &mut Context<'_>, request: &Request, reply: &Reply) {
    let client = request.client;
    let tid = request.tid;
    cx.state.counters.replies += 1;
    if cx.footprint.has_committed {
        cx.state.record_changes(client, &cx.footprint);
        if !cx.state.oldest_waits(request)
            && let Some(session) = cx.state.sessions.get_mut(client)
        {
            session.oldest_request.note(request.message.oldest_client_tid, tid, &cx.state.store);
        }
    }

    let mut message = cx.state.bare_reply(&request.message, reply.error);
    if request.is_replay {
        // A replay raises versions far. A client that saw them would ignore a next daemon's lower ones.
        cx.state.floor = cx.state.store.last_seq();

        // The client has had its answer. libcephfs aborts on a second trace.
        return cx.state.send_receipt(client, &message, tid);
    }

    if cx.footprint.has_committed {
        refresh_author(cx, reply);
    }

    cx.fill_trace(reply, &mut message);
    let created = cx.footprint.created.map(|(ino, _)| cx.state.created_extra(request, ino));
    message.extra = created.unwrap_or_else(|| reply.extra.clone());

    let state = &mut *cx.state;
    let footprint = &cx.footprint;
    if !footprint.has_committed {
        return state.send_after(footprint.needed, client, &message, tid);
    }

    // A replay could not repeat the id of a snapshot, nor a number that was not set aside.
    let is_repeatable = !matches!(request.message.op, Op::Mksnap | Op::Rmsnap | Op::RenameSnap)
        && footprint.created.is_none_or(|(_, may_reply_early)| may_reply_early);
    if is_repeatable && !footprint.is_synchronous && footprint.needed < state.store.last_seq() {
        message.safe = false;
        state.send_after(footprint.needed, client, &message, tid);
        state.send_receipt(client, &state.bare_reply(&request.message, reply.error), tid);
    } else {
        state.send_after(state.store.last_seq(), client, &message, tid);
    }
}

/// The author keeps its shared bits through a change. So it is sent the new fields of those inodes that the
/// trace does not have, such as the directory that a rename leaves.
fn refresh_author(cx: &mut Context<'_>, reply: &Reply) {
    for access in &cx.footprint.accesses {
        let is_in_trace =
            reply.target == Some(access.ino) || reply.dentry.as_ref().is_some_and(|d| d.0 == access.ino);
        let stale = if is_in_trace {
            // These fields of a trace count only with a newer version. The author may know a higher one, from
            // changes that a failover has lost.
            access.written & (Caps::AUTH_SHARED | Caps::LINK_SHARED)
        } else {
            let has_new_names = cx.footprint.names.iter().any(|(dir, _)| *dir == access.ino);
            access.written | Caps::FILE_SHARED.when(has_new_names)
        };

        if cx.state.caps.get(access.ino, cx.client).is_some_and(|cap| cap.granted.intersects(stale)) {
            cx.state.refresh_cap(access.ino, cx.client);
        }
    }
}
