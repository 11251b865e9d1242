//! The end of [peering](crate::peering), at the primary: it gives each member the authoritative log, goes
//! active when all have stored it, and later marks the PG clean.
//!
//! Invariant: `history.last_epoch_started` advances only when every member has the log durably. Later
//! primaries ignore all intervals before that epoch.

use crate::api::{PgCtx, PgEffect};
use crate::lease::RemainingLeases;
use crate::map::Member;
use crate::merge;
use crate::msg::{Activate, ActivateAck, PgMsg, Share};
use crate::persist::MetaDelta;
use crate::pg::{OnCommit, Pg, PgState};
use crate::primary_state::Target;
use objstore::Transaction;
use types::{Epoch, HObject};

impl Pg {
    /// False below `min_size`. The members recover then, but the interval does not count as started. If it
    /// did, a stale copy that waited alone would win over a current one, and whole copies that were away
    /// would be of no use once it died. Shards may also need a shorter log, of which more of them are left.
    fn decides_log(&self) -> bool {
        let is_planted = planted!(self.cfg, PeeredCountsAsStarted) && self.backend.striping().is_none();
        self.acting().count() >= self.min_size() || is_planted
    }

    /// True once the monitors may forget that the PG is to be created. Replicas need not serve for that.
    pub fn is_created(&self) -> bool {
        let is_peered = self.state == PgState::Active && self.backend.striping().is_none();
        is_peered || self.info.history.last_epoch_started.0 > 0
    }

    pub(crate) fn activate(&mut self, ctx: &mut PgCtx<'_>) {
        assert!(!self.info.is_incomplete(), "an incomplete primary");
        self.state = PgState::Activating;
        if self.decides_log() {
            self.report_unheard_writes(ctx);
        }

        let (started_epoch, started_interval) = match self.primary.auth {
            Some(auth) if !self.decides_log() => {
                let auth_info = self.info_of(auth).expect("the authoritative copy was heard");
                (auth_info.last_epoch_started, auth_info.last_interval_started)
            }
            _ => (self.map.epoch(), self.interval()),
        };
        self.info.last_epoch_started = started_epoch;
        self.info.last_interval_started = started_interval;
        self.info.is_outdated = false;

        self.primary.activation_epoch = started_epoch;
        self.primary.committed_to = self.info.last_update;
        self.primary.waiting_activation = self.primary.members.clone();
        self.primary.waiting_activation.insert(self.whoami);

        // An earlier primary may still serve reads under its lease. Members learn how long we wait for that,
        // so that they can tell the next primary if we fail meanwhile.
        let old_leases = self.find_older(ctx);
        self.activation_sent(ctx);

        for peer in self.primary.members.clone() {
            self.activate_member(ctx, peer, old_leases.clone());

            if self.primary.backfill_targets.contains(&peer) {
                let resume_at = if planted!(self.cfg, ForgetBackfillStart) {
                    HObject::MAX
                } else {
                    self.primary.peer_info[&peer].last_backfill.clone()
                };
                self.primary.backfills.insert(peer, Target::new(resume_at));
            }
        }

        // The transaction is empty, but the new info goes with it.
        self.queue(ctx, Transaction::new(), MetaDelta::default(), vec![OnCommit::Activated]);
    }

    /// Sends a member the log entries that it lacks. Their objects are recovered later.
    pub(crate) fn activate_member(&mut self, ctx: &mut PgCtx<'_>, peer: Member, old_leases: RemainingLeases) {
        let Some(peer_info) = self.primary.peer_info.get(&peer) else {
            panic!("osd.{peer} is a member of pg {} and was never heard", self.pgid)
        };

        // A copy that our log does not reach starts over. One whose backfill was interrupted goes on with it.
        let is_backfill_target = self.primary.backfill_targets.contains(&peer);
        let is_out_of_reach = peer_info.last_update < self.log.tail();
        let reset = is_out_of_reach || (is_backfill_target && peer_info.last_backfill.is_min());
        assert!(!reset || is_backfill_target, "a member whose log does not reach ours");

        let since = if reset { self.log.tail() } else { peer_info.last_update };
        let last_backfill = if reset { HObject::MIN } else { peer_info.last_backfill.clone() };

        let peer_missing = self.primary.peer_missing.entry(peer).or_default();
        if reset {
            peer_missing.clear();
        } else {
            merge::add_new(self.log.entries_after(since), &last_backfill, peer_missing);
        }

        // With the whole log go the requests of trimmed entries, so that the member can recognize resends.
        let dups = if since <= self.log.tail() { self.log.dups().cloned().collect() } else { Vec::new() };
        let activate = Activate {
            info: self.info.clone(),
            since,
            entries: self.log.entries_after(since).cloned().collect(),
            dups,
            past_intervals: self.past.clone(),
            reset,
            last_backfill: last_backfill.clone(),
            rests: old_leases,
        };

        let peer_info = self.primary.peer_info.get_mut(&peer).expect("just seen");
        peer_info.last_update = self.info.last_update;
        peer_info.last_epoch_started = self.info.last_epoch_started;
        peer_info.last_backfill = last_backfill;

        self.send(ctx, peer, PgMsg::Activate(activate));
    }

