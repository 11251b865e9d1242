//! Repairs: a bad copy counts as missing, and recovery replaces it. Those after reads are counted here too.

use super::compare::Verdict;
use super::findings::Repair;
use super::messages::ScrubDamaged;
use crate::api::{PgCtx, PgEffect};
use crate::info::PgCounters;
use crate::log::LogEntry;
use crate::map::Member;
use crate::missing::MissingItem;
use crate::msg::PgMsg;
use crate::persist::MetaDelta;
use crate::pg::Pg;
use levels::StorageLevel;
use objstore::Transaction;
use types::{EVersion, HObject};

impl Pg {
    /// A read or a scrub found this copy damaged, and recovery is to replace it.
    pub(crate) fn expect_repair(&mut self, oid: &HObject, peer: Member) {
        self.scrub_note_change(oid, &PgCounters::default());
        if peer == self.whoami || self.acts(peer) {
            self.scrub.damaged.insert((oid.owned(), peer));
        }
    }

    pub(super) fn start_repairs(&mut self, ctx: &mut PgCtx<'_>, repairs: Vec<Repair>) {
        if repairs.is_empty() {
            return;
        }

        self.inconsistent = true;
        for Repair { oid, need, bad } in repairs {
            for peer in bad {
                self.expect_repair(&oid, peer);
                self.mark_damaged(ctx, &oid, need, peer);
            }
            // The scrub holds its slots meanwhile, so the repair does not wait in line with other recoveries.
            self.primary.urgent.insert(oid.head());
        }

        self.kick_recovery(ctx);
    }

