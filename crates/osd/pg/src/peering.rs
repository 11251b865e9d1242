//! Peering, as the primary does it (`PeeringState`): it asks the other copies for their history, chooses the
//! log that counts, chooses the members that shall act, and activates them.
//!
//! Invariants. The primary does not activate the PG:
//! - before it has heard every copy that may hold an acknowledged write, or knows that this copy is not
//!   needed;
//! - before the map has our `up_thru` in this interval;
//! - while it is itself incomplete.

use crate::api::{PgCtx, PgEffect};
use crate::backend::Backend;
use crate::backfill_fallback::{DIVERGENT_TAIL, NO_SPACE_FOR_MISSING};
use crate::fullness::Fullness;
use crate::info::{PgCounters, PgInfo};
use crate::lease::Rests;
use crate::map::{Member, members, position};
use crate::merge;
use crate::missing::Missing;
use crate::msg::*;
use crate::persist::MetaDelta;
use crate::pg::{OnCommit, Pg, PgState};
use crate::primary_state::{PriorSet, Target};
use objstore::{Transaction, TxnOp};
use std::collections::{BTreeMap, BTreeSet};
use types::{EVersion, Epoch, HObject, OsdId};

impl Pg {
    fn build_prior(&self) -> PriorSet {
        let mut prior = PriorSet::default();
        prior.probe.extend(self.acting().chain(self.up()));
        for i in self.past.iter().rev() {
            if i.last < self.info.history.last_epoch_started {
                break;
            }
            if i.acting.is_empty() || !i.maybe_went_rw || planted!(self.cfg, ForgetPastIntervals) {
                continue;
            }
            let is_erasure = self.backend.striping().is_some();
            // Each member of the interval that served last had a shard. One without is on a new disk.
            let is_wiped = |peer: &Member| {
                let served = (i.first..=i.last).contains(&self.info.history.last_epoch_started);
                is_erasure
                    && served
                    && self.info_of(*peer).is_some_and(|info| info.last_epoch_started < i.first)
            };
            let (mut accounted, mut down_now) = (0, BTreeSet::new());
            for peer in members(self.pgid, &i.acting) {
                if self.map.is_up(peer.osd) {
                    prior.probe.insert(peer);
                    accounted += usize::from(!is_wiped(&peer));
                } else if !self.map.exists(peer.osd) {
                    prior.down.insert(peer);
                } else if self.map.lost_at(peer.osd) > i.first {
                    // An operator gave its data up: a replica's interval counts as heard.
                    prior.down.insert(peer);
                    accounted += usize::from(!is_erasure);
                } else {
                    prior.down.insert(peer);
                    down_now.insert(peer);
                }
            }
            if accounted < self.backend.copies_to_read() {
                prior.blocked_by.extend(down_now);
            }
        }
        prior.probe.remove(&self.whoami);
        prior.probe.retain(|o| self.map.is_up(o.osd));
        prior
    }

    /// Begins to peer (again, inside an interval, when the map moved below us).
    pub(crate) fn begin_get_info(&mut self, ctx: &mut PgCtx<'_>) {
        assert!(self.is_primary());
        self.primary.peering_round += 1;
        self.state = PgState::GetInfo;
        let up_now: BTreeSet<Member> =
            self.primary.peer_info.keys().copied().filter(|o| self.map.is_up(o.osd)).collect();
        self.primary.peer_info.retain(|o, _| up_now.contains(o));
        self.primary.peer_missing.clear();
        self.primary.strays.retain(|o| up_now.contains(o));
        self.primary.asked.clear();
        self.ask_infos(ctx);
        self.got_info(ctx);
    }
    fn ask_infos(&mut self, ctx: &mut PgCtx<'_>) {
        self.primary.prior = self.build_prior();
        for peer in self.primary.prior.probe.clone() {
            if !self.primary.peer_info.contains_key(&peer) && self.primary.asked.insert(peer) {
                let q = QueryInfo { history: self.info.history.clone() };
                self.send(ctx, peer, PgMsg::QueryInfo(q));
            }
        }
    }

