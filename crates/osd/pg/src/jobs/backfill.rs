//! Backfill, as the primary does it. A *target* is a member whose log is too old for recovery. It gets every
//! object, in the order of objects.
//!
//! Objects travel in families: a head with its clones. They go one by one, the head first, so that each can
//! [share](super::sharing) its data with those before it. For each target:
//! - Families up to `started` get every change.
//! - A family that is being copied may not be changed.
//! - Families behind `started` get log entries only. The primary compares them when their turn comes.
//!
//! A target without space may be full of old objects that nobody needs any more. Backfill would remove them
//! in their turn, which never comes. So the primary *sweeps* such a target: it removes those objects ahead of
//! backfill.
//!
//! The target stores its progress, `last_backfill`, durably. So an interrupted backfill goes on from there.

use crate::api::{PgCtx, PgEffect};
use crate::budget::Job;
use crate::jobs::backfill_target::Listing;
use crate::jobs::state::{Sent, Transfer};
use crate::map::Member;
use crate::message_size::listed_bytes;
use crate::missing::{Missing, MissingItem};
use crate::msg::{BackfillProgress, PgMsg, PushAck, Scan, ScanReply};
use crate::pg::{Pg, PgState};
use crate::primary_state::{Family, Target};
use objstore::{Fetch, StoreError, attempt};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{EVersion, HObject};

/// One payment to the budget covers so many families that are equal at both ends, or one that is copied.
const EQUAL_FAMILIES: u32 = 32;
/// An object without a readable version is looked at again after this.
const UNREADABLE_RETRY: Duration = Duration::from_secs(30);

impl Pg {
    /// The targets whose backfill could go on.
    pub(crate) fn ready_targets(&self, ctx: &PgCtx<'_>) -> BTreeSet<Member> {
        let only_moves = self.acting().count() >= self.size() && !self.any_missing();
        if self.map.no_backfill() || (only_moves && self.map.no_rebalance()) {
            return BTreeSet::new();
        }

        let stuck =
            |(head, until): &(HObject, Duration)| self.blocks_backfill(ctx, head) || ctx.mono < *until;
        let targets = self.primary.backfills.iter();
        let ready = targets
            .filter(|(o, t)| !self.is_out_of_space(**o, true) && !t.stuck_at.as_ref().is_some_and(stuck));
        ready.map(|(peer, _)| *peer).collect()
    }

    /// Moves the targets on as far as limits allow.
    pub(crate) fn backfill_step(&mut self, ctx: &mut PgCtx<'_>) {
        let targets = self.ready_targets(ctx);
        let at_once = (self.objects_at_once(ctx) / targets.len().max(1)).max(1);
        for peer in targets {
            while self.target(peer).copying.len() < at_once && self.next_family(ctx, peer) {}
            self.backfill_advance(ctx, peer);
        }
    }

    fn target(&mut self, peer: Member) -> &mut Target {
        self.primary.backfills.get_mut(&peer).expect("targets have a state")
    }

    /// A client waits for a family on its way to `peer`. Families end in order, so it waits for all of them.
    pub(crate) fn holds_up_clients(&self, peer: Member) -> bool {
        let target = self.primary.backfills.get(&peer);
        target.is_some_and(|t| t.copying.iter().any(|f| self.primary.urgent.contains(&f.head)))
    }

