//! Scrub, deep scrub and repair: the primary compares all copies of a clean PG, chunk by chunk.
//!
//! This file has the job's state, its events, and a member's part. [`run`] is the primary's part.
//!
//! Invariants:
//! - An object is judged only by a round during which it neither changed nor was recovered.
//! - A copy is replaced only by recovery, and only when a good one is known. Nothing is ever removed.
//! - A scrub ends with its interval, and has changed no stamp then.

mod compare;
mod config;
pub mod messages;
mod repair;
mod run;
mod scan;
mod schedule;
mod shared;
mod tally;

pub use config::{ScrubConfig, ScrubPolicy};
pub use schedule::{DueScrub, ScrubKind};
pub use shared::{HostSample, Scrubs};

use self::messages::{ScrubGrant, ScrubRecord, ScrubReserve, ScrubShare};
use crate::api::PgCtx;
use crate::msg::PgMsg;
use crate::persist::{MetaDelta, PgError, meta_object};
use crate::pg::{Pg, PgState};
use crate::status::state;
use bytes::Bytes;
use levels::StorageLevel;
use objstore::{CollId, ObjectStore, TxnOp};
use osd_ops::inconsistent::Findings;
use run::Run;
use scan::Scanner;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use types::{EVersion, Epoch, HObject, OsdId, SpgId, Utime};

/// The xattr of the meta object that holds the [`ScrubRecord`]. The info is written far more often.
const RECORD_ATTR: &[u8] = b"scrub";

/// What an OSD tells the scrub of a PG.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScrubEvent {
    /// An operator asks for a scrub. It is due once the PG is clean.
    Request(ScrubKind),
    /// The scrub of [`Pg::scrub_due`] may start.
    Start,
    /// The time has come that the PG left in [`Scrubs`].
    Wake,
}

/// A PG's state of scrubs and repairs.
#[derive(Default)]
pub(crate) struct Scrub {
    pub record: ScrubRecord,
    /// What the last scrub of this interval found.
    pub findings: Option<Findings>,
    interval: Epoch,
    /// The members have been sent the record in this interval.
    shared: bool,
    request: Option<ScrubKind>,
    /// No scrub starts before then, after one that could not go on.
    not_before: Duration,
    last_id: u64,
    run: Option<Box<Run>>,
    member: Option<Box<Member>>,
    /// Damaged copies that recovery is to replace.
    damaged: BTreeSet<(HObject, OsdId)>,
}

/// A member's part in a scrub.
struct Member {
    primary: OsdId,
    reserve: ScrubReserve,
    granted: bool,
    scanner: Option<Scanner>,
}

impl Scrub {
    pub fn load(store: &dyn ObjectStore, pgid: SpgId) -> Result<Scrub, PgError> {
        let stored = store.getattr(CollId::Pg(pgid), &meta_object(pgid), RECORD_ATTR)?;
        let record = stored.map(|bytes| denc::from_bytes_exact(&bytes)).transpose()?;
        Ok(Scrub { record: record.unwrap_or_default(), ..Scrub::default() })
    }
    /// For a part of a split PG. Any part may hold the bad objects, so each is inconsistent until its next scrub.
    pub fn split(&self, is_parent: bool) -> Scrub {
        let mut record = self.record.clone();
        if !is_parent {
            (record.objects_repaired, record.large_omap_objects) = (0, 0);
        }
        Scrub { record, request: self.request, ..Scrub::default() }
    }
    /// For a merged PG: the oldest stamps, and all errors.
    pub fn merge<'a>(parts: impl Iterator<Item = &'a Scrub> + Clone) -> Scrub {
        let request = parts.clone().filter_map(|part| part.request).max();
        let records = parts.map(|part| part.record.clone()).filter(|record| record.serial != EVersion::ZERO);
        Scrub { record: records.reduce(ScrubRecord::merge).unwrap_or_default(), request, ..Scrub::default() }
    }
    /// The change that stores the record, if there is one.
    pub fn save(&self, coll: CollId, pgid: SpgId) -> Option<TxnOp> {
        let (name, value) =
            (Bytes::from_static(RECORD_ATTR), denc::to_bytes(&self.record, denc::Features::ALL));
        (self.record.serial != EVersion::ZERO).then(|| TxnOp::SetAttr {
            coll,
            oid: meta_object(pgid),
            name,
            value,
        })
    }
    /// Its part of the PG's state.
    pub fn state_bits(&self) -> u64 {
        let kind = self.run.as_ref().filter(|run| run.has_begun()).map(|run| run.kind);
        let bits = [
            (kind.is_some(), state::SCRUBBING),
            (kind.is_some_and(ScrubKind::is_deep), state::DEEP_SCRUB),
            (kind == Some(ScrubKind::Repair) || !self.damaged.is_empty(), state::REPAIR),
            (self.record.errors() > 0, state::INCONSISTENT),
            (self.record.failed_repair, state::FAILED_REPAIR),
        ];
        bits.into_iter().filter(|(is_set, _)| *is_set).fold(0, |all, (_, bit)| all | bit)
    }
    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

