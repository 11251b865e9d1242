//! New OSDMaps. The OSD first makes them durable, and then acts on them.

use crate::core::{OsdCore, Phase, TokenOwner};
use crate::event::{LogLevel, Net, OsdEffect};
use crate::pgs::oldest_needed;
use messages::{MMonSubscribe, MOsdMap, SubItem};
use objstore::{ObjectStore, Transaction, attempt};
use pg::PgMessage;
use std::collections::BTreeMap;
use std::sync::Arc;
use types::osdmap::OsdMap;
use types::{AddrVec, Epoch, OsdId};

/// The most maps that a full store keeps beyond those that its PGs need.
const FULL_MARGIN_EPOCHS: u32 = 15;
/// What the maps of an epoch take of a store in the smallest cluster.
const EPOCH_BYTES: u64 = 16 << 10;
/// Maps that a full store takes in one transaction.
const FULL_STEP_EPOCHS: u32 = 4;

/// Leaves one step of maps from `next` on in a message. Returns the later ones, if there are any.
fn split_maps(msg: &mut MOsdMap, next: Epoch) -> Option<MOsdMap> {
    let first = msg.maps.keys().chain(msg.incremental_maps.keys()).min()?;
    let end = Epoch(first.0.max(next.0).saturating_add(FULL_STEP_EPOCHS));
    let maps = msg.maps.split_off(&end);
    let incremental_maps = msg.incremental_maps.split_off(&end);
    let has_more = !maps.is_empty() || !incremental_maps.is_empty();
    has_more.then(|| MOsdMap { maps, incremental_maps, ..msg.clone() })
}

impl OsdCore {
    /// A map message, from a monitor or from another OSD.
    pub(crate) fn on_osd_map(&mut self, msg: &MOsdMap, store: &mut dyn ObjectStore) {
        if self.mon.other_history.is_some() {
            return;
        }

        self.map_messages.push_back(msg.clone());
        self.take_map_messages(store);
    }

    /// A full store takes a few maps at a time, so that older ones can go before the next.
    fn take_map_messages(&mut self, store: &mut dyn ObjectStore) {
        while !self.map_messages.is_empty() && !self.stopped {
            let is_full = store.statfs().available == 0;
            if is_full && (!self.arriving.is_empty() || self.awaits_checkpoint(store)) {
                return;
            }

            let Some(mut msg) = self.map_messages.pop_front() else { return };
            if is_full && let Some(rest) = split_maps(&mut msg, self.sb.newest_map.next()) {
                self.map_messages.push_front(rest);
            }
            self.store_maps(&msg, store);
        }
    }

    fn store_maps(&mut self, msg: &MOsdMap, store: &mut dyn ObjectStore) {
        let mut txn = Transaction::new();
        let mut sb = self.sb.clone();
        let taken = match self.maps.take(store, &mut sb, msg, &mut txn) {
            Ok(t) => t,
            Err(e) => {
                self.log(LogLevel::Error, format!("refused an osdmap: {e}"));
                return self.subscribe_maps();
            }
        };

        if taken.missing_from.is_some() {
            return self.subscribe_maps();
        }

        if !taken.maps.is_empty() {
            self.sb = sb;
            self.sb.save(&mut txn);
            self.arriving.extend(taken.maps);
            let newest = self.sb.newest_map;
            self.queue(store, txn, TokenOwner::Maps(newest));
        }
        if let Some(pool) = taken.unknown_pool {
            let cause = format!("this OSD has pool {pool}, which the monitors have never created");
            return self.leave_other_history(&cause);
        }
        self.follow_mismatch(taken.mismatch);
    }

    /// True when records have begun to use the store's reserve. On a small store it is true sooner: there
    /// maps and logs together could keep an OSD full that has no objects left.
    fn lacks_space_for_maps(&self, store: &dyn ObjectStore) -> bool {
        let fs = store.statfs();
        let epochs = u64::from(self.sb.newest_map.0.saturating_sub(self.sb.oldest_map.0));
        let is_crowded = fs.available < fs.total / 5 && epochs * EPOCH_BYTES > fs.total / 16;
        is_crowded || self.space.spare(&fs) < fs.reserve
    }

    /// True while the store needs a checkpoint before it takes more. [`OsdCore::tend_maps`] follows that.
    pub(crate) fn awaits_checkpoint(&mut self, store: &dyn ObjectStore) -> bool {
        self.maps_fetch.is_pending()
            || attempt(store, &mut self.maps_fetch, || store.prepare(&Transaction::new())).is_none()
    }

    /// Trims maps, and takes those that had to wait.
    pub(crate) fn tend_maps(&mut self, store: &mut dyn ObjectStore) {
        self.trim_maps(store);
        self.take_map_messages(store);
    }

    /// Asks for every map behind the newest stored one, now and in future.
    pub(crate) fn subscribe_maps(&mut self) {
        let start = u64::from(self.sb.newest_map.0) + 1;
        let what: BTreeMap<_, _> = [("osdmap".to_owned(), SubItem { start, flags: 0 })].into();
        self.send_mon(&MMonSubscribe { what, ..Default::default() });
    }

