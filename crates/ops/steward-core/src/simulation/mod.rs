//! Backups, retention, pruning and restores of servers with two disks, under faults that one seed draws:
//! lost and truncated packs, requests that fail, and kills between any two changes.
//!
//! The decisions are those of the real cores. The store and RBD are models, and the jobs here call the cores
//! in the order in which the shells do. Each disk stands for one part of a large one, and two machines, each
//! with a cache of its own, take turns.
//!
//! What must hold:
//! - A backup that succeeds has its disks' bytes, in packs that the store has.
//! - Pruning harms no backup, and retention keeps the newest of each server. A run on request never costs
//!   a server one of its last scheduled backups.
//! - A disk keeps its user's snapshot, and that of its newest backup. A backup that succeeds leaves no other.
//! - At each instant a disk's name opens its former bytes or the backup's, whole, and never an image in the
//!   trash. The former image stays.
//! - A restore without faults from a whole backup succeeds, whatever earlier ones have left.

mod rbd;
mod store;

use crate::expiry::{Policy, expired_backups, is_obsolete_snapshot};
use backup_core::prune::{Sweep, Used};
use backup_core::restore::{Outcome, Step};
use backup_core::{BlobKind, CHUNK_BYTES, Id, Index, Known, Node, Pack, chunks, survey, swap};
use rbd::{Image, Pool, USERS_SNAPSHOT};
use rng::Rng;
use schedule::{Calendar, Counting, Retention, Span, TimeZone};
use std::collections::{BTreeMap, BTreeSet};
use store::{Backup, SavedDisk, Store, blob_id};

const SEEDS: u64 = 100;
const SERVERS: usize = 2;
const DISKS: usize = 2;
const CHUNKS: usize = 4;
const ROUNDS: i64 = 60;
const PREFIX: &str = "backup.";
/// The schedule is due once in so many rounds. A run in another round is one on request.
const PERIOD: u32 = 2;

/// Each byte stands for a chunk.
type Content = [u8; CHUNKS];

/// A bug that is planted, and must be found.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    /// The index is not compared with a listing of the packs.
    TrustIndex,
    /// Only the chunks that a backup reads are checked against that listing.
    TrustParent,
    /// An unchanged part that was once whole is taken over although a pack was lost since.
    TrustKnownAfterLoss,
    /// The same although another machine's pruning has taken the lost pack out of the index.
    TrustKnownAfterPruning,
    /// A restore writes into the disk itself.
    OverwriteBeforeWhole,
    /// A restore swaps its staging images in although one could not be filled.
    SwapAfterFailure,
    /// A staging image whose swap was broken off is taken for garbage.
    DiscardLiveStaging,
    /// Retention takes a run on request for a scheduled one.
    CountRequestedRuns,
    /// A sparse pack goes although the store has lost the copy of its blobs.
    TrustCopy,
    /// All snapshots of a disk are taken for the schedule's.
    IgnorePrefix,
    /// A backup that has failed removes the earlier snapshots, as one that has succeeded.
    RemoveBaseAfterFailure,
}

/// Why a job has ended early.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Stop {
    /// A request has failed. The job may clean up.
    Failed,
    Killed,
}

struct World {
    rng: Rng,
    bug: Option<Bug>,
    /// The chance in a thousand that a request of the present job meets a fault.
    fault_rate: u64,
    store: Store,
    /// What the machine that runs the present job knows of the store, and what the other one does.
    known: [Known; 2],
    /// The index files that have ever been listed. Only a planted bug uses them.
    former_index_files: BTreeSet<Id>,
    pool: Pool,
    /// What each disk may hold now.
    allowed: BTreeMap<String, Vec<Content>>,
    /// The ids of all images that were a disk when a restore began.
    formers: BTreeSet<String>,
    violation: Option<String>,
}

fn disk_name(server: usize, disk: usize) -> String {
    format!("server{server}-disk{disk}")
}

/// It stands for the tree of a part with these chunks.
fn tree_id(chunks: &[Id]) -> Id {
    Id::of(&Vec::from_iter(chunks.iter().map(|id| id.0[0])))
}

impl World {
    fn new(seed: u64, bug: Option<Bug>) -> World {
        let mut pool = Pool::default();
        let mut allowed = BTreeMap::new();
        for name in (0..SERVERS * DISKS).map(|n| disk_name(n / DISKS, n % DISKS)) {
            pool.create(&name);
            allowed.insert(name, vec![Content::default()]);
        }

        World {
            rng: Rng::new(seed),
            bug,
            fault_rate: 0,
            store: Store::default(),
            known: Default::default(),
            former_index_files: BTreeSet::new(),
            pool,
            allowed,
            formers: BTreeSet::new(),
            violation: None,
        }
    }

