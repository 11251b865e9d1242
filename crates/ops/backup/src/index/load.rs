//! Brings the cached index up to the store's: it reads the new index files, and merges small segments.

use super::segment::{Batch, Segment};
use super::{StoreIndex, Totals, table};
use crate::repository::{INDEX, Repository, WHOLE, path};
use crate::{now, waiting};
use backup_core::survey::{Extent, PERIOD};
use backup_core::{Damage, Id, Index, IndexFile, Known, Pack, decode_file};
use futures_util::future::try_join_all;
use futures_util::stream::LocalBoxStream;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use tokio::task::spawn_blocking;

/// A new segment is sorted in memory, and has about so many records.
const BATCH_RECORDS: usize = 50_000;
/// While the cache is being filled, segments are merged only when there are so many.
const SEGMENTS_MAX: usize = 64;
/// The index files that are fetched together have so many bytes, unless one alone has more.
const FETCHED_BYTES: u64 = 4 << 20;
const KNOWN_NOTE: &str = "known";
/// No index file in the cache was fetched before this time.
const FETCHED_NOTE: &str = "fetched";

/// An index file's id, its length, and its entries.
type ReadFile = (Id, u64, Result<Vec<Pack>, Damage>);

/// The segments with the `listed` index files, and the files that they lack.
fn open(
    mut segments: Vec<Segment>,
    folder: Option<&Path>,
    mut listed: BTreeMap<Id, u64>,
) -> (Vec<Segment>, BTreeMap<Id, u64>) {
    segments.retain(Segment::is_in_memory);
    segments.extend(folder.map(Segment::open_all).unwrap_or_default());
    segments.sort_by_cached_key(|segment| Reverse(segment.length()));

    for segment in &mut segments {
        segment.claim(&mut listed);
        if segment.weight() == 0 {
            segment.discard();
        }
    }
    segments.retain(|segment| segment.weight() > 0);
    (segments, listed)
}

/// Merges until each segment weighs over twice as much as all lighter ones, and is at least half alive. So a
/// record is copied only a few times while the store grows tenfold.
fn compact(mut segments: Vec<Segment>, folder: Option<&Path>) -> io::Result<Vec<Segment>> {
    segments.sort_by_cached_key(|segment| Reverse(segment.weight()));

    let mut lighter = 0;
    let mut first_merged = segments.len();
    for (n, segment) in segments.iter().enumerate().rev() {
        if segment.weight() <= 2 * lighter || 2 * segment.weight() < segment.length() {
            first_merged = n;
        }
        lighter += segment.weight();
    }

    let to_merge = segments.split_off(first_merged);
    if !to_merge.is_empty() {
        segments.push(Segment::merge(&to_merge, folder)?);
    }
    Ok(segments)
}

impl Repository {
    /// The listed index files as the store has them, in this order. One that is missing is left out.
    pub(crate) fn index_files(
        &self,
        listed: impl IntoIterator<Item = (Id, u64)>,
    ) -> LocalBoxStream<'_, anyhow::Result<ReadFile>> {
        let mut groups: Vec<Vec<Id>> = Vec::new();
        let mut group_bytes = 0;
        for (id, bytes) in listed {
            group_bytes += bytes;
            match groups.last_mut() {
                Some(group) if group_bytes <= FETCHED_BYTES && group.len() < self.connections() => {
                    group.push(id)
                }
                _ => {
                    groups.push(vec![id]);
                    group_bytes = bytes;
                }
            }
        }

        let fetch = move |id| async move {
            anyhow::Ok(self.store.get(&path(INDEX, id), WHOLE).await?.map(|bytes| (id, bytes)))
        };
        let fetched = stream::iter(groups).then(move |ids| try_join_all(ids.into_iter().map(fetch)));

