//! Backups of a bucket that changes during the run, on the simulation's cluster.

use super::{SavedVersion, TOP};
use crate::tests::Site;
use rados::{Answer, Ask, Errno};
use s3_core::Vault;
use s3_sim::{INDEX_POOL, World};
use s3_store::records::{Bucket, User};
use s3_store::{Condition, Deletion, Io, LocalFuture, Store, Tuning, UncommittedContent, Version};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use types::{PoolId, Utime};

/// A gateway with one bucket. An object's ETag stays with it when it moves.
#[derive(Clone)]
struct Client {
    world: Rc<World>,
    store: Store,
    bucket: Rc<Bucket>,
}

impl Client {
    fn new(versioning: Option<bool>) -> Client {
        let world = World::new(1);
        let store = world.store(Tuning { shard_rows: 200, ..Tuning::default() });

        let own = store.clone();
        let prepare = async move {
            own.import_user(&User { id: "user".into(), ..User::default() }, None).await?;
            let bucket =
                Bucket { name: "bucket".into(), owner: "user".into(), versioning, ..Bucket::default() };
            own.create_bucket(bucket).await
        };
        let bucket = Rc::new(world.block_on(prepare).unwrap());
        Client { world, store, bucket }
    }

    fn put(&self, key: &str, etag: &str) {
        let Client { world, store, bucket } = self.clone();
        let key = key.to_owned();
        let version = Version { etag: etag.to_owned(), ..Version::default() };
        let content = UncommittedContent::inline(Default::default());
        world
            .block_on(async move { store.put(&bucket, &key, version, content, &Condition::default()).await })
            .unwrap();
    }

    fn delete(&self, key: &str) {
        let Client { world, store, bucket } = self.clone();
        let key = key.to_owned();
        world.block_on(async move { store.delete(&bucket, &key, &Deletion::of(None)).await }).unwrap();
    }

    fn rename(&self, from: &str, to: &str, etag: &str) {
        self.put(to, etag);
        self.delete(from);
    }
}

/// The backup's way to the cluster. It lets a client act after each read of a shard's rows.
struct Host {
    client: Client,
    after_read: RefCell<Box<dyn FnMut(usize)>>,
    reads: Cell<usize>,
}

impl Io for Host {
    fn send(&self, request: Ask, then: Box<dyn FnOnce(Answer)>) {
        then(self.client.world.serve(&request));
        if request.ops[0].data.starts_with(b"s3read") {
            self.reads.update(|count| count + 1);
            self.after_read.borrow_mut()(self.reads.get());
        }
    }

    fn resend_count(&self) -> u64 {
        0
    }

    fn is_full(&self, _: PoolId) -> bool {
        false
    }

    fn storage_level(&self) -> LocalFuture<'_, Result<u16, Errno>> {
        self.client.store.io.storage_level()
    }

    fn time(&self) -> Utime {
        self.client.store.io.time()
    }

    fn draw(&self) -> u64 {
        self.client.store.io.draw()
    }

    fn pause(&self, time: Duration) -> LocalFuture<'_, ()> {
        Box::pin(tokio::time::sleep(time))
    }

    fn start(&self, task: LocalFuture<'static, ()>) {
        tokio::task::spawn_local(task);
    }
}

/// Saves the bucket while `after_read` changes it. Gives the ETags of the current objects in the backup.
async fn save(client: &Client, after_read: impl FnMut(usize) + 'static) -> BTreeMap<String, String> {
    let site = Site::new();
    let repository = site.open().await;
    let host =
        Host { client: client.clone(), after_read: RefCell::new(Box::new(after_read)), reads: 0.into() };
    let store = Store::new(Rc::new(host), INDEX_POOL, Tuning::default());

    let master = Vault::new(b"master");
    let save = repository.save_bucket(&store, &master, &client.bucket, None);
    let (files, _, left_out) = tokio::task::LocalSet::new().run_until(save).await.unwrap();
    assert!(left_out.is_empty());

    let mut versions = Vec::new();
    for page in repository.entries(&files.nodes[TOP]).await.unwrap() {
        for node in repository.entries(&page).await.unwrap() {
            versions.push(SavedVersion::of_node(node).unwrap());
        }
    }
    assert_eq!(files.manifest.settings["versions"], versions.len());
    assert!(versions.is_sorted_by(|a, b| (&a.key, b.version.sequence) < (&b.key, a.version.sequence)));

    let mut current = BTreeMap::new();
    for of_key in versions.chunk_by(|a, b| a.key == b.key) {
        assert!(of_key.iter().filter(|saved| saved.version.is_null).count() <= 1);
        if !of_key[0].version.is_marker {
            current.insert(of_key[0].key.clone(), of_key[0].version.etag.clone());
        }
    }
    current
}

/// Without versions, with them, and with suspended versioning.
const VERSIONING: [Option<bool>; 3] = [None, Some(true), Some(false)];

#[tokio::test]
async fn a_bucket_that_comes_to_rest_is_saved_as_it_is_then() {
    for versioning in VERSIONING {
        let client = Client::new(versioning);
        for key in ["deleted", "replaced", "z"] {
            client.put(key, key);
        }

        let writer = client.clone();
        let change = move |reads| match reads {
            1 => writer.rename("z", "a", "z"),
            // The first listing and its three versions are read.
            4 => {
                writer.delete("deleted");
                writer.put("replaced", "new");
            }
            _ => {}
        };

        let expected = [("a", "z"), ("replaced", "new")].map(|(key, etag)| (key.to_owned(), etag.to_owned()));
        assert_eq!(save(&client, change).await, expected.into(), "{versioning:?}");
    }
}

#[tokio::test]
async fn a_bucket_that_never_rests_is_saved_with_each_object_that_moves() {
    const OBJECTS: usize = 20;

    for versioning in VERSIONING {
        let client = Client::new(versioning);
        let mut keys = Vec::from_iter((0..OBJECTS).map(|object| format!("z{object}")));
        for (object, key) in keys.iter().enumerate() {
            client.put(key, &object.to_string());
        }

        // After every third read, one more object moves to a key before all others.
        let writer = client.clone();
        let change = move |reads: usize| {
            if reads % 3 == 1 {
                let object = reads * 7 % OBJECTS;
                let earlier_key = (999_999 - reads).to_string();
                writer.rename(&keys[object], &earlier_key, &object.to_string());
                keys[object] = earlier_key;
            }
            writer.put("log", "busy");
        };

        let saved = save(&client, change).await;
        for object in 0..OBJECTS {
            assert!(saved.values().any(|etag| *etag == object.to_string()), "{versioning:?}: {object}");
        }
    }
}

#[tokio::test]
#[ignore = "slow: CI runs it"]
async fn only_the_pages_of_changed_shards_are_replaced() {
    const OBJECTS: usize = 5000;

    let client = Client::new(None);
    let mut expected = BTreeMap::new();
    for key in (0..OBJECTS).map(|object| format!("{object:04}")) {
        client.put(&key, &key);
        expected.insert(key.clone(), key);
    }

    let moves = [("4999", "0000a"), ("2500", "z"), ("0001", "2500a")];
    for (from, to) in moves {
        expected.remove(from);
        expected.insert(to.to_owned(), from.to_owned());
    }

    let writer = client.clone();
    let change = move |reads| {
        if reads == OBJECTS * 3 / 4 {
            for (from, to) in moves {
                writer.rename(from, to, from);
            }
        }
    };
    assert!(save(&client, change).await == expected);
}