/// Takes the slot that a scrub needs at this OSD; false while it waits in line.
fn acquire_slot(ctx: &mut PgCtx<'_>, pgid: SpgId, reserve: &ScrubReserve) -> bool {
    let granted = ctx.scrubs.acquire(pgid, reserve.requested);
    if granted && reserve.deep && ctx.scrubs.index_is_due(reserve.requested, ctx.mono) {
        ctx.store.scrub_index();
    }
    granted
}

impl Pg {
    /// The scrub that this PG would start now.
    pub fn scrub_due(&self, scrubs: &Scrubs, now: Utime, mono: Duration) -> Option<DueScrub> {
        let Scrub { record, shared, request, not_before, run, .. } = &self.scrub;
        if !shared || run.is_some() || mono < *not_before || !self.serves() || !self.primary.clean {
            return None;
        }
        if let Some(kind) = request {
            return Some(DueScrub::requested(*kind, record));
        }
        let policy = self.map.scrub_policy(self.pgid.pg.pool);
        schedule::scheduled(self.pgid.pg, record, self.info.counters.invalid, &policy, scrubs, now)
    }
    /// The results of the PG's scrubs, as far as this copy knows them.
    pub fn scrub_record(&self) -> ScrubRecord {
        if self.scrub.record.serial != EVersion::ZERO {
            return self.scrub.record.clone();
        }
        let created = self.info.scrub_stamps.first().copied().unwrap_or_default();
        ScrubRecord { stamp: created, deep_stamp: created, clean_stamp: created, ..ScrubRecord::default() }
    }

    /// Adds stock's keys for scrubs to the `info` of `pg query`.
    pub(crate) fn with_scrub_results(&self, mut info: Value) -> Value {
        let record = self.scrub_record();
        for section in ["history", "stats"] {
            let section = &mut info[section];
            section["last_scrub"] = json!(record.version.to_string());
            section["last_scrub_stamp"] = json!(record.stamp.to_string());
            section["last_deep_scrub"] = json!(record.deep_version.to_string());
            section["last_deep_scrub_stamp"] = json!(record.deep_stamp.to_string());
            section["last_clean_scrub_stamp"] = json!(record.clean_stamp.to_string());
        }
        let sum = &mut info["stats"]["stat_sum"];
        sum["num_scrub_errors"] = json!(record.errors());
        sum["num_shallow_scrub_errors"] = json!(record.shallow_errors);
        sum["num_deep_scrub_errors"] = json!(record.deep_errors);
        sum["num_objects_repaired"] = json!(record.objects_repaired);
        info
    }

    pub(crate) fn scrub_event(&mut self, ctx: &mut PgCtx<'_>, event: ScrubEvent) {
        match event {
            ScrubEvent::Request(kind) if self.is_primary() => {
                self.scrub.request = self.scrub.request.max(Some(kind));
                self.scrub.not_before = Duration::ZERO;
                ctx.scrubs.reschedule = true;
            }
            ScrubEvent::Start => {
                if let Some(due) = self.scrub_due(ctx.scrubs, ctx.now, ctx.mono) {
                    self.start_scrub(ctx, due);
                }
            }
            ScrubEvent::Request(_) | ScrubEvent::Wake => {}
        }
    }

    /// Goes on as far as it can. It is called after each event.
    pub(crate) fn scrub_step(&mut self, ctx: &mut PgCtx<'_>) {
        if self.scrub.interval != self.interval() || self.reset_due || self.state == PgState::Gone {
            return self.reset_scrub(ctx);
        }
        if !self.scrub.damaged.is_empty() {
            self.count_repairs(ctx);
        }
        if self.scrub.run.is_some() {
            self.lead_scrub(ctx);
        } else if self.scrub.member.is_some() {
            self.follow_scrub(ctx);
        } else if !self.scrub.shared && self.state == PgState::Active && ctx.level() >= StorageLevel::V2 {
            self.begin_sharing(ctx);
        }
    }

    pub(crate) fn reset_scrub(&mut self, ctx: &mut PgCtx<'_>) {
        let (interval, is_primary, whoami) = (self.interval(), self.is_primary(), self.whoami);
        let scrub = &mut self.scrub;
        let (run, member) = (scrub.run.take(), scrub.member.take());
        if run.is_some() || member.is_some() {
            ctx.scrubs.release(self.pgid);
        }
        scrub.request = scrub.request.max(run.and_then(|run| run.request())).filter(|_| is_primary);
        scrub.damaged.retain(|(_, osd)| *osd == whoami);
        (scrub.interval, scrub.shared, scrub.findings) = (interval, false, None);
    }

    // ---- the record -------------------------------------------------------------------------------------

