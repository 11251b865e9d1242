//! Packs of many small blobs: their reads, their loss, and their pruning.

use super::Site;
use crate::packer::Packer;
use crate::repository::{DATA, path};
use crate::{Backup, Files, Repository};
use backup_core::{BlobKind, Id, Item, Kind, Node};
use std::fs;
use std::ops::Range;

/// 1,024 bytes that do not compress.
fn content(number: u32) -> Vec<u8> {
    (0..32).flat_map(|part| Id::of(format!("{number} {part}").as_bytes()).0).collect()
}

/// A folder with a file for each number.
async fn save(repository: &Repository, numbers: Range<u32>) -> Backup {
    let work = async {
        let packer = Packer::new(repository);
        let mut nodes = Vec::new();
        for number in numbers {
            let blob = packer.put(BlobKind::Data, content(number).into()).await?;
            nodes.push(Node::file(&format!("{number:04}"), Default::default(), 1024, vec![blob]));
        }
        let top = Node::dir("files", packer.put_tree(nodes).await?);
        packer.finish().await?;

        let files = Files { nodes: [(top.name.clone(), top)].into(), ..Files::default() };
        let item = Item { kind: Kind::FileSystem, id: "a:/".into() };
        repository.commit("fsid", &item, 0, &[("schedule", "test")], files).await
    };
    repository.locked(false, work).await.unwrap()
}

async fn read(repository: &Repository, number: u32) -> anyhow::Result<Vec<u8>> {
    repository.get_blob(BlobKind::Data, Id::of(&content(number))).await
}

async fn stored_bytes(repository: &Repository) -> u64 {
    repository.list(DATA).await.unwrap().values().sum()
}

fn pack_of(repository: &Repository, number: u32) -> Id {
    super::pack_with(repository, BlobKind::Data, Id::of(&content(number)))
}

#[tokio::test]
async fn one_request_reads_many_files_and_a_lost_pack_is_stored_again() {
    let site = Site::new();
    let repository = site.open().await;
    let backup = save(&repository, 0..600).await;
    assert_eq!(
        repository.list(DATA).await.unwrap().len(),
        4,
        "the files, their folder, the manifest, the top"
    );

    // The pack has two windows, and one file lies in both.
    read(&repository, 0).await.unwrap();
    read(&repository, 599).await.unwrap();
    fs::remove_file(site.folder.path().join(path(DATA, pack_of(&repository, 0)))).unwrap();
    for number in 0..600 {
        assert_eq!(read(&repository, number).await.unwrap(), content(number));
    }

    assert_eq!(repository.incomplete_backups().await.unwrap(), [backup.id]);
    save(&repository, 0..600).await;
    assert_eq!(repository.incomplete_backups().await.unwrap(), []);
}

#[tokio::test]
#[ignore = "slow: CI runs it"]
async fn a_crash_at_any_step_of_repacking_harms_no_backup() {
    for steps in 0.. {
        let site = Site::new();
        let repository = site.open().await;
        let old = save(&repository, 0..40).await;
        save(&repository, 35..45).await;
        repository.forget(old.id).await.unwrap();

        repository.store.changes_left.set(steps);
        let has_ended = repository.prune().await.is_ok();

        let repository = site.open().await;
        let findings = repository.verify().await.unwrap();
        assert!(findings.damage.is_empty(), "{steps}: {findings:?}");
        assert!(findings.hurt.is_empty(), "{steps}: {findings:?}");

        repository.prune().await.unwrap();
        assert!(stored_bytes(&repository).await < 20 << 10, "{steps}: the 35 unused files are still there");
        for number in 35..45 {
            assert_eq!(read(&repository, number).await.unwrap(), content(number));
        }

        if has_ended {
            break;
        }
    }
}

#[tokio::test]
async fn pruning_goes_on_beside_a_restore_and_spares_its_backup_though_that_has_expired() {
    let site = Site::new();
    let reader = site.open().await;
    let pruner = site.open().await;
    let shares_its_pack = save(&pruner, 0..40).await;
    let restored = save(&pruner, 35..45).await;
    let unrelated = save(&pruner, 100..200).await;

    let restore = async {
        for backup in [&shares_its_pack, &restored, &unrelated] {
            pruner.forget(backup.id).await?;
        }
        assert!(pruner.prune_unless_busy().await? > Some(100 * 1024));

        reader.files(&restored).await?;
        for number in 35..45 {
            assert_eq!(read(&reader, number).await?, content(number));
        }
        Ok(())
    };
    reader.reading_only(&restored, Box::pin(restore)).await.unwrap();

    let beside_a_backup = reader.locked(false, Box::pin(pruner.prune_unless_busy())).await;
    assert_eq!(beside_a_backup.unwrap(), None);
    pruner.prune().await.unwrap();
    assert_eq!(stored_bytes(&pruner).await, 0);
}

#[tokio::test]
async fn a_sparse_pack_stays_if_a_used_blob_cannot_be_copied() {
    let site = Site::new();
    let repository = site.open().await;
    let old = save(&repository, 0..40).await;
    save(&repository, 0..5).await;
    repository.forget(old.id).await.unwrap();

    let pack = pack_of(&repository, 0);
    site.flip(DATA, pack);
    repository.prune().await.unwrap();

    assert_eq!(pack_of(&repository, 1), pack);
    assert_eq!(read(&repository, 1).await.unwrap(), content(1));
}

#[tokio::test]
async fn a_full_store_is_pruned_without_repacking_and_gets_its_reserve_back() {
    let site = Site::new();
    let mut repository = site.open().await;
    let old = save(&repository, 0..2500).await;
    save(&repository, 0..1200).await;
    repository.forget(old.id).await.unwrap();
    let sparse = pack_of(&repository, 0);

    let files = repository.store.list("").await.unwrap();
    repository.store.capacity = Some(files.iter().map(|(_, bytes)| bytes).sum());
    let before = stored_bytes(&repository).await;
    let freed = repository.prune().await.unwrap();
    assert!(freed > 0);
    assert_eq!(stored_bytes(&repository).await, before - freed);
    assert_eq!(pack_of(&repository, 0), sparse);
    assert_eq!(repository.store.list("reserve").await.unwrap().len(), 2);

    repository.store.capacity = None;
    assert!(repository.prune().await.unwrap() > 1300 * 1024);
    assert!(repository.verify().await.unwrap().hurt.is_empty());
}