    /// Remembers which objects of a family clients must not be answered about.
    pub(super) fn note_gaps(&mut self, ctx: &mut PgCtx<'_>, family: &[Verdict<'_>]) {
        let gap_of = |verdict: &Verdict<'_>| {
            let (need, bad) = verdict.damage.as_ref()?.gap.clone()?;
            Some(Repair { oid: verdict.oid.owned(), need, bad })
        };
        let gaps: Vec<Repair> = family.iter().filter_map(gap_of).collect();
        if ctx.level() >= StorageLevel::V4 {
            gaps.iter().for_each(|gap| self.store_gap(ctx, gap));
        }

        if let Some(first) = gaps.first() {
            self.scrub.gaps.insert(first.oid.head(), gaps);
        }
    }

    /// The next primary may be any member, so each copy that lacks the object stores that itself.
    fn store_gap(&mut self, ctx: &mut PgCtx<'_>, gap: &Repair) {
        for copy in &gap.bad {
            if *copy == self.whoami {
                self.defer_missing(ctx, &gap.oid, gap.need);
            } else {
                let damaged = ScrubDamaged { oid: gap.oid.clone(), need: gap.need, is_deferred: true };
                self.send(ctx, *copy, PgMsg::ScrubDamaged(damaged));
            }
        }
    }

    /// Our copy counts as missing after the next peering or restart. Until then the PG stays clean, so that
    /// it can be scrubbed and repaired.
    pub(super) fn defer_missing(&mut self, ctx: &mut PgCtx<'_>, oid: &HObject, need: EVersion) {
        if self.missing.contains(oid) {
            return;
        }
        let item = MissingItem { need, have: EVersion::ZERO };

        // A store without space for the record forgets the finding at a restart. The next scrub renews it.
        if self.has_space_for_missing_objects(ctx, self.scrub.deferred_missing.len() + 1) {
            let mut meta = MetaDelta::default();
            meta.missing_set(oid, &item);
            self.queue(ctx, Transaction::new(), meta, Vec::new());
        }

        self.scrub.deferred_missing.set(oid.owned(), item);
    }

    /// The interval ends, and with it the primary's memory of the gaps.
    pub(super) fn apply_deferred_missing(&mut self) {
        let deferred = std::mem::take(&mut self.scrub.deferred_missing);
        if deferred.is_empty() {
            return;
        }

        for (oid, item) in deferred.iter() {
            self.missing.set(oid.clone(), item.clone());
        }

        self.complete_to();
    }

    /// Adds to `meta` that a change supersedes what a scrub has found of its objects.
    pub(crate) fn unstore_deferred_missing(&self, entries: &[LogEntry], meta: &mut MetaDelta) {
        for entry in entries.iter().filter(|entry| entry.changes_object()) {
            if self.scrub.deferred_missing.contains(&entry.oid) {
                meta.missing_gone(&entry.oid);
            }
        }
    }

    /// The same for the memory, once the store has taken the change.
    pub(crate) fn forget_deferred_missing(&mut self, entries: &[LogEntry]) {
        for entry in entries.iter().filter(|entry| entry.changes_object()) {
            self.scrub.deferred_missing.remove(&entry.oid);
        }
    }

    /// Precedes any use of an object. One in which a scrub has found a gap is recovered first, or is unfound.
    pub(crate) fn mark_gaps_missing(&mut self, ctx: &mut PgCtx<'_>, head: &HObject) {
        if let Some(gaps) = self.scrub.gaps.remove(head) {
            self.start_repairs(ctx, gaps);
        }
    }

    /// True if a scrub has found a stale or absent copy of the object. A replica knows only of its own.
    pub(crate) fn has_gap(&self, head: &HObject) -> bool {
        self.scrub.gaps.contains_key(head) || self.scrub.deferred_missing.contains_family(head)
    }

    /// What a repair could not restore becomes unfound. That waits for its end, since no scrub goes on in a
    /// PG with unfound objects.
    pub(super) fn mark_all_gaps_missing(&mut self, ctx: &mut PgCtx<'_>) {
        let gaps = std::mem::take(&mut self.scrub.gaps);
        self.start_repairs(ctx, gaps.into_values().flatten().collect());
    }

    /// A member's copy of an object, or ours, counts as missing from now on.
    pub(crate) fn mark_damaged(&mut self, ctx: &mut PgCtx<'_>, oid: &HObject, need: EVersion, copy: Member) {
        self.primary.clean = false;
        if copy == self.whoami {
            self.store_missing(ctx, oid, need);
        } else if !planted!(self.cfg, RepairSkipsMembers) {
            // The member stores it: in a later interval, too, nobody reads or copies from there.
            let damaged = ScrubDamaged { oid: oid.clone(), need, is_deferred: false };
            self.send(ctx, copy, PgMsg::ScrubDamaged(damaged));
            let item = MissingItem { need, have: EVersion::ZERO };
            self.primary.peer_missing.entry(copy).or_default().set(oid.clone(), item);
        }
    }

    /// Our copy is bad. Its bytes stay until a good copy has arrived whole.
    pub(crate) fn store_missing(&mut self, ctx: &mut PgCtx<'_>, oid: &HObject, need: EVersion) {
        self.store_missing_item(ctx, oid, MissingItem { need, have: EVersion::ZERO });
    }

    pub(crate) fn store_missing_item(&mut self, ctx: &mut PgCtx<'_>, oid: &HObject, item: MissingItem) {
        let mut meta = MetaDelta::default();
        meta.missing_set(oid, &item);
        self.scrub.deferred_missing.remove(oid);
        self.missing.set(oid.clone(), item);
        self.complete_to();
        self.queue(ctx, Transaction::new(), meta, Vec::new());
    }

    /// Counts and logs the damaged copies that are not missing any more.
    pub(super) fn count_repairs(&mut self, ctx: &mut PgCtx<'_>) {
        let is_repaired = |(oid, peer): &&(HObject, Member)| match *peer == self.whoami {
            true => !self.missing.contains(oid),
            false => self.primary.peer_missing.get(peer).is_none_or(|missing| !missing.contains(oid)),
        };
        let repaired: Vec<(HObject, Member)> =
            self.scrub.damaged.iter().filter(is_repaired).cloned().collect();
        if repaired.is_empty() {
            return;
        }

        for copy in &repaired {
            self.scrub.damaged.remove(copy);
            let text = format!("{} shard {} soid {} : repaired", self.pgid, copy.1, copy.0);
            ctx.out.push(PgEffect::ClusterLog { error: false, text });
        }

        let count_at = |peer: Member| repaired.iter().filter(|(_, at)| *at == peer).count();
        ctx.scrubs.shards_repaired += count_at(self.whoami) as u64;
        if self.scrub.shared {
            let mut record = self.scrub.record.clone();
            record.objects_repaired += repaired.len() as u64;
            self.update_scrub_record(ctx, record);
            self.share_scrub_record(ctx, |peer, share| share.repaired = count_at(peer) as u32);
        }
    }
}
