//! Unfound objects, as the primary sees them: `list_unfound` and `mark_unfound_lost`.
//!
//! An object is *unfound* when the log names a version of it that no known copy can give. Its clients wait
//! until a copy turns up, or until the operator gives it up.
//!
//! Invariants:
//! - Nothing is given up while an OSD that may have it was not heard and is not lost.
//! - Giving up is a change in the log, so a copy that returns later follows it.
//! - A head and its clones change together: the snap set names exactly the clones that are left.

pub(crate) mod family;
pub(crate) mod state;

pub use state::{LostError, LostMode, SourceStatus};

use crate::api::{PgCtx, PgEffect};
use crate::info::PgInfo;
use crate::log::LogEntry;
use crate::map::{Member, members};
use crate::merge;
use crate::missing::MissingItem;
use crate::msg::{PgMsg, QueryInfo};
use crate::persist::MetaDelta;
use crate::pg::{Pg, PgState};
use crate::space::Cost;
use family::Fate;
use levels::StorageLevel;
use objstore::Transaction;
use serde_json::{Value, json};
use state::Marking;
use std::collections::{BTreeMap, BTreeSet};
use types::{EVersion, HObject};

/// Marking waits while this many changes are not durable.
const IN_FLIGHT_MAX: usize = 16;

impl Pg {
    /// The objects that no known copy can give, in object order. Only an active primary knows any.
    pub fn unfound(&self) -> impl Iterator<Item = (&HObject, &MissingItem)> {
        self.missing.iter().filter(|(oid, _)| self.is_unfound(oid))
    }

    pub(crate) fn is_unfound(&self, oid: &HObject) -> bool {
        self.state == PgState::Active && self.missing.contains(oid) && self.source_of(oid).is_none()
    }

    /// The other OSDs that may have held the PG since it was clean. Those that are lost or gone are left out.
    pub fn might_have_unfound(&self) -> BTreeMap<Member, SourceStatus> {
        let p = &self.primary;

        // Intervals without writes count, too: objects were recovered in them.
        let former =
            self.past.iter().flat_map(|i| members(self.pgid, &i.acting).chain(members(self.pgid, &i.up)));
        let status = |peer: Member| {
            if !self.map.is_up(peer.osd) {
                return (!self.is_lost(peer.osd)).then_some(SourceStatus::Down);
            }

            // The log of a stray tells which older versions it has.
            let log_due = p.strays.contains(&peer)
                && !p.peer_missing.contains_key(&peer)
                && p.peer_info.get(&peer).is_some_and(|i| !i.is_incomplete());
            let heard = p.members.contains(&peer) || (p.notified.contains(&peer) && !log_due);
            Some(if heard { SourceStatus::Probed } else { SourceStatus::Querying })
        };

        let others = former.chain(p.peer_info.keys().copied()).filter(|peer| *peer != self.whoami);
        others.filter_map(|peer| Some((peer, status(peer)?))).collect()
    }

    /// The same as stock prints it; with `all`, also those that have answered.
    pub fn might_have_unfound_json(&self, all: bool) -> Value {
        let shown = self.might_have_unfound().into_iter().filter(|(_, s)| all || *s != SourceStatus::Probed);
        shown.map(|(peer, status)| json!({ "osd": peer.to_string(), "status": status.name() })).collect()
    }

    /// Asks former members that have not spoken. One without a copy says nothing by itself.
    fn probe_former_members(&mut self, ctx: &mut PgCtx<'_>) {
        if self.state != PgState::Active {
            return;
        }

        self.primary.lost.probed_in = self.map.epoch();
        for (peer, status) in self.might_have_unfound() {
            if status == SourceStatus::Querying && !self.primary.notified.contains(&peer) {
                self.send(ctx, peer, PgMsg::QueryInfo(QueryInfo { history: self.info.history.clone() }));
            }
        }
    }

