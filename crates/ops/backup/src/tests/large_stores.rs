//! What a run reads of a store, and what it takes from the cache.

use super::{Site, assert_whole, pack_with, save};
use crate::Repository;
use crate::repository::{DATA, INDEX, SNAPSHOTS, path};
use anyhow::ensure;
use backup_core::survey::{Listing, SAMPLE_PACKS};
use backup_core::{Blob, BlobKind, Id, IndexFile, Pack};
use serde_json::json;
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

/// Indexes packs that no backup needs, and gives their files. Those have only the right length.
async fn add_packs(site: &Site, numbers: Range<u64>) -> Vec<PathBuf> {
    let model = site.folder.path().join("model");
    fs::write(&model, [0; 200]).unwrap();

    let mut packs = Vec::new();
    let mut files = Vec::new();
    for id in numbers.map(|n| Id::of(&n.to_le_bytes())) {
        let blob = Blob { id, kind: BlobKind::Data, offset: 0, length: 100, uncompressed_length: None };
        packs.push(Pack { id, blobs: vec![blob] });

        let file = site.folder.path().join(path(DATA, id));
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::hard_link(&model, &file).unwrap();
        files.push(file);
    }

    site.open().await.put_file(INDEX, &IndexFile { packs }).await.unwrap();
    files
}

fn cached_files(site: &Site) -> Vec<PathBuf> {
    let folders = fs::read_dir(site.cache.path()).unwrap().map(|entry| entry.unwrap().path());
    folders.flat_map(|folder| fs::read_dir(folder).unwrap()).map(|entry| entry.unwrap().path()).collect()
}

#[tokio::test]
async fn a_run_reads_only_the_index_files_and_snapshots_that_are_new() {
    let site = Site::new();
    let repository = site.open().await;
    for n in 0..20 {
        save(&repository, &[&n.to_string()]).await.unwrap();
    }
    assert_eq!(repository.incomplete_backups().await.unwrap(), []);
    assert!(cached_files(&site).len() < 8, "small segments are merged");
    save(&repository, &["last"]).await.unwrap();

    let (repository, reads) = site.open_counting().await;
    save(&repository, &["new"]).await.unwrap();
    assert_eq!(repository.backups().await.unwrap().len(), 22);
    assert!(repository.is_known_whole());

    let count = |folder| {
        reads.borrow().iter().filter(|read| read.starts_with(folder) && !read.ends_with('*')).count()
    };
    assert_eq!([INDEX, SNAPSHOTS, DATA].map(count), [1, 2, 0]);
}

#[tokio::test]
async fn backups_of_one_second_are_listed_in_their_order() {
    let site = Site::new();
    let repository = site.open().await;
    let mut made = Vec::new();
    for name in ["b", "a", "a", "c", "a", "a"] {
        made.push(save(&repository, &[name]).await.unwrap().id);
    }
    assert_eq!(Vec::from_iter(repository.backups().await.unwrap().iter().map(|backup| backup.id)), made);
}

#[tokio::test]
async fn a_damaged_or_unwritable_cache_costs_only_time() {
    let site = Site::new();
    let repository = site.open().await;
    let backup = save(&repository, &["a", "b"]).await.unwrap();

    for at in [0, 200, 3950] {
        repository.prune().await.unwrap();
        for file in cached_files(&site) {
            let mut bytes = fs::read(&file).unwrap();
            let at = at.min(bytes.len() - 1);
            bytes[at] ^= 1;
            fs::write(file, bytes).unwrap();
        }
        // Without this note the damaged segments would go unread.
        repository.cache.write("fetched", &crate::now());
        assert_whole(&site.open().await, &backup).await;
    }

    let below_a_file = site.store().with_cache(Some(site.folder.path().join("config")));
    let repository = Repository::open(below_a_file, &site.password).await.unwrap();
    let second = save(&repository, &["b", "c"]).await.unwrap();
    assert_eq!(repository.prune().await.unwrap(), 0);
    assert_whole(&repository, &second).await;
}

