//! A PG's part in [`crate::Reservations`]: its priority, the slots that its primary asks for, and the slot
//! that a member keeps for the primary. A new interval drops all of them, at both ends.

use crate::api::PgCtx;
use crate::budget::Job;
use crate::jobs::state::{PrimaryRequest, RemoteSlot};
use crate::map::Member;
use crate::msg::{PgMsg, Release, Reserve, ReserveReply};
use crate::pg::{Pg, PgState};
use crate::status::state;
use levels::StorageLevel;
use std::collections::BTreeSet;

/// Stock's ranges of priorities (`get_recovery_priority`, `get_backfill_priority`): first and last.
const BACKFILL: (u8, u8) = (100, 139);
const BACKFILL_UNDERSIZED: (u8, u8) = (140, 179);
const RECOVERY: (u8, u8) = (180, 219);
const BELOW_MIN_SIZE: (u8, u8) = (220, 253);
const FORCED_BACKFILL: u8 = 254;
const FORCED_RECOVERY: u8 = 255;

/// `copies`: for recovery those that lack nothing, for backfill those that act.
fn priority(job: Job, copies: usize, (min_size, size): (usize, usize), pool_priority: i64) -> u8 {
    let ((first, last), lacking) = match job {
        _ if copies < min_size => (BELOW_MIN_SIZE, min_size - copies),
        Job::Recovery => (RECOVERY, 0),
        _ if copies < size => (BACKFILL_UNDERSIZED, size - copies),
        _ => (BACKFILL, 0),
    };
    (i64::from(first) + lacking as i64 + pool_priority.clamp(-10, 10) + 10).min(last.into()) as u8
}

impl Pg {
    /// True while this primary recovers or backfills with its reservations.
    pub fn is_recovering(&self) -> bool {
        self.primary.reservation.granted.is_some() && !self.reset_due
    }

    /// True while the primary of this interval asks this member for a slot.
    pub fn is_asked_for_slot(&self) -> bool {
        self.jobs.primary_request.is_some()
    }

    fn priority(&self, job: Job) -> u8 {
        let complete = |peer: &Member| match self.primary.peer_missing.get(peer) {
            _ if *peer == self.whoami => self.missing.is_empty(),
            missing => missing.is_none_or(|m| m.is_empty()),
        };
        let copies = match job {
            Job::Recovery if self.jobs.forced & state::FORCED_RECOVERY != 0 => return FORCED_RECOVERY,
            Job::Recovery => self.acting().filter(complete).count(),
            _ if self.jobs.forced & state::FORCED_BACKFILL != 0 => return FORCED_BACKFILL,
            _ => self.acting().count(),
        };

        let pool_priority = self.pool.as_ref().map_or(0, |p| p.recovery_priority);
        priority(job, copies, (self.min_size(), self.size()), pool_priority)
    }

    /// Sets or clears the [`state`] bits `FORCED_RECOVERY` and `FORCED_BACKFILL`.
    pub(crate) fn force(&mut self, ctx: &mut PgCtx<'_>, bits: u64, on: bool) {
        if !self.is_primary() {
            return;
        }
        self.jobs.forced = if on { self.jobs.forced | bits } else { self.jobs.forced & !bits };
        self.kick_recovery(ctx);
    }

