//! OSDs that stay away, hang, or never return.

use super::Presence;
use crate::clock::{MS, SEC};
use crate::event::Ev;
use crate::net::Node;
use crate::world::World;
use osd_core::OsdEvent;
use types::PgId;

impl World {
    /// False unless the OSD was present.
    fn begin_absence(&mut self, osd: usize, presence: Presence) -> bool {
        if self.osds[osd].presence != Presence::Present {
            return false;
        }

        self.osds[osd].presence = presence;
        self.cruelty.absent.push(osd);
        true
    }

    pub(super) fn crash_for_long(&mut self, osd: usize) -> bool {
        if !self.begin_absence(osd, Presence::Away) {
            return false;
        }

        let loses_power = self.cruelty.rng.chance(400);
        self.crash_osd(osd, loses_power);
        self.maybe_mark_out(osd);
        true
    }

    pub(super) fn stop_for_long(&mut self, osd: usize) -> bool {
        if self.osds[osd].presence != Presence::Present {
            return false;
        }

        self.maybe_mark_out(osd);
        let pause = self.cruelty.rng.below(10 * MS);
        self.wait(pause);

        self.begin_absence(osd, Presence::Away);
        self.osd_event(osd, OsdEvent::Shutdown);
        true
    }

    fn maybe_mark_out(&mut self, osd: usize) {
        if self.cruelty.rng.chance(self.cruelty.out_permille) {
            self.order_for_osd("osd out", osd);
        }
    }

    /// All hosts lose power. Some boot at once, in any order, and the others stay off.
    pub(super) fn blackout(&mut self) -> bool {
        for osd in 0..self.osds.len() {
            self.begin_absence(osd, Presence::Away);
            self.crash_osd(osd, true);
        }
        self.crash_mon();

        let wait = self.cruelty.rng.below(2 * SEC);
        self.after(wait, Ev::MonStart);
        for _ in 0..self.cruelty.rng.range(1, self.osds.len() as u64) {
            let pause = self.cruelty.rng.below(2 * SEC);
            self.wait(pause);
            self.return_some_osd();
        }

        for osd in self.cruelty.absent.clone() {
            self.maybe_mark_out(osd);
        }
        true
    }

    /// The OSDs that act for a PG fail together, or one after the other.
    pub(super) fn rack_fails(&mut self) -> bool {
        let pg = self.draw_pg();
        let longest_pause = *self.cruelty.rng.pick(&[MS, SEC]);
        let members = self.acting_members(self.osdmap(), pg);
        for member in &members {
            self.begin_absence(member.osd.0 as usize, Presence::Away);
            self.crash_osd(member.osd.0 as usize, false);
            let pause = self.cruelty.rng.below(longest_pause);
            self.wait(pause);
        }

        for member in &members {
            self.maybe_mark_out(member.osd.0 as usize);
        }
        !members.is_empty()
    }

    pub(super) fn hang_for_long(&mut self, osd: usize) -> bool {
        let hangs = self.hang(osd);
        if hangs {
            self.maybe_mark_out(osd);
        }
        hangs
    }

    fn hang(&mut self, osd: usize) -> bool {
        if self.osds[osd].run.is_none() || !self.begin_absence(osd, Presence::Hung) {
            return false;
        }

        // The monitor may give up its session meanwhile, and with it the maps that were on their way.
        let session = self.osds[osd].run.as_ref().and_then(|run| run.mon);
        if let Some(session) = session.filter(|_| self.cruelty.rng.chance(600)) {
            self.after(SEC, Ev::Break(session));
        }
        true
    }

    /// An OSD hangs during some further steps, and mostly wakes before it is marked down.
    pub(super) fn falter(&mut self, osd: usize) -> bool {
        if !self.hang(osd) {
            return false;
        }

        for _ in 0..self.cruelty.rng.range(1, 5) {
            let other = self.draw_osd();
            self.take_any_step(other);
            let pause = self.cruelty.rng.below(300 * MS);
            self.wait(pause);
        }

        if self.osds[osd].presence == Presence::Hung {
            self.end_absence(osd);
        }
        true
    }

    /// Keeps an event of a hung process until that wakes. Gives any other event back.
    pub(crate) fn defer_if_hung(&mut self, ev: Ev) -> Option<Ev> {
        let ends = |sid| self.net.sessions.get(sid).map_or([Node::Mon; 2], |s| s.ends.map(|end| end.node));
        let nodes = match &ev {
            Ev::Handshake(sid) => ends(sid),
            Ev::Arrive(sid, dir) => [ends(sid)[1 - dir]; 2],
            Ev::EndOf(sid, end) => [ends(sid)[*end]; 2],
            Ev::OsdTick(osd, _)
            | Ev::OsdIo(osd, ..)
            | Ev::OsdRead(osd, ..)
            | Ev::OsdCompressed(osd, ..)
            | Ev::OsdMonLink(osd, _)
            | Ev::OsdMgrLink(osd, _)
            | Ev::OsdRebound(osd, ..) => [Node::Osd(*osd); 2],
            _ => return Some(ev),
        };

        for node in nodes {
            if let Node::Osd(osd) = node
                && self.osds.get(osd).is_some_and(|node| node.presence == Presence::Hung)
            {
                self.osds[osd].deferred.push(ev);
                return None;
            }
        }
        Some(ev)
    }

