//! This module decides when a primary may answer clients. It must hold leases of all other acting members.
//! And everybody that served the PG before must have stopped: older primaries, and replicas that read for
//! clients ([`crate::replica_reads`]).
//!
//! Invariants: a client's operation runs only while [`Pg::may_answer`] says yes. Until the PG is clean, a new
//! primary looks at every older interval that may have served and whose leases may last. So no PG is called
//! clean while it waits.

use crate::api::{PgCtx, PgEffect};
use crate::lease::{Leases, RemainingLease, RemainingLeases, bound, millis};
use crate::map::members;
use crate::msg::PgMsg;
use crate::pg::Pg;
use crate::primary_state::Old;
use std::time::Duration;
use types::{Epoch, HObject, OsdId};

impl Pg {
    /// True when clients may be answered now. Asks for leases when they lack.
    pub(crate) fn may_answer(&mut self, ctx: &mut PgCtx<'_>) -> bool {
        if self.reset_due || ctx.leases.is_closed() {
            return false;
        }
        if !self.waited(ctx) {
            // The OSD comes back to PGs that wait for leases more often than ticks come.
            ctx.out.push(PgEffect::NeedLease(Vec::new()));
            return false;
        }
        if self.holds_lease(ctx.leases, ctx.mono) {
            return true;
        }
        if planted!(self.cfg, ServeWithoutLease) {
            return true;
        }

        let since = self.interval();
        let mut until = Duration::MAX;
        let mut lack = Vec::new();
        for m in self.other_acting_osds() {
            ctx.leases.note_use(m, ctx.mono);
            let acked = self.primary.serving.with_acks.get(&m).copied();
            let lease = acked.max(ctx.leases.lease_of(m, since)).unwrap_or_default();
            until = until.min(lease);
            if lease <= ctx.mono {
                lack.push(m);
            }
        }

        self.primary.serving.lease_until = until;
        self.primary.serving.laggy = !lack.is_empty();
        if !lack.is_empty() {
            ctx.out.push(PgEffect::NeedLease(lack));
        }

        !self.primary.serving.laggy
    }

    /// True while the leases last that [`Pg::may_answer`] has found.
    pub(crate) fn holds_lease(&self, leases: &Leases, mono: Duration) -> bool {
        let serving = &self.primary.serving;
        !leases.is_closed() && !serving.waiting && (mono < serving.lease_until || leases.is_off())
    }

    /// The time of older primaries is over.
    fn waited(&mut self, ctx: &PgCtx<'_>) -> bool {
        if self.primary.serving.waiting && ctx.mono >= self.primary.serving.wait_until {
            self.primary.serving.waiting = false;
            self.primary.serving.old.clear();
        }
        !self.primary.serving.waiting
    }

    /// Clients may be answered, perhaps: what waited for that goes on.
    pub(crate) fn resume(&mut self, ctx: &mut PgCtx<'_>) {
        // An idle PG must not ask for leases.
        let serving = &self.primary.serving;
        let has_ops = !serving.ready.is_empty() || !self.waiting_for_active.is_empty();
        let is_held_up = has_ops || serving.laggy || serving.waiting;
        if !is_held_up || !self.serves() || !self.may_answer(ctx) {
            return;
        }

        for head in std::mem::take(&mut self.primary.serving.ready) {
            self.object_ready(ctx, &head);
        }

        self.requeue_waiting(ctx);
    }

    /// The ops of `head` could run, but clients may not be answered: [`Pg::resume`] comes back to them.
    pub(crate) fn run_with_lease(&mut self, head: &HObject) {
        self.primary.serving.ready.insert(head.clone());
    }

    // ---- leases that come with activation ---------------------------------------------------------------

    /// `Activate` leaves now: an answer counts from here.
    pub(crate) fn activation_sent(&mut self, ctx: &PgCtx<'_>) {
        self.primary.serving.activate_sent = ctx.mono;
    }

    /// A member has activated and granted a lease.
    pub(crate) fn activation_acked(&mut self, ctx: &PgCtx<'_>, from: OsdId, lease_ms: u32) {
        let granted = Duration::from_millis(lease_ms.into());
        let until = ctx.leases.usable_until(self.primary.serving.activate_sent, granted);
        self.primary.serving.with_acks.insert(from, until);
    }

    /// Adds what is known only when a message leaves: what is left of earlier grants, and a new grant.
    pub(crate) fn complete_message(&self, ctx: &mut PgCtx<'_>, to: OsdId, msg: &mut PgMsg) {
        match msg {
            PgMsg::Notify(n) => {
                let past = &n.past_intervals;
                let leases = &*ctx.leases;
                let served = |osd: OsdId, e: Epoch| {
                    past.iter().any(|i| {
                        let then = i.first <= e && e <= i.last && i.maybe_went_rw;
                        then && i.acting.contains(&osd) && !leases.has_left(osd, i.last)
                    })
                };
                n.rests = ctx.leases.remaining(ctx.mono, |osd, e| osd != to && served(osd, e));
            }
            // Rounded down: it is the other side that counts on it.
            PgMsg::ActivateAck(a) => {
                let d = ctx.leases.grant(to, ctx.mono);
                a.lease_ms = u32::try_from(d.as_millis()).unwrap_or(u32::MAX);
            }
            _ => {}
        }
    }

