//! The primary's part of a scrub: it reserves the members, and walks the PG in chunks of whole families (a
//! head with its clones).
//!
//! In each round all members scan the chunk, and writes go on. Families that changed meanwhile get another
//! round. After `osd_scrub_max_preemptions` rounds they are scanned one by one, while their writes wait.
//! A repaired family gets another round too, which proves the repair.

use super::compare;
use super::findings::{Repair, ScrubFindings};
use super::messages::{ScrubGrant, ScrubMap, ScrubObject, ScrubRelease, ScrubReserve, ScrubScan};
use super::scan::Scanner;
use super::schedule::{DueScrub, ScrubKind};
use super::state::{Chunk, Phase, Round, Run};
use crate::api::{PgCtx, PgEffect};
use crate::info::PgCounters;
use crate::map::Member;
use crate::msg::PgMsg;
use crate::pg::Pg;
use objstore::{Fetch, attempt};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{HObject, SpgId};

/// A scrub that could not go on is tried again after this.
const RETRY: Duration = Duration::from_secs(30);
/// A scrub keeps its slots for so long while it waits for recovery.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(300);
/// Phases in one event, so that clients get their turn in a PG that has no member to wait for.
const PHASES_MAX: usize = 16;
const CHUNK_MAX: u64 = 1024;
const SLEEP_MAX_SECS: f64 = 3600.0;

enum Progress {
    Waits,
    Continues,
    RoundEnded { scan: Box<ScrubScan>, repairs: Vec<Repair> },
    Finished,
    Stopped(String),
}

/// Takes the slot that a scrub needs at this OSD; false while it waits in line.
pub(super) fn acquire_slot(ctx: &mut PgCtx<'_>, pgid: SpgId, reserve: &ScrubReserve) -> bool {
    let granted = ctx.scrubs.acquire(pgid, reserve.requested);
    if granted && reserve.deep && ctx.scrubs.index_is_due(reserve.requested, ctx.mono) {
        ctx.store.scrub_index();
    }
    granted
}

impl Pg {
    /// True while writes to this object wait for a scrub.
    pub(crate) fn scrub_holds(&self, head: &HObject) -> bool {
        let phase = self.scrub.run.as_ref().map(|run| &run.phase);
        matches!(phase, Some(Phase::Scanning(round)) if round.scan.holds_writes && round.scan.covers(head))
    }

    /// The object's family changes at all members, and the PG's counters by `delta`.
    pub(crate) fn scrub_note_change(&mut self, oid: &HObject, delta: &PgCounters) {
        if !self.scrub.gaps.is_empty() {
            self.scrub.gaps.remove(&oid.head());
        }

        let Some(run) = &mut self.scrub.run else { return };
        let head = oid.head();
        if run.is_judged(&head) {
            run.findings.counters.add(delta);
        } else if let Phase::Scanning(round) = &mut run.phase
            && round.scan.covers(&head)
            && !planted!(self.cfg, ScrubIgnoresWrites)
        {
            round.changed.insert(head.owned());
        }
    }

    pub(super) fn start_scrub(&mut self, ctx: &mut PgCtx<'_>, due: DueScrub) {
        let kind = due.kind;
        let requested = !due.scheduled;
        self.scrub.request = None;
        ctx.scrubs.lead(self.pgid);
        self.scrub.run = Some(Box::new(Run {
            kind,
            reserve: ScrubReserve { id: self.scrub.next_id(), deep: kind.is_deep(), requested },
            phase: Phase::Reserving { lacking: self.acting().collect(), requested: false },
            after: HObject { pool: self.pgid.pg.pool, ..HObject::MIN },
            chunk: None,
            contended: false,
            findings: ScrubFindings::new(self.pgid, kind, requested, &ctx.scrubs.config),
        }));
    }

    pub(super) fn on_scrub_grant(&mut self, ctx: &mut PgCtx<'_>, from: Member, grant: &ScrubGrant) {
        let Some(run) = self.scrub.run.as_mut().filter(|run| run.reserve.id == grant.id) else { return };
        let Phase::Reserving { lacking, requested } = &mut run.phase else { return };
        if !grant.granted {
            self.stop_scrub(ctx, &format!("osd.{from} takes no scrub now"));
        } else if lacking.remove(&from) {
            *requested = false;
        }
    }

    pub(super) fn on_scrub_map(&mut self, from: Member, map: ScrubMap) {
        if self.acts(from)
            && let Some(run) = &mut self.scrub.run
            && let Phase::Scanning(round) = &mut run.phase
            && round.scan.id == map.id
        {
            round.maps.insert(from, map);
        }
    }