    /// Maps up to `up_to` are durable: PGs may see them.
    pub(crate) fn maps_committed(&mut self, up_to: Epoch, store: &mut dyn ObjectStore) {
        let mut maps = Vec::new();
        while self.arriving.front().is_some_and(|m| m.epoch <= up_to) {
            maps.extend(self.arriving.pop_front());
        }

        let Some(newest) = maps.last().cloned() else { return };
        let old = std::mem::replace(&mut self.map, newest.clone());
        self.lease_work.granted |= self.leases.set_epoch(newest.epoch);

        let was_active = self.phase == Phase::Active;
        let mut previous = old.epoch;
        for map in &maps {
            // Our PGs begin an interval at the end of a gap. The other copies must begin one, too.
            if previous.0 > 0 && previous.next() < map.epoch {
                let text = format!("the maps between e{previous} and e{} are trimmed", map.epoch);
                self.log(LogLevel::Warn, text);
                self.boot_again(map.epoch);
            }

            self.watch_self(map);
            previous = map.epoch;
        }

        self.log(LogLevel::Info, format!("osdmap e{} -> e{}", old.epoch, newest.epoch));
        self.mark_down_gone(&old, &newest);
        self.space.retain(|osd| newest.is_up(osd));
        // An OSD boots with a new map, so this comes before its first write.
        store.set_compression(crate::compression::policy(&newest));
        for map in &maps {
            self.advance_to(map, store);
        }

        self.check_store_age(store);
        self.find_premerges();
        if self.phase == Phase::Active || matches!(self.phase, Phase::Stopping { .. }) {
            self.activate_all(store);
        }

        if was_active && self.phase == Phase::Preboot {
            self.send_mark_me_dead();
        }

        self.update_hb_peers();
        self.push_failure(&old, store);
        self.share_map_with_waiting_clients(store);
        self.out.push(OsdEffect::RequireFeatures(newest.required_features()));
        self.take_held(store);
        self.take_waiting(store);
        self.repeat_copies(store);
        self.resend_up_thru();
        self.boot_if_held();
        self.maybe_boot(store);

        if !self.map_messages.is_empty() || self.lacks_space_for_maps(store) {
            self.tend_maps(store);
        }
    }

    /// Acts on the state of this OSD in one map.
    fn watch_self(&mut self, map: &Arc<OsdMap>) {
        let me = self.cfg.whoami;
        let up = map.is_up(me) && map.uuid(me) == Some(self.sb.osd_fsid);
        let ours = up
            && map.addrs(me).is_some_and(|addrs| self.cfg.addrs.is_public(addrs))
            && map.cluster_addrs.get(me.0 as usize) == Some(&self.cfg.addrs.cluster);

        match self.phase {
            Phase::Booting { .. } | Phase::Preboot if ours => {
                let up_from = map.info(me).map_or(Epoch(0), |i| i.up_from);
                if up_from > self.mon.boot_epoch {
                    self.phase = Phase::Active;
                    self.forget_other_process();
                    // After a fault of the network, TCP may need minutes to resume the old session.
                    if self.reach.take().is_some() {
                        self.dial_mgr();
                    }
                    self.leases.booted(up_from);
                    self.sb.mounted = up_from;
                    // Space messages that were sent on sessions that have ended may be lost.
                    self.space.begin_anew();
                    self.log(LogLevel::Info, format!("up since e{up_from}"));
                }
            }
            Phase::Active if !ours => {
                self.log(LogLevel::Warn, format!("e{} wrongly marks me down", map.epoch));
                self.boot_again(map.epoch);
            }
            Phase::Stopping { .. } if !up => self.stop("marked down, as asked".to_owned(), false),
            _ => {}
        }
    }

    /// Ends sessions with OSDs that the map took down or that came up anew elsewhere.
    fn mark_down_gone(&mut self, old: &OsdMap, new: &OsdMap) {
        for osd in old.osds() {
            if !old.is_up(osd) || osd == self.cfg.whoami {
                continue;
            }

            let up_from = |m: &OsdMap| m.info(osd).map(|i| i.up_from);
            if new.is_up(osd) && up_from(new) == up_from(old) {
                continue;
            }

            let at = |v: &Arc<Vec<AddrVec>>| v.get(osd.0 as usize).cloned().unwrap_or_default();
            for (net, addrs) in [
                (Net::Cluster, at(&old.cluster_addrs)),
                (Net::HbBack, at(&old.hb_back_addrs)),
                (Net::HbFront, at(&old.hb_front_addrs)),
            ] {
                if !addrs.is_empty() {
                    self.out.push(OsdEffect::MarkDown { net, addrs });
                }
            }
        }
    }

    /// Keeps a peer's message until a newer map came.
    pub(crate) fn hold_for_map(&mut self, from: OsdId, m: PgMessage) {
        if self.held.back().is_none_or(|(_, last)| last.epoch != m.epoch) {
            self.subscribe_maps();
        }
        self.held.push_back((from, m));
    }

    /// A PG's removal is done: whatever waited for that goes on.
    pub(crate) fn settle_dropped(&mut self, store: &mut dyn ObjectStore) {
        if std::mem::take(&mut self.pg_dropped) {
            self.take_held(store);
            self.take_waiting(store);
        }
    }

    fn take_held(&mut self, store: &mut dyn ObjectStore) {
        for (from, m) in std::mem::take(&mut self.held) {
            self.on_pg_message(from, m, store);
        }
    }

    /// Drops maps that neither the monitors nor a PG need. The monitors keep any number while a PG is not
    /// clean, so a full store keeps only those of its PGs.
    fn trim_maps(&mut self, store: &mut dyn ObjectStore) {
        let (needed, margin) = if self.lacks_space_for_maps(store) {
            (oldest_needed(self), self.cfg.map_margin.min(FULL_MARGIN_EPOCHS))
        } else {
            (self.cluster_oldest.min(oldest_needed(self)), self.cfg.map_margin)
        };
        let keep_from = Epoch(needed.0.saturating_sub(margin));
        if self.sb.oldest_map == Epoch(0) || keep_from <= Epoch(self.sb.oldest_map.0 + margin) {
            return;
        }
        if self.awaits_checkpoint(store) {
            return;
        }

        let mut txn = Transaction::new();
        self.maps.trim(&mut self.sb, keep_from, &mut txn);
        self.sb.save(&mut txn);
        self.queue(store, txn, TokenOwner::Nobody);
    }
}
