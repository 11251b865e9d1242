//! [`Repository`]: the files, blobs and backups in a store.

use crate::cache::{Cache, Snapshots};
use crate::index::{Location, StoreIndex};
use crate::lock::Held;
use crate::window_cache::WindowCache;
use crate::workers::compute;
use crate::{InFlight, Store, now, random, timestamp};
use anyhow::{Context, anyhow, bail, ensure};
use backup_core::prune::Blobs;
use backup_core::{
    BlobKind, CHUNK_BYTES, Config, Damage, Id, IndexFile, Item, Key, KeyFile, Known, Manifest, Node, Pack,
    Snapshot, Tree, decode_file, encode_file, pack,
};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};
use tokio::task::spawn_blocking;

pub(crate) const CONFIG: &str = "config";
pub(crate) const KEYS: &str = "keys";
pub(crate) const DATA: &str = "data";
pub(crate) const INDEX: &str = "index";
pub(crate) const LOCKS: &str = "locks";
pub(crate) const SNAPSHOTS: &str = "snapshots";

/// The chunks that are in flight at a time in work that does not wait for the store.
pub(crate) const AT_ONCE: usize = 4;
/// Backups that are under way at a time. Each has its disks open, and may have its guest frozen.
const ITEMS_MAX: usize = 16;
/// The trees that are under way have so many bytes together, unless one alone has more.
pub(crate) const TREE_BYTES_IN_FLIGHT: u32 = 8 << 20;
/// New packs get an index file after so many, so that an interrupted backup is not begun anew.
const UNINDEXED_MAX: usize = 1024;
/// When the packs that were stored under one lock have so many blobs, they move from memory to the cache.
const FRESH_BLOBS_MAX: usize = 50_000;
/// The tag that orders the backups of one second.
const BEGAN: &str = "began";
/// Of any file. A store cannot make us read more.
pub(crate) const WHOLE: std::ops::Range<u64> = 0..pack::FILE_BYTES_MAX;

/// 256 random bits.
pub fn new_password() -> String {
    Id(random()).to_string()
}

/// A text as a backup's tags have it. restic splits those at commas.
pub fn as_tag(text: &str) -> String {
    text.replace(',', ";")
}

/// One of our backups.
#[derive(Clone, Debug)]
pub struct Backup {
    /// Of its snapshot file.
    pub id: Id,
    /// What it is of.
    pub item: Item,
    /// That file.
    pub snapshot: Snapshot,
}

impl Backup {
    /// The instant of its run.
    pub fn time(&self) -> i64 {
        self.snapshot.time.as_second()
    }

    /// When its run got the store's lock, in nanoseconds since 1970. Releases up to 0.5 did not note that.
    pub fn began(&self) -> Option<u64> {
        self.snapshot.tag(BEGAN)?.parse().ok()
    }

    /// The schedule that made it.
    pub fn schedule(&self) -> &str {
        self.snapshot.tag("schedule").unwrap_or_default()
    }

    /// The name that its item had.
    pub fn name(&self) -> &str {
        self.snapshot.tag("name").unwrap_or_default()
    }
}

/// The content of a backup.
#[derive(Clone, Debug, Default)]
pub struct Files {
    pub manifest: Manifest,
    /// All but the manifest, by name.
    pub nodes: BTreeMap<String, Node>,
}

