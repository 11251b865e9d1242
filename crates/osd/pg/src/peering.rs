//! Peering, as the primary does it (stock's `PeeringState`). After each change of the acting set, the copies
//! of a PG must agree on one history that has every acknowledged write. They compare logs, and not objects.
//!
//! | State | The primary | Begins in |
//! |---|---|---|
//! | `GetInfo` | asks each OSD of [the prior set](crate::prior_set) for its info | [`Pg::begin_get_info`] |
//! | `GetLog` | chooses the authoritative log and the acting set, and merges that log | [`Pg::get_log`] |
//! | `GetMissing` | works out which objects each member lacks | [`Pg::get_missing`] |
//! | `WaitUpThru` | has the monitors record that this interval may take writes | [`Pg::check_up_thru`] |
//!
//! [`crate::activation`] follows. The other copies' side is in [`crate::replica`].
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
use crate::map::{Member, position};
use crate::merge;
use crate::missing::Missing;
use crate::msg::*;
use crate::persist::MetaDelta;
use crate::pg::{Pg, PgState};
use objstore::{Transaction, TxnOp};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use types::{EVersion, Epoch, HObject, OsdId};

impl Pg {
    /// Begins to peer. Within an interval it begins again when the prior set changes.
    pub(crate) fn begin_get_info(&mut self, ctx: &mut PgCtx<'_>) {
        assert!(self.is_primary());
        self.primary.peering_round += 1;
        self.primary.awaits_space_for = None;
        self.state = PgState::GetInfo;

        // The members' infos were corrected by the log that we had chosen, so they are asked again. A stray
        // may not be asked at all, and has sent its info only once.
        for member in std::mem::take(&mut self.primary.members) {
            self.primary.peer_info.remove(&member);
        }
        self.primary.peer_missing.clear();
        self.primary.queried.clear();
        self.primary.searched.clear();

        self.query_infos(ctx);
        // There may be nobody to wait for.
        self.got_info(ctx);
    }

    fn query_infos(&mut self, ctx: &mut PgCtx<'_>) {
        self.primary.prior = self.build_prior();

        for peer in self.primary.prior.probe.clone() {
            if self.primary.peer_info.contains_key(&peer) {
                continue;
            }
            let is_first_query = self.primary.queried.insert(peer);
            if is_first_query {
                let query = QueryInfo { history: self.info.history.clone() };
                self.send(ctx, peer, PgMsg::QueryInfo(query));
            }
        }
    }

    /// Takes a copy's info. Each copy sends it when an interval begins, and again when it is asked.
    pub(crate) fn on_notify(&mut self, ctx: &mut PgCtx<'_>, from: Member, notify: Notify) {
        self.primary.notified.insert(from);
        self.on_remaining_leases(ctx, from.osd, &notify.rests);

        if matches!(self.state, PgState::Activating | PgState::Active) {
            return self.on_late_notify(ctx, from, notify.info);
        }

        // Once a log is chosen, the infos that it was chosen by must not change.
        let is_log_open = matches!(
            self.state,
            PgState::Flushing
                | PgState::GetInfo
                | PgState::Down
                | PgState::Incomplete
                | PgState::WaitActingChange
        );
        if !is_log_open && self.primary.peer_info.contains_key(&from) {
            return;
        }

        let old_history = self.info.history.clone();
        if !notify.info.dne() {
            self.info.history.merge(&notify.info.history);
            if !self.placement.names(self.pgid, from) {
                self.primary.strays.insert(from);
            }
        }
        self.primary.peer_info.insert(from, notify.info);
        self.primary.peer_undo_limit.insert(from, notify.undo_limit);

        match self.state {
            PgState::GetInfo => {
                // With a newer `last_epoch_started`, fewer intervals matter.
                if self.info.history != old_history {
                    self.query_infos(ctx);
                }
                self.got_info(ctx);
            }
            // A copy that we did not count on may be what was lacking.
            PgState::Down | PgState::Incomplete => self.begin_get_info(ctx),
            _ => {}
        }
    }