    fn require(&mut self, holds: bool, invariant: &str) {
        if !holds {
            self.violation.get_or_insert(invariant.to_owned());
        }
    }

    fn check_disks(&mut self) {
        let is_whole = |(name, allowed): (&String, &Vec<Content>)| {
            self.pool.open(name).is_some_and(|image| allowed.contains(&image.content))
        };
        self.require(self.allowed.iter().all(is_whole), "a disk is neither as it was nor as it was saved");

        let is_trashed =
            |name: &String| self.pool.look_up(name).opens.is_some_and(|id| self.pool.is_trashed(&id));
        self.require(!self.allowed.keys().any(is_trashed), "a disk is in the trash");
    }

    /// Comes before each request to the store or to RBD.
    fn request(&mut self) -> Result<(), Stop> {
        self.check_disks();
        if self.rng.chance(self.fault_rate) {
            return Err(*self.rng.pick(&[Stop::Failed, Stop::Killed]));
        }
        Ok(())
    }

    fn find_lost(&mut self) -> Result<BTreeSet<Id>, Stop> {
        self.request()?;
        let listing = self.store.listing();
        let is_lost = |pack: &&Pack| survey::is_lost(pack.file_bytes(), listing.get(&pack.id).copied());
        let lost = self.store.indexed_packs().filter(is_lost).map(|pack| pack.id);
        Ok(lost.filter(|_| self.bug != Some(Bug::TrustIndex)).collect())
    }

    fn load_index(&mut self) -> Result<Index, Stop> {
        let lost = self.find_lost()?;
        Ok(self.store.index(&lost))
    }

    /// What still holds of this machine's findings.
    fn load_known(&mut self, lost: &BTreeSet<Id>) -> Known {
        let mut files = self.store.index_file_ids();
        if self.bug == Some(Bug::TrustKnownAfterPruning) {
            self.former_index_files.append(&mut files);
            files.clone_from(&self.former_index_files);
        }

        let none = BTreeSet::new();
        let lost = if self.bug == Some(Bug::TrustKnownAfterLoss) { &none } else { lost };
        self.known[0].clone().carried_over(files, lost)
    }

    fn guest_writes(&mut self) {
        let name = disk_name(self.rng.index(SERVERS), self.rng.index(DISKS));
        let Some(image) = self.pool.open_mut(&name) else { return };
        for _ in 0..*self.rng.pick(&[1, 1, 2 * CHUNKS]) {
            image.content[self.rng.index(CHUNKS)] = self.rng.below(24) as u8;
        }
        self.allowed.insert(name, vec![image.content]);
    }

    fn save_disk(
        &mut self,
        name: &str,
        snapshot: &str,
        earlier: Option<&SavedDisk>,
        index: &mut Index,
        findings: &mut Known,
    ) -> Result<SavedDisk, Stop> {
        let image_id = self.pool.look_up(name).opens.ok_or(Stop::Failed)?;
        let Image { content, snapshots } = self.pool.open(name).ok_or(Stop::Failed)?.clone();
        let size = CHUNKS as u64 * CHUNK_BYTES;

        let mut known = vec![None; CHUNKS];
        if let Some(earlier) = earlier.filter(|earlier| earlier.image_id == image_id)
            && let Some(base) = snapshots.get(&earlier.snapshot)
        {
            let ignores_loss = self.bug == Some(Bug::TrustParent);
            let trusted = if ignores_loss { self.store.index(&BTreeSet::new()) } else { index.clone() };
            let is_whole = findings.whole_disks.remove(&tree_id(&earlier.node.content));
            let is_stored = |id| is_whole || trusted.find(BlobKind::Data, id).is_some();
            for n in (0..CHUNKS).filter(|n| base[*n] == content[*n]) {
                known[n] = chunks::inherited(&earlier.node.content, size, size, n, is_stored);
            }
        }

        let mut ids = Vec::new();
        let mut new = BTreeSet::new();
        for (chunk, known) in content.into_iter().zip(known) {
            if known.is_none() && index.find(BlobKind::Data, blob_id(chunk)).is_none() {
                new.insert(chunk);
            }
            ids.push(known.unwrap_or(blob_id(chunk)));
        }

        // Small chunks share a pack, as those of files do.
        for chunks in Vec::from_iter(new).chunks(*self.rng.pick(&[1, CHUNKS])) {
            self.request()?;
            index.add(self.store.put_pack(chunks.to_vec(), self.rng.next_u64()));
        }

        findings.whole_disks.insert(tree_id(&ids));
        let node = Node::file(name, Default::default(), size, ids);
        Ok(SavedDisk { node, image_id, snapshot: snapshot.to_owned(), content })
    }