    // ---- older intervals --------------------------------------------------------------------------------

    /// A copy spoke in this interval.
    pub(crate) fn on_remaining_leases(&mut self, ctx: &PgCtx<'_>, from: OsdId, remaining: &RemainingLeases) {
        self.primary.serving.heard.insert(from, remaining.received(ctx.mono));
    }

    /// Everyone that peering needs was heard: works out whom to wait for, and answers what members must know
    /// of that, so that they can tell the next primary.
    pub(crate) fn find_older(&mut self, ctx: &mut PgCtx<'_>) -> RemainingLeases {
        let ours = ctx.leases.grants(ctx.mono);
        let les = self.info.history.last_epoch_started;

        // All members of the interval that served last were told by its primary whom that one waited for.
        let informed: Vec<OsdId> = self
            .past
            .iter()
            .filter(|i| i.first <= les && les <= i.last)
            .map(|i| i.acting.clone())
            .next()
            .unwrap_or_else(|| self.placement.acting.clone());

        let s = &self.primary.serving;
        let mut old: Vec<Old> = Vec::new();
        let served = self.past.iter().filter(|i| i.maybe_went_rw && i.primary.0 >= 0);
        for (i, osd) in served.flat_map(|i| members(self.pgid, &i.acting).map(move |member| (i, member.osd)))
        {
            if osd == self.whoami.osd || s.heard.contains_key(&osd) || self.has_stopped(ctx, osd, i.last) {
                continue;
            }
            if planted!(self.cfg, NoWaitForReplicas) && osd != i.primary {
                continue;
            }

            let others = i.acting.iter().filter(|m| **m != osd);
            let late: &[OsdId] = if i.last < les { &informed } else { &[] };
            let until = others
                .chain(late)
                .filter_map(|m| match *m == self.whoami.osd {
                    true => Some(bound(&ours, osd, i.first, i.last)),
                    false => s.heard.get(m).map(|all| bound(all, osd, i.first, i.last)),
                })
                .min()
                .unwrap_or(ctx.mono + ctx.leases.longest());

            if until > ctx.mono {
                old.push(Old { osd, last: i.last, until });
            }
        }

        if planted!(self.cfg, NoWaitForLeases) || ctx.leases.is_off() {
            old.clear();
        }

        let mut remaining = Vec::new();
        for o in &old {
            ctx.leases.learn(o.osd, o.last, o.until, ctx.mono);
            remaining.push(RemainingLease {
                osd: o.osd,
                epoch: o.last,
                remaining_ms: millis(o.until - ctx.mono),
            });
        }

        self.primary.serving.old = old;
        self.settle_wait();
        RemainingLeases(remaining)
    }

    fn settle_wait(&mut self) {
        let s = &mut self.primary.serving;
        s.wait_until = s.old.iter().map(|o| o.until).max().unwrap_or_default();
        s.waiting = !s.old.is_empty();
    }

    /// `osd` does not serve any more what it served in an interval that lasted until `last`: it has a newer
    /// map, it has come up anew since, or the monitors know that the process has ended.
    fn has_stopped(&self, ctx: &PgCtx<'_>, osd: OsdId, last: Epoch) -> bool {
        let up_from = self.map.up_from(osd);

        // Of a purged OSD the map knows nothing. It may only be cut off, together with a client.
        let is_dead = up_from > Epoch(0) && !self.map.is_up(osd) && self.map.dead_epoch(osd) >= up_from;
        ctx.leases.has_left(osd, last) || up_from > last || is_dead
    }

    /// Something new may be known of those that we wait for.
    pub(crate) fn forget_the_dead(&mut self, ctx: &PgCtx<'_>) {
        let mut old = std::mem::take(&mut self.primary.serving.old);
        old.retain(|o| !self.has_stopped(ctx, o.osd, o.last));
        self.primary.serving.old = old;
        self.settle_wait();
    }

    /// Somebody of an older interval may still answer clients.
    pub(crate) fn waits_for_old(&mut self, ctx: &PgCtx<'_>) -> bool {
        !self.waited(ctx)
    }

    /// A member learns whom its primary waits for.
    pub(crate) fn learn_older(&self, ctx: &mut PgCtx<'_>, remaining: &RemainingLeases) {
        for p in remaining.received(ctx.mono) {
            ctx.leases.learn(p.osd, p.epoch, p.until, ctx.mono);
        }
    }
}