    /// Leaves `GetInfo` if the whole prior set has answered.
    fn got_info(&mut self, ctx: &mut PgCtx<'_>) {
        let all_answered =
            self.primary.prior.probe.iter().all(|peer| self.primary.peer_info.contains_key(peer));
        if !all_answered {
            return;
        }

        // Only the answers show which copies are on new disks.
        self.primary.prior.blocked_by = self.build_prior().blocked_by;

        // Acknowledged writes may be only on OSDs that are down. To go on without them would lose those.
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
        // The newest activation that anybody knows of. A copy under backfill is not in the acting set, so its
        // own activation does not show that the acting set has activated.
        let mut last_started = Epoch(0);
        for info in infos.values() {
            last_started = last_started.max(info.history.last_epoch_started);
            if !info.is_incomplete() {
                last_started = last_started.max(info.last_epoch_started);
            }
        }

        // A copy that missed that activation cannot count, however long its log: its end may be divergent.
        let activated = infos
            .iter()
            .map(|(peer, info)| (*peer, *info))
            .filter(|(_, info)| info.last_epoch_started >= last_started);

        // Each of the others has all acknowledged writes in its log, but only a complete one has the objects.
        let candidates = activated.filter(|(_, info)| !info.is_incomplete());

        // One replica can give the newest change to all others. A change of shards needs k of them.
        let head = match &self.backend {
            Backend::Erasure(striping) if !planted!(self.cfg, LongestShardLogWins) => {
                self.common_shard_head(striping.k, &candidates.clone().collect::<Vec<_>>())?
            }
            _ => candidates.clone().map(|(_, info)| info.last_update).max()?,
        };

        // A log that reaches further back spares more copies a backfill. Of equal ones, ours needs no query.
        candidates
            .filter(|(_, info)| info.last_update == head)
            .min_by_key(|(peer, info)| (info.log_tail, *peer != self.whoami))
    }

    /// Chooses the OSDs that should act, with the primary first, and those to backfill
    /// (`calc_replicated_acting`). `auth` has the authoritative log. With `only_members`, no stray is taken.
    pub(crate) fn choose_acting(&self, auth: Member, only_members: bool) -> (Vec<Member>, BTreeSet<Member>) {
        let auth_info = self.info_of(auth).expect("the authoritative copy was heard");
        if self.backend.striping().is_some() {
            return self.choose_shards(auth_info, only_members);
        }

        let primary = self.choose_primary(auth, auth_info);

        // The primary's log reaches back as far as its own, or as the one that it merges.
        let primary_tail = self.info_of(primary).expect("heard").log_tail;
        let log_tail = primary_tail.min(auth_info.log_tail);

        let mut acting = vec![primary];
        let mut backfill = BTreeSet::new();
        for peer in self.up().filter(|peer| *peer != primary) {
            if self.is_recoverable(peer, log_tail) {
                acting.push(peer);
            } else {
                backfill.insert(peer);
            }
        }

        // While backfill runs, other copies stand in: first those that act now, then strays, newest first.
        let mut stand_ins: Vec<Member> = self.acting().collect();
        if !only_members {
            let mut strays: Vec<Member> =
                self.primary.peer_info.keys().copied().filter(|peer| !stand_ins.contains(peer)).collect();
            strays.sort_by_key(|peer| Reverse(self.info_of(*peer).map(|info| info.last_update)));
            stand_ins.extend(strays);
        }
        for peer in stand_ins {
            if acting.len() >= self.size() {
                break;
            }

            let is_chosen = acting.contains(&peer) || backfill.contains(&peer);
            let has_copy = peer == self.whoami || self.info_of(peer).is_some_and(|info| !info.dne());
            if !is_chosen && has_copy && self.is_recoverable(peer, log_tail) {
                acting.push(peer);
            }
        }

        (acting, backfill)
    }