    pub(super) fn lead_scrub(&mut self, ctx: &mut PgCtx<'_>) {
        for _ in 0..PHASES_MAX {
            // What may change objects happens below, when the run is back in its place and hears of it.
            let Some(mut run) = self.scrub.run.take() else { return };
            let progress = self.advance_scrub(ctx, &mut run);
            self.scrub.run = Some(run);

            match progress {
                Progress::Waits => return,
                Progress::Continues => {}
                Progress::RoundEnded { scan, repairs } => {
                    self.start_repairs(ctx, repairs);
                    self.release_writes(ctx, &scan);
                }
                Progress::Finished => {
                    let Some(run) = self.end_run(ctx) else { return };
                    let kind = run.kind;
                    self.record_scrub(ctx, run.findings);
                    if kind == ScrubKind::Repair {
                        self.mark_all_gaps_missing(ctx);
                    }
                    return;
                }
                Progress::Stopped(why) => return self.stop_scrub(ctx, &why),
            }
        }

        ctx.scrubs.wake_at(self.pgid, ctx.mono);
    }

    fn advance_scrub(&mut self, ctx: &mut PgCtx<'_>, run: &mut Run) -> Progress {
        run.phase = match &mut run.phase {
            Phase::Sleeping { .. } if run.after.max => return Progress::Finished,
            Phase::Reserving { lacking, requested } => match lacking.first().copied() {
                Some(peer) if peer == self.whoami => {
                    if !acquire_slot(ctx, self.pgid, &run.reserve) {
                        return Progress::Waits;
                    }
                    lacking.remove(&peer);
                    return Progress::Continues;
                }
                Some(peer) => {
                    if !std::mem::replace(requested, true) {
                        self.send(ctx, peer, PgMsg::ScrubReserve(run.reserve.clone()));
                    }
                    return Progress::Waits;
                }
                None => {
                    ctx.out.push(PgEffect::ClusterDebug(format!("{} {} starts", self.pgid, run.kind.name())));
                    Phase::Sleeping { until: ctx.mono }
                }
            },
            Phase::Sleeping { until } => {
                let policy = self.map.scrub_policy(self.pgid.pg.pool);
                let forbidden = if run.kind.is_deep() { policy.no_deep_scrub } else { policy.no_scrub };
                if forbidden && !run.reserve.requested {
                    return Progress::Stopped("a flag forbids it".to_owned());
                }
                if ctx.mono < *until {
                    ctx.scrubs.wake_at(self.pgid, *until);
                    return Progress::Waits;
                }

                Phase::Listing(Fetch::new(self.coll))
            }
            Phase::Listing(fetch) if fetch.is_pending() => return Progress::Waits,
            Phase::Listing(fetch) => {
                let store = &*ctx.store;
                let config = &ctx.scrubs.config;
                let size =
                    if run.contended { config.chunk_min.min(config.chunk_max) } else { config.chunk_max };
                let size = size.clamp(1, CHUNK_MAX) as usize;

                // The listing may begin with the last chunk's end.
                let end = match attempt(store, fetch, || store.list(self.coll, &run.after, size + 1)) {
                    None => return Progress::Waits,
                    Some(Err(e)) => return Progress::Stopped(e.to_string()),
                    Some(Ok(page)) => {
                        page.iter().filter(|oid| **oid != run.after).nth(size - 1).map(HObject::head)
                    }
                };
                run.chunk = Some(Chunk { end: end.unwrap_or(HObject::MAX), pending: None, rounds: 0 });
                Phase::Settling { since: ctx.mono }
            }
            Phase::Settling { since } if self.any_missing() => {
                let in_vain = !self.primary.unfound.is_empty() || ctx.mono > *since + RECOVERY_TIMEOUT;
                return if in_vain {
                    Progress::Stopped("objects are missing".to_owned())
                } else {
                    Progress::Waits
                };
            }
            Phase::Settling { .. } => Phase::Scanning(self.begin_round(ctx, run)),
            Phase::Scanning(round) => {
                if !round.maps.contains_key(&self.whoami) {
                    let Some(map) = round.local.step(ctx) else { return Progress::Waits };
                    round.maps.insert(self.whoami, map);
                }

                if let Some((peer, _)) = round.maps.iter().find(|(_, map)| map.failed) {
                    let text =
                        format!("{} {}: osd.{peer} cannot list its objects", self.pgid, run.kind.name());
                    ctx.out.push(PgEffect::ClusterLog { error: true, text });
                    return Progress::Stopped("a listing failed".to_owned());
                }
                if round.maps.len() < self.acting().count() {
                    return Progress::Waits;
                }

                return self.end_round(ctx, run);
            }
        };
        Progress::Continues
    }

