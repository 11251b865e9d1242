//! Reading all of a store, and mending its index.
//!
//! The packs are read without a lock, so pruning goes on meanwhile. One that is missing or damaged counts
//! only if the index still has it at the end. They are read in the order of their ids, and the cache notes
//! for each index file how far that has come. So an interrupted verification goes on from there, and also
//! reads all packs of the index files that are new.

use super::{INDEX_BLOBS_MAX, OnDamage};
use crate::repository::{DATA, INDEX, Repository, WHOLE, path};
use crate::workers::compute;
use crate::{Progress, now};
use backup_core::prune::PackSet;
use backup_core::{Damage, Id, IndexFile, Pack, pack};
use futures_util::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const POSITION_NOTE: &str = "verifying";
/// The position is noted after so many packs.
const NOTED_PACKS: usize = 256;
/// A verification that was begun so many seconds ago begins anew.
const AGE_MAX: i64 = 40 * 86_400;

/// What a verification has found.
#[derive(Debug, Default)]
pub struct Findings {
    /// The backups that it looked at.
    pub backups: usize,
    /// The bytes that it read.
    pub bytes: u64,
    /// Those of them that were read before an interruption.
    pub earlier_bytes: u64,
    /// A sentence for each damaged or missing file.
    pub damage: Vec<String>,
    /// The backups that cannot be restored whole, each with what it is of.
    pub hurt: BTreeMap<Id, String>,
}

/// How far a verification has come.
#[derive(Serialize, Deserialize, Default)]
struct Position {
    /// Of its first attempt.
    time: i64,
    /// By index files: all their packs up to this one are read.
    marks: BTreeMap<Id, Id>,
    packs: usize,
    bytes: u64,
    /// Each with what is wrong with it.
    bad: BTreeMap<Id, String>,
}

impl Repository {
    /// Reads a pack whole, and gives its length, too. `None` if it is missing.
    async fn check_pack(&self, id: Id) -> anyhow::Result<Option<(Result<Pack, Damage>, u64)>> {
        let Some(file) = self.store.get(&path(DATA, id), WHOLE).await? else { return Ok(None) };
        let bytes = file.len() as u64;
        let key = self.key.clone();

        let blobs = compute(move || pack::check(&key, id, &file)).await?;
        Ok(Some((blobs.map(|blobs| Pack { id, blobs }), bytes)))
    }

    /// Reads the packs that a position lacks. `last` follows the newest of them.
    async fn check_packs(&self, position: &mut Position, last: &mut Option<Id>) -> anyhow::Result<()> {
        let total = self.index.borrow().totals().packs as usize;
        let unread = self.index.borrow().packs_above(&position.marks);

        // Somebody may have put a bad pack right since the interruption.
        let suspects = Vec::from_iter(position.bad.keys().copied());
        let rechecks = suspects.len();
        let progress = Progress::new("verifying", total.saturating_sub(position.packs) + rechecks);

        let check = async |(n, id): (usize, std::io::Result<Id>)| {
            let id = id?;
            anyhow::Ok((n, id, self.check_pack(id).await?))
        };
        let ids = suspects.into_iter().map(Ok).chain(unread.map(|pack| pack.map(|(id, _)| id)));
        let mut results = stream::iter(ids.enumerate()).map(check).buffered(self.connections());
        while let Some((n, id, result)) = results.try_next().await? {
            progress.step();
            match &result {
                Some((Ok(_), _)) => position.bad.remove(&id),
                Some((Err(damage), _)) => position.bad.insert(id, format!("damaged: {damage}")),
                None => position.bad.insert(id, "missing".to_owned()),
            };
            if n < rechecks {
                continue;
            }

            *last = Some(id);
            position.packs += 1;
            position.bytes += result.map_or(0, |(_, bytes)| bytes);
            // A long list of bad packs makes a note dear.
            if position.packs.is_multiple_of(NOTED_PACKS.max(position.bad.len().next_power_of_two())) {
                self.note_position(position, *last);
            }
        }
        Ok(())
    }

    /// All packs of the present index are read up to the `last` one.
    fn note_position(&self, position: &mut Position, last: Option<Id>) {
        let mark = |file: Id| Some((file, position.marks.get(&file).copied().max(last)?));
        position.marks = self.index.borrow().files().into_keys().filter_map(mark).collect();
        self.cache.write(POSITION_NOTE, position);
    }