    /// CRUSH's primary if the log can bring it up to date, and else the copy with the authoritative log.
    fn choose_primary(&self, auth: Member, auth_info: &PgInfo) -> Member {
        let primary = match self.placement.up_primary.map(Member::replica) {
            Some(up_primary) if self.is_recoverable(up_primary, auth_info.log_tail) => up_primary,
            _ => auth,
        };

        // A full OSD cannot get the objects that it lacks, and their clients would wait, also those that
        // delete. So a complete copy leads until there is space.
        if self.map.fullness(primary.osd) >= Fullness::Full && self.lacks(primary, auth_info.last_update) {
            let has_all = |peer: &Member| {
                self.is_recoverable(*peer, auth_info.log_tail) && !self.lacks(*peer, auth_info.last_update)
            };
            return self.up().chain(self.acting()).find(has_all).unwrap_or(primary);
        }
        primary
    }

    /// True if a log that begins after `log_tail` names all that a copy lacks. Otherwise it needs backfill.
    fn is_recoverable(&self, peer: Member, log_tail: EVersion) -> bool {
        self.info_of(peer).is_some_and(|info| !info.is_incomplete() && info.last_update >= log_tail)
    }

    /// True when a copy lacks objects of the history that ends at `head`.
    pub(crate) fn lacks(&self, peer: Member, head: EVersion) -> bool {
        if peer == self.whoami {
            return !self.missing.is_empty() || self.info.last_update < head;
        }

        // Before activation, a peer's missing set may lack the entries that it is yet to be sent.
        if self.state == PgState::Active
            && let Some(missing) = self.primary.peer_missing.get(&peer)
        {
            return !missing.is_empty();
        }
        self.primary.peer_info.get(&peer).is_none_or(|info| info.has_missing() || info.last_update < head)
    }

    /// Asks for another primary if we lack objects and have no space for them (see [`Pg::choose_primary`]).
    pub(crate) fn yield_primary(&mut self, ctx: &mut PgCtx<'_>) {
        let is_stuck = self.map.fullness(self.whoami.osd) >= Fullness::Full && !self.missing.is_empty();
        if self.state != PgState::Active || !is_stuck || self.primary.wanted_acting.is_some() {
            return;
        }

        let (wanted, _) = self.choose_acting(self.whoami, true);
        let stays_primary = match self.backend {
            Backend::Replicated => wanted[0] == self.whoami,
            Backend::Erasure(_) => wanted.contains(&self.whoami),
        };
        if !stays_primary {
            self.primary.wanted_acting = Some(wanted);
            self.request_pg_temp(ctx);
        }
    }

    /// Chooses the authoritative log and the acting set, and asks for that log unless it is ours.
    pub(crate) fn get_log(&mut self, ctx: &mut PgCtx<'_>) {
        self.disown_old_copies(ctx);

        let existing = self.primary.peer_info.iter().filter(|(_, info)| !info.dne());
        let mut infos: BTreeMap<Member, &PgInfo> = existing.map(|(peer, info)| (*peer, info)).collect();
        infos.insert(self.whoami, &self.info);

        let best = if planted!(self.cfg, NewestLogWins) {
            infos.iter().max_by_key(|(_, info)| info.last_update).map(|(peer, info)| (*peer, *info))
        } else {
            self.best_info(&infos)
        };
        let Some((auth, auth_info)) = best else {
            self.state = PgState::Incomplete;
            return;
        };
        let auth_head = auth_info.last_update;

        self.primary.prior.blocked_by = self.shards_to_await(auth_head);
        if !self.primary.prior.blocked_by.is_empty() {
            self.state = PgState::Down;
            return;
        }
        self.disown_divergent_tails(auth_head);

        let (wanted, backfill) = self.choose_acting(auth, false);
        if wanted.len() < self.backend.copies_to_read() {
            self.state = PgState::Incomplete;
            return;
        }

        // Only the monitors can change the acting set. Their map begins a new interval, which peers anew.
        // A `primary_temp` can make a copy lead that does not act.
        if !self.acting().eq(wanted.iter().copied()) || !wanted.contains(&self.whoami) {
            self.state = PgState::WaitActingChange;
            self.primary.wanted_acting = Some(wanted);
            self.request_pg_temp(ctx);
            return;
        }

        self.report_forgotten_writes(ctx, auth_head);
        self.primary.wanted_acting = None;
        self.primary.members =
            wanted.iter().chain(&backfill).copied().filter(|peer| *peer != self.whoami).collect();
        self.primary.backfill_targets = backfill;
        self.primary.auth = Some(auth);

        // Another log is only best when it has newer entries or reaches further back: both are worth having.
        if auth == self.whoami {
            self.get_missing(ctx);
        } else {
            self.state = PgState::GetLog;
            self.query_log(ctx, auth);
        }
    }