        let decode = |(id, bytes): (Id, bytes::Bytes)| {
            let file =
                if Id::of(&bytes) == id { decode_file(&self.key, &bytes) } else { Err(Damage::Checksum) };
            (id, bytes.len() as u64, file.map(|file: IndexFile| file.packs))
        };
        let decoded =
            fetched.map_ok(move |files| stream::iter(files.into_iter().flatten().map(decode).map(Ok)));
        decoded.try_flatten().boxed_local()
    }

    /// Brings the segments up to the store's index files. It leaves the lost packs as they are.
    pub(crate) async fn read_index(&self) -> anyhow::Result<()> {
        let listed = self.list(INDEX).await?;
        let former = self.index.borrow().segments.clone();
        let folder = self.cache.folder.clone();
        let (mut segments, unread) = spawn_blocking(move || open(former, folder.as_deref(), listed)).await?;

        let mut batch = Batch::default();
        let mut files = self.index_files(unread);
        loop {
            let file = files.try_next().await?;
            let is_last = file.is_none();
            // The blobs of a damaged file count as missing, until a verification finds them again.
            if let Some((id, bytes, Ok(packs))) = file {
                batch.add(id, bytes, packs);
            }
            if !is_last && batch.records() < BATCH_RECORDS {
                continue;
            }

            let full = std::mem::take(&mut batch);
            let folder = self.cache.folder.clone();
            let store = move || {
                if full.records() > 0 {
                    segments.push(full.write(folder.as_deref())?);
                }
                let is_due = is_last || segments.len() >= SEGMENTS_MAX;
                if is_due { compact(segments, folder.as_deref()) } else { Ok(segments) }
            };
            segments = spawn_blocking(store).await??;
            if is_last {
                break;
            }
        }

        self.install(segments);
        Ok(())
    }

    fn install(&self, segments: Vec<Segment>) {
        let is_large = |segment: &Segment| segment.is_in_memory() && segment.length() > BATCH_RECORDS as u64;
        if segments.iter().any(is_large) && !self.index.borrow().segments.iter().any(is_large) {
            waiting::warn("the store's index stays in memory, since no cache folder takes it");
        }

        let mut totals = Totals::default();
        for (_, file) in segments.iter().flat_map(Segment::files) {
            totals.blobs += file.blobs;
            totals.packs += file.packs;
            totals.pack_bytes += file.pack_bytes;
        }

        let mut fresh = Index::default();
        self.unindexed.borrow().iter().for_each(|pack| fresh.add(pack.clone()));

        self.unread_bytes.set(0);
        let mut index = self.index.borrow_mut();
        let lost = std::mem::take(&mut index.lost);
        *index = StoreIndex { segments, fresh, lost, totals, last_found: Cell::default() };
    }

    /// Keeps of earlier findings what still holds for the index as it is now.
    pub(crate) fn carry_over(&self, known: Known) {
        let index = self.index.borrow();
        self.known.replace(known.carried_over(index.files().into_keys().collect(), &index.lost));
    }

    /// Notes the findings for the next run. Those that rest on unindexed packs would not hold for it.
    pub(crate) fn save_known(&self) {
        if self.unindexed.borrow().is_empty() {
            self.cache.write(KNOWN_NOTE, &*self.known.borrow());
        }
    }

    pub(crate) fn forget_known(&self) {
        self.known.take();
        self.cache.remove(KNOWN_NOTE);
    }

    /// Once a week all index files are fetched anew. Their copies would hide that one has been damaged.
    fn discard_old_segments(&self) {
        let is_recent = |time: i64| (0..PERIOD).contains(&(now() - time));
        if self.cache.read(FETCHED_NOTE).is_some_and(is_recent) {
            return;
        }

        self.index.borrow_mut().segments.clear();
        let cached = self.cache.folder.as_deref().map(Segment::open_all).unwrap_or_default();
        cached.iter().for_each(Segment::discard);
        self.cache.write(FETCHED_NOTE, &now());
    }

    /// Reads the index at the beginning of a lock, and looks for lost packs.
    pub(crate) async fn load_index(&self, extent: Extent) -> anyhow::Result<()> {
        self.unindexed.take();
        self.reserved.take();
        self.windows.clear();
        self.unreadable.take();
        self.cache.tidy();

        // A reader is better off with the copy of a damaged file.
        if extent != Extent::Sample {
            self.discard_old_segments();
        }

        let load = || async {
            self.read_index().await?;
            // A backup that trusted the index alone would refer to packs that are gone.
            self.find_lost(extent).await
        };
        let lost = match Box::pin(load()).await {
            // The damaged segment is discarded by now.
            Err(error) if error.downcast_ref().is_some_and(table::is_damage) => Box::pin(load()).await?,
            lost => lost?,
        };

        self.index.borrow_mut().set_lost(lost);
        self.carry_over(self.cache.read(KNOWN_NOTE).unwrap_or_default());
        Ok(())
    }
}