    /// Asks for the slots that `job` needs here and at `receivers`, and gives back all others.
    pub(crate) fn reserve(&mut self, ctx: &mut PgCtx<'_>, job: Option<Job>, mut receivers: BTreeSet<Member>) {
        let priority = job.map_or(0, |job| self.priority(job));
        match job {
            Some(_) => ctx.reservations.local.request(self.pgid, priority),
            None => ctx.reservations.local.release(self.pgid),
        }

        if ctx.level() < StorageLevel::V2 {
            receivers.clear();
        }

        let mut all_granted = ctx.reservations.local.holds(self.pgid);
        let peers: BTreeSet<Member> =
            self.primary.reservation.remote.keys().chain(&receivers).copied().collect();
        for peer in peers {
            let r = &mut self.primary.reservation;
            if !all_granted || !receivers.contains(&peer) {
                if let Some(slot) = r.remote.remove(&peer) {
                    self.send(ctx, peer, PgMsg::Release(Release { id: slot.id }));
                }
                continue;
            }

            let slot = r.remote.entry(peer).or_insert_with(|| {
                r.last_id += 1;
                RemoteSlot { id: r.last_id, priority: 0, granted: false }
            });
            all_granted = slot.granted;
            if std::mem::replace(&mut slot.priority, priority) != priority {
                let id = slot.id;
                self.send(ctx, peer, PgMsg::Reserve(Reserve { id, priority }));
            }
        }

        self.primary.reservation.waits = job.is_some() && !all_granted;
        self.primary.reservation.granted =
            job.filter(|_| all_granted || planted!(self.cfg, IgnoreReservations));
    }

    pub(crate) fn on_reserve_reply(&mut self, ctx: &mut PgCtx<'_>, from: Member, reply: &ReserveReply) {
        if let Some(slot) = self.primary.reservation.remote.get_mut(&from).filter(|s| s.id == reply.id) {
            slot.granted = reply.granted;
            self.kick_recovery(ctx);
        }
    }

    pub(crate) fn on_reserve(&mut self, ctx: &mut PgCtx<'_>, from: Member, r: &Reserve) {
        if self.state != PgState::ReplicaActive {
            return;
        }

        if self.jobs.primary_request.as_ref().is_none_or(|known| known.last_reply.id != r.id) {
            let reply = ReserveReply { id: r.id, granted: false };
            self.jobs.primary_request = Some(PrimaryRequest { from, last_reply: reply });
        }
        ctx.reservations.remote.request(self.pgid, r.priority);
        self.report_slot(ctx);
    }

    pub(crate) fn on_release(&mut self, ctx: &mut PgCtx<'_>, r: &Release) {
        if self.jobs.primary_request.take_if(|known| known.last_reply.id == r.id).is_some() {
            ctx.reservations.remote.release(self.pgid);
        }
    }

    /// Tells the primary that its slot here was granted or preempted.
    pub(crate) fn report_slot(&mut self, ctx: &mut PgCtx<'_>) {
        let granted = ctx.reservations.remote.holds(self.pgid);
        if let Some(request) = self.jobs.primary_request.as_mut().filter(|r| r.last_reply.granted != granted)
        {
            request.last_reply.granted = granted;
            let to = request.from;
            let reply = request.last_reply.clone();
            self.send(ctx, to, PgMsg::ReserveReply(reply));
        }
    }

    /// The interval has ended, or the copy goes.
    pub(crate) fn drop_reservations(&mut self, ctx: &mut PgCtx<'_>) {
        self.jobs.primary_request = None;
        ctx.reservations.local.release(self.pgid);
        if !planted!(self.cfg, LeakReservation) {
            ctx.reservations.remote.release(self.pgid);
        }

        if !self.is_primary() {
            self.jobs.forced = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_at_risk_goes_first_whatever_its_pool_says() {
        let of = |job, copies, pool| priority(job, copies, (2, 3), pool);
        let cases = [(Job::Backfill, 3), (Job::Backfill, 2), (Job::Recovery, 2), (Job::Recovery, 1)];
        assert_eq!(cases.map(|(job, copies)| of(job, copies, 0)), [110, 151, 190, 231]);
        assert_eq!(cases.map(|(job, copies)| of(job, copies, -10)), [100, 141, 180, 221]);
        assert_eq!(cases.map(|(job, copies)| of(job, copies, 99)), [120, 161, 200, 241]);
        assert_eq!(of(Job::Backfill, 1, 0), 231);
        assert_eq!(priority(Job::Recovery, 0, (30, 30), 10), 253);
    }
}