    fn query_log(&mut self, ctx: &mut PgCtx<'_>, peer: Member) {
        let query = QueryLog { since: EVersion::ZERO, history: self.info.history.clone() };
        self.send(ctx, peer, PgMsg::QueryLog(query));
    }

    /// Asks the monitors for the acting set that we want, if there is one.
    pub(crate) fn request_pg_temp(&mut self, ctx: &mut PgCtx<'_>) {
        let Some(wanted) = &self.primary.wanted_acting else { return };

        let osds = if self.up().eq(wanted.iter().copied()) {
            // An empty list removes the `pg_temp`, so that the up set acts.
            Vec::new()
        } else {
            match self.backend {
                Backend::Replicated => wanted.iter().map(|member| member.osd).collect(),
                Backend::Erasure(_) => {
                    let mut by_position = vec![OsdId::NONE; self.size()];
                    for member in wanted {
                        by_position[position(*member)] = member.osd;
                    }
                    by_position
                }
            }
        };

        ctx.out.push(PgEffect::RequestPgTemp { pgid: self.pgid.pg, osds });
    }

    /// A copy's log came: the authoritative one, a member's, or a stray's that may have what all others lack.
    pub(crate) fn on_log(&mut self, ctx: &mut PgCtx<'_>, from: Member, reply: LogReply) {
        match self.state {
            PgState::GetLog if Some(from) == self.primary.auth => self.got_auth_log(ctx, from, reply),

            PgState::GetMissing if self.primary.queried.contains(&from) => {
                if self.request_rewind(ctx, from, &reply) {
                    return;
                }
                self.primary.queried.remove(&from);
                self.proc_peer_log(from, reply);
                self.got_missing(ctx);
            }

            PgState::Activating | PgState::Active if self.primary.strays.contains(&from) => {
                if self.request_rewind(ctx, from, &reply) {
                    return;
                }

                if self.backend.striping().is_some() {
                    // It may have been ahead when it was asked for these.
                    for bad_sources in self.primary.bad_sources.values_mut() {
                        bad_sources.remove(&from);
                    }
                }

                self.proc_peer_log(from, reply);
                self.retry_unfound(ctx);
            }

            _ => {}
        }
    }

