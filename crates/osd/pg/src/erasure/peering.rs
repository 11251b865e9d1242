//! What peering does otherwise in an erasure coded pool: members have positions, and copies that are ahead of
//! the chosen log take their last changes back.

use crate::api::{PgCtx, PgEffect};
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
    /// The head of the authoritative log, among the copies that were in the last activation.
    ///
    /// The shortest log has every acknowledged write, and every shard has all of it. But a disk with a faulty
    /// cache forgets writes that it has reported, and to undo those would lose them. So a longer log counts
    /// if the others cannot go back any more, or if only one copy lacks it and a shard is left to spare.
    pub(crate) fn common_shard_head(&self, k: usize, copies: &[(Member, &PgInfo)]) -> Option<EVersion> {
        let heads: BTreeSet<EVersion> = copies.iter().map(|(_, info)| info.last_update).collect();
        let stable = copies.iter().map(|(copy, _)| self.undo_limit_of(*copy)).max()?;

        let mut chosen = *heads.first()?;
        for longer in heads.into_iter().skip(1) {
            let complete = copies.iter().filter(|(_, info)| info.last_complete >= longer);
            let shards = complete.map(|(copy, _)| copy.shard).collect::<BTreeSet<_>>().len();
            let lagging = copies.iter().filter(|(_, info)| info.last_update < longer).count();

            let is_needed = chosen < stable && shards >= k;
            let is_affordable = lagging == 1 && shards > k;
            if !(is_needed || is_affordable) || planted!(self.cfg, ShortestShardLogWins) {
                break;
            }
            chosen = longer;
        }

        Some(chosen)
    }

    /// The absent shards to wait for, if a heard one would have to give up a stable change to go back to
    /// `head`. They may have that change, which the shard at `head` has forgotten.
    pub(crate) fn shards_to_await(&self, head: EVersion) -> BTreeSet<Member> {
        if self.shard_stable_beyond(head).is_none() || planted!(self.cfg, ShortestShardLogWins) {
            return BTreeSet::new();
        }
        self.primary.prior.down.iter().copied().filter(|peer| !self.is_lost(peer.osd)).collect()
    }

    /// Tells the cluster log if the PG goes back to `head` behind a change that all shards had reported
    /// durable. More disks have then forgotten it than the code can bear.
    pub(crate) fn report_forgotten_writes(&self, ctx: &mut PgCtx<'_>, head: EVersion) {
        let Some(witness) = self.shard_stable_beyond(head) else { return };

        let text = format!(
            "pg {} goes back to {head}, and loses the acknowledged writes up to {}: osd.{witness} has them, \
             but too many other disks have forgotten them",
            self.pgid.pg,
            self.undo_limit_of(witness)
        );
        ctx.out.push(PgEffect::ClusterLog { error: true, text });
    }

    /// A heard shard of the last activation that knows a change above `head` to be stable.
    fn shard_stable_beyond(&self, head: EVersion) -> Option<Member> {
        let last_started = self.info.history.last_epoch_started;
        let is_current = |copy: &Member| {
            let info = self.info_of(*copy);
            info.is_some_and(|info| info.last_epoch_started >= last_started && !info.is_incomplete())
        };

        let heard = self.primary.peer_info.keys().copied().chain([self.whoami]);
        heard.filter(is_current).find(|copy| self.undo_limit_of(*copy) > head)
    }

    fn undo_limit_of(&self, copy: Member) -> EVersion {
        if copy == self.whoami {
            return self.undo_limit();
        }
        self.primary.peer_undo_limit.get(&copy).copied().unwrap_or_default()
    }

    /// A copy for each position that has a usable one, and the copies to backfill (`calc_ec_acting`).
    pub(crate) fn choose_shards(&self, auth: &PgInfo, only_members: bool) -> (Vec<Member>, BTreeSet<Member>) {
        let usable = |member: &Member| {
            self.info_of(*member).is_some_and(|i| !i.is_incomplete() && i.last_update >= auth.log_tail)
        };
        let mut strays: Vec<Member> =
            self.primary.peer_info.keys().copied().filter(|_| !only_members).collect();
        strays.sort_by_key(|member| Reverse(self.info_of(*member).map(|info| info.last_update)));
        let exists = |member: &Member| self.info_of(*member).is_some_and(|info| !info.dne());
        let mut spares: Vec<Member> = self.acting().chain(strays).filter(exists).collect();
        // An OSD with two shards would take both with it, so it stands in only where nobody else can.
        spares.sort_by_key(|spare| self.up().any(|member| member.osd == spare.osd));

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

    /// True if a stand-in is on the OSD of another acting shard. The PG then bears one failure less.
    pub(crate) fn has_doubled_shard(&self) -> bool {
        let mut stand_ins = self.acting().filter(|member| !self.up().any(|up| up == *member));
        stand_ins.any(|stand_in| self.acting().filter(|member| member.osd == stand_in.osd).count() > 1)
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