#[tokio::test]
async fn the_cache_does_not_know_a_blob_that_another_machine_has_pruned() {
    let site = Site::new();
    let repository = site.open().await;
    let old = save(&repository, &["a"]).await.unwrap();
    save(&repository, &["b"]).await.unwrap();
    repository.incomplete_backups().await.unwrap();

    let other = Repository::open(site.store().with_cache(None), &site.password).await.unwrap();
    other.forget(old.id).await.unwrap();
    assert!(other.prune().await.unwrap() > 0);

    let new = save(&repository, &["a"]).await.unwrap();
    assert_whole(&other, &new).await;
}

#[tokio::test]
#[ignore = "slow: CI runs it"]
async fn of_a_large_store_a_sample_is_listed_and_a_loss_in_that_brings_the_rest() {
    let site = Site::new();
    let files = add_packs(&site, 0..SAMPLE_PACKS + 1).await;
    let listings = async |is_backup: bool| {
        let (repository, reads) = site.open_counting().await;
        if is_backup {
            save(&repository, &["a"]).await.unwrap();
        } else {
            repository.reading(async { Ok(()) }).await.unwrap();
        }
        let count =
            reads.borrow().iter().filter(|read| read.starts_with(DATA) && read.ends_with('*')).count();
        (count, repository.lost_packs())
    };

    assert_eq!(listings(false).await, (1, 0));
    assert_eq!(listings(true).await, (16, 0), "nobody has listed all this week");
    assert_eq!(listings(true).await, (1, 0));

    files[..400].iter().for_each(|file| fs::remove_file(file).unwrap());
    assert_eq!(listings(true).await, (17, 400));
    assert_eq!(listings(true).await, (16, 400));
}

#[tokio::test]
#[ignore = "slow: CI runs it"]
async fn one_lost_pack_of_a_large_store_is_found_once_that_has_grown_by_a_thousandth() {
    let site = Site::new();
    let files = add_packs(&site, 0..SAMPLE_PACKS + 1).await;
    let repository = site.open().await;
    let lock = async || repository.locked(false, async { Ok(()) }).await.unwrap();

    lock().await;
    assert_eq!(repository.trusted_listing(), None);
    lock().await;
    assert!(repository.trusted_listing().is_some());

    fs::remove_file(&files[0]).unwrap();
    add_packs(&site, 2 * SAMPLE_PACKS..2 * SAMPLE_PACKS + 8).await;
    let (repository, reads) = site.open_counting().await;
    repository.locked(false, async { Ok(()) }).await.unwrap();
    assert_eq!(repository.lost_packs(), 1);
    assert_eq!(reads.borrow().iter().filter(|read| read.starts_with(DATA)).count(), 16, "it took no sample");
}

#[tokio::test]
#[ignore = "slow: CI runs it"]
async fn a_verification_of_a_large_store_ends_with_a_whole_listing() {
    let site = Site::new();
    let repository = site.open().await;
    let backup = save(&repository, &["a"]).await.unwrap();
    let needed = pack_with(&repository, BlobKind::Data, Id::of(b"a"));
    add_packs(&site, 0..SAMPLE_PACKS + 1).await;
    repository.locked(false, async { Ok(()) }).await.unwrap();

    // An interrupted verification has read all packs, and one of them has gone since.
    let files = repository.index.borrow().files().into_keys();
    let marks = BTreeMap::from_iter(files.map(|file| (file, Id([0xff; 32]))));
    let position = json!({"time": crate::now(), "marks": marks, "packs": 0, "bytes": 1, "bad": {}});
    repository.cache.write("verifying", &position);
    fs::remove_file(site.folder.path().join(path(DATA, needed))).unwrap();

    let findings = repository.verify().await.unwrap();
    assert_eq!(Vec::from_iter(findings.hurt.into_keys()), [backup.id]);
}