    /// Compares the next family, and starts to copy it. False when that must wait.
    fn next_family(&mut self, ctx: &mut PgCtx<'_>, peer: Member) -> bool {
        let coll = self.coll;
        let scan_max = self.cfg.backfill_scan_max;
        let t = self.target(peer);
        if t.finish.is_some() || t.fetch.as_ref().is_some_and(Fetch::is_pending) {
            return false;
        }

        if t.remote.is_empty() && !t.scanned.max {
            if !std::mem::replace(&mut t.scanning, true) {
                let after = t.scanned.clone();
                self.send(ctx, peer, PgMsg::Scan(Scan { after, max: scan_max }));
            }
            return false;
        }

        if t.paid_families == 0 {
            if !self.pay_for_piece(ctx, Job::Backfill, true) {
                return false;
            }
            self.target(peer).paid_families = EQUAL_FAMILIES;
        }

        let t = self.target(peer);
        let started = t.started.clone();
        let mut fetch = t.fetch.take().unwrap_or_else(|| Fetch::new(coll));
        let next_remote = t.remote.front().map(|(o, _)| o.head());
        let store = &*ctx.store;
        let mut local = match attempt(store, &mut fetch, || self.list_versions(store, &started, 1)) {
            None => {
                self.target(peer).fetch = Some(fetch);
                return false;
            }
            Some(Ok((local, _))) => local,
            Some(Err(e)) => {
                ctx.out.push(PgEffect::StoreFailed(format!("pg {}: listing: {e}", self.pgid)));
                return false;
            }
        };

        let next_missing = self.missing.iter_from(&started).map(|(o, _)| o.head()).find(|h| *h > started);
        let heads = [local.first().map(|(o, _)| o.head()), next_remote, next_missing];
        let Some(head) = heads.into_iter().flatten().min() else {
            self.backfill_advance(ctx, peer);
            if self.target(peer).copying.is_empty() {
                self.target(peer).started = HObject::MAX;
                let seq = self.send_progress(ctx, peer, HObject::MAX, Vec::new());
                self.target(peer).finish = Some(seq);
            }
            return false;
        };
        if self.primary.last_change.contains_key(&head) {
            return false; // a change of it is on its way; when it is durable, this goes on
        }

        local.retain(|(o, _)| o.head() == head);
        if self.blocks_backfill(ctx, &head) {
            return self.stop_at(ctx, peer, head, Duration::ZERO);
        }

        local.retain(|(o, _)| !self.missing.contains(o));
        if let Some((oid, _)) = local.iter().find(|(_, version)| version.is_none()) {
            let text = format!("pg {}: {oid} has no readable version", self.pgid);
            ctx.out.push(PgEffect::ClusterLog { error: true, text });
            self.mark_corrupt(ctx, oid);
            let retry = if self.missing.contains(oid) { Duration::ZERO } else { UNREADABLE_RETRY };
            return self.stop_at(ctx, peer, head, retry);
        }

        if self.missing.contains_family(&head) {
            return self.pass_unfound(ctx, peer, head, local);
        }

        self.copy_family(peer, head, local);
        self.send_pieces(ctx)
    }

    /// Goes past a family with unfound objects. The target notes what it lacks, and recovery sends that.
    fn pass_unfound(&mut self, ctx: &mut PgCtx<'_>, peer: Member, head: HObject, local: Listing) -> bool {
        self.backfill_advance(ctx, peer);
        let t = self.target(peer);
        if !t.copying.is_empty() {
            return false;
        }

        let mut there: BTreeMap<HObject, EVersion> = BTreeMap::new();
        while t.remote.front().is_some_and(|(o, _)| o.head() == head) {
            there.extend(t.remote.pop_front());
        }

        (t.started, t.done) = (head.clone(), head.clone());
        let mut missing = Missing::default();
        let stored = local.into_iter().filter_map(|(oid, version)| Some((oid, version?)));
        for (oid, need) in stored.chain(self.missing.family(&head).map(|(o, item)| (o.clone(), item.need))) {
            let theirs = there.remove(&oid);

            // An object is also unfound while too few of its shards are up. A shard that counted as missing
            // would never be read again, so the others could not bring the object back.
            let is_bad = self.primary.bad_sources.get(&oid).is_some_and(|bad| bad.contains(&peer));
            let is_good_shard = self.backend.striping().is_some() && !is_bad;
            if theirs != Some(need) || (self.missing.contains(&oid) && !is_good_shard) {
                let item = MissingItem { need, have: theirs.filter(|have| *have < need).unwrap_or_default() };
                self.primary.peer_missing.entry(peer).or_default().set(oid.clone(), item.clone());
                missing.set(oid, item);
            }
        }

        let remove = self.send_excess_removals(ctx, peer, there.into_keys().collect());
        let progress = self.progress(head, remove);
        self.send(ctx, peer, PgMsg::BackfillProgress(BackfillProgress { missing, ..progress }));
        self.primary.recovery_due = true;
        true
    }

    /// We cannot give this family. The target gives up its reservation until we can.
    fn stop_at(&mut self, ctx: &mut PgCtx<'_>, peer: Member, head: HObject, retry: Duration) -> bool {
        self.target(peer).stuck_at = Some((head, ctx.mono + retry));
        self.kick_recovery(ctx);
        false
    }

