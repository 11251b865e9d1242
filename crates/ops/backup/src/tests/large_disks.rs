//! Disks that are cut into parts. A disk here is a map of its chunks that are not zeros.

use super::Site;
use crate::chunk_lists::Source;
use crate::repository::{DATA, path};
use crate::{Backup, Files, Repository};
use backup_core::parts::{PART_BYTES, UNCUT_BYTES_MAX};
use backup_core::{BlobKind, CHUNK_BYTES, Disk, Id, Item, Kind, Manifest, chunks};
use bytes::Bytes;
use futures_util::FutureExt;
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;

const PART_CHUNKS: usize = (PART_BYTES / CHUNK_BYTES) as usize;

#[derive(Default)]
struct Image {
    size: u64,
    /// Each chunk is filled with one byte.
    written: BTreeMap<usize, u8>,
    changed: BTreeSet<usize>,
    last: Option<Backup>,
}

impl Image {
    fn write(&mut self, chunk: usize, byte: u8) {
        self.written.insert(chunk, byte);
        self.changed.insert(chunk);
    }

    fn resize(&mut self, size: u64) {
        self.changed
            .extend(self.written.split_off(&(size.min(self.size) as usize / CHUNK_BYTES as usize)).keys());
        self.size = size;
    }

    fn content(&self, chunk: usize) -> Bytes {
        vec![self.written.get(&chunk).copied().unwrap_or(0); chunks::length(self.size, chunk) as usize].into()
    }

    /// Gives the chunks that it has read.
    async fn save(&mut self, repository: &Repository) -> u64 {
        let image = &*self;
        let work = async {
            let outline = match &image.last {
                Some(last) => repository.outline(last).await?,
                None => Files::default(),
            };
            let earlier = match outline.nodes.get("disk") {
                Some(node) => repository.earlier(node).await?,
                None => None,
            };

            let source = Source {
                label: "disk".into(),
                size: image.size,
                overlap: 0,
                changed: image.changed.clone(),
                is_snapshot: false,
                read: &|offset, _| {
                    async move { Ok(image.content((offset / CHUNK_BYTES) as usize)) }.boxed_local()
                },
            };
            let (node, read) =
                repository.save_chunk_list("disk", 0, source, earlier.unwrap_or_default()).await?;

            let mut files = Files::default();
            files.nodes.insert("disk".into(), node);
            files.manifest.disks.insert("disk".into(), Disk::default());
            let item = Item { kind: Kind::Rbd, id: "a".into() };
            Ok((repository.commit("fsid", &item, 0, &[("schedule", "test")], files).await?, read))
        };

        let (backup, read) = repository.locked(false, work).await.unwrap();
        self.last = Some(backup);
        self.changed.clear();
        read.div_ceil(CHUNK_BYTES)
    }

    /// The store has the last backup, and that names the right blob for each chunk.
    async fn assert_saved(&self, repository: &Repository) {
        let read = async {
            let disk = repository.files(self.last.as_ref().unwrap()).await?.nodes.remove("disk").unwrap();
            repository.check_disk(&disk).map(|()| disk)
        };
        let disk = repository.reading(read).await.unwrap();

        let mut expected = vec![*chunks::ZEROS; self.size.div_ceil(CHUNK_BYTES) as usize];
        for chunk in self.written.keys().copied().chain([expected.len() - 1]) {
            expected[chunk] = chunks::id_of(&self.content(chunk));
        }
        assert_eq!(disk.size, self.size);
        assert!(disk.content == expected);
    }
}

async fn cutting(site: &Site) -> Repository {
    let repository = site.open().await;
    repository.cut_large_disks();
    repository
}

#[tokio::test]
async fn a_change_reads_and_stores_one_part_of_a_large_disk() {
    let site = Site::new();
    let mut image = Image { size: 100 * PART_BYTES, ..Image::default() };
    (0..3).for_each(|part| image.write(part * PART_CHUNKS, 1 + part as u8));
    assert_eq!(image.save(&cutting(&site).await).await, 3);

    image.write(PART_CHUNKS + 1, 9);
    let (mut repository, reads) = site.open_counting().await;
    repository.cut_large_disks();
    let packs = repository.list(DATA).await.unwrap().len();
    assert_eq!(image.save(&repository).await, 1);

    let read_packs =
        reads.borrow().iter().filter(|path| path.starts_with(DATA) && !path.ends_with('*')).count();
    assert_eq!(read_packs, 4, "the top, the manifest, the list of parts, and one part");
    assert_eq!(
        repository.list(DATA).await.unwrap().len() - packs,
        4,
        "the chunk, its part, their list, the top"
    );

    repository = site.open().await;
    image.assert_saved(&repository).await;
}

#[tokio::test]
async fn a_lost_chunk_in_an_unchanged_part_is_stored_again_whoever_has_noticed_the_loss() {
    for is_pruned_elsewhere in [false, true] {
        let site = Site::new();
        let mut image = Image { size: 5 * PART_BYTES, ..Image::default() };
        image.write(PART_CHUNKS, 1);
        let repository = cutting(&site).await;
        image.save(&repository).await;

        let pack = super::pack_with(&repository, BlobKind::Data, Id::of(&image.content(PART_CHUNKS)));
        fs::remove_file(site.folder.path().join(path(DATA, pack))).unwrap();
        if is_pruned_elsewhere {
            Repository::open(site.store().with_cache(None), &site.password)
                .await
                .unwrap()
                .prune()
                .await
                .unwrap();
        }

        assert_eq!(image.save(&cutting(&site).await).await, 1);
        image.assert_saved(&repository).await;
    }
}

