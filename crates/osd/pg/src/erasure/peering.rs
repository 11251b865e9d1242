//! What peering does otherwise in an erasure coded pool: members have positions, and copies that are ahead of
//! the chosen log take their last changes back.

use crate::api::PgCtx;
use crate::fullness::Fullness;
use crate::info::{PgCounters, PgInfo};
use crate::map::{Member, position};
use crate::merge;
use crate::msg::{LogReply, PgMsg, QueryLog, Rewind};
use crate::pg::{Pg, PgState};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use types::EVersion;

impl Pg {
    /// A copy for each position that has a usable one, and the copies to backfill (`calc_ec_acting`).
    pub(crate) fn choose_shards(&self, auth: &PgInfo, only_members: bool) -> (Vec<Member>, BTreeSet<Member>) {
        let usable = |member: &Member| {
            self.info_of(*member).is_some_and(|i| !i.is_incomplete() && i.last_update >= auth.log_tail)
        };
        let mut strays: Vec<Member> =
            self.primary.peer_info.keys().copied().filter(|_| !only_members).collect();
        strays.sort_by_key(|member| Reverse(self.info_of(*member).map(|info| info.last_update)));
        let exists = |member: &Member| self.info_of(*member).is_some_and(|info| !info.dne());
        let spares = self.acting().chain(strays).filter(exists);

        let mut want: Vec<Member> = self.up().chain(spares).filter(usable).collect();
        want.sort_by_key(|member| position(*member));
        want.dedup_by_key(|member| member.shard);
        // A full OSD cannot get the shards that it lacks, and their clients would wait, also those that
        // delete. Only the first member can lead, so that one stays out until there is space.
        while want.len() > self.min_size() {
            let is_up_set = self.up().eq(want.iter().copied());
            let leads = |member: &Member| !is_up_set || self.placement.up_primary == Some(member.osd);
            let at = want.iter().position(leads).unwrap_or(0);
            if self.map.fullness(want[at].osd) < Fullness::Full || !self.lacks(want[at], auth.last_update) {
                break;
            }
            want.remove(at);
        }
        let backfill = self.up().filter(|member| !want.contains(member)).collect();
        (want, backfill)
    }

    /// True when the log is ahead of ours. The copy is then told to rewind, and sends its log again.
    pub(crate) fn request_rewind(&mut self, ctx: &mut PgCtx<'_>, from: Member, l: &LogReply) -> bool {
        let common = self.backend.striping().and_then(|_| merge::common_with(&self.log, l.since, &l.entries));
        let Some(to) = common.filter(|common| *common < l.info.last_update) else { return false };

        // Should peering begin again meanwhile, it must not count on the entries that go.
        if let Some(info) = self.primary.peer_info.get_mut(&from) {
            (info.last_update, info.last_complete) = (to, EVersion::ZERO);
        }

        let invalid = self.info.counters.invalid || to != self.info.last_update;
        let counters = PgCounters { invalid, ..self.info.counters.clone() };
        self.send(ctx, from, PgMsg::Rewind(Rewind { to, counters }));
        true
    }

    pub(crate) fn on_rewind(&mut self, ctx: &mut PgCtx<'_>, primary: Member, r: Rewind) {
        if self.state != PgState::Stray {
            return;
        }

        if r.to < self.log.head() && self.log.knows(r.to) {
            self.info.counters = r.counters;
            self.rewind(ctx, r.to);
        }

        self.on_query_log(
            ctx,
            primary,
            QueryLog { since: EVersion::ZERO, history: self.info.history.clone() },
        );
    }
}