    fn save_server(&mut self, server: usize, time: i64, snapshot: &str) -> Result<(), Stop> {
        let lost = self.find_lost()?;
        let mut index = self.store.index(&lost);
        let mut known = self.load_known(&lost);
        let earlier = self.store.backups.iter().rfind(|backup| backup.server == server).cloned();

        let mut disks = Vec::new();
        for n in 0..DISKS {
            let name = disk_name(server, n);
            self.request()?;
            let image = self.pool.open_mut(&name).ok_or(Stop::Failed)?;
            image.snapshots.insert(snapshot.to_owned(), image.content);
            let earlier = earlier.as_ref().map(|backup| &backup.disks[n]);
            disks.push(self.save_disk(&name, snapshot, earlier, &mut index, &mut known)?);
        }

        self.request()?;
        let stored = self.store.index(&BTreeSet::new());
        let file =
            self.store.put_index_file(index.packs().filter(|pack| !stored.has_pack(pack.id)).collect());
        known.add_index_file(file);
        self.former_index_files.insert(file);

        self.request()?;
        let backup = Backup { server, time, disks };
        self.require(self.store.is_whole(&backup), "a backup has succeeded, and cannot be restored");
        self.store.backups.push(backup);
        self.known[0] = known;
        Ok(())
    }

    /// Cleans a disk up after an attempt to save the snapshot `taken`.
    fn remove_snapshots(
        &mut self,
        server: usize,
        disk: usize,
        taken: &str,
        is_saved: bool,
    ) -> Result<(), Stop> {
        let prefix = if self.bug == Some(Bug::IgnorePrefix) { "" } else { PREFIX };
        let counts_as_saved = is_saved || self.bug == Some(Bug::RemoveBaseAfterFailure);
        let newest = self.store.backups.iter().rfind(|backup| backup.server == server);
        let base = newest.map(|backup| backup.disks[disk].snapshot.clone());

        let image = self.pool.open_mut(&disk_name(server, disk)).ok_or(Stop::Failed)?;
        let mut needed = BTreeSet::from([USERS_SNAPSHOT.to_owned()]);
        // A restore may have replaced the image that had it.
        needed.extend(base.filter(|name| image.snapshots.contains_key(name)));

        image.snapshots.retain(|name, _| !is_obsolete_snapshot(name, prefix, taken, counts_as_saved));
        let left: BTreeSet<String> = image.snapshots.keys().cloned().collect();

        self.require(left.is_superset(&needed), "a snapshot that is needed was removed");
        self.require(!is_saved || left.is_subset(&needed), "an obsolete snapshot stays");
        Ok(())
    }

    fn run_schedule(&mut self, time: i64) -> Result<(), Stop> {
        let snapshot = format!("{PREFIX}{time}");
        for server in 0..SERVERS {
            let saved = self.save_server(server, time, &snapshot);
            if saved == Err(Stop::Killed) {
                return saved;
            }

            for disk in 0..DISKS {
                self.request()?;
                self.remove_snapshots(server, disk, &snapshot, saved.is_ok())?;
            }
        }

        let all: Vec<(usize, i64)> =
            self.store.backups.iter().map(|backup| (backup.server, backup.time)).collect();
        let period = if self.bug == Some(Bug::CountRequestedRuns) { 1 } else { PERIOD };
        let policy = Policy {
            keep: Retention { last: 2, ..Retention::default() },
            counting: Counting::Overlapping,
            when: Calendar::Every(Span::from_secs(period), 0),
            zone: TimeZone::UTC,
            by_hand_since: None,
        };
        let is_scheduled = |time: i64| time % i64::from(PERIOD) == 0;

        for n in expired_backups(&all, &BTreeSet::new(), &policy, time, |_| true).into_iter().rev() {
            self.request()?;
            let newer = all[n + 1..].iter().filter(|(server, _)| *server == all[n].0);
            self.require(newer.clone().count() >= 2, "retention has removed one of a server's last backups");

            let newer_scheduled = newer.filter(|(_, time)| is_scheduled(*time)).count();
            self.require(
                newer_scheduled >= 2 || !is_scheduled(all[n].1),
                "a run on request has displaced a scheduled backup",
            );
            self.store.backups.remove(n);
        }
        // Mostly it is not due.
        if self.rng.one_in(2) { self.prune() } else { Ok(()) }
    }