/// An open repository. Blobs are read and written within [`Repository::locked`].
pub struct Repository {
    pub(crate) store: Store,
    pub(crate) key: Key,
    id: Id,
    pub(crate) held: Held,
    pub(crate) cache: Cache,
    pub(crate) index: RefCell<StoreIndex>,
    /// It holds for that index.
    pub(crate) known: RefCell<Known>,
    pub(crate) unreadable: RefCell<Blobs>,
    pub(crate) snapshots: RefCell<Option<Snapshots>>,
    /// The backups that were removed since it was opened. A server may still list them.
    pub(crate) forgotten: RefCell<BTreeSet<Id>>,
    pub(crate) unindexed: RefCell<Vec<Pack>>,
    /// The bytes of the packs in the index files that were written since the index was read.
    pub(crate) unread_bytes: Cell<u64>,
    /// Held while an index file is written, so that no two name the same pack.
    flushing: Mutex<()>,
    /// The blobs that are on their way into the store.
    storing: InFlight<(BlobKind, Id)>,
    /// One for each of the store's connections. All disks share them, and that bounds the memory.
    slots: Semaphore,
    /// One for each byte of the trees that may be under way.
    pub(crate) tree_room: Semaphore,
    written: Cell<u64>,
    /// The pieces of the reserve that were made sure of since the index was read.
    pub(crate) reserved: Cell<usize>,
    pub(crate) windows: WindowCache,
    pub(crate) cuts_disks: Cell<bool>,
    pub(crate) lists_all_packs: Cell<bool>,
    pub(crate) trusted_listing: Cell<Option<i64>>,
}

pub(crate) fn path(folder: &str, id: Id) -> String {
    if folder == DATA { format!("{DATA}/{:02x}/{id}", id.0[0]) } else { format!("{folder}/{id}") }
}

/// The files of a listing whose names are ids.
pub(crate) fn by_id(listing: Vec<(String, u64)>) -> BTreeMap<Id, u64> {
    listing.into_iter().filter_map(|(name, size)| Some((name.parse().ok()?, size))).collect()
}

async fn list(store: &Store, folder: &str) -> anyhow::Result<BTreeMap<Id, u64>> {
    Ok(by_id(store.list(folder).await?))
}

impl Repository {
    fn new(store: Store, key: Key, id: Id) -> Repository {
        Repository {
            slots: Semaphore::new(store.limits.connections()),
            tree_room: Semaphore::new(TREE_BYTES_IN_FLIGHT as usize),
            cache: Cache::new(store.cache.as_deref(), store.url(), id, key.clone()),
            store,
            key,
            id,
            held: Held::default(),
            index: RefCell::default(),
            known: RefCell::default(),
            unreadable: RefCell::default(),
            snapshots: RefCell::default(),
            forgotten: RefCell::default(),
            unread_bytes: Cell::new(0),
            unindexed: RefCell::default(),
            flushing: Mutex::default(),
            storing: InFlight::default(),
            written: Cell::new(0),
            reserved: Cell::new(0),
            windows: WindowCache::default(),
            cuts_disks: Cell::new(false),
            lists_all_packs: Cell::new(false),
            trusted_listing: Cell::new(None),
        }
    }

    /// True if a store has a repository.
    pub async fn exists(store: &Store) -> anyhow::Result<bool> {
        Ok(store.get(CONFIG, WHOLE).await?.is_some())
    }

    /// Makes a repository unless the store has one, and opens it.
    pub async fn open_or_create(store: Store, password: &str) -> anyhow::Result<Repository> {
        if !Repository::exists(&store).await? {
            // A new key would hide that these are damaged.
            let is_empty = list(&store, SNAPSHOTS).await?.is_empty();
            ensure!(is_empty, "{} has backups, but has lost its file {CONFIG}", store.url());
            let master = Key::from_random(random());
            let file =
                serde_json::to_vec(&KeyFile::new(&master, password, timestamp(now()), random(), random()))?;
            store.put(&path(KEYS, Id::of(&file)), file.into()).await?;
            store.put(CONFIG, Config::new(Id(random())).encode(&master, random()).into()).await?;
        }

        Repository::open(store, password).await
    }

    /// Opens the repository of a store. It never makes one: a folder's file system may not be mounted.
    pub async fn open(store: Store, password: &str) -> anyhow::Result<Repository> {
        let url = store.url().to_owned();
        let (config, keys) = tokio::join!(store.get(CONFIG, WHOLE), list(&store, KEYS));
        let config = config?.with_context(|| format!("{url} has no repository"))?;

        let mut failure = anyhow!("the key does not open {url}");
        for id in keys?.into_keys() {
            let file = store.get(&path(KEYS, id), WHOLE).await?.unwrap_or_default();
            let password = password.to_owned();
            if Id::of(&file) != id {
                failure = anyhow!("{url}/{} is damaged", path(KEYS, id));
                continue;
            }

            let opened =
                spawn_blocking(move || serde_json::from_slice::<KeyFile>(&file)?.open(&password)).await?;
            let Ok(key) = opened else { continue };

            // An interrupted creation leaves a key that opens nothing.
            let Ok(Config { version, id, .. }) = decode_file(&key, &config) else {
                failure = anyhow!("{url}/{CONFIG} is damaged");
                continue;
            };

            ensure!(
                version == Config::VERSION,
                "{url} has version {version}, and only {} is read",
                Config::VERSION
            );

            return Ok(Repository::new(store, key, id));
        }

        Err(failure)
    }