    pub(crate) fn on_activate_ack(&mut self, ctx: &mut PgCtx<'_>, from: Member, ack: ActivateAck) {
        if ack.activated != self.primary.activation_epoch {
            return;
        }
        if ack.lacks_space {
            return self.backfill_member(ctx, from, ack.info.last_update);
        }

        self.activation_acked(ctx, from.osd, ack.lease_ms);
        self.activated(ctx, from);
    }

    /// One member, a replica or we ourselves, has stored its activation. With the last, the PG is active.
    pub(crate) fn activated(&mut self, ctx: &mut PgCtx<'_>, peer: Member) {
        if self.state != PgState::Activating {
            return;
        }
        let was_awaited = self.primary.waiting_activation.remove(&peer);
        if !was_awaited || !self.primary.waiting_activation.is_empty() {
            return;
        }

        // A member has stored that it is incomplete. It must leave the acting set.
        if self.acting().any(|member| self.primary.backfill_targets.contains(&member)) {
            return self.get_log(ctx);
        }

        // All members have the log durably: from now on this interval is the one whose log counts.
        self.state = PgState::Active;
        if self.decides_log() {
            self.info.history.last_epoch_started = self.info.last_epoch_started;
            self.info.history.last_interval_started = self.interval();
        }
        self.queue(ctx, Transaction::new(), MetaDelta::default(), Vec::new());
        self.share_history(ctx, false);

        self.stamps.last_became_active = ctx.now;
        if self.is_created() && std::mem::take(&mut self.creation_unreported) {
            ctx.out.push(PgEffect::Created(self.pgid.pg));
        }

        self.queue_snap_trims();
        self.search_for_unfound(ctx);
        self.request_stand_ins(ctx);
        self.kick_recovery(ctx);
        self.resume(ctx);
    }

    pub(crate) fn share_history(&mut self, ctx: &mut PgCtx<'_>, clean: bool) {
        let stable_to = self.stable_for_members(ctx);
        self.primary.sent_stable = stable_to;

        let share = Share {
            history: self.info.history.clone(),
            clean,
            purged_snaps: self.info.purged_snaps.clone(),
            stable_to,
        };
        for peer in self.primary.members.clone() {
            self.send(ctx, peer, PgMsg::Share(share.clone()));
        }
    }

    /// True when clients are served. Below `min_size` a PG only recovers: later peering assumes that such an
    /// interval took no writes.
    pub(crate) fn serves(&self) -> bool {
        self.state == PgState::Active
            && self.is_primary()
            && !self.is_premerge()
            && (self.acting().count() >= self.min_size() || planted!(self.cfg, IgnoreMinSize))
    }

    /// Marks the PG clean if every object is on every OSD that should have it (`try_mark_clean`). Past
    /// intervals and strays then matter no more.
    pub(crate) fn check_clean(&mut self, ctx: &mut PgCtx<'_>) {
        if self.state != PgState::Active || self.primary.clean || !self.lacks_only_unfound() {
            return;
        }
        if !self.primary.backfill_targets.is_empty() || self.primary.wanted_acting.is_some() {
            return;
        }
        // A replica still has an old object whose deletion is in flight.
        if self.primary.in_flight.iter().any(|write| write.fills_gaps) {
            return;
        }

        // Backfill is done, so the up set can take over from the OSDs that stood in for it.
        let (wanted, _) = self.choose_acting(self.whoami, true);
        if !self.acting().eq(wanted.iter().copied()) {
            self.primary.wanted_acting = Some(wanted);
            self.request_pg_temp(ctx);
            return;
        }

        if self.any_missing() || self.acting().count() < self.size() || self.has_doubled_shard() {
            return;
        }
        // Past intervals are needed while a primary of one of them may serve.
        if self.waits_for_old(ctx) {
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

    /// True while every object is on every OSD that should have it, and that is durably recorded.
    pub(crate) fn is_clean(&self) -> bool {
        let is_recorded = self.primary.clean && self.primary.clean_recorded;
        self.state == PgState::Active && !self.reset_due && is_recorded && !self.any_missing()
    }

    /// No peering of this PG will need a map before this epoch (`get_effective_last_epoch_clean`).
    pub fn effective_last_epoch_clean(&self) -> Epoch {
        if self.is_clean() { self.map.epoch() } else { self.info.history.last_epoch_clean }
    }
}