    fn begin_round(&mut self, ctx: &mut PgCtx<'_>, run: &Run) -> Box<Round> {
        let chunk = run.chunk.as_ref().expect("a round has a chunk");
        let holds_writes = chunk.rounds >= ctx.scrubs.config.max_preemptions;
        let heads = chunk.pending.iter().flatten().take(if holds_writes { 1 } else { usize::MAX });
        let scan = ScrubScan {
            id: self.scrub.next_id(),
            after: run.after.clone(),
            end: chunk.end.clone(),
            heads: heads.cloned().collect(),
            deep: run.kind.is_deep(),
            holds_writes,
            parity_seed: self
                .backend
                .striping()
                .filter(|_| run.kind.is_deep())
                .map(|_| (ctx.random)() as u32),
        };

        // It reaches each member behind all changes that were made so far.
        for peer in self.other_acting() {
            self.send(ctx, peer, PgMsg::ScrubScan(scan.clone()));
        }

        let local = Scanner::new(self.pgid, scan.clone());
        Box::new(Round { scan, local, maps: BTreeMap::new(), changed: BTreeSet::new() })
    }

    /// Judges the families that stood still, and chooses what follows.
    fn end_round(&mut self, ctx: &mut PgCtx<'_>, run: &mut Run) -> Progress {
        let settling = Phase::Settling { since: ctx.mono };
        let (Phase::Scanning(round), Some(chunk)) =
            (std::mem::replace(&mut run.phase, settling), &mut run.chunk)
        else {
            unreachable!("only a round ends");
        };
        let Round { scan, maps, changed, .. } = *round;
        let mut objects: BTreeMap<&HObject, Vec<(Member, Option<&ScrubObject>)>> = BTreeMap::new();
        for (position, map) in maps.values().enumerate() {
            for copy in map.objects.iter().filter(|copy| !changed.contains(&copy.oid.head())) {
                let absent = || maps.keys().map(|peer| (*peer, None)).collect();
                objects.entry(&copy.oid).or_insert_with(absent)[position].1 = Some(copy);
            }
        }
        let verdicts: Vec<_> =
            objects.iter().map(|(oid, all)| compare::judge(oid, all, self.whoami, &self.backend)).collect();
        let mut repairs = Vec::new();
        for family in verdicts.chunk_by(|a, b| a.oid.head() == b.oid.head()) {
            self.note_gaps(ctx, family);
            repairs.extend(run.findings.add_family(ctx, family));
        }

        let pending = chunk.pending.get_or_insert_default();
        pending.retain(|head| !scan.covers(head));
        pending.extend(changed);
        pending.extend(repairs.iter().map(|repair| repair.oid.head()));
        chunk.rounds += 1;
        if pending.is_empty() {
            (run.after, run.contended) = (chunk.end.clone(), chunk.rounds > 1);
            run.chunk = None;
            let config = &ctx.scrubs.config;
            let is_late = !run.reserve.requested && !ctx.scrubs.is_allowed_time(ctx.now);
            let secs = if is_late { config.sleep.max(config.extended_sleep) } else { config.sleep };
            run.phase =
                Phase::Sleeping { until: ctx.mono + Duration::from_secs_f64(secs.min(SLEEP_MAX_SECS)) };
        }
        Progress::RoundEnded { scan: Box::new(scan), repairs }
    }

    fn other_acting(&self) -> Vec<Member> {
        self.acting().filter(|peer| *peer != self.whoami).collect()
    }

    fn release_writes(&mut self, ctx: &mut PgCtx<'_>, scan: &ScrubScan) {
        if scan.holds_writes {
            let held: Vec<HObject> = self.primary.urgent.iter().filter(|h| scan.covers(h)).cloned().collect();
            held.iter().for_each(|head| self.object_ready(ctx, head));
        }
    }

    /// Gives up all slots.
    fn end_run(&mut self, ctx: &mut PgCtx<'_>) -> Option<Box<Run>> {
        let run = self.scrub.run.take()?;
        ctx.scrubs.release(self.pgid);
        for peer in self.other_acting() {
            self.send(ctx, peer, PgMsg::ScrubRelease(ScrubRelease { id: run.reserve.id }));
        }

        if let Phase::Scanning(round) = &run.phase {
            self.release_writes(ctx, &round.scan);
        }

        Some(run)
    }

    fn stop_scrub(&mut self, ctx: &mut PgCtx<'_>, why: &str) {
        let Some(run) = self.end_run(ctx) else { return };
        if run.has_begun() {
            ctx.out.push(PgEffect::ClusterDebug(format!("{} {} aborted: {why}", self.pgid, run.kind.name())));
        }
        self.scrub.request = self.scrub.request.max(run.request());
        self.scrub.not_before = ctx.mono + RETRY;
    }
}