    /// A copy told of itself.
    pub(crate) fn on_notify(&mut self, ctx: &mut PgCtx<'_>, from: Member, n: Notify) {
        self.primary.notified.insert(from);
        self.heard_promises(ctx, from.osd, &n.rests);
        let peered = matches!(self.state, PgState::Activating | PgState::Active);
        if peered {
            if self.primary.members.contains(&from) {
                return; // heard when we peered; what we track of it since is newer
            }
            if !n.info.dne() {
                self.primary.strays.insert(from);
                self.primary.peer_info.insert(from, n.info);
                self.look_for_unfound(ctx);
                self.purge_strays(ctx);
            }
            return;
        }
        let may_replace = matches!(
            self.state,
            PgState::Flushing
                | PgState::GetInfo
                | PgState::Down
                | PgState::Incomplete
                | PgState::WaitActingChange
        );
        if !may_replace && self.primary.peer_info.contains_key(&from) {
            return; // said twice (asked and unasked); what was worked out from the first stands
        }
        let h = self.info.history.clone();
        if !n.info.dne() {
            self.info.history.merge(&n.info.history);
            if !self.placement.names(self.pgid, from) {
                self.primary.strays.insert(from);
            }
        }
        self.primary.peer_info.insert(from, n.info);
        if self.info.history != h && self.state == PgState::GetInfo {
            self.ask_infos(ctx); // fewer intervals may matter now
        }
        match self.state {
            PgState::GetInfo => self.got_info(ctx),
            // A copy we did not count on may be what was lacking.
            PgState::Down | PgState::Incomplete => self.begin_get_info(ctx),
            _ => {}
        }
    }

    fn got_info(&mut self, ctx: &mut PgCtx<'_>) {
        let prior = &self.primary.prior;
        if prior.probe.iter().any(|o| !self.primary.peer_info.contains_key(o)) {
            return;
        }
        if self.backend.striping().is_some() {
            self.primary.prior.blocked_by = self.build_prior().blocked_by;
        }
        if !self.primary.prior.blocked_by.is_empty() {
            self.state = PgState::Down;
            return;
        }
        self.get_log(ctx);
    }

    pub(crate) fn info_of(&self, copy: Member) -> Option<&PgInfo> {
        if copy == self.whoami { Some(&self.info) } else { self.primary.peer_info.get(&copy) }
    }