#[tokio::test]
async fn a_run_prunes_only_after_the_store_has_grown_by_a_tenth() {
    let site = Site::new();
    let repository = site.open().await;
    let noise =
        |name: &str| String::from_iter((0..500).map(|n| Id::of(format!("{name}{n}").as_bytes()).to_string()));
    let expire_new = async |content: &str| {
        repository.forget(save(&repository, &[content]).await.unwrap().id).await.unwrap();
        repository.prune_if_due().await.unwrap().unwrap()
    };

    save(&repository, &[&noise("kept")]).await.unwrap();
    assert!(expire_new("the first pruning").await > 0);
    assert_eq!(expire_new("small").await, 0);
    assert!(expire_new(&noise("large")).await > 16_000);
}

#[tokio::test]
async fn an_interrupted_verification_goes_on_and_remembers_what_it_has_found() {
    let site = Site::new();
    let repository = site.open().await;
    save(&repository, &["a", "b", "c", "d", "e", "f"]).await.unwrap();
    let packs = Vec::from_iter(repository.list(DATA).await.unwrap().into_keys());
    let damaged = ["a", "b", "c", "d", "e", "f"]
        .map(|name| pack_with(&repository, BlobKind::Data, Id::of(name.as_bytes())));
    let damaged = damaged.into_iter().min().unwrap();
    site.flip(DATA, damaged);

    let mut failing = site.open().await;
    let unreadable = path(DATA, packs[5]);
    failing.store.on_read = Rc::new(move |read| {
        ensure!(read != unreadable, "the store is down");
        Ok(())
    });
    assert!(failing.verify().await.is_err());

    let (repository, reads) = site.open_counting().await;
    let findings = repository.verify().await.unwrap();
    assert!(findings.earlier_bytes > 0);
    assert_eq!(findings.damage.len(), 1, "{findings:?}");
    assert_eq!(findings.hurt.len(), 1, "{findings:?}");

    // The top tree is read again, for the search for hurt backups.
    let top = pack_with(&repository, BlobKind::Tree, repository.backups().await.unwrap()[0].snapshot.tree);
    for (n, pack) in packs.iter().enumerate().filter(|(_, pack)| ![damaged, top].contains(pack)) {
        assert_eq!(reads.borrow().contains(&path(DATA, *pack)), n >= 5, "pack {n}");
    }
    assert_eq!(repository.verify().await.unwrap().earlier_bytes, 0);
}

#[tokio::test]
async fn pruning_goes_on_beside_a_verification_and_is_no_damage() {
    let site = Arc::new(Site::new());
    let mut verifier = site.open().await;
    let kept = save(&verifier, &["a"]).await.unwrap();
    verifier.forget(save(&verifier, &["b", "c", "d", "e"]).await.unwrap().id).await.unwrap();

    // The verification stands still at its first pack, while another thread prunes.
    let freed = Rc::new(OnceCell::new());
    let result = freed.clone();
    let other = site.clone();
    verifier.store.on_read = Rc::new(move |read| {
        let prune = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            let pruner = runtime.block_on(Repository::open(other.store(), &other.password)).unwrap();
            runtime.block_on(pruner.prune_unless_busy()).unwrap()
        };
        if read.starts_with(DATA) && !read.ends_with('*') {
            result.get_or_init(|| std::thread::scope(|scope| scope.spawn(prune).join().unwrap()));
        }
        Ok(())
    });

    let findings = verifier.verify().await.unwrap();
    assert!(freed.get().unwrap() > &Some(0));
    assert!(findings.damage.is_empty(), "{findings:?}");
    assert!(findings.hurt.is_empty(), "{findings:?}");
    assert_whole(&verifier, &kept).await;
}

