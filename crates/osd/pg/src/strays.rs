//! Strays, as the primary sees them: the copies that neither act nor are backfilled. A stray may stand in for
//! an absent member, or have an object that all members lack. It is removed when the PG is clean.
//!
//! Invariant: no stray is removed while any member is known to lack an object, or to have a damaged one.

use crate::api::PgCtx;
use crate::info::PgInfo;
use crate::map::{ClusterMap, Member};
use crate::msg::{PgMsg, Remove};
use crate::pg::{Pg, PgState};
use crate::status::state;
use std::collections::BTreeSet;

impl Pg {
    /// An info that arrives after peering.
    pub(crate) fn on_late_notify(&mut self, ctx: &mut PgCtx<'_>, from: Member, info: PgInfo) {
        // What we have tracked of a member since peering is newer than this.
        if self.primary.members.contains(&from) || info.dne() {
            return;
        }

        self.primary.strays.insert(from);
        self.primary.peer_info.insert(from, info);
        self.primary.searched.remove(&from);
        self.search_for_unfound(ctx);
        self.request_stand_ins(ctx);
        self.purge_strays(ctx);
    }

    /// Asks for a larger acting set, if strays that peering did not hear can fill it. Otherwise a PG below
    /// `min_size` would serve nobody until its backfill ends.
    pub(crate) fn request_stand_ins(&mut self, ctx: &mut PgCtx<'_>) {
        let acting_count = self.acting().count();
        let is_short = self.state == PgState::Active && acting_count < self.size();
        if !is_short || self.primary.strays.is_empty() || self.primary.wanted_acting.is_some() {
            return;
        }

        self.disown_old_copies(ctx);
        self.disown_divergent_tails(self.info.last_update);

        let (wanted, _) = self.choose_acting(self.whoami, false);
        if wanted.len() > acting_count {
            self.primary.wanted_acting = Some(wanted);
            self.request_pg_temp(ctx);
        }
    }

    /// Tells the strays to delete themselves. The PG must be clean now, and not only have been so in this
    /// interval: if all members' copies of an object have rotted since, a stray has the last one.
    pub(crate) fn purge_strays(&mut self, ctx: &mut PgCtx<'_>) {
        if self.primary.strays.is_empty() {
            return;
        }

        let is_sound = self.is_clean() && self.scrub.state_bits() & state::INCONSISTENT == 0;
        let was_clean = self.primary.clean_recorded && planted!(self.cfg, PurgesWhileUnfound);
        if !is_sound && !was_clean {
            return;
        }

        for stray in std::mem::take(&mut self.primary.strays) {
            self.primary.peer_info.remove(&stray);
            self.primary.peer_missing.remove(&stray);
            self.send(ctx, stray, PgMsg::Remove(Remove { history: self.info.history.clone() }));
        }
    }

    /// Notes the copies whose process ends with `next`, the map after ours. Each map is looked at: those of
    /// an OSD's end and of its start may come together, and it would then seem to have been up all along.
    pub(crate) fn note_departures(&mut self, next: &dyn ClusterMap) {
        if planted!(self.cfg, WaitsForDeadStandIn) && self.state == PgState::WaitActingChange {
            return;
        }

        let known = self.primary.peer_info.keys().chain(&self.primary.prior.probe);
        for peer in known {
            let has_restarted = next.up_from(peer.osd) != self.map.up_from(peer.osd);
            if self.map.is_up(peer.osd) && (has_restarted || !next.is_up(peer.osd)) {
                self.primary.departed.insert(*peer);
            }
        }
    }

    /// Forgets all that the departed copies have said and were asked, and returns them. A member's departure
    /// ends the interval, so these are strays, or have no copy.
    pub(crate) fn forget_departed(&mut self) -> BTreeSet<Member> {
        let primary = &mut self.primary;
        let departed = std::mem::take(&mut primary.departed);
        for peer in &departed {
            primary.strays.remove(peer);
            primary.notified.remove(peer);
            primary.queried.remove(peer);
            primary.searched.remove(peer);
            primary.peer_info.remove(peer);
            primary.peer_missing.remove(peer);
        }

        // The monitors grant no acting set with an OSD that is down.
        primary.wanted_acting.take_if(|wanted| wanted.iter().any(|peer| departed.contains(peer)));
        departed
    }
}