    /// It tells this repository from all others.
    pub fn id(&self) -> Id {
        self.id
    }

    /// The bytes of the packs that were stored since it was opened.
    pub fn written(&self) -> u64 {
        self.written.get()
    }

    /// How many packs were missing or too short when the present lock was taken.
    pub fn lost_packs(&self) -> usize {
        self.index.borrow().lost().len()
    }

    /// True if removing a file frees nothing, as in a bucket with versions. It is known once a lock was held.
    pub fn keeps_versions(&self) -> bool {
        self.store.keeps_versions()
    }

    /// The requests that should be under way at a time.
    pub fn connections(&self) -> usize {
        self.store.limits.connections()
    }

    /// The backups that should be made or read at a time. Each begins and ends with requests that wait for
    /// each other, and the others use the connections meanwhile.
    pub fn items_at_once(&self) -> usize {
        self.connections().min(ITEMS_MAX)
    }

    /// Waits until one more chunk may be under way. Its holder must not wait for a second one.
    pub(crate) async fn slot(&self) -> SemaphorePermit<'_> {
        self.slots.acquire().await.expect("it is never closed")
    }

    pub(crate) async fn list(&self, folder: &str) -> anyhow::Result<BTreeMap<Id, u64>> {
        list(&self.store, folder).await
    }

    pub(crate) async fn put_file(&self, folder: &str, value: &impl Serialize) -> anyhow::Result<Id> {
        let file = encode_file(&self.key, random(), value);
        let id = Id::of(&file);

        self.store.put(&path(folder, id), file.into()).await?;
        Ok(id)
    }

    /// `None` if it is missing. The outer error is the store's, and says nothing of the file.
    pub(crate) async fn get_file<T: DeserializeOwned>(
        &self,
        folder: &str,
        id: Id,
    ) -> anyhow::Result<Option<Result<T, Damage>>> {
        Ok(self.store.get(&path(folder, id), WHOLE).await?.map(|file| decode_file(&self.key, &file)))
    }

    pub(crate) async fn remove_file(&self, folder: &str, id: Id) -> anyhow::Result<()> {
        self.store.remove(&path(folder, id)).await
    }

    /// The id of the one snapshot file that begins with these digits. It may be damaged.
    pub async fn find(&self, digits: &str) -> anyhow::Result<Id> {
        let mut all = self.list(SNAPSHOTS).await?.into_keys().filter(|id| id.to_string().starts_with(digits));
        match (all.next(), all.next()) {
            (Some(id), None) if digits.len() >= 4 => Ok(id),
            (None, _) => bail!("{} has no backup {digits:?}", self.store.url()),
            _ => bail!("{digits:?} is too short to name one backup"),
        }
    }

    /// Removes a backup. Its data stays until the next pruning.
    pub async fn forget(&self, id: Id) -> anyhow::Result<()> {
        self.remove_file(SNAPSHOTS, id).await?;
        self.forgotten.borrow_mut().insert(id);
        Ok(())
    }

    pub(crate) fn has_blob(&self, kind: BlobKind, id: Id) -> bool {
        !self.is_unreadable(kind, id) && self.index.borrow().has(kind, id)
    }

    /// Stores a blob, unless the repository has it.
    pub(crate) async fn put_blob(&self, kind: BlobKind, content: Bytes) -> anyhow::Result<Id> {
        let to_hash = content.clone();
        let id = compute(move || backup_core::chunks::id_of(&to_hash)).await?;

        // Clones of one image are saved side by side, and have the same chunks.
        let _turn = self.storing.turn(vec![(kind, id)]).await;
        if self.has_blob(kind, id) {
            return Ok(id);
        }

        // The blob gets a pack of its own, which is never partly unused.
        let key = self.key.clone();
        let (pack, file) =
            compute(move || pack::build(&key, [random(), random()], kind, id, &content)).await??;
        self.put_pack(pack, file).await?;
        Ok(id)
    }

    pub(crate) async fn put_pack(&self, pack: Pack, file: Vec<u8>) -> anyhow::Result<()> {
        self.fill_reserve().await?;
        self.written.set(self.written.get() + file.len() as u64);
        self.store.put(&path(DATA, pack.id), file.into()).await?;

        // Only a pack that is stored may enter the index.
        self.index.borrow_mut().fresh.add(pack.clone());
        for blob in &pack.blobs {
            self.unreadable.borrow_mut().remove(&(blob.kind, blob.id));
        }
        self.unindexed.borrow_mut().push(pack);

        let is_due = self.unindexed.borrow().len() >= UNINDEXED_MAX;
        if is_due && self.flushing.try_lock().is_ok() {
            self.flush_index().await?;
        }
        Ok(())
    }

    /// The packs stay unindexed until their file is stored, so a flush that fails or is dropped loses none.
    pub(crate) async fn flush_index(&self) -> anyhow::Result<()> {
        let _flushing = self.flushing.lock().await;
        let packs = self.unindexed.borrow().clone();
        let count = packs.len();
        if count == 0 {
            return Ok(());
        }

        self.check_lock()?;
        let bytes: u64 = packs.iter().map(Pack::file_bytes).sum();
        let id = self.put_file(INDEX, &IndexFile { packs }).await?;
        self.known.borrow_mut().add_index_file(id);
        self.unread_bytes.set(self.unread_bytes.get() + bytes);

        // Other chunks were stored meanwhile, and their packs follow these.
        self.unindexed.borrow_mut().drain(..count);

        if self.index.borrow().fresh.blob_count() >= FRESH_BLOBS_MAX {
            Box::pin(self.read_index()).await?;
            self.carry_over(self.known.take());
        }
        Ok(())
    }

    /// The outer error is the store's, and says nothing of the blob.
    pub(crate) async fn try_blob(&self, kind: BlobKind, id: Id) -> anyhow::Result<Result<Vec<u8>, String>> {
        let locations: Vec<Location> = self.index.borrow().locations(kind, id).collect::<Result<_, _>>()?;

        // A blob whose pack was lost may have been stored again.
        let mut why = format!("the store lacks the blob {}", id.short());
        for location in &locations {
            let path = path(DATA, location.pack);
            let Some(sealed) = self.sealed_blob(location).await? else {
                why = format!("{path} is missing");
                continue;
            };

            let key = self.key.clone();
            let blob = location.blob;
            match spawn_blocking(move || pack::open(&key, &blob, &sealed)).await? {
                Ok(content) => return Ok(Ok(content)),
                Err(damage) => why = format!("{path} is damaged: {damage}"),
            }
        }

        if !locations.is_empty() {
            self.note_unreadable(kind, id, &why);
        }
        Ok(Err(why))
    }

    pub(crate) async fn get_blob(&self, kind: BlobKind, id: Id) -> anyhow::Result<Vec<u8>> {
        self.try_blob(kind, id)
            .await?
            .map_err(|why| anyhow!("{why}; `loligo backup verify` says what is hurt"))
    }

    /// Stores a file that fits into memory.
    pub async fn put_bytes(&self, name: &str, time: i64, bytes: Bytes) -> anyhow::Result<Node> {
        let mut content = Vec::new();
        for chunk in bytes.chunks(CHUNK_BYTES as usize) {
            content.push(self.put_blob(BlobKind::Data, bytes.slice_ref(chunk)).await?);
        }
        Ok(Node::file(name, timestamp(time), bytes.len() as u64, content))
    }

    /// A file's bytes, piece by piece.
    pub fn read<'a>(
        &'a self,
        node: &'a Node,
    ) -> impl futures_util::Stream<Item = anyhow::Result<Vec<u8>>> + 'a {
        stream::iter(&node.content).map(|id| self.get_blob(BlobKind::Data, *id)).buffered(self.connections())
    }

    /// The files of a backup by their names, with the manifest.
    pub async fn nodes(&self, backup: &Backup) -> anyhow::Result<BTreeMap<String, Node>> {
        let tree: Tree = serde_json::from_slice(&self.get_blob(BlobKind::Tree, backup.snapshot.tree).await?)?;
        Ok(tree.nodes.into_iter().map(|node| (node.name.clone(), node)).collect())
    }

    /// The content of a backup. Each disk is one file, but the snapshots beside it stay cut into parts.
    pub async fn files(&self, backup: &Backup) -> anyhow::Result<Files> {
        let mut files = self.outline(backup).await?;
        for (name, node) in &mut files.nodes {
            if files.manifest.is_disk(name) && !files.manifest.is_disk_snapshot(name) {
                Box::pin(self.join_parts(node, backup.time())).await?;
            }
        }
        Ok(files)
    }

    /// The same for work that reads no disk. A large disk stays a folder, so its size costs nothing.
    pub async fn outline(&self, backup: &Backup) -> anyhow::Result<Files> {
        let mut nodes = self.nodes(backup).await?;
        let file = nodes.remove(Manifest::FILE).context("the backup has no manifest")?;
        let manifest: Manifest = serde_json::from_slice(&self.read(&file).try_concat().await?)?;
        let is_known = [Manifest::FORMAT, Manifest::FORMAT_WITH_PARTS].contains(&manifest.format);
        ensure!(is_known, "a later release has made this backup");
        Ok(Files { manifest, nodes })
    }

    /// Ends a backup whose files are stored. `origin` is the cluster's FSID.
    ///
    /// The backup exists once its snapshot file does, so that is written last. A crash before leaves only
    /// packs that no backup names, and pruning removes those.
    pub async fn commit(
        &self,
        origin: &str,
        item: &Item,
        time: i64,
        tags: &[(&str, &str)],
        files: Files,
    ) -> anyhow::Result<Backup> {
        let Files { manifest, mut nodes } = files;
        let counted =
            nodes.iter().filter(|(name, _)| manifest.disks.is_empty() || manifest.disks.contains_key(*name));
        let bytes: u64 = counted.map(|(_, node)| node.size).sum();

        let has_parts = nodes.iter().any(|(name, node)| node.subtree.is_some() && manifest.is_disk(name));
        let format = if has_parts { Manifest::FORMAT_WITH_PARTS } else { Manifest::FORMAT };
        let manifest = serde_json::to_vec_pretty(&Manifest { format, ..manifest })?;
        let manifest_node = self.put_bytes(Manifest::FILE, time, manifest.into()).await?;
        nodes.insert(Manifest::FILE.into(), manifest_node);

        let tree = self.put_tree(&Tree { nodes: nodes.into_values().collect() }).await?;
        self.flush_index().await?;

        let mut tags = Vec::from_iter(tags.iter().map(|(key, value)| format!("{key}={}", as_tag(value))));
        tags.push(format!("bytes={bytes}"));
        tags.push(format!("{BEGAN}={}", self.held.since.get()));
        let snapshot = Snapshot {
            time: timestamp(time),
            tree,
            paths: vec![item.path()],
            hostname: origin.to_owned(),
            tags,
        };

        // If the lock has lapsed or was removed, pruning may have deleted this backup's packs.
        self.confirm_lock().await?;
        let id = self.put_file(SNAPSHOTS, &snapshot).await?;

        // A pruning that has begun between that check and the write has not seen this backup.
        if let Err(lost) = self.confirm_lock().await {
            self.forget(id)
                .await
                .with_context(|| format!("{lost:#}, and the backup {} stays", id.short()))?;
            return Err(lost);
        }
        Ok(Backup { id, item: item.clone(), snapshot })
    }
}