    fn prune(&mut self) -> Result<(), Stop> {
        let lost = self.find_lost()?;
        let mut used = Used::default();
        let disks = self.store.backups.iter().flat_map(|backup| &backup.disks);
        for id in disks.flat_map(|disk| &disk.node.content) {
            used.add(BlobKind::Data, *id);
        }
        self.sweep(Sweep::new(&mut used, &lost, &BTreeSet::new()))?;

        let index = self.store.index(&BTreeSet::new());
        let sparse = Vec::from_iter(index.packs().filter(|pack| used.is_sparse(pack)));
        let mut copies = self.copy_packs(&sparse, &index, &used)?;
        let Some(newest_copy) = copies.last() else { return Ok(()) };

        if self.rng.one_in(3) {
            self.store.remove_pack(newest_copy.id);
        }
        if self.bug != Some(Bug::TrustCopy) {
            let listing = self.store.listing();
            copies.retain(|pack| !survey::is_lost(pack.file_bytes(), listing.get(&pack.id).copied()));
        }
        let replaced = used.replaced(&sparse, &copies);
        self.sweep(Sweep::new(&mut used, &BTreeSet::new(), &replaced))
    }

    fn copy_packs(&mut self, sparse: &[Pack], index: &Index, used: &Used) -> Result<Vec<Pack>, Stop> {
        let mut copies = Vec::new();
        for pack in sparse {
            self.request()?;
            let chunks = used.blobs_in(pack).map(|blob| self.store.read(index, blob.id));
            let Some(chunks) = chunks.collect() else { continue };
            let copy = self.store.put_pack(chunks, self.rng.next_u64());

            self.request()?;
            self.store.put_index_file(vec![copy.clone()]);
            copies.push(copy);
        }
        Ok(copies)
    }

    /// It replaces a few index files at a time, and leaves some alone that lose no entry.
    fn sweep(&mut self, mut sweep: Sweep<'_>) -> Result<(), Stop> {
        let whole = self.store.count_whole();
        let mut files = self.store.index_files.clone();
        files.sort_by_cached_key(|_| self.rng.next_u64());

        for batch in files.chunks(*self.rng.pick(&[1, 2, 100])) {
            let entries = Vec::from_iter(batch.iter().flat_map(|(_, packs)| packs));
            let kept = Vec::from_iter(entries.iter().copied().filter(|pack| sweep.keeps(pack)).cloned());
            if kept.len() == entries.len() && self.rng.one_in(2) {
                continue;
            }

            self.request()?;
            self.store.put_index_file(kept);
            for (source, _) in batch {
                self.request()?;
                self.store.index_files.retain(|(id, _)| id != source);
                self.require(self.store.count_whole() == whole, "a new index has harmed a backup");
            }
        }

        for id in self.store.listing().into_keys().filter(|id| sweep.removes(*id)) {
            self.request()?;
            self.store.remove_pack(id);
            self.require(self.store.count_whole() == whole, "pruning has harmed a backup");
        }
        Ok(())
    }

    fn swap_names(&mut self, name: &str, staging: &str, staging_id: &str) -> Result<(), Stop> {
        loop {
            self.request()?;
            match swap::next_step(&self.pool.observe(name, staging), staging_id) {
                swap::Step::Done => return Ok(()),
                swap::Step::StagingIsGone => return Err(Stop::Failed),
                step => self.pool.apply(step, name, staging, staging_id),
            }
        }
    }

    fn clear_staging_images(&mut self, name: &str) -> Result<(), Stop> {
        for (staging, id) in self.pool.staging_images_of(name) {
            if swap::is_live(&self.pool.look_up(name), &id) && self.bug != Some(Bug::DiscardLiveStaging) {
                self.swap_names(name, &staging, &id)?;
            } else {
                self.request()?;
                self.pool.remove(&staging);
            }
        }

        Ok(())
    }

    fn fill(&mut self, saved: &Node, staging: &str, index: &Index) -> Result<(), Stop> {
        self.clear_staging_images(&saved.name)?;
        self.request()?;
        self.pool.create(staging);

        for (n, id) in saved.content.iter().enumerate() {
            self.request()?;
            if self.rng.chance(self.fault_rate) {
                self.store.damage(&mut self.rng);
            }
            let chunk = self.store.read(index, *id).ok_or(Stop::Failed)?;
            self.pool.open_mut(staging).ok_or(Stop::Failed)?.content[n] = chunk;
            if self.bug == Some(Bug::OverwriteBeforeWhole) {
                self.pool.open_mut(&saved.name).ok_or(Stop::Failed)?.content[n] = chunk;
            }
        }
        Ok(())
    }