    /// A process that wakes finds its sockets and timers ready in any order.
    fn release_deferred(&mut self, osd: usize) {
        for ev in std::mem::take(&mut self.osds[osd].deferred) {
            let wait = self.cruelty.rng.below(5 * MS);
            self.after(wait, ev);
        }
    }

    /// To be called before an OSD's process ends.
    pub(crate) fn note_crash(&mut self, osd: usize) {
        self.remember_copies(osd);
        if self.osds[osd].presence == Presence::Hung {
            self.osds[osd].presence = Presence::Away;
            self.release_deferred(osd);
        }
    }

    pub(super) fn return_some_osd(&mut self) -> bool {
        let Some(osd) = self.draw_returning_osd() else { return false };
        self.end_absence(osd);

        if self.cruelty.rng.chance(500) {
            self.order_for_osd("osd in", osd);
        }
        true
    }

    /// For a while, the disk is too full for backfill, too full for any write, or without its reserve.
    pub(super) fn return_to_full_disk(&mut self) -> bool {
        let Some(osd) = self.cruelty.absent.last().copied() else { return false };
        let free_permille = *self.cruelty.rng.pick(&[80, 30, 0]);

        self.end_absence(osd);
        self.set_free_space(osd, Some(free_permille));
        self.order_for_osd("osd in", osd);

        let time = self.cruelty.rng.range(3 * SEC, 15 * SEC);
        self.wait(time);
        self.set_free_space(osd, None);
        true
    }

    fn set_free_space(&mut self, osd: usize, permille: Option<u64>) {
        if let Some(run) = &mut self.osds[osd].run {
            run.store.free_permille = permille;
        }
    }

    /// A copy learns of writes from the log, and the disks that have them die before it is recovered.
    pub(super) fn lose_last_writes(&mut self) {
        let pg = self.draw_pg();
        let mut members = self.acting_members(self.osdmap(), pg);
        let Some(stale) = members.pop().map(|member| member.osd.0 as usize) else { return };
        if !self.begin_absence(stale, Presence::Away) {
            return;
        }

        self.crash_osd(stale, false);
        if self.clients[0].pool_ops.is_empty() {
            self.snap_next(0);
        }
        self.wait(6 * SEC);

        // An object that a client waits for is recovered in spite of the flag.
        self.work.paused = true;
        self.order(r#"{"prefix":"osd set","key":"norecover"}"#.to_owned());
        self.end_absence(stale);
        self.wait(5 * SEC);

        for member in members.into_iter().skip(self.copies_to_read() - 1) {
            self.disk_dies(member.osd.0 as usize);
        }
        self.unset_flags();
        self.work.paused = false;
    }

    fn draw_returning_osd(&mut self) -> Option<usize> {
        let is_unguarded = |pg: PgId| {
            let current = self.current_copies(pg).map(|current| current.members).unwrap_or_default();
            !current.is_empty() && !current.iter().any(|member| self.runs(member.osd.0 as usize))
        };
        let is_worst_time = self.pgs().into_iter().any(is_unguarded);

        let cruelty = &mut self.cruelty;
        let (longest, others) = cruelty.absent.split_first()?;
        let permille = match (cruelty.has_sleeper, is_worst_time) {
            (true, true) => 800,
            (true, false) => 100,
            (false, _) if others.is_empty() => 1000,
            (false, _) => 400,
        };
        if cruelty.rng.chance(permille) {
            return Some(*longest);
        }
        (!others.is_empty()).then(|| *cruelty.rng.pick(others))
    }

    pub(crate) fn end_absence(&mut self, osd: usize) {
        self.trace.line(self.now, || format!("osd.{osd} returns"));
        self.cruelty.absent.retain(|other| *other != osd);
        self.osds[osd].presence = Presence::Present;
        self.release_deferred(osd);
        self.start_osd(osd);
    }

    pub(super) fn disk_dies(&mut self, osd: usize) -> bool {
        if !self.osds[osd].presence.has_disk() || !self.may_lose(osd) {
            return false;
        }

        self.destroy_disk(osd);
        true
    }

    pub(super) fn destroy_disk(&mut self, osd: usize) {
        self.trace.line(self.now, || format!("the disk of osd.{osd} is gone"));
        let loses_power = self.cruelty.rng.chance(300);
        self.crash_osd(osd, loses_power);
        self.osds[osd].presence = Presence::Dead;
        self.cruelty.absent.retain(|other| *other != osd);
    }

    /// An OSD without a disk: any that has none, or else `candidate` if its disk can die now.
    pub(super) fn dead_osd(&mut self, candidate: usize) -> Option<usize> {
        let dead: Vec<usize> = (0..self.osds.len()).filter(|i| !self.osds[*i].presence.has_disk()).collect();
        if dead.is_empty() {
            return self.disk_dies(candidate).then_some(candidate);
        }
        Some(*self.cruelty.rng.pick(&dead))
    }

    /// True for an OSD whose process can answer.
    pub(super) fn runs(&self, osd: usize) -> bool {
        self.osds[osd].presence == Presence::Present && self.osds[osd].run.is_some()
    }
}
