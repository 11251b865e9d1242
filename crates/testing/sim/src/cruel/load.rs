//! The requests of a cruel run beside the workload: objects that are written once, bursts, an image with
//! snapshots, rollbacks, copies, and an omap that no single message holds.

use super::state::Step;
use crate::clock::SEC;
use crate::model::{Act, State, Template, WriteReq};
use crate::world::World;
use bytes::Bytes;
use messages::OsdFlags;
use std::rc::Rc;
use types::PoolId;

/// The objects of which all acting copies may rot.
const SOUND_OBJECTS: usize = 4;
/// The object whose clones share most of their data, and its blocks of 4 KiB.
pub(super) const IMAGE: &str = "image";
pub(super) const IMAGE_BLOCKS: u64 = 32;

impl World {
    pub(super) fn write_extra_objects(&mut self) {
        if self.cruelty.has_image() {
            let data = self.noise(IMAGE_BLOCKS * 4096);
            self.write_extra(0, self.work.pools[0], IMAGE, Act::WriteFull(data));
        }

        // A disaster could take the template, and with it the objects of PGs that it has spared.
        if !self.cruelty.has_disasters && self.work.rng.chance(400) {
            self.write_template();
        }

        if !self.cruelty.draws(Step::AllCopiesRot) || self.redundancy.profile.is_some() {
            return;
        }

        for n in 0..SOUND_OBJECTS {
            let pool = self.work.pools[n % self.work.pools.len()];
            let name = format!("once{n}");
            let data = self.noise(70_000);

            self.write_extra(0, pool, &name, Act::WriteFull(data));
            self.cruelty.sound_objects.push((pool, name));
        }

        // An OSD that leaves from now on has them.
        let is_written = |w: &mut World| w.clients[0].ops.values().all(|op| !op.name.starts_with("once"));
        if !self.run_until(self.now + 60 * SEC, is_written) {
            self.cruelty.sound_objects.clear();
        }
    }

    fn write_template(&mut self) {
        let pool = *self.work.rng.pick(&self.work.pools);
        let name = "template";
        let marker = (Bytes::from_static(b"v"), Bytes::from_static(b"template"));
        let mut acts =
            vec![Act::WriteFull(self.noise(20_000)), Act::SetXattr(marker.0.clone(), marker.1.clone())];
        if self.redundancy.profile.is_none() {
            acts.push(Act::OmapSet(vec![marker]));
        }

        let request = WriteReq { acts, snap_seq: 0, snaps: Vec::new() };
        let (_, written) = State::absent().apply(&request);
        let head = written.and_then(|state| state.head).expect("the request makes the object");
        let request_id = self.work.next_request_id();
        self.submit_change(0, pool, name.to_owned(), request_id, request);

        if self.run_until(self.now + 60 * SEC, |w| w.oracle.writes_open(name) == 0) {
            let content = Rc::unwrap_or_clone(head);
            self.cruelty.template = Some(Rc::new(Template { pool, name: name.to_owned(), content }));
        }
    }

    /// Now and then, a write that takes its bytes from a snapshot or from another object.
    pub(crate) fn draw_replacement(&mut self) -> Option<Act> {
        let work = &mut self.work;
        if !self.opts.cruel || !work.rng.chance(150) {
            return None;
        }

        if !work.snaps.is_empty() && work.rng.chance(500) {
            return Some(Act::Rollback(*work.rng.pick(&work.snaps)));
        }
        self.cruelty.template.clone().map(Act::CopyFrom)
    }

    /// A client writes or deletes many small objects at once.
    pub(super) fn burst(&mut self) -> bool {
        let client = self.cruelty.rng.below(self.clients.len() as u64) as usize;
        let deletes = self.cruelty.rng.chance(400);
        let pool = self.work.pools[0];
        for n in 0..self.cruelty.bounds.burst {
            let name = format!("b{n}");
            if !self.may_write(&name) {
                continue;
            }

            let data = Bytes::from(self.now.to_string());
            self.write_extra(client, pool, &name, if deletes { Act::Delete } else { Act::WriteFull(data) });
        }
        true
    }

    /// How long the drawn `osd_recovery_sleep` makes it take to copy a burst's objects to every OSD.
    pub(crate) fn time_asleep(&self) -> u64 {
        let sleep = self.pacing().recovery_sleep.any.as_nanos() as u64;
        sleep * (self.burst_objects() * self.osds.len()) as u64
    }

    /// The objects that a burst makes.
    pub(crate) fn burst_objects(&self) -> usize {
        if self.opts.cruel { self.cruelty.bounds.burst } else { 0 }
    }

    /// Changes one block of the image, and then makes or removes a snapshot.
    pub(super) fn snapshot_image(&mut self) -> bool {
        if !self.may_write(IMAGE) || !self.clients[0].pool_ops.is_empty() {
            return false;
        }

        let offset = self.cruelty.rng.below(IMAGE_BLOCKS) * 4096;
        let data = self.noise(4096);
        self.write_extra(0, self.work.pools[0], IMAGE, Act::Write(offset, data));
        self.cruelty.image_writes += 1;
        self.snap_next(0);
        true
    }

    pub(super) fn grow_omap(&mut self) -> bool {
        if !self.may_write("index") || self.redundancy.profile.is_some() {
            return false;
        }

        let mut pairs = Vec::new();
        for _ in 0..20 {
            let key = Bytes::from(format!("k{}", self.cruelty.rng.below(60)));
            pairs.push((key, self.noise(4000)));
        }
        self.write_extra(0, self.work.pools[0], "index", Act::OmapSet(pairs));
        true
    }

    /// A new snapshot waits until no write is open.
    fn may_write(&self, name: &str) -> bool {
        self.work.coming.is_none() && self.oracle.writes_open(name) == 0
    }

    fn noise(&mut self, len: u64) -> Bytes {
        let mut data = vec![0; len as usize];
        self.cruelty.rng.fill(&mut data);
        data.into()
    }

    fn write_extra(&mut self, client: usize, pool: PoolId, name: &str, act: Act) {
        self.cruelty.extra_objects.insert((pool, name.to_owned()));

        let request_id = self.work.next_request_id();
        let request =
            WriteReq { acts: vec![act], snap_seq: self.work.snap_seq, snaps: self.work.snaps.clone() };
        self.submit_change(client, pool, name.to_owned(), request_id, request);
    }

    pub(crate) fn read_extra_objects(&mut self) {
        for (pool, name) in self.cruelty.extra_objects.clone() {
            for snap in self.live_snaps().into_iter().filter(|_| name == IMAGE) {
                self.submit_read(0, pool, name.clone(), Some(snap), (0, 0), OsdFlags(0));
            }
            self.submit_read(0, pool, name, None, (0, 0), OsdFlags(0));
        }
    }
}
