//! The copies that [peering](crate::peering) must hear (`PastIntervals::PriorSet`).
//!
//! A write was acknowledged only when all members of its interval had it. So one replica, or k shards, of
//! each interval that may have taken writes are enough, if they still have the disks of that time.

use crate::api::{PgCtx, PgEffect};
use crate::info::PastInterval;
use crate::map::{Member, members};
use crate::pg::Pg;
use crate::primary_state::PriorSet;
use std::collections::BTreeSet;
use types::{Epoch, OsdId};

/// What is known of the members of one past interval.
#[derive(Default)]
struct Witnesses {
    /// The copies that can tell whether the interval took writes.
    heard: usize,
    /// The members that are down or run on an old copy of their disk, and are not declared lost.
    may_return: BTreeSet<Member>,
}

impl Pg {
    pub(crate) fn build_prior(&self) -> PriorSet {
        let mut prior = PriorSet::default();
        prior.probe.extend(self.acting().chain(self.up()));

        for interval in self.open_intervals() {
            // An interval without writes has recovered objects. Its member may have the last current copy.
            prior.probe.extend(members(self.pgid, &interval.acting));
            if !interval.maybe_went_rw {
                continue;
            }

            let down = members(self.pgid, &interval.acting).filter(|peer| !self.map.is_up(peer.osd));
            prior.down.extend(down);

            let witnesses = self.witnesses_of(interval);
            if witnesses.heard < self.backend.copies_to_read() {
                prior.blocked_by.extend(witnesses.may_return);
            }
        }

        prior.probe.remove(&self.whoami);
        prior.probe.retain(|peer| self.map.is_up(peer.osd));
        prior
    }

    /// Tells the cluster log if the PG begins to serve without the copies of an interval that may have taken
    /// writes. Nothing else shows that loss, since all copies agree afterwards.
    pub(crate) fn report_unheard_writes(&self, ctx: &mut PgCtx<'_>) {
        let is_unheard = |interval: &&PastInterval| {
            interval.maybe_went_rw && self.witnesses_of(interval).heard < self.backend.copies_to_read()
        };
        let unheard: Vec<&PastInterval> = self.open_intervals().filter(is_unheard).collect();
        let Some((oldest, newest)) = unheard.first().zip(unheard.last()) else { return };

        let text = format!(
            "pg {} goes on without the lost copies of epochs {} to {}: the writes of that time may be gone",
            self.pgid.pg, oldest.first, newest.last
        );
        ctx.out.push(PgEffect::ClusterLog { error: false, text });
    }

    /// The intervals since the last activation, which took over all that was acknowledged before it.
    fn open_intervals(&self) -> impl Iterator<Item = &PastInterval> {
        let last_started = self.info.history.last_epoch_started;
        let is_forgetful = planted!(self.cfg, ForgetPastIntervals);
        self.past.iter().filter(move |interval| interval.last >= last_started && !is_forgetful)
    }

    fn witnesses_of(&self, interval: &PastInterval) -> Witnesses {
        let mut witnesses = Witnesses::default();
        let mut lost = 0;
        for peer in members(self.pgid, &interval.acting) {
            if self.map.is_up(peer.osd) {
                if self.vouches_for(peer, interval) {
                    witnesses.heard += 1;
                } else if self.may_have_newer_disk(peer, interval) {
                    witnesses.may_return.insert(peer);
                }
                continue;
            }

            // A lost OSD is not waited for, but it says nothing of the interval either. Otherwise a stale
            // copy would serve while the only current one reboots.
            if !self.is_lost(peer.osd) {
                witnesses.may_return.insert(peer);
            } else if planted!(self.cfg, LostOsdVouches) {
                witnesses.heard += 1;
            } else {
                lost += 1;
            }
        }

        // An imported copy takes the place of a member that is declared lost.
        let with_imports = self.copies_activated_since(interval.first).min(witnesses.heard + lost);

        // A later activation has taken the writes over, even if another member died before it ended.
        let successors = self.copies_activated_since(interval.last.next());
        witnesses.heard = witnesses.heard.max(with_imports).max(successors);
        witnesses
    }

    /// The positions that have a complete copy which was activated in `epoch` or later, on whatever OSD.
    /// An import brings such a copy to an OSD that was never a member.
    fn copies_activated_since(&self, epoch: Epoch) -> usize {
        let own = (&self.whoami, &self.info);
        let copies = self.primary.peer_info.iter().chain([own]);
        let positions: BTreeSet<_> = copies
            .filter(|(copy, info)| self.map.is_up(copy.osd) && !info.is_outdated)
            .filter(|(_, info)| info.last_epoch_started >= epoch && !info.is_incomplete())
            .map(|(copy, _)| copy.shard)
            .collect();

        positions.len()
    }

    /// True if an operator has given up the OSD's data, and the OSD has not been up since.
    pub(crate) fn is_lost(&self, osd: OsdId) -> bool {
        !self.map.exists(osd) || self.map.lost_at(osd) > self.map.up_from(osd)
    }

    /// True if a member runs on an old copy of its disk, and no operator has given up the disk of `interval`.
    fn may_have_newer_disk(&self, peer: Member, interval: &PastInterval) -> bool {
        let is_outdated = self.info_of(peer).is_some_and(|info| info.is_outdated);
        is_outdated && self.map.lost_at(peer.osd) <= interval.last
    }

    /// True if the info of a member of `interval` shows whether that interval took writes. A new, empty disk
    /// under the member's number would deny them, and so would an old copy of its disk. A stale copy would
    /// then win.
    fn vouches_for(&self, peer: Member, interval: &PastInterval) -> bool {
        let Some(info) = self.info_of(peer) else { return true };
        let is_same_process = self.map.up_from(peer.osd) <= interval.last;
        if info.is_outdated && !is_same_process && !planted!(self.cfg, OldDiskVouches) {
            return false;
        }
        if info.last_epoch_started >= interval.first || planted!(self.cfg, NewDiskVouches) {
            return true;
        }

        // Every member has activated in an interval that is known to have started. This one has lost that.
        if (interval.first..=interval.last).contains(&self.info.history.last_epoch_started) {
            return false;
        }

        // Of any other interval, a blank copy may only have missed the activation. That is certain while the
        // same process runs.
        let is_blank = info.last_epoch_started.0 == 0 || info.is_incomplete();
        !is_blank || is_same_process
    }
}
