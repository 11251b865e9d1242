//! The copies that [peering](crate::peering) must hear (`PastIntervals::PriorSet`).
//!
//! A write was acknowledged only when all members of its interval had it. So one replica, or k shards, of
//! each interval that may have taken writes are enough, if they still have the disks of that time.

use crate::info::PastInterval;
use crate::map::{Member, members};
use crate::pg::Pg;
use crate::primary_state::PriorSet;
use std::collections::BTreeSet;
use types::OsdId;

impl Pg {
    pub(crate) fn build_prior(&self) -> PriorSet {
        let last_started = self.info.history.last_epoch_started;

        let mut prior = PriorSet::default();
        prior.probe.extend(self.acting().chain(self.up()));

        // The activation at `last_started` took over all that was acknowledged before it.
        let open = self.past.iter().filter(|interval| interval.last >= last_started);
        for interval in open {
            if planted!(self.cfg, ForgetPastIntervals) {
                continue;
            }

            // An interval without writes has recovered objects. Its member may have the last current copy.
            prior.probe.extend(members(self.pgid, &interval.acting));
            if !interval.maybe_went_rw {
                continue;
            }

            let mut accounted_for = 0;
            let mut lost = 0;
            let mut may_return = BTreeSet::new();
            for peer in members(self.pgid, &interval.acting) {
                if self.map.is_up(peer.osd) {
                    if self.vouches_for(peer, interval) {
                        accounted_for += 1;
                    }
                    continue;
                }

                // A lost OSD is not waited for, but it says nothing of the interval either. Otherwise a stale
                // copy would serve while the only current one reboots.
                prior.down.insert(peer);
                if !self.is_lost(peer.osd) {
                    may_return.insert(peer);
                } else if planted!(self.cfg, LostOsdVouches) {
                    accounted_for += 1;
                } else {
                    lost += 1;
                }
            }

            // An imported copy takes the place of a member that is declared lost.
            let with_imports = self.copies_activated_since(interval).min(accounted_for + lost);
            let heard = accounted_for.max(with_imports);
            if heard < self.backend.copies_to_read() {
                prior.blocked_by.extend(may_return);
            }
        }

        prior.probe.remove(&self.whoami);
        prior.probe.retain(|peer| self.map.is_up(peer.osd));
        prior
    }

    /// The positions that have a complete copy which was activated in `interval` or later, on whatever OSD.
    /// An import brings such a copy to an OSD that was never a member.
    fn copies_activated_since(&self, interval: &PastInterval) -> usize {
        let own = (&self.whoami, &self.info);
        let copies = self.primary.peer_info.iter().chain([own]);
        let positions: BTreeSet<_> = copies
            .filter(|(copy, _)| self.map.is_up(copy.osd))
            .filter(|(_, info)| info.last_epoch_started >= interval.first && !info.is_incomplete())
            .map(|(copy, _)| copy.shard)
            .collect();

        positions.len()
    }

    /// True if an operator has given up the OSD's data, and the OSD has not been up since.
    pub(crate) fn is_lost(&self, osd: OsdId) -> bool {
        !self.map.exists(osd) || self.map.lost_at(osd) > self.map.up_from(osd)
    }

    /// True if the info of a member of `interval` shows whether that interval took writes. A new, empty disk
    /// under the member's number would deny them, and a stale copy would win.
    fn vouches_for(&self, peer: Member, interval: &PastInterval) -> bool {
        let Some(info) = self.info_of(peer) else { return true };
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
        !is_blank || self.map.up_from(peer.osd) <= interval.last
    }
}