#[tokio::test]
async fn a_tree_that_a_backup_cannot_read_is_stored_again() {
    for is_of_a_part in [false, true] {
        let site = Site::new();
        let mut image = Image { size: UNCUT_BYTES_MAX + CHUNK_BYTES, ..Image::default() };
        let last_chunk = (UNCUT_BYTES_MAX / CHUNK_BYTES) as usize;
        image.write(last_chunk, 1);
        let repository = cutting(&site).await;
        image.save(&repository).await;
        assert_eq!(repository.incomplete_backups().await.unwrap(), []);

        let outline = repository.outline(image.last.as_ref().unwrap()).await.unwrap();
        let disk = &outline.nodes["disk"];
        let parts = repository.entries(disk).await.unwrap();
        let tree = if is_of_a_part { parts.last().unwrap() } else { disk }.subtree.unwrap();
        site.flip(DATA, super::pack_with(&repository, BlobKind::Tree, tree));

        // The same bytes give the same trees.
        image.write(last_chunk, 1);
        let repository = cutting(&site).await;
        image.save(&repository).await;
        image.assert_saved(&site.open().await).await;
        assert!(!repository.is_known_whole());

        repository.prune().await.unwrap();
        image.assert_saved(&site.open().await).await;
    }
}

#[tokio::test]
async fn an_unchanged_part_is_saved_again_if_other_work_finds_its_tree_damaged() {
    let site = Site::new();
    let mut image = Image { size: UNCUT_BYTES_MAX + CHUNK_BYTES, ..Image::default() };
    image.write((UNCUT_BYTES_MAX / CHUNK_BYTES) as usize, 1);
    let repository = cutting(&site).await;
    image.save(&repository).await;

    let disk = repository.outline(image.last.as_ref().unwrap()).await.unwrap().nodes.remove("disk").unwrap();
    let tree = repository.entries(&disk).await.unwrap().last().unwrap().subtree.unwrap();
    site.flip(DATA, super::pack_with(&repository, BlobKind::Tree, tree));

    let read = async |offset: u64| {
        if offset == 0 {
            assert!(repository.try_blob(BlobKind::Tree, tree).await?.is_err());
        }
        anyhow::Ok(image.content((offset / CHUNK_BYTES) as usize))
    };
    let source = Source {
        label: "disk".into(),
        size: image.size,
        overlap: 0,
        changed: BTreeSet::from([0]),
        is_snapshot: false,
        read: &|offset, _| read(offset).boxed_local(),
    };
    let save = async {
        repository.save_chunk_list("disk", 0, source, repository.earlier(&disk).await?.unwrap()).await?;
        repository.flush_index().await
    };
    repository.locked(false, save).await.unwrap();

    image.assert_saved(&site.open().await).await;
}

#[tokio::test]
async fn a_disk_is_cut_only_if_it_is_large_and_the_format_is_allowed() {
    for (size, may_cut, format) in [
        (UNCUT_BYTES_MAX, true, Manifest::FORMAT),
        (UNCUT_BYTES_MAX + 1, false, Manifest::FORMAT),
        (UNCUT_BYTES_MAX + 1, true, Manifest::FORMAT_WITH_PARTS),
    ] {
        let site = Site::new();
        let repository = if may_cut { cutting(&site).await } else { site.open().await };
        let mut image = Image { size, ..Image::default() };
        image.save(&repository).await;

        let outline = repository.outline(image.last.as_ref().unwrap()).await.unwrap();
        assert_eq!(outline.manifest.format, format);
        assert_eq!(outline.nodes["disk"].subtree.is_some(), format == Manifest::FORMAT_WITH_PARTS);
    }
}

#[tokio::test]
#[ignore = "slow: CI runs it"]
async fn a_disk_that_changes_grows_and_shrinks_is_saved_right_beside_prunings() {
    let site = Site::new();
    let mut rng = Rng::new(1);
    let mut image = Image { size: 5 * PART_BYTES, ..Image::default() };

    for round in 0..16 {
        if round % 2 == 1 {
            image.resize(
                (3 + rng.below(4)) * PART_BYTES + *rng.pick(&[0, 512, CHUNK_BYTES, 3 * CHUNK_BYTES - 1]),
            );
        }
        let chunks = image.size.div_ceil(CHUNK_BYTES) as usize;
        let edges = [0, PART_CHUNKS - 1, PART_CHUNKS, 2 * PART_CHUNKS, chunks - 1];
        image.write(*rng.pick(&edges), rng.below(4) as u8);

        // The first backups are those of a cluster that is not finalized.
        let repository = if round < 2 { site.open().await } else { cutting(&site).await };
        let former = image.last.clone();
        let changed = image.changed.len() as u64;
        assert!(image.save(&repository).await <= changed + 1, "round {round}");

        if let Some(former) = former.filter(|_| round % 3 == 0) {
            repository.forget(former.id).await.unwrap();
            repository.prune().await.unwrap();
        }
        image.assert_saved(&repository).await;
    }
}