    /// Sweeps need no reservation: they free space.
    pub(crate) fn sweep_full_targets(&mut self, ctx: &mut PgCtx<'_>) {
        for peer in self.primary.backfill_targets.clone() {
            if self.is_out_of_space(peer, true) && !self.map.no_backfill() {
                self.sweep(ctx, peer);
            }
        }
    }

    /// Asks for the next objects of a target without space.
    fn sweep(&mut self, ctx: &mut PgCtx<'_>, peer: Member) {
        let t = self.target(peer);
        if let Some((reply, fetch)) = t.sweep_reply.take() {
            self.swept(ctx, peer, reply, fetch);
        }

        let t = self.target(peer);
        if t.finish.is_some() || t.sweeping || t.swept.max {
            return;
        }

        t.sweeping = true;
        t.swept = t.swept.clone().max(t.started.clone());
        let after = t.swept.clone();
        let max = self.cfg.backfill_scan_max;
        self.send(ctx, peer, PgMsg::Scan(Scan { after, max }));
    }

    /// Removes the target's objects that we do not have, or have in another version. Backfill sends the
    /// latter anew.
    fn swept(&mut self, ctx: &mut PgCtx<'_>, peer: Member, reply: ScanReply, mut fetch: Fetch) {
        let t = self.target(peer);
        let started = t.started.clone();
        let done = t.done.clone();
        let store = &*ctx.store;

        // An object whose version we cannot read is not absent. The target may have its last good copy.
        let differs =
            |oid: &HObject, theirs: EVersion| match self.engine.object_version(store, self.coll, oid) {
                Some(ours) => ours != theirs,
                None => matches!(store.stat(self.coll, oid), Err(StoreError::NoObject(_))),
            };
        let is_old = |(oid, theirs): &&(HObject, EVersion)| {
            oid.head() > started && !self.missing.contains_family(&oid.head()) && differs(oid, *theirs)
        };

        let find_old = || reply.objects.iter().filter(is_old).map(|(oid, _)| oid.clone()).collect::<Vec<_>>();
        let old = if fetch.is_pending() { None } else { attempt(store, &mut fetch, find_old) };
        let t = self.target(peer);
        let Some(old) = old else {
            t.sweep_reply = Some((reply, fetch));
            return;
        };

        (t.sweeping, t.swept) = (false, reply.end);
        if !old.is_empty() {
            self.send_progress(ctx, peer, done, old);
        }
    }

    /// Takes back what is under way: the target had no space for it, or we cannot read it. Clients may change
    /// these objects again; they are compared when their turn comes anew.
    pub(crate) fn backfill_again(&mut self, ctx: &mut PgCtx<'_>, peer: Member) {
        let t = self.target(peer);
        let heads: Vec<HObject> = t.copying.drain(..).map(|c| c.head).collect();
        *t = Target { swept: t.swept.clone(), ..Target::new(t.done.clone()) };
        for head in heads {
            self.object_ready(ctx, &head);
        }
    }

    fn copy_family(&mut self, peer: Member, head: HObject, local: Listing) {
        let t = self.target(peer);
        let mut there: BTreeMap<HObject, EVersion> = BTreeMap::new();
        while t.remote.front().is_some_and(|(o, _)| o.head() == head) {
            there.extend(t.remote.pop_front());
        }

        let differing = local.into_iter().filter(|(oid, version)| there.remove(oid) != *version);
        let todo: BTreeMap<_, _> =
            differing.filter_map(|(oid, version)| Some((oid, (version?, Sent::default())))).collect();
        t.started = head.clone();

        if todo.is_empty() && there.is_empty() && t.copying.is_empty() {
            t.paid_families -= 1;
            t.equal_to = Some(head);
            return;
        }

        t.paid_families = 0;
        let newest = todo.keys().next_back().cloned();
        t.copying.push_back(Family { head, todo, remove: there.into_keys().collect() });
        match newest {
            Some(oid) => self.queue_piece(&oid, peer, Transfer::Backfill, true),
            // No ack will come for it, and so no further step.
            None => self.primary.recovery_due = true,
        }
    }

    /// A piece of `oid` has left.
    pub(crate) fn backfill_sent(&mut self, peer: Member, oid: &HObject, sent: Sent) {
        if let Some(entry) = self.target(peer).copying.iter_mut().find_map(|f| f.todo.get_mut(oid)) {
            entry.1 = sent;
        }
    }

