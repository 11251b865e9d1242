//! The search for packs that the store has lost or cut short.

use crate::now;
use crate::repository::{DATA, Repository, by_id};
use backup_core::Id;
use backup_core::survey::{Extent, Listing, Prefix, is_lost};
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};

/// The last whole listing, unless a pack was lost then.
const LISTED_NOTE: &str = "listed";

/// Each listing of a file system takes a thread. Those of a bucket mostly wait.
const FOLDERS_AT_ONCE: usize = 4;

impl Repository {
    async fn list_packs(&self, prefix: &Prefix) -> anyhow::Result<BTreeMap<Id, u64>> {
        let (subfolder, start) = prefix.place();
        let folder = subfolder.map_or(DATA.to_owned(), |name| format!("{DATA}/{name}"));
        Ok(by_id(self.store.list_from(&folder, start).await?))
    }

    fn listings(
        &self,
        prefixes: Vec<Prefix>,
    ) -> impl Stream<Item = anyhow::Result<(Prefix, BTreeMap<Id, u64>)>> + Unpin {
        let list = move |prefix: Prefix| async move {
            let listing = self.list_packs(&prefix).await?;
            Ok((prefix, listing))
        };
        let at_once = if self.store.is_folder() { FOLDERS_AT_ONCE } else { self.items_at_once() };
        Box::pin(stream::iter(prefixes).map(list).buffer_unordered(at_once))
    }

    /// The files of `data` that are wanted, with their lengths.
    pub(crate) async fn stored_packs(
        &self,
        is_wanted: impl Fn(Id) -> bool,
    ) -> anyhow::Result<Vec<(Id, u64)>> {
        let packs = self.index.borrow().totals().packs;
        let mut listings = self.listings(Prefix::all(packs));

        let mut wanted = Vec::new();
        while let Some((_, listing)) = listings.try_next().await? {
            wanted.extend(listing.into_iter().filter(|(id, _)| is_wanted(*id)));
        }
        Ok(wanted)
    }

    async fn lost_among(&self, prefixes: Vec<Prefix>) -> anyhow::Result<BTreeSet<Id>> {
        let mut lost = BTreeSet::new();
        let mut listings = self.listings(prefixes);
        while let Some((prefix, listing)) = listings.try_next().await? {
            for pack in self.index.borrow().packs(prefix.first(), prefix.last()) {
                let (id, bytes) = pack?;
                if is_lost(bytes, listing.get(&id).copied()) {
                    lost.insert(id);
                }
            }
        }
        Ok(lost)
    }

    pub(crate) async fn find_lost(&self, extent: Extent) -> anyhow::Result<BTreeSet<Id>> {
        let packs = self.index.borrow().totals().packs;
        let all = Prefix::all(packs);
        let last: Option<Listing> = self.cache.read(LISTED_NOTE);
        let is_sample_enough = match extent {
            _ if all.len() == 1 || self.lists_all_packs.get() => false,
            Extent::Sample => true,
            Extent::AsDue => last.is_some_and(|last| !last.is_outdated(now(), packs)),
            Extent::Whole => false,
        };

        let sample = vec![Prefix::sample(packs, Id(crate::random()))];
        if is_sample_enough && self.lost_among(sample).await?.is_empty() {
            self.trusted_listing.set(last.map(|last| last.time));
            return Ok(BTreeSet::new());
        }

        self.trusted_listing.set(None);
        let lost = self.lost_among(all).await?;
        if lost.is_empty() {
            self.cache.write(LISTED_NOTE, &Listing { time: now(), packs });
        } else {
            self.forget_listing();
        }
        Ok(lost)
    }

    /// When all packs were last listed, if the last lock has listed only a sample of them.
    pub fn trusted_listing(&self) -> Option<i64> {
        self.trusted_listing.get()
    }

    /// The next backup lists all packs.
    pub(crate) fn forget_listing(&self) {
        self.cache.remove(LISTED_NOTE);
    }

    /// From now on each lock lists all packs, however large the store is.
    pub fn list_all_packs(&self) {
        self.lists_all_packs.set(true);
    }
}