    /// Reads all index files from the store. Of the `bad` packs it keeps those that these still have, and
    /// adds the lost ones.
    async fn check_index(
        &self,
        bad: &mut BTreeMap<Id, String>,
        findings: &mut Findings,
    ) -> anyhow::Result<()> {
        let mut suspects = std::mem::take(bad);
        for id in self.index.borrow().lost() {
            suspects.entry(*id).or_insert_with(|| "missing or too short".to_owned());
        }

        let mut files = self.index_files(self.list(INDEX).await?);
        while let Some((id, _, file)) = files.try_next().await? {
            match file {
                Ok(packs) => bad.extend(packs.iter().filter_map(|pack| suspects.remove_entry(&pack.id))),
                Err(damage) => findings.damage.push(format!("{} is damaged: {damage}", path(INDEX, id))),
            }
        }

        findings.damage.extend(bad.iter().map(|(id, what)| format!("{} is {what}", path(DATA, *id))));
        Ok(())
    }

    /// Takes bad packs out of the index, so that the next backups store their data again. Takes in the sound
    /// ones that it has lost.
    async fn repair_index(&self, bad: &BTreeMap<Id, String>) -> anyhow::Result<()> {
        let lost = self.index.borrow().lost().clone();
        let mut kept = PackSet::default();
        let mut keeps =
            |pack: &Pack| !bad.contains_key(&pack.id) && !lost.contains(&pack.id) && kept.insert(pack.id);
        self.rewrite_index(OnDamage::Remove, &mut keeps).await?;
        self.index.borrow_mut().set_lost(BTreeSet::new());

        let unlisted = self.stored_packs(|id| !kept.contains(id)).await?;
        let checks = stream::iter(unlisted).map(|(id, _)| self.check_pack(id));
        let mut checks = checks.buffer_unordered(self.connections());

        let mut found = IndexFile::default();
        let mut blobs = 0;
        while let Some(checked) = checks.try_next().await? {
            let Some((Ok(pack), _)) = checked else { continue };
            blobs += pack.blobs.len();
            found.packs.push(pack);
            if blobs >= INDEX_BLOBS_MAX {
                self.put_file(INDEX, &std::mem::take(&mut found)).await?;
                blobs = 0;
            }
        }

        if !found.packs.is_empty() {
            self.put_file(INDEX, &found).await?;
        }
        Ok(())
    }

    async fn check_backups(&self, findings: &mut Findings) -> anyhow::Result<()> {
        let snapshots = self.reread_snapshots().await?;
        findings.backups = snapshots.len();
        findings.hurt = self.find_hurt(snapshots).await?;
        Ok(())
    }

    /// Reads all that backups need, and mends the index if it finds damage.
    pub async fn verify(&self) -> anyhow::Result<Findings> {
        let is_recent = |position: &Position| (0..AGE_MAX).contains(&(now() - position.time));
        let noted = self.cache.read(POSITION_NOTE).filter(is_recent);
        let mut position = noted.unwrap_or_else(|| Position { time: now(), ..Position::default() });
        let earlier_bytes = position.bytes;

        self.locked(false, async { Ok(()) }).await?;
        let mut last = None;
        let checked = Box::pin(self.check_packs(&mut position, &mut last)).await;
        self.note_position(&mut position, last);
        checked?;

        // A pack may have gone since it was read, which can be weeks ago.
        self.list_all_packs();
        let Position { bytes, mut bad, .. } = position;
        let mut findings = Findings { bytes, earlier_bytes, ..Findings::default() };
        let check = async {
            self.check_index(&mut bad, &mut findings).await?;
            if findings.damage.is_empty() { self.check_backups(&mut findings).await } else { Ok(()) }
        };
        self.locked(false, check).await?;

        if !findings.damage.is_empty() || !findings.hurt.is_empty() {
            let mend = async {
                self.repair_index(&bad).await?;
                self.check_backups(&mut findings).await
            };
            self.locked(true, mend).await?;
        }

        self.cache.remove(POSITION_NOTE);
        Ok(findings)
    }
}