    /// The number of unfound objects, if they may be marked lost now.
    pub fn may_mark_lost(&self, mode: LostMode, level: StorageLevel) -> Result<usize, LostError> {
        if !self.is_primary() {
            return Err(LostError::NotPrimary);
        }
        if self.state != PgState::Active || self.reset_due {
            return Err(LostError::NotActive);
        }

        let is_erasure = self.backend.striping().is_some();
        match self.unfound().count() {
            _ if is_erasure && mode == LostMode::Revert => Err(LostError::NoRevert),
            0 => Ok(0),
            // A later interval could take the change back.
            _ if !self.serves() => Err(LostError::BelowMinSize),
            count if !self.all_probed() => Err(LostError::NotProbed(count)),
            _ if mode == LostMode::Revert && level < StorageLevel::V2 => Err(LostError::NeedsLevel),
            count => Ok(count),
        }
    }

    fn all_probed(&self) -> bool {
        planted!(self.cfg, LostWithoutProbing)
            || self.might_have_unfound().values().all(|status| *status == SourceStatus::Probed)
    }

    /// How [`PgEvent::MarkUnfoundLost`](crate::PgEvent::MarkUnfoundLost) has ended: the number of objects
    /// given up, once all members have that durably. `None` while it is under way.
    pub fn marked_lost(&self) -> Option<Result<usize, LostError>> {
        let Some(m) = &self.primary.lost.marking else { return Some(Err(LostError::Interrupted)) };
        let ended = m.heads.is_empty() && self.primary.committed_to >= m.version;
        ended.then(|| m.error.clone().map_or(Ok(m.count), Err))
    }

    pub(crate) fn begin_marking(&mut self, ctx: &mut PgCtx<'_>, mode: LostMode) {
        let error = self.may_mark_lost(mode, ctx.level()).err();
        let heads = self.unfound().filter(|_| error.is_none()).map(|(oid, _)| oid.head()).collect();
        let version = self.primary.lost.marking.as_ref().map_or(EVersion::ZERO, |m| m.version);
        self.primary.lost.marking =
            Some(Marking { mode, heads, pulled: BTreeSet::new(), count: 0, version, error });
    }

    /// To be called after each event.
    pub(crate) fn tend_unfound(&mut self, ctx: &mut PgCtx<'_>) {
        if self.reset_due {
            return;
        }

        if !self.missing.is_empty() && self.primary.lost.probed_in != self.map.epoch() {
            self.probe_former_members(ctx);
        }

        if self.primary.lost.is_marking() {
            self.continue_marking(ctx);
        }
    }

    /// Gives up the families that are ready for it.
    fn continue_marking(&mut self, ctx: &mut PgCtx<'_>) {
        while !self.is_premerge() && self.primary.in_flight.len() < IN_FLIGHT_MAX {
            let Some(head) = self.marking().heads.first().cloned() else { return };
            match self.mark_family(ctx, &head) {
                Ok(false) => return,
                Ok(true) => {}
                Err(e) => self.marking().error = Some(e),
            }
            self.marking().heads.remove(&head);
        }
    }

    fn marking(&mut self) -> &mut Marking {
        self.primary.lost.marking.as_mut().expect("a marking is under way")
    }