    /// The copy with the authoritative log (`find_best_info`).
    fn best_info<'a>(&self, infos: &BTreeMap<Member, &'a PgInfo>) -> Option<(Member, &'a PgInfo)> {
        let mut max_les = Epoch(0);
        for i in infos.values() {
            max_les = max_les.max(i.history.last_epoch_started);
            if !i.is_incomplete() {
                max_les = max_les.max(i.last_epoch_started);
            }
        }
        // All members of the last interval that served have its acknowledged changes in their logs: the
        // shortest log is the floor.
        let floor =
            infos.values().filter(|i| i.last_epoch_started >= max_les).map(|i| i.last_update).min()?;
        let candidates = infos.iter().map(|(peer, i)| (*peer, *i));
        let candidates = candidates
            .filter(|(_, i)| i.last_update >= floor && i.last_epoch_started >= max_les && !i.is_incomplete());
        // One replica can give the newest change to all others. Shards have only the shortest log in common.
        let heads = candidates.clone().map(|(_, i)| i.last_update);
        let head = match self.backend {
            Backend::Erasure(_) if !planted!(self.cfg, LongestShardLogWins) => heads.min()?,
            _ => heads.max()?,
        };
        candidates
            .filter(|(_, i)| i.last_update == head)
            .min_by_key(|(peer, i)| (i.log_tail, *peer != self.whoami))
    }

    /// Chooses the OSDs that should act and those to backfill, given the authoritative copy
    /// (`calc_replicated_acting`).
    pub(crate) fn choose_acting(&self, auth: Member, only_members: bool) -> (Vec<Member>, BTreeSet<Member>) {
        let info_of = |o: Member| self.info_of(o);
        let auth_info = info_of(auth).expect("the authoritative copy was heard");
        if self.backend.striping().is_some() {
            return self.choose_shards(auth_info, only_members);
        }
        let mut primary = auth;
        if let Some(p) = self.placement.up_primary.map(Member::replica)
            && let Some(i) = info_of(p)
            && !i.is_incomplete()
            && i.last_update >= auth_info.log_tail
        {
            primary = p;
        }
        // A full OSD cannot get the objects that it lacks, and their clients would wait, also those that
        // delete. So a complete copy leads until there is room.
        if self.map.fullness(primary.osd) >= Fullness::Full && self.lacks(primary, auth_info.last_update) {
            let able = |o: &Member| {
                info_of(*o).is_some_and(|i| !i.is_incomplete() && i.last_update >= auth_info.log_tail)
                    && !self.lacks(*o, auth_info.last_update)
            };
            primary = self.up().chain(self.acting()).find(able).unwrap_or(primary);
        }
        // The primary's log reaches back as far as its own, or as the one it merges.
        let primary_tail = info_of(primary).expect("heard").log_tail;
        let oldest = primary_tail.min(auth_info.log_tail);
        let usable = |o: Member| info_of(o).is_some_and(|i| !i.is_incomplete() && i.last_update >= oldest);
        let mut want = vec![primary];
        let mut backfill = BTreeSet::new();
        for o in self.up().filter(|o| *o != primary) {
            if usable(o) {
                want.push(o);
            } else {
                backfill.insert(o);
            }
        }
        // Members that are not up members fill in while backfill runs: first acting ones, then strays, newest
        // first.
        let mut spare: Vec<Member> = self.acting().collect();
        let mut strays: Vec<Member> =
            self.primary.peer_info.keys().copied().filter(|o| !spare.contains(o)).collect();
        strays.sort_by_key(|o| std::cmp::Reverse(info_of(*o).map(|i| i.last_update)));
        if !only_members {
            spare.extend(strays);
        }
        for o in spare {
            let dne = info_of(o).is_none_or(|i| i.dne() && o != self.whoami);
            if want.len() < self.size() && !want.contains(&o) && !backfill.contains(&o) && usable(o) && !dne {
                want.push(o);
            }
        }
        (want, backfill)
    }

    /// True when a copy lacks objects of the history that ends at `head`.
    pub(crate) fn lacks(&self, peer: Member, head: EVersion) -> bool {
        if peer == self.whoami {
            return !self.missing.is_empty() || self.info.last_update < head;
        }
        match self.primary.peer_missing.get(&peer) {
            Some(m) if self.state == PgState::Active => !m.is_empty(),
            _ => self.primary.peer_info.get(&peer).is_none_or(|i| i.has_missing() || i.last_update < head),
        }
    }
    /// We lead, lack objects, and have no room for them: another copy should lead (see
    /// [`Pg::choose_acting`]).
    pub(crate) fn give_way(&mut self, ctx: &mut PgCtx<'_>) {
        let stuck = self.map.fullness(self.whoami.osd) >= Fullness::Full && !self.missing.is_empty();
        if self.state != PgState::Active || !stuck || self.primary.wanted_acting.is_some() {
            return;
        }
        let (want, _) = self.choose_acting(self.whoami, true);
        let leads = match self.backend {
            Backend::Replicated => want[0] == self.whoami,
            Backend::Erasure(_) => want.contains(&self.whoami),
        };
        if !leads {
            self.primary.wanted_acting = Some(want);
            self.ask_pg_temp(ctx);
        }
    }

    pub(crate) fn get_log(&mut self, ctx: &mut PgCtx<'_>) {
        self.disown_old_copies(ctx);
        let mut infos: BTreeMap<Member, &PgInfo> =
            self.primary.peer_info.iter().filter(|(_, i)| !i.dne()).map(|(o, i)| (*o, i)).collect();
        infos.insert(self.whoami, &self.info);
        let mut best = self.best_info(&infos);
        if planted!(self.cfg, NewestLogWins) {
            best = infos.iter().max_by_key(|(_, i)| i.last_update).map(|(o, i)| (*o, *i));
        }
        let Some((auth, auth_head)) = best.map(|(auth, info)| (auth, info.last_update)) else {
            self.state = PgState::Incomplete;
            return;
        };
        self.disown_divergent_tails(auth_head);
        let (want, backfill) = self.choose_acting(auth, false);
        if want.len() < self.backend.copies_to_read() {
            self.state = PgState::Incomplete;
            return;
        }
        if !self.acting().eq(want.iter().copied()) {
            self.state = PgState::WaitActingChange;
            self.primary.wanted_acting = Some(want);
            self.ask_pg_temp(ctx);
            return;
        }
        self.primary.wanted_acting = None;
        self.primary.members = want.iter().chain(&backfill).copied().filter(|o| *o != self.whoami).collect();
        self.primary.backfill_targets = backfill;
        self.primary.auth = Some(auth);
        // Another one is only best when it has newer entries or reaches further back: both are worth having.
        if auth == self.whoami {
            self.get_missing(ctx);
            return;
        }
        self.state = PgState::GetLog;
        let q = QueryLog { since: EVersion::ZERO, history: self.info.history.clone() };
        self.send(ctx, auth, PgMsg::QueryLog(q));
    }
    pub(crate) fn ask_pg_temp(&mut self, ctx: &mut PgCtx<'_>) {
        let Some(want) = &self.primary.wanted_acting else { return };
        let osds = match self.backend {
            _ if self.up().eq(want.iter().copied()) => Vec::new(),
            Backend::Replicated => want.iter().map(|member| member.osd).collect(),
            Backend::Erasure(_) => {
                let mut osds = vec![OsdId::NONE; self.size()];
                want.iter().for_each(|member| osds[position(*member)] = member.osd);
                osds
            }
        };
        ctx.out.push(PgEffect::RequestPgTemp { pgid: self.pgid.pg, osds });
    }

    /// A copy's log came: the authoritative one, a member's, or a stray's that may have what all others lack.
    pub(crate) fn on_log(&mut self, ctx: &mut PgCtx<'_>, from: Member, l: LogReply) {
        match self.state {
            PgState::GetLog if Some(from) == self.primary.auth => self.got_auth_log(ctx, from, l),
            PgState::GetMissing if self.primary.asked.contains(&from) => {
                if self.ask_to_rewind(ctx, from, &l) {
                    return;
                }
                self.primary.asked.remove(&from);
                self.proc_peer_log(from, l);
                self.got_missing(ctx);
            }
            PgState::Activating | PgState::Active if self.primary.strays.contains(&from) => {
                if self.ask_to_rewind(ctx, from, &l) {
                    return;
                }
                if self.backend.striping().is_some() {
                    // It may have been ahead when it was asked for these.
                    self.primary.bad_sources.values_mut().for_each(|bad| bad.retain(|copy| *copy != from));
                }
                self.primary.asked.remove(&from);
                self.proc_peer_log(from, l);
                self.retry_unfound(ctx);
            }
            _ => {}
        }
    }

    fn got_auth_log(&mut self, ctx: &mut PgCtx<'_>, from: Member, l: LogReply) {
        if self.backend.striping().is_some()
            && let Some(common) = merge::common_version(&self.log, l.since, &l.entries)
        {
            self.info.counters = PgCounters { invalid: true, ..l.info.counters.clone() };
            self.rewind(ctx, common);
        }
        let (old_log, old_missing) = (self.log.clone(), self.missing.clone());
        let last_backfill = self.info.last_backfill.clone();
        let Some(m) = merge::merge_log(&mut self.log, &mut self.missing, &last_backfill, l.since, &l.entries)
        else {
            if !l.info.dne() && !l.info.is_incomplete() && self.log.tail() > l.since {
                return self.backfill_primary(ctx, from, DIVERGENT_TAIL);
            }
            // Otherwise choose_acting made sure that the logs meet, and this peer is not to be trusted.
            ctx.out.push(PgEffect::ClusterLog {
                error: true,
                text: format!("pg {}: log of osd.{from} does not meet ours", self.pgid),
            });
            self.state = PgState::Incomplete;
            return;
        };
        if !self.has_space_for_missing(ctx, &old_missing) {
            self.log = old_log;
            self.missing = old_missing;
            return self.backfill_primary(ctx, from, NO_SPACE_FOR_MISSING);
        }

        let wants_older = self.oldest_needed_by_members() < self.log.tail()
            || self.has_space_for_log(ctx, l.entries.len(), l.dups.len());
        if l.since < self.log.tail() && wants_older {
            let tail = self.log.tail();
            let older: Vec<_> = l.entries.iter().filter(|e| e.version <= tail).cloned().collect();
            assert!(
                older.last().is_some_and(|e| e.version == tail),
                "histories that meet share what is below"
            );
            self.log.extend_tail(l.since, older, l.dups);
        }
        let mut txn = Transaction::new();
        for oid in &m.remove {
            self.remove_object(ctx, oid, &mut txn);
        }
        let mut meta = MetaDelta::default();
        self.store_merged_log(ctx, &old_log, self.oldest_needed_by_members(), &mut meta);
        self.info.last_update = self.log.head();
        self.info.log_tail = self.log.tail();
        self.info.last_user_version = self.info.last_user_version.max(l.info.last_user_version);
        self.info.counters = l.info.counters.clone();
        self.info.history.merge(&l.info.history);
        self.info.purged_snaps.extend(l.info.purged_snaps.iter().copied());
        if self.info.scrub_stamps.is_empty() {
            self.info.scrub_stamps = l.info.scrub_stamps.clone();
        }
        self.info.last_complete = self.info.last_complete.min(m.common);
        self.complete_to();
        meta.missing_diff(&old_missing, &self.missing);
        self.queue(ctx, txn, meta, Vec::new());
        // The authoritative copy's own state: its log is ours now.
        self.primary.peer_missing.insert(from, l.missing);
        self.primary.peer_info.insert(from, l.info);
        self.get_missing(ctx);
    }

    /// The log must keep the entries above this version, or a member could not be recovered by it. One whose
    /// head is not in the log may need all of it.
    fn oldest_needed_by_members(&self) -> EVersion {
        let p = &self.primary;
        let infos = p.members.difference(&p.backfill_targets).filter_map(|peer| p.peer_info.get(peer));
        let needs =
            |info: &PgInfo| if self.log.knows(info.last_update) { info.last_update } else { EVersion::ZERO };
        infos.map(needs).min().unwrap_or(self.log.head())
    }

    fn get_missing(&mut self, ctx: &mut PgCtx<'_>) {
        self.state = PgState::GetMissing;
        self.primary.asked.clear();
        for peer in self.primary.members.clone() {
            let Some(i) = self.primary.peer_info.get(&peer) else { continue };
            let known = self.primary.peer_missing.contains_key(&peer);
            let from_scratch = i.dne()
                || i.is_empty()
                || i.last_update < self.log.tail()
                || (self.primary.backfill_targets.contains(&peer) && i.last_backfill.is_min());
            let current = i.last_update == self.info.last_update && !i.has_missing();
            if known {
                continue;
            }
            if from_scratch || current {
                self.primary.peer_missing.insert(peer, Missing::default());
                continue;
            }
            self.primary.asked.insert(peer);
            let q = QueryLog { since: EVersion::ZERO, history: self.info.history.clone() };
            self.send(ctx, peer, PgMsg::QueryLog(q));
        }
        self.got_missing(ctx);
    }

    /// Works out what a peer lacks against our (authoritative) log.
    fn proc_peer_log(&mut self, from: Member, l: LogReply) {
        let mut missing = l.missing;
        let mut info = l.info;
        match merge::proc_replica_log(&self.log, l.since, &l.entries, &info.last_backfill, &mut missing) {
            Some(common) => {
                info.last_update = info.last_update.min(common);
                if self.primary.strays.contains(&from) && !self.primary.members.contains(&from) {
                    // It is not activated: what it lacks includes what our log has beyond the common point.
                    merge::add_new(self.log.entries_after(common), &info.last_backfill, &mut missing);
                }
                self.primary.peer_missing.insert(from, missing);
            }
            None => {
                info.last_update = EVersion::ZERO;
                info.last_backfill = HObject::MIN;
                if self.primary.members.contains(&from) {
                    self.primary.peer_missing.insert(from, Missing::default());
                }
            }
        }
        self.primary.peer_info.insert(from, info);
    }

    fn got_missing(&mut self, ctx: &mut PgCtx<'_>) {
        if !self.primary.asked.is_empty() {
            return;
        }
        let tail = self.log.tail();
        let cut_off = self.primary.members.iter().any(|o| {
            !self.primary.backfill_targets.contains(o)
                && self.primary.peer_info.get(o).is_none_or(|i| i.last_update < tail || i.is_incomplete())
        });
        if cut_off {
            // A member's history turned out not to meet ours: it can only be backfilled, so it may not act.
            self.get_log(ctx);
        } else {
            self.check_up_thru(ctx);
        }
    }
    fn check_up_thru(&mut self, ctx: &mut PgCtx<'_>) {
        if self.map.up_thru(self.whoami.osd) < self.interval() && !planted!(self.cfg, SkipUpThru) {
            self.state = PgState::WaitUpThru;
            ctx.out.push(PgEffect::RequestUpThru(self.interval()));
        } else {
            self.activate(ctx);
        }
    }

    /// The map moved without a new interval.
    pub(crate) fn map_changed(&mut self, ctx: &mut PgCtx<'_>) {
        if !self.is_primary() {
            return;
        }
        match self.state {
            PgState::GetInfo
            | PgState::GetLog
            | PgState::GetMissing
            | PgState::Down
            | PgState::Incomplete => {
                let prior = self.build_prior();
                if prior != self.primary.prior {
                    self.begin_get_info(ctx);
                }
            }
            PgState::WaitUpThru => self.check_up_thru(ctx),
            PgState::Activating | PgState::Active => {
                self.forget_the_dead(ctx);
                self.check_sources(ctx);
                self.resume(ctx);
                // The pool may be full now, or no longer.
                self.retry_for_room(ctx);
                self.give_way(ctx);
            }
            _ => {}
        }
        self.queue_snap_trims();
    }

    /// False while too few shards act to serve. They recover, but a later interval may choose a shorter log,
    /// of which more shards are left.
    fn decides_log(&self) -> bool {
        self.backend.striping().is_none() || self.acting().count() >= self.min_size()
    }

    fn activate(&mut self, ctx: &mut PgCtx<'_>) {
        assert!(!self.info.is_incomplete(), "an incomplete primary");
        self.state = PgState::Activating;
        (self.info.last_epoch_started, self.info.last_interval_started) = match self.primary.auth {
            Some(auth) if !self.decides_log() => {
                let auth = self.info_of(auth).expect("the authoritative copy was heard");
                (auth.last_epoch_started, auth.last_interval_started)
            }
            _ => (self.map.epoch(), self.interval()),
        };
        self.primary.activation_epoch = self.info.last_epoch_started;
        self.primary.committed_to = self.info.last_update;
        self.primary.waiting_activation = self.primary.members.clone();
        self.primary.waiting_activation.insert(self.whoami);
        let rests = self.find_older(ctx);
        self.activation_sent(ctx);
        for peer in self.primary.members.clone() {
            self.activate_member(ctx, peer, rests.clone());
            if self.primary.backfill_targets.contains(&peer) {
                let mut from = self.primary.peer_info[&peer].last_backfill.clone();
                if planted!(self.cfg, ForgetBackfillStart) {
                    from = HObject::MAX;
                }
                self.primary.backfills.insert(peer, Target::new(from));
            }
        }
        self.queue(ctx, Transaction::new(), MetaDelta::default(), vec![OnCommit::Activated]);
    }

    pub(crate) fn activate_member(&mut self, ctx: &mut PgCtx<'_>, peer: Member, rests: Rests) {
        let Some(pi) = self.primary.peer_info.get(&peer).cloned() else {
            panic!("osd.{peer} is a member of pg {} and was never heard", self.pgid)
        };
        let target = self.primary.backfill_targets.contains(&peer);
        let reset = pi.last_update < self.log.tail() || (target && pi.last_backfill.is_min());
        assert!(!reset || target, "a member whose log does not reach ours");
        let since = if reset { self.log.tail() } else { pi.last_update };
        let last_backfill = if reset { HObject::MIN } else { pi.last_backfill.clone() };
        let pm = self.primary.peer_missing.entry(peer).or_default();
        if reset {
            pm.clear();
        } else {
            merge::add_new(self.log.entries_after(since), &last_backfill, pm);
        }
        let a = Activate {
            info: self.info.clone(),
            since,
            entries: self.log.entries_after(since).cloned().collect(),
            dups: if since <= self.log.tail() { self.log.dups().cloned().collect() } else { Vec::new() },
            past_intervals: self.past.clone(),
            reset,
            last_backfill: last_backfill.clone(),
            rests,
        };
        let pi = self.primary.peer_info.get_mut(&peer).expect("just seen");
        pi.last_update = self.info.last_update;
        pi.last_epoch_started = self.info.last_epoch_started;
        pi.last_backfill = last_backfill;
        self.send(ctx, peer, PgMsg::Activate(a));
    }

    pub(crate) fn on_activate_ack(&mut self, ctx: &mut PgCtx<'_>, from: Member, a: ActivateAck) {
        if a.activated != self.primary.activation_epoch {
            return;
        }
        if a.lacks_space {
            return self.backfill_member(ctx, from);
        }
        self.activation_acked(ctx, from.osd, a.lease_ms);
        self.activated(ctx, from);
    }
    pub(crate) fn activated(&mut self, ctx: &mut PgCtx<'_>, peer: Member) {
        if self.state != PgState::Activating || !self.primary.waiting_activation.remove(&peer) {
            return;
        }
        if !self.primary.waiting_activation.is_empty() {
            return;
        }
        if self.acting().any(|member| self.primary.backfill_targets.contains(&member)) {
            // A member that lacked space has stored that it is incomplete. It must leave the acting set.
            return self.get_log(ctx);
        }
        // All members have it durably: from now on this interval is the one whose log counts.
        self.state = PgState::Active;
        let first = self.info.history.last_epoch_started == Epoch(0) && self.decides_log();
        if self.decides_log() {
            self.info.history.last_epoch_started = self.info.last_epoch_started;
            self.info.history.last_interval_started = self.interval();
        }
        self.queue(ctx, Transaction::new(), MetaDelta::default(), Vec::new());
        self.share_history(ctx, false);
        self.stamps.last_became_active = ctx.now;
        if first {
            ctx.out.push(PgEffect::Created(self.pgid.pg));
        }
        self.queue_snap_trims();
        self.look_for_unfound(ctx);
        self.kick_recovery(ctx);
        self.resume(ctx);
    }
    pub(crate) fn share_history(&mut self, ctx: &mut PgCtx<'_>, clean: bool) {
        let stable_to = self.stable_for_members(ctx);
        self.primary.told_stable = stable_to;
        let (history, purged_snaps) = (self.info.history.clone(), self.info.purged_snaps.clone());
        let s = Share { history, clean, purged_snaps, stable_to };
        for peer in self.primary.members.clone() {
            self.send(ctx, peer, PgMsg::Share(s.clone()));
        }
    }
    /// True when clients are served.
    pub(crate) fn serves(&self) -> bool {
        self.state == PgState::Active
            && self.is_primary()
            && !self.is_premerge()
            && (self.acting().count() >= self.min_size() || planted!(self.cfg, IgnoreMinSize))
    }

    /// Everything is where it should be: old intervals and strays matter no more (`try_mark_clean`).
    pub(crate) fn check_clean(&mut self, ctx: &mut PgCtx<'_>) {
        if self.state != PgState::Active || self.primary.clean || !self.lacks_only_unfound() {
            return;
        }
        if !self.primary.backfill_targets.is_empty() || self.primary.in_flight.iter().any(|f| f.fills_gaps) {
            return;
        }
        if self.primary.wanted_acting.is_some() {
            return;
        }
        let (want, _) = self.choose_acting(self.whoami, true);
        if !self.acting().eq(want.iter().copied()) {
            // Backfill is done: let the up members act.
            self.primary.wanted_acting = Some(want);
            self.ask_pg_temp(ctx);
            return;
        }
        if self.any_missing() {
            return;
        }
        // Past intervals are needed while a primary of one of them may serve.
        if self.acting().count() < self.size() || self.waits_for_old(ctx) {
            return;
        }
        // A merge needs the copies and the intervals in which both PGs were ready.
        if self.is_premerge() {
            return;
        }
        self.primary.clean = true;
        self.info.history.last_epoch_clean = self.map.epoch();
        self.info.history.last_interval_clean = self.interval();
        self.past.clear();
        self.past_dirty = true;
        self.stamps.last_clean = ctx.now;
        self.queue(ctx, Transaction::new(), MetaDelta::default(), vec![OnCommit::CleanRecorded]);
        self.share_history(ctx, true);
    }
    /// Clean: copies elsewhere may go.
    pub(crate) fn purge_strays(&mut self, ctx: &mut PgCtx<'_>) {
        if !self.primary.clean_recorded {
            return;
        }
        for peer in std::mem::take(&mut self.primary.strays) {
            self.primary.peer_info.remove(&peer);
            self.primary.peer_missing.remove(&peer);
            self.send(ctx, peer, PgMsg::Remove(Remove { history: self.info.history.clone() }));
        }
    }
    pub(crate) fn remove_object(&self, ctx: &PgCtx<'_>, oid: &HObject, txn: &mut Transaction) {
        self.engine.recovered(&*ctx.store, self.coll, oid, &[], txn);
        txn.push(TxnOp::Remove { coll: self.coll, oid: oid.clone() });
    }
    /// Moves `last_complete` up when nothing is missing.
    pub(crate) fn complete_to(&mut self) {
        if self.missing.is_empty() {
            self.info.last_complete = self.info.last_update;
        } else if self.info.last_complete == self.info.last_update {
            // Something went missing at the newest version: never look complete.
            self.info.last_complete = EVersion::ZERO;
        }
    }
}
