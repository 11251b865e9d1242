//! Things that pass for others: the disk of another cluster or OSD, an OSD's clone, and a monitor's old
//! store.

use super::Presence;
use crate::clock::{MS, SEC};
use crate::event::Ev;
use crate::nemesis::Heal;
use crate::net::Node;
use crate::osd::OsdNode;
use crate::osd_shell::store_config;
use crate::world::World;
use objstore::{CommitToken, ObjectStore, Transaction};
use osd_core::{LoadError, Superblock};
use rng::Rng;
use store_core::Store;
use store_core::simdev::SimDevice;
use types::{Epoch, Fsid};

/// A clone must have ended after so long, and before so many maps were made.
const CLONE_LIFE: u64 = 30 * SEC;
const CLONE_MAPS_MAX: u32 = 200;

impl World {
    /// The disk as it would be if its power failed now.
    pub(super) fn copy_disk(&mut self, osd: usize) -> SimDevice {
        self.osds[osd].dev.crashed(&mut Rng::new(self.cruelty.rng.next_u64()))
    }

    /// The disk has had the OSD's number in a cluster that is younger or older.
    pub(super) fn start_on_foreign_disk(&mut self, osd: usize) -> bool {
        let mut cluster = [0; 16];
        self.cruelty.rng.fill(&mut cluster);
        let epoch = Epoch(self.cruelty.rng.below(3 * u64::from(self.osdmap().epoch.0)) as u32);
        let disk =
            OsdNode::new(osd, Fsid::from_random(cluster), self.disk_bytes(osd), &mut self.cruelty.rng).dev;

        let mut store = Store::open(Box::new(disk.clone()), store_config()).expect("a made store opens");
        let superblock = Superblock::load(&store).expect("a made store has a superblock");
        let mut txn = Transaction::new();
        Superblock { oldest_map: epoch, newest_map: epoch, ..superblock }.save(&mut txn);
        store.queue(txn, CommitToken(1)).expect("an empty store has space");
        while let Some(batch) = store.poll_io() {
            store.handle_io_done(disk.run(&batch));
        }

        self.start_on_wrong_disk(osd, disk)
    }

    pub(super) fn start_on_swapped_disk(&mut self, osd: usize) -> bool {
        let other = self.draw_osd();
        if other == osd || !self.osds[other].presence.has_disk() {
            return false;
        }

        let disk = self.copy_disk(other);
        self.start_on_wrong_disk(osd, disk)
    }

    /// The OSD must refuse the disk. It then gets its own back.
    fn start_on_wrong_disk(&mut self, osd: usize, disk: SimDevice) -> bool {
        match self.osds[osd].presence {
            Presence::Present => self.crash_for_a_while(osd, false),
            Presence::Away if self.osds[osd].run.is_none() => {}
            _ => return false,
        }

        let own = std::mem::replace(&mut self.osds[osd].dev, disk);
        match self.start_process(osd) {
            Err(LoadError::OtherCluster { .. } | LoadError::OtherOsd { .. }) => {}
            Err(e) => self.fail(format!("osd.{osd} refuses a wrong disk for another reason: {e}")),
            Ok(()) => {
                // The harm that it does makes the better report.
                self.wait(5 * SEC);
                self.fail(format!("osd.{osd} runs on a disk that is not its own"));
            }
        }

        self.osds[osd].dev = own;
        true
    }

