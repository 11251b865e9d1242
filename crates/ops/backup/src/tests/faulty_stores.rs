//! Stores that answer wrongly: with a disk's error, or with a listing that their files do not match.

use super::{Site, assert_whole, pack_with, save};
use crate::repository::{DATA, INDEX, LOCKS, SNAPSHOTS, path};
use backup_core::{BlobKind, Id};
use std::cell::Cell;
use std::fs;
use std::io::{self, ErrorKind};
use std::rc::Rc;

/// Leaves a name that is listed, and that no read finds.
fn add_phantom(site: &Site, folder: &str, id: Id) {
    std::os::unix::fs::symlink("nowhere", site.folder.path().join(path(folder, id))).unwrap();
}

#[tokio::test]
async fn a_lock_that_is_only_listed_holds_nobody_up() {
    let site = Site::new();
    let mut repository = site.open().await;
    save(&repository, &["a"]).await.unwrap();
    add_phantom(&site, LOCKS, Id::of(b"deleted"));

    let reads = Cell::new(0);
    repository.store.on_read = Rc::new(move |_| {
        reads.set(reads.get() + 1);
        anyhow::ensure!(reads.get() < 1000, "it goes round in circles");
        Ok(())
    });
    save(&repository, &["b"]).await.unwrap();
    repository.prune().await.unwrap();
}

#[tokio::test]
async fn pruning_spares_a_backup_that_one_listing_or_read_has_missed() {
    for is_listed in [false, true] {
        let site = Site::new();
        let mut repository = site.open().await;
        let backup = save(&repository, &["a"]).await.unwrap();

        let file = site.folder.path().join(path(SNAPSHOTS, backup.id));
        let aside = site.folder.path().join("aside");
        fs::rename(&file, &aside).unwrap();
        if is_listed {
            add_phantom(&site, SNAPSHOTS, backup.id);
        }

        let listings = Cell::new(0);
        repository.store.on_read = Rc::new(move |read| {
            if read == format!("{SNAPSHOTS}/*") && listings.replace(listings.get() + 1) == 1 {
                fs::rename(&aside, &file)?;
            }
            Ok(())
        });

        let why = repository.prune().await.unwrap_err().to_string();
        assert!(why.contains(&backup.id.short()), "{why}");
        assert_whole(&repository, &backup).await;
    }
}

#[tokio::test]
async fn a_forgotten_backup_that_is_still_listed_is_pruned() {
    let site = Site::new();
    let repository = site.open().await;
    let backup = save(&repository, &["a"]).await.unwrap();
    repository.forget(backup.id).await.unwrap();
    add_phantom(&site, SNAPSHOTS, backup.id);

    assert!(repository.prune().await.unwrap() > 0);
}

#[tokio::test]
async fn a_file_on_a_bad_sector_counts_as_damaged() {
    for folder in [DATA, INDEX, SNAPSHOTS] {
        let site = Site::new();
        let mut repository = site.open().await;
        let old = save(&repository, &["a"]).await.unwrap();
        let rotten = match folder {
            DATA => pack_with(&repository, BlobKind::Data, Id::of(b"a")),
            _ => repository.list(folder).await.unwrap().into_keys().next().unwrap(),
        };
        let other = save(&repository, &["b"]).await.unwrap();

        repository.store.on_read = Rc::new(move |read| {
            anyhow::ensure!(read != path(folder, rotten), io::Error::from(ErrorKind::InvalidData));
            Ok(())
        });
        let findings = repository.verify().await.unwrap();
        let hurt = if folder == INDEX { Vec::new() } else { vec![old.id] };
        assert_eq!(Vec::from_iter(findings.hurt.into_keys()), hurt, "{folder}");

        assert_whole(&repository, &other).await;
        assert_whole(&repository, &save(&repository, &["a"]).await.unwrap()).await;
    }
}
