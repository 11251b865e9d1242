//! Crashes and damage, on a folder.

mod faulty_stores;
mod large_disks;
mod large_stores;
mod shared_packs;
mod trees;

use crate::repository::{DATA, INDEX, LOCKS, SNAPSHOTS, path};
use crate::{Backup, Files, Repository, S3Access, Store, new_password};
use anyhow::anyhow;
use backup_core::{BlobKind, Id, IndexFile, Item, Kind};
use futures_util::TryStreamExt;
use futures_util::future::try_join_all;
use rng::Rng;
use std::cell::RefCell;
use std::fs;
use std::path::Path;
use std::rc::Rc;

pub(crate) struct Site {
    folder: tempfile::TempDir,
    cache: tempfile::TempDir,
    password: String,
}

impl Site {
    pub fn new() -> Site {
        let [folder, cache] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        Site { folder, cache, password: new_password() }
    }

    fn store(&self) -> Store {
        let store = Store::new(self.folder.path().to_str().unwrap(), &S3Access::default()).unwrap();
        store.with_cache(Some(self.cache.path().to_owned()))
    }

    /// As after a crash, whose locks are stale.
    pub async fn open(&self) -> Repository {
        drop(fs::remove_dir_all(self.folder.path().join(LOCKS)));
        Repository::open_or_create(self.store(), &self.password).await.unwrap()
    }

    /// With the paths that it reads from now on. That of a listing ends with a star.
    async fn open_counting(&self) -> (Repository, Rc<RefCell<Vec<String>>>) {
        let mut repository = self.open().await;
        let reads: Rc<RefCell<Vec<String>>> = Rc::default();
        let noted = reads.clone();
        repository.store.on_read = Rc::new(move |path| {
            noted.borrow_mut().push(path.to_owned());
            Ok(())
        });
        (repository, reads)
    }

    fn flip(&self, folder: &str, id: Id) {
        let file = self.folder.path().join(path(folder, id));
        let mut bytes = fs::read(&file).unwrap();
        bytes[20] ^= 1;
        fs::write(file, bytes).unwrap();
    }
}

fn pack_with(repository: &Repository, kind: BlobKind, blob: Id) -> Id {
    repository.index.borrow().locations(kind, blob).next().unwrap().unwrap().pack
}

/// Changes a few bytes, drops or repeats a few runs, or makes a number huge.
pub(crate) fn mutate(rng: &mut Rng, sample: &[u8]) -> Vec<u8> {
    let mut bytes = sample.to_vec();
    for _ in 0..=rng.below(3) {
        let start = rng.index(bytes.len() + 1);
        let run = start..bytes.len().min(start + 1 + rng.index(8));
        let replacement = match rng.below(6) {
            0 => Vec::new(),
            1 => bytes[run.clone()].repeat(2),
            2 => vec![0xff; run.len()],
            3 => vec![b'9'; 19],
            4 => run.clone().map(|_| *rng.pick(sample)).collect(),
            _ => run.clone().map(|_| rng.next_u64() as u8).collect(),
        };
        bytes.splice(run, replacement);
    }
    bytes
}

/// Each file has its name as content.
async fn save(repository: &Repository, names: &[&str]) -> anyhow::Result<Backup> {
    repository
        .locked(false, async {
            let mut files = Files::default();
            for name in names {
                files
                    .nodes
                    .insert(name.to_string(), repository.put_bytes(name, 0, name.to_string().into()).await?);
            }
            let item = Item { kind: Kind::Rbd, id: names.concat() };
            repository.commit("fsid", &item, 0, &[("schedule", "test")], files).await
        })
        .await
}

async fn assert_whole(repository: &Repository, backup: &Backup) {
    let read = async {
        let mut all = Vec::new();
        for node in repository.files(backup).await?.nodes.values() {
            all.extend(repository.read(node).try_concat().await?);
        }
        Ok(all)
    };
    assert_eq!(repository.locked(false, read).await.unwrap(), backup.item.id.as_bytes());
}

#[tokio::test]
#[ignore = "slow: CI runs it"]
async fn a_crash_at_any_step_harms_no_finished_backup_and_leaks_nothing() {
    for steps in 0.. {
        let site = Site::new();
        let repository = site.open().await;
        let old = save(&repository, &["a", "b"]).await.unwrap();
        let kept = save(&repository, &["b", "c"]).await.unwrap();
        repository.store.changes_left.set(steps);
        let run = async {
            save(&repository, &["a", "d"]).await?;
            repository.forget(old.id).await?;
            repository.prune().await
        };
        let has_ended = run.await.is_ok();

        let repository = site.open().await;
        let findings = repository.verify().await.unwrap();
        assert!(findings.damage.is_empty() && findings.hurt.is_empty(), "{steps}: {findings:?}");
        for backup in repository.backups().await.unwrap() {
            assert_whole(&repository, &backup).await;
            if backup.id != kept.id {
                repository.forget(backup.id).await.unwrap();
            }
        }
        repository.prune().await.unwrap();
        assert_whole(&repository, &kept).await;
        assert_eq!(repository.list(DATA).await.unwrap().len(), 4, "two files, the manifest and the tree");
        if has_ended {
            assert!(steps > 10);
            break;
        }
    }
}

