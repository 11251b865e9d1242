//! The end of a cruel run: absent OSDs return, dead ones are replaced or purged, and the operator follows
//! `docs/operate/recovery.md` for the PGs that a disaster has hit.

use super::Presence;
use crate::clock::SEC;
use crate::net::Node;
use crate::osd_shell::store_config;
use crate::world::World;
use denc::Features;
use messages::{MCommand, Message};
use objstore::{CollId, CommitToken, ObjectStore, Transaction, TxnOp};
use osd_core::{Net, OsdEvent, SessionId};
use pg::PgState;
use pg::offline::StoredPg;
use store_core::Store;
use types::PgId;

/// The operator's session with an OSD. The network never gets that far.
const OPERATOR_SESSION: u64 = u64::MAX;
/// So often the operator tries a remedy for a PG.
const ATTEMPTS: usize = 8;

impl World {
    pub(super) fn restore_cluster(&mut self) {
        self.nemesis.paused = true;
        self.heal_passing_faults();
        self.unset_flags();

        while !self.cruelty.absent.is_empty() {
            let osd = *self.cruelty.rng.pick(&self.cruelty.absent);
            self.end_absence(osd);
            let pause = self.cruelty.rng.below(SEC);
            self.wait(pause);
        }

        let needed = self.osdmap().pools.values().map(|pool| usize::from(pool.size)).max().unwrap_or(0);
        for osd in 0..self.osds.len() {
            let present = self.osds.iter().filter(|node| node.presence == Presence::Present).count();
            if self.osds[osd].presence.has_disk() {
                continue;
            }

            if present < needed || self.cruelty.rng.chance(500) {
                self.replace_disk(osd);
            } else {
                self.purge(osd);
            }
        }

        for osd in 0..self.osds.len() {
            self.command(format!(r#"{{"prefix":"osd reweight","id":{osd},"weight":1.0}}"#));
            self.command(format!(r#"{{"prefix":"osd crush reweight","name":"osd.{osd}","weight":1.0}}"#));
        }

        for _ in 0..ATTEMPTS {
            if !self.has_forfeits() || !self.calm_down() {
                break;
            }
            self.wait(3 * SEC);

            let hit: Vec<PgId> = self.pgs().into_iter().filter(|pg| self.is_forfeited(*pg)).collect();
            for pg in hit {
                self.remedy(pg);
            }
        }
        self.work.paused = false;
    }

    fn remedy(&mut self, pg: PgId) {
        let Some((osd, primary)) = self.primary_of(pg) else { return self.force_create(pg) };
        let state = primary.state();
        let has_unfound = primary.unfound().next().is_some();

        if has_unfound {
            self.mark_unfound_lost(osd, pg);
        } else if state == PgState::Incomplete && self.redundancy.profile.is_none() {
            self.mark_complete(osd, pg);
        } else if state == PgState::Incomplete {
            self.remove_copies(pg);
            self.force_create(pg);
        }
    }

    fn force_create(&mut self, pg: PgId) {
        let has_copy = (0..self.osds.len()).any(|osd| self.copies_on(osd).iter().any(|c| c.pgid.pg == pg));
        let command =
            format!(r#"{{"prefix":"osd force-create-pg","pgid":"{pg}","yes_i_really_mean_it":true}}"#);
        if !has_copy && self.order(command) {
            self.count("force-create-pg");
        }
    }

    fn mark_unfound_lost(&mut self, osd: usize, pg: PgId) {
        let reverts = self.redundancy.profile.is_none() && self.cruelty.rng.chance(500);
        let mode = if reverts { "revert" } else { "delete" };
        let command =
            format!(r#"{{"prefix":"pg","pgid":"{pg}","cmd":"mark_unfound_lost","mulcmd":"{mode}"}}"#);
        self.trace.line(self.now, || format!("operator: {command}"));

        let tell = MCommand { fsid: self.fsid, cmd: vec![command], ..MCommand::default() };
        let msg = Message::new(&tell, Features::ALL);
        self.osd_accepted(osd, OPERATOR_SESSION, Node::Client(0), crate::net::Chan::Osd(Net::Public));
        self.osd_event(
            osd,
            OsdEvent::Message { session: SessionId(OPERATOR_SESSION), net: Net::Public, msg },
        );
        self.count("mark_unfound_lost");
    }

    fn mark_complete(&mut self, osd: usize, pg: PgId) {
        let epoch = self.osdmap().epoch;
        let pgid = self.any_copy(pg);
        self.trace.line(self.now, || format!("operator: mark-complete of pg {pg} on osd.{osd}"));
        self.edit_store(osd, |store| {
            let stored = StoredPg::load(store, pgid).ok();
            stored.map_or_else(Transaction::new, |stored| stored.mark_complete(store, epoch))
        });
        self.count("mark-complete");
    }

    /// As `export-remove` does, on all OSDs while they are stopped.
    fn remove_copies(&mut self, pg: PgId) {
        let running: Vec<usize> = (0..self.osds.len()).filter(|osd| self.runs(*osd)).collect();
        for osd in running {
            self.edit_store(osd, |store| {
                let copies = pg::stored_pgs(store).into_iter().filter(|pgid| pgid.pg == pg);
                copies.map(|pgid| TxnOp::RemoveColl { coll: CollId::Pg(pgid) }).collect::<Vec<_>>().into()
            });
        }
    }

    /// Stops an OSD, changes its store as `objectstore-tool` would, and starts it again.
    fn edit_store(&mut self, osd: usize, edit: impl FnOnce(&Store) -> Transaction) {
        self.crash_osd(osd, true);

        let dev = self.osds[osd].dev.clone();
        let mut store = Store::open(Box::new(dev.clone()), store_config()).expect("the store opens");
        let txn = edit(&store);
        store.queue(txn, CommitToken(1)).expect("the store has space");
        while let Some(batch) = store.poll_io() {
            store.handle_io_done(dev.run(&batch));
        }

        self.start_osd(osd);
    }
}