    /// True when the ack was for a backfill push.
    pub(crate) fn backfill_push_ack(&mut self, ctx: &mut PgCtx<'_>, from: Member, a: &PushAck) -> bool {
        let head = a.oid.head();
        let Some(t) = self.primary.backfills.get_mut(&from) else { return false };
        let Some(c) = t.copying.iter_mut().find(|c| c.head == head) else { return false };
        if c.todo.get(&a.oid).is_none_or(|(v, _)| *v != a.version) {
            return false;
        }

        if a.done {
            c.todo.remove(&a.oid);
            if let Some(next) = c.todo.keys().next_back().cloned() {
                self.queue_piece(&next, from, Transfer::Backfill, false);
            }

            self.info.counters.num_objects_recovered += 1;
            self.backfill_advance(ctx, from);
        } else {
            self.queue_piece(&a.oid, from, Transfer::Backfill, false);
        }

        self.kick_recovery(ctx);
        true
    }

    /// Families at the front that are sent: the target's `last_backfill` moves.
    fn backfill_advance(&mut self, ctx: &mut PgCtx<'_>, peer: Member) {
        let t = self.target(peer);
        let mut done = Vec::new();
        let mut remove = Vec::new();
        while t.copying.front().is_some_and(|c| c.todo.is_empty()) {
            let c = t.copying.pop_front().expect("just seen");
            done.push(c.head);
            remove.extend(c.remove);
        }

        if let Some(last) = done.last().cloned().max(t.equal_to.take()) {
            self.target(peer).done = last.clone();
            self.send_progress(ctx, peer, last, remove);
            for head in done {
                self.object_ready(ctx, &head);
            }
        }
    }

    fn send_progress(
        &mut self,
        ctx: &mut PgCtx<'_>,
        peer: Member,
        last_backfill: HObject,
        remove: Vec<HObject>,
    ) -> u64 {
        let remove = self.send_excess_removals(ctx, peer, remove);
        let progress = self.progress(last_backfill, remove);
        self.send(ctx, peer, PgMsg::BackfillProgress(progress));
        self.primary.next_seq
    }

    /// Sends removals ahead until the rest fits one message, and returns that rest.
    fn send_excess_removals(&mut self, ctx: &mut PgCtx<'_>, peer: Member, all: Vec<HObject>) -> Vec<HObject> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        for oid in all {
            if bytes >= self.cfg.listing_bytes_max {
                // The target must not count as complete up to an object whose removal a crash may still lose.
                let progress = self.progress(HObject::MIN, std::mem::take(&mut batch));
                self.send(ctx, peer, PgMsg::BackfillProgress(progress));
                bytes = 0;
            }

            bytes += listed_bytes(&oid);
            batch.push(oid);
        }

        batch
    }

    fn progress(&mut self, last_backfill: HObject, remove: Vec<HObject>) -> BackfillProgress {
        self.primary.next_seq += 1;
        let seq = self.primary.next_seq;
        let counters = self.info.counters.clone();
        BackfillProgress { last_backfill, remove, seq, counters, missing: Missing::default() }
    }

    pub(crate) fn on_scan_reply(&mut self, ctx: &mut PgCtx<'_>, from: Member, s: ScanReply) {
        let Some(t) = self.primary.backfills.get_mut(&from) else { return };
        if t.sweeping && t.swept == s.after && t.sweep_reply.is_none() {
            self.swept(ctx, from, s, Fetch::new(self.coll));
            return self.kick_recovery(ctx);
        }
        if !t.scanning || t.scanned != s.after {
            return;
        }

        t.scanning = false;
        t.scanned = s.end;
        let started = t.started.clone();
        t.remote = s.objects.into_iter().filter(|(o, _)| o.head() > started).collect();
        self.kick_recovery(ctx);
    }

    /// A progress message is durable at the target.
    pub(crate) fn backfill_acked(&mut self, ctx: &mut PgCtx<'_>, from: Member, seq: u64) {
        if self.state != PgState::Active {
            return;
        }

        if self.primary.backfills.get(&from).is_some_and(|t| t.finish == Some(seq)) {
            self.primary.backfills.remove(&from);
            self.primary.backfill_targets.remove(&from);
            if let Some(i) = self.primary.peer_info.get_mut(&from) {
                i.last_backfill = HObject::MAX;
            }
            self.kick_recovery(ctx);
        }
    }
}
