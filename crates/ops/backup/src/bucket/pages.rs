//! The pages of a bucket's backup: writing them, and reading them alongside a listing.

use super::SavedVersion;
use crate::Repository;
use crate::packer::Packer;
use backup_core::{Id, Node};
use s3_core::is_manifest;
use s3_store::{Version, VersionId};
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

/// A page ends behind each version whose random id is a multiple of this. So a new or deleted version changes
/// one page, and the others are not stored again.
const PAGE_VERSIONS: u64 = 1024;
const PAGE_VERSIONS_MAX: usize = 4096;
/// A page also ends once it names so many blobs, so that large objects cannot make it too large for a pack.
const PAGE_BLOBS: usize = 65_536;

/// A version's place in the order of a listing: by key, and then newest first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub key: String,
    pub version: Reverse<VersionId>,
}

impl Position {
    pub fn of(key: &str, version: &Version) -> Position {
        Position { key: key.to_owned(), version: Reverse(version.position()) }
    }
}

/// A deletion that a repeated listing has found. It counts only if the bucket comes to rest during the run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LateDeletion {
    /// The bucket no longer has this version.
    Removed,
    /// This version is a new delete marker.
    Marker,
}

pub(super) struct PageEntry {
    pub saved: SavedVersion,
    pub deletion: Option<LateDeletion>,
}

#[derive(Default)]
pub(super) struct PageSummary {
    pub versions: usize,
    pub large_objects: usize,
    pub bytes: u64,
    /// By the index of the version.
    pub deletions: BTreeMap<usize, LateDeletion>,
}

/// A page that this run has written.
pub(super) struct Page {
    pub tree: Id,
    pub last: Position,
    pub summary: PageSummary,
}

#[derive(Default)]
pub(super) struct PageWriter {
    pub pages: Vec<Page>,
    nodes: Vec<Node>,
    blobs: usize,
    last: Option<Position>,
    summary: PageSummary,
}

impl PageWriter {
    pub async fn push(&mut self, packer: &Packer<'_>, entry: PageEntry) -> anyhow::Result<()> {
        let PageEntry { saved, deletion } = entry;
        let ends_page = saved.version.id.is_multiple_of(PAGE_VERSIONS);
        let index = self.nodes.len();

        self.summary.versions += 1;
        self.summary.large_objects += usize::from(is_manifest(&saved.version));
        self.summary.bytes += saved.length;
        if let Some(deletion) = deletion {
            self.summary.deletions.insert(index, deletion);
        }

        self.blobs += saved.content.len();
        self.last = Some(Position::of(&saved.key, &saved.version));
        self.nodes.push(saved.into_node(index));

        let is_full = self.nodes.len() == PAGE_VERSIONS_MAX || self.blobs >= PAGE_BLOBS;
        if ends_page || is_full { self.close(packer).await } else { Ok(()) }
    }

    pub async fn close(&mut self, packer: &Packer<'_>) -> anyhow::Result<()> {
        if let Some(last) = self.last.take() {
            self.blobs = 0;
            let tree = packer.put_tree(std::mem::take(&mut self.nodes)).await?;
            self.pages.push(Page { tree, last, summary: std::mem::take(&mut self.summary) });
        }
        Ok(())
    }
}

enum Source {
    EarlierBackup(std::vec::IntoIter<Node>),
    ThisRun(std::vec::IntoIter<Page>),
}

/// Gives the versions of pages in their order.
pub(super) struct PageReader<'a> {
    repository: &'a Repository,
    source: Source,
    entries: VecDeque<PageEntry>,
}

impl<'a> PageReader<'a> {
    /// It skips what is damaged, which only makes this backup take longer.
    pub fn of_earlier_backup(repository: &'a Repository, pages: Vec<Node>) -> PageReader<'a> {
        PageReader { repository, source: Source::EarlierBackup(pages.into_iter()), entries: VecDeque::new() }
    }

    pub fn of_this_run(repository: &'a Repository, pages: Vec<Page>) -> PageReader<'a> {
        PageReader { repository, source: Source::ThisRun(pages.into_iter()), entries: VecDeque::new() }
    }

    pub fn is_of_this_run(&self) -> bool {
        matches!(self.source, Source::ThisRun(_))
    }

    /// False behind the last page.
    async fn read_page(&mut self) -> anyhow::Result<bool> {
        match &mut self.source {
            Source::EarlierBackup(pages) => {
                let Some(page) = pages.next() else { return Ok(false) };
                for node in self.repository.entries(&page).await.unwrap_or_default() {
                    if self.repository.has_content(&node)
                        && let Ok(saved) = SavedVersion::of_node(node)
                    {
                        self.entries.push_back(PageEntry { saved, deletion: None });
                    }
                }
            }
            Source::ThisRun(pages) => {
                let Some(page) = pages.next() else { return Ok(false) };
                let nodes = self.repository.entries(&Node::dir("page", page.tree)).await?;
                for (index, node) in nodes.into_iter().enumerate() {
                    let deletion = page.summary.deletions.get(&index).copied();
                    self.entries.push_back(PageEntry { saved: SavedVersion::of_node(node)?, deletion });
                }
            }
        }
        Ok(true)
    }

    /// The next version, unless it lies behind `limit`.
    pub async fn next(&mut self, limit: Option<&Position>) -> anyhow::Result<Option<PageEntry>> {
        while self.entries.is_empty() && self.read_page().await? {}

        Ok(self.entries.pop_front_if(|PageEntry { saved, .. }| {
            limit.is_none_or(|limit| Position::of(&saved.key, &saved.version) <= *limit)
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::Site;

    #[tokio::test]
    async fn large_objects_end_their_page_early() {
        let site = Site::new();
        let repository = site.open().await;
        let packer = Packer::new(&repository);

        let mut writer = PageWriter::default();
        for key in ["a", "b", "c"] {
            let version = Version { id: 1, ..Version::default() };
            let content = vec![Id::default(); 40_000];
            let saved = SavedVersion { key: key.into(), version, parts: None, length: 0, content };
            writer.push(&packer, PageEntry { saved, deletion: None }).await.unwrap();
        }

        assert_eq!(writer.pages.len(), 1);
        assert_eq!(writer.nodes.len(), 1);
    }
}
