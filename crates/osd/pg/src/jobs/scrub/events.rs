//! The entry points of a PG's scrub: events and messages, the stored record, and a member's part.

use super::messages::{ScrubGrant, ScrubRecord, ScrubShare};
use super::run::acquire_slot;
use super::scan::Scanner;
use super::schedule::{self, DueScrub, ScrubEvent};
use super::shared::Scrubs;
use super::state::{Follower, Scrub};
use crate::api::{PgCtx, PgEffect};
use crate::map::Member;
use crate::msg::PgMsg;
use crate::persist::MetaDelta;
use crate::pg::{Pg, PgState};
use levels::StorageLevel;
use serde_json::{Value, json};
use std::time::Duration;
use types::{EVersion, Utime};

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
        self.apply_deferred_missing();

        let interval = self.interval();
        let is_primary = self.is_primary();
        let whoami = self.whoami;
        let scrub = &mut self.scrub;
        let run = scrub.run.take();
        let member = scrub.member.take();
        if run.is_some() || member.is_some() {
            ctx.scrubs.release(self.pgid);
        }
        scrub.request = scrub.request.max(run.and_then(|run| run.request())).filter(|_| is_primary);
        scrub.gaps.clear();
        scrub.damaged.retain(|(_, peer)| *peer == whoami);
        (scrub.interval, scrub.shared, scrub.findings) = (interval, false, None);
    }

    // ---- the record -------------------------------------------------------------------------------------

    fn begin_sharing(&mut self, ctx: &mut PgCtx<'_>) {
        self.scrub.shared = true;
        if self.scrub.record.serial == EVersion::ZERO {
            // The schedule counts from now, so that PGs from before scrubs existed are not all overdue at
            // once. Any member's real record has a higher serial.
            let stamp = ctx.now;
            let serial = EVersion::new(0, 1);
            let first =
                ScrubRecord { serial, stamp, deep_stamp: stamp, clean_stamp: stamp, ..Default::default() };
            self.store_scrub_record(ctx, first);
        }

        self.share_scrub_record(ctx, |_, _| {});
    }

    /// Stores a changed record at the primary.
    pub(super) fn update_scrub_record(&mut self, ctx: &mut PgCtx<'_>, mut record: ScrubRecord) {
        record.serial = EVersion { epoch: self.map.epoch(), version: record.serial.version + 1 };
        self.store_scrub_record(ctx, record);
    }

    fn store_scrub_record(&mut self, ctx: &mut PgCtx<'_>, record: ScrubRecord) {
        self.scrub.record = record;
        let ops = Vec::from_iter(self.scrub.save(self.coll, self.pgid));
        self.queue(ctx, ops.into(), MetaDelta::default(), Vec::new());
        if self.is_primary() {
            self.reported_seq += 1;
            ctx.out.push(PgEffect::StatsDirty);
        }
    }

    /// Sends the record to all members; `complete` may add to each one's message.
    pub(super) fn share_scrub_record(
        &mut self,
        ctx: &mut PgCtx<'_>,
        complete: impl Fn(Member, &mut ScrubShare),
    ) {
        for peer in self.primary.members.clone() {
            let mut share = ScrubShare { record: self.scrub.record.clone(), ..ScrubShare::default() };
            complete(peer, &mut share);
            self.send(ctx, peer, PgMsg::ScrubShare(share));
        }
    }

    fn on_scrub_share(&mut self, ctx: &mut PgCtx<'_>, from: Member, share: ScrubShare) {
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

    pub(crate) fn scrub_message(&mut self, ctx: &mut PgCtx<'_>, from: Member, msg: PgMsg) {
        if self.scrub.interval != self.interval() {
            self.reset_scrub(ctx);
        }

        let leads = self.state == PgState::Active && self.primary.members.contains(&from);
        let follows = self.state == PgState::ReplicaActive && self.acting_primary() == Some(from);
        match msg {
            PgMsg::ScrubShare(share) if leads || follows => self.on_scrub_share(ctx, from, share),
            PgMsg::ScrubGrant(grant) if leads => self.on_scrub_grant(ctx, from, &grant),
            PgMsg::ScrubMap(map) if leads => self.on_scrub_map(from, map),
            PgMsg::ScrubDamaged(damaged) if follows && damaged.is_deferred => {
                self.defer_missing(ctx, &damaged.oid, damaged.need);
            }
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
                    Some(Box::new(Follower { primary: from, reserve, granted: false, scanner: None }));
            }
            PgMsg::ScrubScan(scan) if follows => {
                if let Some(member) = &mut self.scrub.member {
                    member.scanner = Some(Scanner::new(self.pgid, scan));
                }
            }
            PgMsg::ScrubRelease(release)
                if follows && self.scrub.member.as_ref().is_some_and(|m| m.reserve.id == release.id) =>
            {
                self.scrub.member = None;
                ctx.scrubs.release(self.pgid);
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