#[tokio::test]
async fn a_pack_that_one_listing_has_missed_is_not_pruned() {
    let site = Site::new();
    let mut repository = site.open().await;
    let backup = save(&repository, &["a"]).await.unwrap();
    let file = site.folder.path().join(path(DATA, pack_with(&repository, BlobKind::Data, Id::of(b"a"))));
    let away = site.folder.path().join("away");
    fs::rename(&file, &away).unwrap();

    repository.store.on_read = Rc::new(move |read| {
        if read.starts_with(SNAPSHOTS) && away.exists() {
            fs::rename(&away, &file)?;
        }
        Ok(())
    });
    assert_eq!(repository.prune().await.unwrap(), 0);

    assert!(repository.verify().await.unwrap().hurt.is_empty());
    assert_whole(&repository, &backup).await;
}

#[tokio::test]
async fn a_blob_that_cannot_be_read_ends_the_trust_in_the_last_listing() {
    let site = Site::new();
    let repository = site.open().await;
    let backup = save(&repository, &["a"]).await.unwrap();
    repository.incomplete_backups().await.unwrap();
    site.flip(DATA, pack_with(&repository, BlobKind::Tree, backup.snapshot.tree));

    assert!(repository.reading(repository.outline(&backup)).await.is_err());
    assert_eq!(repository.cache.read::<Listing>("listed"), None);
    assert_eq!(site.open().await.incomplete_backups().await.unwrap(), [backup.id]);
}

/// Runs a verification that fails at this pack.
async fn verify_up_to(site: &Site, pack: Id) {
    let mut failing = site.open().await;
    failing.store.on_read = Rc::new(move |read| {
        ensure!(read != path(DATA, pack), "the store is down");
        Ok(())
    });
    assert!(failing.verify().await.is_err());
}

#[tokio::test]
async fn a_resumed_verification_reads_the_packs_that_were_stored_meanwhile() {
    let site = Site::new();
    let repository = site.open().await;
    let names = Vec::from_iter((0..40).map(|n| n.to_string()));
    let names = Vec::from_iter(names.iter().map(String::as_str));
    save(&repository, &names[..20]).await.unwrap();
    let old = repository.list(DATA).await.unwrap();
    verify_up_to(&site, *old.keys().next_back().unwrap()).await;

    save(&repository, &names[20..]).await.unwrap();
    let mut new = Vec::from_iter(repository.list(DATA).await.unwrap().into_keys());
    new.retain(|pack| !old.contains_key(pack));
    site.flip(DATA, new[0]);
    site.flip(DATA, new[2]);
    verify_up_to(&site, new[2]).await;

    let findings = repository.verify().await.unwrap();
    assert_eq!(findings.damage.len(), 2, "{findings:?}");
    assert!(!findings.hurt.is_empty());
}

#[tokio::test]
async fn failed_attempts_do_not_keep_an_old_verification_alive() {
    let site = Site::new();
    let repository = site.open().await;
    save(&repository, &["a", "b"]).await.unwrap();
    let last = *repository.list(DATA).await.unwrap().keys().next_back().unwrap();

    for days in [30, 11] {
        verify_up_to(&site, last).await;
        let mut note: serde_json::Value = repository.cache.read("verifying").unwrap();
        note["time"] = (note["time"].as_i64().unwrap() - days * 86_400).into();
        repository.cache.write("verifying", &note);
    }
    assert_eq!(repository.verify().await.unwrap().earlier_bytes, 0);
}

#[tokio::test]
async fn the_cache_hides_a_damaged_index_file_for_a_week_at_most() {
    let site = Site::new();
    let repository = site.open().await;
    save(&repository, &["a"]).await.unwrap();
    repository.incomplete_backups().await.unwrap();
    site.flip(INDEX, *repository.list(INDEX).await.unwrap().keys().next().unwrap());

    repository.cache.write("fetched", &(crate::now() - backup_core::survey::PERIOD));
    let new = save(&repository, &["a"]).await.unwrap();

    let other = Repository::open(site.store().with_cache(None), &site.password).await.unwrap();
    assert_whole(&other, &new).await;
}