    /// Makes the authoritative log ours. Our divergent entries go, and new entries' objects become missing.
    fn got_auth_log(&mut self, ctx: &mut PgCtx<'_>, from: Member, auth: LogReply) {
        // The copy may have been removed since it sent its info. Its empty log would undo all our changes.
        let chosen_head = self.info_of(from).map(|info| info.last_update);
        if auth.info.dne() || auth.info.is_incomplete() || chosen_head != Some(auth.info.last_update) {
            self.primary.peer_info.insert(from, auth.info);
            return self.begin_get_info(ctx);
        }

        // A shard undoes its divergent writes, so that k shards are found of all that the chosen log names.
        if self.backend.striping().is_some()
            && let Some(common) = merge::common_version(&self.log, auth.since, &auth.entries)
        {
            self.info.counters = PgCounters { invalid: true, ..auth.info.counters.clone() };
            self.rewind(ctx, common);
        }

        // Only the differences from these are stored.
        let old_log = self.log.clone();
        let old_missing = self.missing.clone();

        let last_backfill = &self.info.last_backfill;
        let merged =
            merge::merge_log(&mut self.log, &mut self.missing, last_backfill, auth.since, &auth.entries);
        let Some(merged) = merged else {
            // Our history parted from the authoritative one before either log begins.
            return self.backfill_primary(ctx, from, DIVERGENT_TAIL);
        };

        if !self.has_space_for_missing(ctx, &old_missing) {
            self.primary.awaits_space_for = Some(self.missing.len() - old_missing.len());
            self.log = old_log;
            self.missing = old_missing;
            return self.backfill_primary(ctx, from, NO_SPACE_FOR_MISSING);
        }

        // Entries below our tail are taken if a member's recovery needs them, or if there is space.
        let tail = self.log.tail();
        let wants_older = self.oldest_needed_by_members() < tail
            || self.has_space_for_log(ctx, auth.entries.len(), auth.dups.len());
        if auth.since < tail && wants_older {
            let older: Vec<_> = auth.entries.iter().filter(|entry| entry.version <= tail).cloned().collect();
            let newest_older = older.last().map(|entry| entry.version);
            assert!(newest_older == Some(tail), "histories that meet share what is below");
            self.log.extend_tail(auth.since, older, auth.dups);
        }

        let mut txn = Transaction::new();
        for oid in &merged.remove {
            self.remove_object(ctx, oid, &mut txn);
        }
        let mut meta = MetaDelta::default();
        self.store_merged_log(ctx, &old_log, self.oldest_needed_by_members(), &mut meta);

        self.adopt_auth_info(&auth.info, merged.common);
        meta.missing_diff(&old_missing, &self.missing);
        self.queue(ctx, txn, meta, Vec::new());

        // The sender's log is ours now, so its own missing set needs no correction.
        self.primary.peer_missing.insert(from, auth.missing);
        self.primary.peer_info.insert(from, auth.info);
        self.get_missing(ctx);
    }

    /// Brings our info in line with the merged log. Our former history was right up to `common`.
    fn adopt_auth_info(&mut self, auth_info: &PgInfo, common: EVersion) {
        self.info.last_update = self.log.head();
        self.info.log_tail = self.log.tail();
        self.info.last_user_version = self.info.last_user_version.max(auth_info.last_user_version);
        self.info.counters = auth_info.counters.clone();
        self.info.history.merge(&auth_info.history);
        self.info.purged_snaps.extend(auth_info.purged_snaps.iter().copied());
        if self.info.scrub_stamps.is_empty() {
            self.info.scrub_stamps = auth_info.scrub_stamps.clone();
        }

        self.info.last_complete = self.info.last_complete.min(common);
        self.complete_to();
    }

    /// The log must keep the entries above this version, or a member could not be recovered by it. One whose
    /// head is not in the log may need all of it.
    fn oldest_needed_by_members(&self) -> EVersion {
        let replicas = self.primary.members.difference(&self.primary.backfill_targets);
        let infos = replicas.filter_map(|peer| self.primary.peer_info.get(peer));
        let oldest_needed =
            |info: &PgInfo| if self.log.knows(info.last_update) { info.last_update } else { EVersion::ZERO };

        infos.map(oldest_needed).min().unwrap_or(self.log.head())
    }

    /// Asks for the log of each member whose info does not show what it lacks.
    fn get_missing(&mut self, ctx: &mut PgCtx<'_>) {
        self.state = PgState::GetMissing;
        self.primary.queried.clear();

        for peer in self.primary.members.clone() {
            let Some(info) = self.primary.peer_info.get(&peer) else { continue };
            if self.primary.peer_missing.contains_key(&peer) {
                continue;
            }

            // Such a copy has no entries that could be divergent, or will drop its log anyway.
            let starts_from_scratch = info.dne()
                || info.is_empty()
                || info.last_update < self.log.tail()
                || (self.primary.backfill_targets.contains(&peer) && info.last_backfill.is_min());
            let is_up_to_date = info.last_update == self.info.last_update && !info.has_missing();

            if starts_from_scratch || is_up_to_date {
                self.primary.peer_missing.insert(peer, Missing::default());
            } else {
                self.primary.queried.insert(peer);
                self.query_log(ctx, peer);
            }
        }

        self.got_missing(ctx);
    }