    fn begin_sharing(&mut self, ctx: &mut PgCtx<'_>) {
        self.scrub.shared = true;
        if self.scrub.record.serial == EVersion::ZERO {
            // The schedule counts from now, so that PGs from before scrubs existed are not all overdue at
            // once. Any member's real record has a higher serial.
            let (stamp, serial) = (ctx.now, EVersion::new(0, 1));
            let first =
                ScrubRecord { serial, stamp, deep_stamp: stamp, clean_stamp: stamp, ..Default::default() };
            self.store_scrub_record(ctx, first);
        }
        self.share_scrub_record(ctx, |_, _| {});
    }
    /// Stores a changed record at the primary.
    fn update_scrub_record(&mut self, ctx: &mut PgCtx<'_>, mut record: ScrubRecord) {
        record.serial = EVersion { epoch: self.map.epoch(), version: record.serial.version + 1 };
        self.store_scrub_record(ctx, record);
    }
    fn store_scrub_record(&mut self, ctx: &mut PgCtx<'_>, record: ScrubRecord) {
        self.scrub.record = record;
        let ops = Vec::from_iter(self.scrub.save(self.coll, self.pgid));
        self.queue(ctx, ops.into(), MetaDelta::default(), Vec::new());
        if self.is_primary() {
            self.reported_seq += 1;
            ctx.out.push(crate::api::PgEffect::StatsDirty);
        }
    }
    /// Sends the record to all members; `complete` may add to each one's message.
    fn share_scrub_record(&mut self, ctx: &mut PgCtx<'_>, complete: impl Fn(OsdId, &mut ScrubShare)) {
        for osd in self.primary.members.clone() {
            let mut share = ScrubShare { record: self.scrub.record.clone(), ..ScrubShare::default() };
            complete(osd, &mut share);
            self.send(ctx, osd, PgMsg::ScrubShare(share));
        }
    }
    fn on_scrub_share(&mut self, ctx: &mut PgCtx<'_>, from: OsdId, share: ScrubShare) {
        ctx.scrubs.shards_repaired += u64::from(share.repaired);
        if let Some((_, counters)) = share.counters.filter(|(at, _)| *at == self.info.last_update) {
            self.info.counters = counters;
        }
        if share.record.serial > self.scrub.record.serial {
            self.store_scrub_record(ctx, share.record);
            if self.is_primary() {
                self.share_scrub_record(ctx, |_, _| {});
            }
        } else if share.record.serial < self.scrub.record.serial && !self.is_primary() {
            let newer = ScrubShare { record: self.scrub.record.clone(), ..ScrubShare::default() };
            self.send(ctx, from, PgMsg::ScrubShare(newer));
        }
    }

    // ---- messages, and a member's part ------------------------------------------------------------------

    pub(crate) fn scrub_message(&mut self, ctx: &mut PgCtx<'_>, from: OsdId, msg: PgMsg) {
        if self.scrub.interval != self.interval() {
            self.reset_scrub(ctx);
        }
        let leads = self.state == PgState::Active && self.primary.members.contains(&from);
        let follows = self.state == PgState::ReplicaActive && self.placement.acting_primary == Some(from);
        match msg {
            PgMsg::ScrubShare(share) if leads || follows => self.on_scrub_share(ctx, from, share),
            PgMsg::ScrubGrant(grant) if leads => self.on_scrub_grant(ctx, from, &grant),
            PgMsg::ScrubMap(map) if leads => self.on_scrub_map(from, map),
            PgMsg::ScrubDamaged(damaged) if follows => self.store_missing(ctx, &damaged.oid, damaged.need),
            PgMsg::ScrubReserve(reserve) if follows => {
                // Waiting for a recovery's end would keep the slots of the other members for as long.
                if ctx.scrubs.config.max_scrubs == 0
                    || (!reserve.requested && ctx.scrubs.yields_to_recovery())
                {
                    return self.send(
                        ctx,
                        from,
                        PgMsg::ScrubGrant(ScrubGrant { id: reserve.id, granted: false }),
                    );
                }
                self.scrub.member =
                    Some(Box::new(Member { primary: from, reserve, granted: false, scanner: None }));
            }
            PgMsg::ScrubScan(scan) if follows => {
                if let Some(member) = &mut self.scrub.member {
                    member.scanner = Some(Scanner::new(self.pgid, scan));
                }
            }
            PgMsg::ScrubRelease(release) if follows => {
                if self.scrub.member.take_if(|member| member.reserve.id == release.id).is_some() {
                    ctx.scrubs.release(self.pgid);
                }
            }
            _ => {}
        }
    }

    fn follow_scrub(&mut self, ctx: &mut PgCtx<'_>) {
        let Some(member) = &mut self.scrub.member else { return };
        let reply = if !member.granted {
            member.granted = acquire_slot(ctx, self.pgid, &member.reserve);
            member.granted.then_some(PgMsg::ScrubGrant(ScrubGrant { id: member.reserve.id, granted: true }))
        } else {
            member.scanner.as_mut().and_then(|scanner| scanner.step(ctx)).map(PgMsg::ScrubMap)
        };
        if let Some(reply) = reply {
            member.scanner = None;
            let primary = member.primary;
            self.send(ctx, primary, reply);
        }
    }
}