    fn swap_all(&mut self, backup: &Backup, staging_images: &[String]) -> Result<(), Stop> {
        for (disk, staging) in backup.disks.iter().zip(staging_images) {
            self.allowed.entry(disk.node.name.clone()).or_default().push(disk.content);
            let staging_id = self.pool.look_up(staging).listed.ok_or(Stop::Failed)?;
            self.swap_names(&disk.node.name, staging, &staging_id)?;
        }
        Ok(())
    }

    fn restore(&mut self, backup: &Backup) -> Result<(), Stop> {
        let index = self.load_index()?;
        let number = self.rng.next_u64() as u32;
        let staging_images: Vec<String> =
            backup.disks.iter().map(|disk| swap::staging_name(&disk.node.name, number)).collect();

        let mut result = Ok(());
        let mut next = Some(Step::FIRST);
        while let Some(step) = next {
            let done = match step {
                Step::Fill(n) => self.fill(&backup.disks[n].node, &staging_images[n], &index),
                Step::Swap => self.swap_all(backup, &staging_images),
                Step::Discard => staging_images
                    .iter()
                    .try_for_each(|staging| self.request().map(|()| self.pool.remove(staging))),
            };

            let outcome = match (done, step) {
                (Err(Stop::Killed), _) => return done,
                (Ok(()), _) => Outcome::Done,
                (Err(_), Step::Swap) => Outcome::BrokenOff,
                (Err(_), _) if self.bug == Some(Bug::SwapAfterFailure) => Outcome::Done,
                (Err(_), _) => Outcome::Failed,
            };
            result = result.and(done);
            next = step.next(outcome, DISKS);
        }
        result
    }

    fn restore_any(&mut self) {
        if self.store.backups.is_empty() {
            return;
        }
        let backup = self.rng.pick(&self.store.backups).clone();
        let must_succeed = self.fault_rate == 0 && self.store.is_whole(&backup);
        for disk in &backup.disks {
            self.formers.extend(self.pool.look_up(&disk.node.name).opens);
        }

        let is_restored = self.restore(&backup).is_ok();
        self.check_disks();
        self.require(is_restored || !must_succeed, "a restore from a whole backup has failed");
        self.require(self.formers.iter().all(|id| self.pool.can_find(id)), "a former disk is lost");

        for disk in &backup.disks {
            let name = &disk.node.name;
            let content = self.pool.open(name).map(|image| image.content);
            if is_restored {
                self.require(content == Some(disk.content), "a restore has succeeded with other bytes");
                self.require(
                    self.pool.staging_images_of(name).is_empty(),
                    "a restore has left a staging image",
                );
            }
            self.allowed.insert(name.clone(), Vec::from_iter(content));
        }
    }
}

/// The first invariant that a seed's run breaks.
fn violation(seed: u64, bug: Option<Bug>) -> Option<String> {
    let mut world = World::new(seed, bug);
    for time in 0..ROUNDS {
        world.fault_rate = *world.rng.pick(&[0, 20, 60]);
        if world.rng.one_in(4) {
            world.known.swap(0, 1);
        }

        match world.rng.below(9) {
            0..3 => world.guest_writes(),
            3..5 => _ = world.run_schedule(time),
            5 => world.store.damage(&mut world.rng),
            6 => _ = world.prune(),
            _ => world.restore_any(),
        }

        if let Some(violation) = world.violation {
            return Some(format!("seed {seed}, round {time}: {violation}"));
        }
    }

    None
}

#[test]
fn no_fault_loses_a_disk_or_passes_for_a_backup() {
    assert_eq!((0..SEEDS).find_map(|seed| violation(seed, None)), None);
}

#[test]
fn each_planted_bug_is_found() {
    for (bug, invariant) in [
        (Bug::TrustIndex, "cannot be restored"),
        (Bug::TrustParent, "cannot be restored"),
        (Bug::TrustKnownAfterLoss, "cannot be restored"),
        (Bug::TrustKnownAfterPruning, "cannot be restored"),
        (Bug::OverwriteBeforeWhole, "neither as it was"),
        (Bug::SwapAfterFailure, "neither as it was"),
        (Bug::DiscardLiveStaging, "neither as it was"),
        (Bug::CountRequestedRuns, "displaced a scheduled backup"),
        (Bug::TrustCopy, "has harmed a backup"),
        (Bug::IgnorePrefix, "a snapshot that is needed"),
        (Bug::RemoveBaseAfterFailure, "a snapshot that is needed"),
    ] {
        let mut violations = (0..SEEDS).filter_map(|seed| violation(seed, Some(bug)));
        assert!(violations.any(|violation| violation.contains(invariant)), "{bug:?}");
    }
}