    /// Works out what a peer lacks against our log, which is the authoritative one by now.
    fn proc_peer_log(&mut self, from: Member, reply: LogReply) {
        let LogReply { mut info, mut missing, since, entries, .. } = reply;
        let is_member = self.primary.members.contains(&from);

        match merge::proc_replica_log(&self.log, since, &entries, &info.last_backfill, &mut missing) {
            Some(common) => {
                // Its entries above the common point are divergent, and do not count.
                info.last_update = info.last_update.min(common);

                // For a member, activation adds our entries above that point. A stray is never activated.
                if !is_member && self.primary.strays.contains(&from) {
                    merge::add_new(self.log.entries_after(common), &info.last_backfill, &mut missing);
                }
                self.primary.peer_missing.insert(from, missing);
            }
            None => {
                // The logs do not meet, so none of its objects can be trusted.
                info.last_update = EVersion::ZERO;
                info.last_backfill = HObject::MIN;
                if is_member {
                    self.primary.peer_missing.insert(from, Missing::default());
                }
            }
        }

        self.primary.peer_info.insert(from, info);
    }

    /// Leaves `GetMissing` if all logs have arrived.
    fn got_missing(&mut self, ctx: &mut PgCtx<'_>) {
        if !self.primary.queried.is_empty() {
            return;
        }

        let tail = self.log.tail();
        let replicas = self.primary.members.difference(&self.primary.backfill_targets);
        let unreachable: Vec<Member> =
            replicas.copied().filter(|peer| !self.is_recoverable(*peer, tail)).collect();
        if self.acting().count() - unreachable.len() < self.backend.copies_to_read() {
            self.state = PgState::Incomplete;
            return;
        }

        if planted!(self.cfg, KeepOldIncarnation) && !unreachable.is_empty() {
            return self.get_log(ctx);
        }

        // A replica whose history does not meet ours needs backfill. Its info does not show that, so it must
        // store it, by an activation. Otherwise each second interval would take it back into the acting set.
        for peer in unreachable {
            self.primary.peer_info.get_mut(&peer).expect("members were heard").last_backfill = HObject::MIN;
            self.primary.backfill_targets.insert(peer);
        }

        self.check_up_thru(ctx);
    }

    /// Activates once the map has our `up_thru` in this interval. Later primaries skip an interval without it
    /// as one that took no writes, so none may be taken before.
    fn check_up_thru(&mut self, ctx: &mut PgCtx<'_>) {
        if self.map.up_thru(self.whoami.osd) < self.interval() && !planted!(self.cfg, SkipUpThru) {
            self.state = PgState::WaitUpThru;
            ctx.out.push(PgEffect::RequestUpThru(self.interval()));
            return;
        }

        self.activate(ctx);
    }

    /// The map moved without a new interval.
    pub(crate) fn map_changed(&mut self, ctx: &mut PgCtx<'_>) {
        if !self.is_primary() {
            return;
        }

        let departed = self.forget_departed();
        let is_deaf = planted!(self.cfg, WaitsForDeadStandIn) && self.state == PgState::WaitActingChange;
        match self.state {
            // An OSD of a past interval may have come up, gone down, or been marked lost. And a stray that
            // was to give its log, or to act, may never return.
            PgState::GetInfo
            | PgState::GetLog
            | PgState::GetMissing
            | PgState::WaitUpThru
            | PgState::WaitActingChange
            | PgState::Down
            | PgState::Incomplete
                if !is_deaf && (!departed.is_empty() || self.build_prior() != self.primary.prior) =>
            {
                self.begin_get_info(ctx);
            }
            PgState::WaitUpThru => self.check_up_thru(ctx),
            PgState::Activating | PgState::Active => {
                self.forget_the_dead(ctx);
                self.give_up_sources(ctx, &departed);
                if !departed.is_empty() {
                    self.request_stand_ins(ctx);
                }
                self.resume(ctx);
                // The pool may be full now, or no longer.
                self.retry_for_space(ctx);
                self.yield_primary(ctx);
            }
            _ => {}
        }

        self.queue_snap_trims();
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
            // Something went missing at the newest version: never look complete. This lies before every
            // entry, but is not zero, which marks a new copy.
            self.info.last_complete = EVersion::new(0, 1);
        }
    }
}