    /// Gives up what is unfound of a family. False when that has to wait.
    fn mark_family(&mut self, ctx: &mut PgCtx<'_>, head: &HObject) -> Result<bool, LostError> {
        let p = &self.primary;
        if p.last_change.contains_key(head) || p.recovering.keys().any(|oid| oid.head() == *head) {
            return Ok(false);
        }

        let needs: BTreeMap<HObject, EVersion> =
            self.missing.family(head).map(|(oid, item)| (oid.clone(), item.need)).collect();
        if needs.is_empty() {
            return Ok(true); // a copy has turned up
        }

        // A refused pull of an older version leaves that version in the copy's missing set.
        for missing in self.primary.peer_missing.values_mut() {
            for (oid, need) in &needs {
                if let Some(have) = missing.get(oid).map(|item| item.have) {
                    missing.set(oid.clone(), MissingItem { need: *need, have });
                }
            }
        }

        // What is left of the family must be here first. A shard must be at its member, too, for nobody can
        // give that the change afterwards.
        let at_members = self.primary.members.iter().filter_map(|peer| self.primary.peer_missing.get(peer));
        let mut lacked = at_members.flat_map(|missing| missing.family(head)).map(|(oid, _)| oid);
        let lacks_shards = self.backend.striping().is_some() && lacked.any(|oid| !needs.contains_key(oid));
        drop(lacked);

        if lacks_shards || !needs.keys().all(|oid| self.is_unfound(oid)) {
            self.primary.urgent.insert(head.clone());
            self.kick_recovery(ctx);
            return Ok(false);
        }
        if !self.all_probed() {
            return Err(LostError::NotProbed(needs.len()));
        }

        let mut fates = BTreeMap::new();
        for (oid, need) in needs {
            let Some(revert) = self.find_older_version(ctx, &oid, need) else { return Ok(false) };
            fates.insert(oid, Fate { need, revert });
        }

        self.give_up(ctx, head, &fates).map(|()| true)
    }

    /// Whether the stored object is the one to revert to. `None` while a newer one is pulled.
    fn find_older_version(&mut self, ctx: &mut PgCtx<'_>, oid: &HObject, need: EVersion) -> Option<bool> {
        if self.marking().mode == LostMode::Delete {
            return Some(false);
        }

        let ours = self.engine.object_version(&*ctx.store, self.coll, oid).filter(|version| *version < need);
        let mut theirs: Vec<(EVersion, Member)> = (self.primary.peer_missing.iter())
            .filter_map(|(peer, missing)| Some((missing.get(oid)?.have, *peer)))
            .filter(|(have, _)| ours.unwrap_or_default() < *have && *have < need)
            .collect();
        theirs.sort();

        while let Some((version, from)) = theirs.pop() {
            if self.marking().pulled.insert((oid.clone(), from)) {
                self.start_pull(oid, version, from, None, false);
                self.kick_recovery(ctx);
                return None;
            }
        }

        Some(ours.is_some())
    }

    fn give_up(
        &mut self,
        ctx: &mut PgCtx<'_>,
        head: &HObject,
        fates: &BTreeMap<HObject, Fate>,
    ) -> Result<(), LostError> {
        let failed = |e: &dyn std::fmt::Display| LostError::Store(format!("{head}: {e}"));
        let mut outcome =
            self.with_exec(ctx, |_, exec| family::give_up(exec, head, fates)).map_err(|e| failed(&e))?;

        // Members may lack any part of the family, so they take the entries alone and recover the rest.
        outcome.log_only = ctx.level() >= StorageLevel::V2 && self.backend.striping().is_none();
        if ctx.level() < StorageLevel::V2 && !outcome.entries.iter().all(LogEntry::is_delete) {
            return Err(LostError::NeedsLevel);
        }

        let entries = outcome.entries.clone();
        let missing_before =
            self.missing.family(head).map(|(o, i)| (o.clone(), i.clone())).collect::<Vec<_>>();
        let mut meta = MetaDelta::default();
        for oid in fates.keys() {
            self.missing.remove(oid);
            meta.missing_gone(oid);
        }
        meta.into_txn(self.pgid, &mut outcome.txn);

        // The sizes of lost objects may not be known.
        self.info.counters.invalid |= ctx.level() >= StorageLevel::V2;
        let targets = self.restart_backfills(ctx);
        if let Err(e) = self.submit(ctx, outcome, None, Cost::default(), Vec::new()) {
            missing_before.into_iter().for_each(|(oid, item)| self.missing.set(oid, item));
            self.complete_to();
            return Err(failed(&e));
        }

        let p = &mut self.primary;
        for (peer, missing) in &mut p.peer_missing {
            if self.backend.striping().is_some() && p.members.contains(peer) {
                for oid in fates.keys() {
                    missing.remove(oid);
                }
            } else {
                merge::add_new(entries.iter(), targets.get(peer).unwrap_or(&HObject::MAX), missing);
            }
        }

        for oid in fates.keys() {
            p.unfound.remove(oid);
            p.bad_sources.remove(oid);
        }

        for (oid, fate) in fates {
            let reverted = fate.revert && entries.iter().any(|e| e.oid == *oid && !e.is_delete());
            let what = if reverted { "reverted to an older version" } else { "deleted" };
            let text = format!("pg {}: {oid} {} is lost, and was {what}", self.pgid, fate.need);
            ctx.out.push(PgEffect::ClusterLog { error: false, text });
        }

        let version = self.info.last_update;
        let marking = self.marking();
        (marking.count, marking.version) = (marking.count + fates.len(), version);
        self.object_ready(ctx, head);
        self.kick_recovery(ctx);
        Ok(())
    }