#[tokio::test]
async fn a_crash_at_any_step_of_the_creation_can_be_repeated() {
    for steps in 0..2 {
        let site = Site::new();
        let store = Site::store;
        let crashing = store(&site);
        crashing.changes_left.set(steps);
        assert!(Repository::open_or_create(crashing, &site.password).await.is_err());
        assert!(Repository::open(store(&site), &site.password).await.is_err());
        save(&site.open().await, &["a"]).await.unwrap();
        assert!(Repository::open_or_create(store(&site), &new_password()).await.is_err());
    }
}

#[tokio::test]
async fn damage_is_found_with_the_backups_that_it_hurts_and_the_next_backup_heals_them() {
    let site = Site::new();
    let repository = site.open().await;
    let mut all = Vec::new();
    for names in [["a", "b"], ["b", "c"], ["c", "d"]] {
        all.push(save(&repository, &names).await.unwrap());
    }
    let pack = pack_with(&repository, BlobKind::Data, Id::of(b"b"));
    site.flip(DATA, pack);
    let findings = repository.verify().await.unwrap();
    assert!(findings.damage.len() == 1 && findings.damage[0].contains(&pack.to_string()), "{findings:?}");
    assert!(findings.hurt.len() == 2 && !findings.hurt.contains_key(&all[2].id), "{findings:?}");
    save(&repository, &["b"]).await.unwrap();
    assert!(repository.verify().await.unwrap().hurt.is_empty());
    assert_whole(&repository, &all[0]).await;

    for id in repository.list(INDEX).await.unwrap().into_keys() {
        site.flip(INDEX, id);
    }
    assert!(repository.prune().await.is_err());
    let findings = repository.verify().await.unwrap();
    assert!(!findings.damage.is_empty() && findings.hurt.is_empty(), "the packs give the index back");

    site.flip(SNAPSHOTS, all[0].id);
    assert!(repository.prune().await.is_err());
    assert!(repository.verify().await.unwrap().hurt.into_keys().eq([all[0].id]));
    assert_whole(&repository, &all[1]).await;
}

#[tokio::test]
async fn pruning_waits_for_a_backup_that_uses_forgotten_data() {
    let site = Site::new();
    let writer = site.open().await;
    let pruner = site.open().await;
    writer.forget(save(&writer, &["a"]).await.unwrap().id).await.unwrap();

    let (has_begun, begun) = tokio::sync::oneshot::channel();
    let backup = writer.locked(false, async {
        let nodes = [("a".to_owned(), writer.put_bytes("a", 0, "a".into()).await?)].into();
        has_begun.send(()).unwrap();
        // The pruner has tried twice, and each try writes and removes a lock.
        while pruner.store.changes_left.get() > u32::MAX - 4 {
            tokio::task::yield_now().await;
        }
        let item = Item { kind: Kind::Rbd, id: "a".into() };
        writer.commit("fsid", &item, 0, &[("schedule", "test")], Files { nodes, ..Files::default() }).await
    });

    let (backup, pruned) = tokio::join!(backup, async {
        begun.await.unwrap();
        pruner.prune().await
    });
    pruned.unwrap();
    assert_whole(&writer, &backup.unwrap()).await;
}

#[tokio::test]
async fn a_backup_stores_again_what_the_store_has_lost_or_cut_short() {
    for cut_to in [None, Some(0), Some(20)] {
        let site = Site::new();
        let repository = site.open().await;
        let old = save(&repository, &["a", "b"]).await.unwrap();
        for pack in repository.list(DATA).await.unwrap().into_keys() {
            let file = site.folder.path().join(path(DATA, pack));
            match cut_to {
                None => fs::remove_file(file).unwrap(),
                Some(length) => fs::File::options().write(true).open(file).unwrap().set_len(length).unwrap(),
            }
        }

        let new = save(&repository, &["a", "b"]).await.unwrap();
        assert_eq!(repository.lost_packs(), 4);
        assert_whole(&site.open().await, &new).await;
        assert_whole(&repository, &old).await;

        let findings = repository.verify().await.unwrap();
        assert_eq!(findings.damage.len(), 4, "{findings:?}");
        assert!(findings.hurt.is_empty(), "{findings:?}");
    }
}