    /// A copy of a running OSD's host starts beside it, under load. It must end, and the original must stay.
    pub(super) fn run_twice(&mut self, osd: usize) -> bool {
        // Those runs crash OSDs even while the cluster is calm, and the clone could then take over.
        let has_own_faults = self.resizer.enabled || self.upgrade.enabled;
        if has_own_faults || !self.runs(osd) || !self.calm_down() || !self.runs(osd) {
            self.end_calm();
            return false;
        }

        let node = self.cruelty.clone.node;
        let mut clone = OsdNode::new(osd, self.fsid, self.disk_bytes(osd), &mut self.cruelty.rng);
        clone.dev = self.copy_disk(osd);
        clone.inc = self.cruelty.clone.inc;
        self.osds.push(clone);
        self.cruelty.stored_copies.push(Vec::new());
        self.cruelty.clone.original = osd;

        let first = self.osdmap().epoch;
        self.work.paused = false;
        self.start_osd(node);
        let maps_made = |w: &World| w.osdmap().epoch.0 - first.0;
        self.run_until(self.now + CLONE_LIFE, |w| {
            w.osds[node].run.is_none() || maps_made(w) > CLONE_MAPS_MAX
        });
        if self.osds[node].run.is_some() {
            let maps = maps_made(self);
            self.fail(format!("two processes of osd.{osd} keep running, and {maps} maps were made"));
        }

        self.cruelty.clone.inc = self.osds[node].inc;
        self.cruelty.stored_copies.pop();
        self.osds.pop();
        self.end_calm();
        true
    }

    /// After some further steps the site loses power, and its monitor returns from a copy that lacks them.
    ///
    /// The operator keeps the clients away and tries that on copies of the disks, since nothing can make an
    /// old monitor safe for OSDs that have missed the same maps. In the end all get their real stores back.
    pub(super) fn monitor_goes_back(&mut self) -> bool {
        // The commands of those runs would be lost with the old store. Three monitors have their own faults.
        if self.resizer.enabled || self.upgrade.enabled || self.mon.are_three() {
            return false;
        }

        let old_store = self.mon.disk.clone();
        let old_epoch = self.osdmap().epoch;
        for _ in 0..self.cruelty.rng.range(1, 4) {
            let osd = self.draw_osd();
            self.take_any_step(osd);
        }
        if !self.calm_down() {
            self.end_calm();
            return false;
        }

        let is_awake = |node: &OsdNode| node.run.is_some() && node.presence != Presence::Hung;
        let running: Vec<usize> = (0..self.osds.len()).filter(|osd| is_awake(&self.osds[*osd])).collect();
        self.cut_power(&running);
        let real_disks: Vec<SimDevice> = running.iter().map(|osd| self.copy_disk(*osd)).collect();
        let real_store = std::mem::replace(&mut self.mon.disk, old_store);
        let real_log = self.mon.logged.take();

        let clients = (0..self.clients.len()).map(Node::Client);
        let links: Vec<_> = clients.flat_map(|client| [(client, Node::Mon), (Node::Mon, client)]).collect();
        self.net.blocked.extend(&links);
        self.net.severed.extend(&links);

        self.cruelty.has_old_monitor = true;
        self.run_on_old_store(&running, self.osdmap().epoch.0 - old_epoch.0);
        self.cut_power(&running);
        self.cruelty.has_old_monitor = false;

        self.mon.disk = real_store;
        self.mon.logged = real_log;
        self.mon.pending_command = None;
        self.mon.commands.clear();
        self.start_mon();
        for (osd, disk) in running.into_iter().zip(real_disks) {
            self.osds[osd].dev = disk;
            self.start_osd(osd);
        }

        self.net.severed.clear();
        self.on_heal(Heal::Unblock(links));
        self.end_calm();
        true
    }

    fn cut_power(&mut self, osds: &[usize]) {
        for osd in osds {
            self.crash_osd(*osd, true);
        }
        self.crash_mon();
    }

    /// The monitor uses some of the lost epochs again, or all of them, before the OSDs start.
    fn run_on_old_store(&mut self, osds: &[usize], lost_epochs: u32) {
        self.start_mon();
        let epochs = self.cruelty.rng.below(2 * u64::from(lost_epochs.min(50)) + 4);
        for verb in ["set", "unset"].iter().cycle().take(epochs as usize) {
            self.command(format!(r#"{{"prefix":"osd {verb}","key":"noscrub"}}"#));
        }
        self.run_until(self.now + 10 * SEC, |w| w.mon.commands.is_empty());

        for osd in osds {
            let wait = self.cruelty.rng.below(500 * MS);
            self.after(wait, Ev::OsdStart(*osd));
        }
        self.wait(8 * SEC);
    }
}