    /// Takes back what backfill has under way. Answers how far each target is filled.
    fn restart_backfills(&mut self, ctx: &mut PgCtx<'_>) -> BTreeMap<Member, HObject> {
        let mut filled = BTreeMap::new();
        for peer in self.primary.backfill_targets.clone() {
            if self.primary.backfills[&peer].finish.is_none() {
                self.backfill_again(ctx, peer);
            }
            filled.insert(peer, self.primary.backfills[&peer].started.clone());
        }

        filled
    }

    /// True when nothing is missing anywhere but unfound objects.
    pub(crate) fn lacks_only_unfound(&self) -> bool {
        let p = &self.primary;
        let mut at_members =
            p.members.iter().filter_map(|peer| p.peer_missing.get(peer)).flat_map(|m| m.iter());
        p.recovering.is_empty()
            && p.unfound.len() >= self.missing.len()
            && at_members.all(|(oid, _)| self.missing.contains(oid))
    }

    /// True when backfill must wait at this family. From level 2 on it passes one whose missing objects are
    /// unfound, so that one lost object keeps no other from its copies.
    pub(crate) fn blocks_backfill(&self, ctx: &PgCtx<'_>, head: &HObject) -> bool {
        let passes = |oid| self.is_unfound(oid) && !self.primary.recovering.contains_key(oid);
        self.missing.family(head).any(|(oid, _)| ctx.level() < StorageLevel::V2 || !passes(oid))
    }

    /// Once a PG has served after `force-create-pg` or `mark-complete`, copies from before are of no use,
    /// whatever their logs say. They are [set aside](crate::kept), and backfilled.
    pub(crate) fn disown_old_copies(&mut self, ctx: &mut PgCtx<'_>) {
        let created = self.info.history.epoch_created;
        let has_served =
            self.primary.peer_info.values().chain([&self.info]).any(|i| i.last_epoch_started >= created);
        if !has_served || planted!(self.cfg, KeepOldIncarnation) {
            return;
        }

        let is_old = |info: &PgInfo| info.predates(created) && !info.last_backfill.is_min();
        for info in self.primary.peer_info.values_mut().filter(|info| is_old(info)) {
            info.last_backfill = HObject::MIN;
        }

        if is_old(&self.info) {
            self.info.last_backfill = HObject::MIN;
            self.queue(ctx, Transaction::new(), MetaDelta::default(), Vec::new());
        }
    }

    /// A member got entries without their changes. As when it activates, it removes the objects that they
    /// delete, and misses those that they change.
    pub(crate) fn follow_entries(
        &mut self,
        ctx: &PgCtx<'_>,
        entries: &[LogEntry],
        txn: &mut Transaction,
        meta: &mut MetaDelta,
    ) {
        if planted!(self.cfg, MemberIgnoresLost) {
            return;
        }

        for oid in merge::add_new(entries.iter(), &self.info.last_backfill, &mut self.missing) {
            self.remove_object(ctx, &oid, txn);
            meta.missing_gone(&oid);
        }

        for entry in entries.iter().filter(|e| e.changes_object()) {
            if let Some(item) = self.missing.get(&entry.oid) {
                meta.missing_set(&entry.oid, item);
            }
        }
    }
}