#[tokio::test]
async fn backups_that_are_made_side_by_side_store_and_index_a_shared_chunk_once() {
    let site = Site::new();
    let repository = site.open().await;
    let save_clone = async |name: &str| {
        let nodes = [("disk".to_owned(), repository.put_bytes("disk", 0, "shared".into()).await?)].into();
        let item = Item { kind: Kind::Rbd, id: name.into() };
        repository
            .commit("fsid", &item, 0, &[("schedule", "test")], Files { nodes, ..Files::default() })
            .await
    };
    repository.locked(false, try_join_all(["a", "b", "c"].map(save_clone))).await.unwrap();

    let mut indexed = 0;
    for id in repository.list(INDEX).await.unwrap().into_keys() {
        indexed += repository.get_file::<IndexFile>(INDEX, id).await.unwrap().unwrap().unwrap().packs.len();
    }
    assert_eq!(indexed, 3, "the chunk, the manifest and the tree");
    assert_eq!(repository.list(DATA).await.unwrap().len(), 3);
    assert_eq!(repository.backups().await.unwrap().len(), 3);
}

/// Does work under a lock whose removal then fails.
async fn leave_lock(repository: &Repository, outcome: anyhow::Result<()>) -> anyhow::Result<()> {
    let work = async {
        repository.store.changes_left.set(0);
        outcome
    };
    let result = repository.locked(true, work).await;
    repository.store.changes_left.set(u32::MAX);
    result
}

#[tokio::test]
async fn a_lock_that_stays_behind_changes_no_outcome_and_its_holder_removes_it_later() {
    let site = Site::new();
    let repository = site.open().await;
    leave_lock(&repository, Ok(())).await.unwrap();
    assert_eq!(
        leave_lock(&repository, Err(anyhow!("the cause"))).await.unwrap_err().to_string(),
        "the cause"
    );
    assert_eq!(repository.list(LOCKS).await.unwrap().len(), 1);

    assert_eq!(repository.prune_unless_busy().await.unwrap(), Some(0));
    assert!(repository.list(LOCKS).await.unwrap().is_empty());
}

#[tokio::test]
async fn the_lock_of_a_job_that_has_ended_is_stale_though_its_process_runs() {
    let site = Site::new();
    let repository = site.open().await;
    let job = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async { leave_lock(&site.open().await, Ok(())).await.unwrap() });
        std::fs::read_link("/proc/thread-self").unwrap()
    };
    let thread = std::thread::scope(|scope| scope.spawn(job).join().unwrap());

    // The kernel lets a thread be joined just before it forgets it.
    while Path::new("/proc").join(&thread).exists() {
        std::thread::yield_now();
    }
    assert_eq!(repository.list(LOCKS).await.unwrap().len(), 1);
    assert_eq!(repository.prune_unless_busy().await.unwrap(), Some(0));
}

#[tokio::test]
async fn unlocking_spares_a_living_holder_and_one_that_is_robbed_commits_nothing() {
    let site = Site::new();
    let writer = site.open().await;
    let other = site.open().await;
    let is_removed =
        async |all| Vec::from_iter(other.unlock(all).await.unwrap().iter().map(|lock| lock.is_removed));

    let backup = writer.locked(false, async {
        assert_eq!(is_removed(false).await, [false]);
        assert_eq!(is_removed(true).await, [true]);
        writer
            .commit(
                "fsid",
                &Item { kind: Kind::Rbd, id: "a".into() },
                0,
                &[("schedule", "test")],
                Files::default(),
            )
            .await
    });
    let why = backup.await.unwrap_err().to_string();
    assert!(why.ends_with("was removed while it was in use"), "{why}");
    assert!(writer.backups().await.unwrap().is_empty());
}

#[tokio::test]
async fn unlocking_all_lets_no_backup_in_beside_a_living_pruning() {
    let site = Site::new();
    let pruner = site.open().await;
    let other = site.open().await;

    let pruning = pruner.locked(true, async {
        let found = other.unlock(true).await?;
        assert_eq!(Vec::from_iter(found.iter().map(|lock| lock.is_removed)), [false]);
        assert!(other.is_busy().await?);
        Ok(())
    });
    pruning.await.unwrap();
}

#[tokio::test]
async fn a_backup_whose_lock_goes_while_it_commits_does_not_stay() {
    let site = Site::new();
    let mut writer = site.open().await;

    // Only a commit reads the writer's own lock.
    let folder = site.folder.path().to_owned();
    writer.store.on_read = Rc::new(move |read| {
        let is_committed = fs::read_dir(folder.join(SNAPSHOTS)).is_ok_and(|mut all| all.next().is_some());
        if is_committed && read.starts_with(LOCKS) {
            drop(fs::remove_file(folder.join(read)));
        }
        Ok(())
    });

    let why = save(&writer, &["a"]).await.unwrap_err().to_string();
    assert!(why.ends_with("was removed while it was in use"), "{why}");
    assert!(writer.backups().await.unwrap().is_empty());
}

#[tokio::test]
async fn a_packer_does_not_finish_after_a_pack_was_dropped_on_its_way() {
    use crate::packer::Packer;
    use futures_util::FutureExt;

    let site = Site::new();
    let repository = site.open().await;
    let packer = Packer::new(&repository);

    let fills_a_pack = vec![0_u8; 8 << 20];
    let id = Id::of(&fills_a_pack);
    assert!(packer.add(BlobKind::Data, id, fills_a_pack.into()).now_or_never().is_none());
    assert!(packer.finish().await.is_err());
}
