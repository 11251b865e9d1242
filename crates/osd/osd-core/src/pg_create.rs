//! The monitors' requests to create PGs.

use crate::core::OsdCore;
use crate::event::LogLevel;
use crate::view::MapView;
use messages::{MMonSubscribe, MOsdPgCreate2, PgCreateExtra, SubItem};
use objstore::ObjectStore;
use pg::{ClusterMap, PastInterval, PgHistory};
use types::past_intervals::RwInterval;
use types::{Epoch, OsdId, SpgId};

/// The history of a PG in its first interval.
fn new_history(created: Epoch) -> PgHistory {
    PgHistory {
        epoch_created: created,
        last_epoch_started: created,
        last_interval_started: created,
        last_epoch_clean: created,
        last_interval_clean: created,
        same_interval_since: created,
        same_up_since: created,
        same_primary_since: created,
    }
}

/// The monitors record only who acted, and peering needs no more. Each shard keeps its position.
fn past_interval(interval: &RwInterval) -> PastInterval {
    let mut acting = Vec::new();
    for member in &interval.acting {
        let position = usize::try_from(member.shard.0).unwrap_or(acting.len());
        acting.resize(acting.len().max(position + 1), OsdId::NONE);
        acting[position] = member.osd;
    }

    let primary = acting.iter().copied().find(|osd| *osd != OsdId::NONE).unwrap_or(OsdId(-1));
    PastInterval {
        first: interval.first,
        last: interval.last,
        up: acting.clone(),
        acting,
        primary,
        up_primary: primary,
        maybe_went_rw: true,
    }
}

impl OsdCore {
    /// The monitors want PGs created that this OSD leads.
    pub(crate) fn on_pg_create(&mut self, msg: MOsdPgCreate2, store: &mut dyn ObjectStore) {
        for (pgid, (created, _stamp)) in msg.pgs {
            let extra = msg.pg_extra.get(&pgid);
            let pgid = self.shard_for(pgid.pg);
            if let Some(slot) = self.pgs.get(&pgid) {
                let is_created = slot.pg.is_created();
                if slot.pg.info().history.epoch_created < created {
                    let text = format!(
                        "pg {pgid} is not created anew, since osd.{} has a copy: if that is of no use, remove \
                         it with objectstore-tool",
                        self.cfg.whoami
                    );
                    self.cluster_log(LogLevel::Warn, text);
                }

                // The monitors forget a PG that is reported, so every member must have it durably. If that is
                // not known yet, the activation reports it.
                if is_created {
                    self.send_mon(&messages::MOsdPgCreated { pgid: pgid.pg, ..Default::default() });
                }
                continue;
            }
            if MapView(self.map.clone()).placement(pgid.pg).acting_primary != Some(self.cfg.whoami) {
                continue;
            }

            let has_first_map = matches!(self.maps.get(store, created), Ok(Some(_)));
            if let Some(extra) = extra.filter(|_| !has_first_map) {
                self.create_from_history(pgid, created, extra, msg.epoch, store);
                continue;
            }
            let same_primary_since = self.primary_since(pgid, created, store);
            let history = PgHistory { same_primary_since, ..new_history(created) };
            let from = created.max(self.sb.oldest_map);
            if from <= self.map.epoch {
                self.create_pg(pgid, history, Vec::new(), from, store);
            }
        }
    }

    /// Creates a PG whose first maps are not here, with the intervals that the monitors have recorded up to
    /// `epoch`. It may have served in them: a primary can fail before it has reported the creation.
    fn create_from_history(
        &mut self,
        pgid: SpgId,
        created: Epoch,
        extra: &PgCreateExtra,
        epoch: Epoch,
        store: &mut dyn ObjectStore,
    ) {
        let map = match self.maps.get(store, epoch) {
            Ok(Some(map)) => map,
            Ok(None) => return self.request_creates_again(),
            Err(e) => return self.stop(format!("osdmap {epoch}: {e}"), true),
        };
        if map.acting_primary(pgid.pg) != Some(self.cfg.whoami) {
            // The request is of an earlier interval. That of the present one follows.
            return;
        }

        let history = PgHistory {
            same_interval_since: extra.history.same_interval_since,
            same_up_since: extra.history.same_up_since,
            same_primary_since: extra.history.same_primary_since,
            ..new_history(created)
        };
        let past = extra.past_intervals.intervals.iter().map(past_interval).collect();
        self.create_pg(pgid, history, past, epoch, store);
    }

    /// The monitors answer a new subscription with all open requests, as of their newest map. Those of 0.4
    /// do so only in a new session.
    fn request_creates_again(&mut self) {
        let what = [("osd_pg_creates".to_owned(), SubItem { start: 0, flags: 0 })].into();
        self.send_mon(&MMonSubscribe { what, ..Default::default() });
    }

    /// Since when the PG has had its primary of epoch `created`. That is earlier for `force-create-pg`, and
    /// clients do not repeat what they have sent since.
    fn primary_since(&mut self, pgid: SpgId, created: Epoch, store: &dyn ObjectStore) -> Epoch {
        let mut primary_in = |epoch| self.maps.get(store, epoch).ok()??.acting_primary(pgid.pg);
        let Some(primary) = primary_in(created) else { return created };
        let same = (1..created.0).rev().map(Epoch).take_while(|epoch| primary_in(*epoch) == Some(primary));
        same.last().unwrap_or(created)
    }
}
