//! `--mkfs`: an empty store with the OSD's identity in it.

use anyhow::{Context, ensure};
use cephx::{AuthName, CryptoKey, KeyType};
use disk::{BlobSizes, CompressionConfig, DiskOptions, DiskStore};
use objstore::{Algorithm, CommitToken, CompressionMode, ObjectStore};
use osd_core::Superblock;
use runtime::{Config, DaemonArgs, System};
use std::fs;
use std::io::Write;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use types::{EntityType, Fsid, OsdId};

/// The store of an OSD by its configuration.
pub fn disk_options(config: &Config) -> DiskOptions {
    let mut opts = DiskOptions::new(config.str("osd_data"));
    opts.config = disk::StoreConfig::with_memory(store_memory(config.uint("osd_memory_target")));
    opts.config.compression = compression_config(config);
    opts.inject_delay = config.secs("osd_journal_inject_delay");
    opts.discard = config.bool("bdev_enable_discard");
    opts.io_uring = config.bool("bdev_ioring");
    opts
}

fn compression_config(config: &Config) -> CompressionConfig {
    let size = |for_all: &str, for_device: &str| match config.uint(for_all) {
        0 => config.uint(for_device),
        bytes => bytes,
    };
    let sizes = |min: &str, max: &str| BlobSizes {
        min_bytes: size("bluestore_compression_min_blob_size", min),
        max_bytes: size("bluestore_compression_max_blob_size", max),
    };
    let level = |name: &str| config.int(name).clamp(i32::MIN.into(), i32::MAX.into()) as i32;

    CompressionConfig {
        mode: CompressionMode::parse(&config.str("bluestore_compression_mode"))
            .unwrap_or(CompressionMode::None),
        algorithm: Algorithm::parse(&config.str("bluestore_compression_algorithm")),
        required_ratio: config.float("bluestore_compression_required_ratio"),
        on_flash: sizes("bluestore_compression_min_blob_size_ssd", "bluestore_compression_max_blob_size_ssd"),
        on_hard_disk: sizes(
            "bluestore_compression_min_blob_size_hdd",
            "bluestore_compression_max_blob_size_hdd",
        ),
        zlib_level: level("compressor_zlib_level"),
        zstd_level: level("compressor_zstd_level"),
    }
}

/// The store's share of `osd_memory_target`. The rest is for sessions, PG logs, messages and the allocator's
/// slack, which take most of a small target.
fn store_memory(target: u64) -> u64 {
    (target.max(64 << 20) / 8).max(target.saturating_sub(1 << 30) / 2)
}

fn write_new(path: &Path, text: &str, mode: u32) -> anyhow::Result<()> {
    let mut f = fs::OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(mode)
        .open(path)
        .with_context(|| path.display().to_string())?;

    f.write_all(text.as_bytes())?;
    f.sync_all()?;
    Ok(())
}

/// Makes the store. What is there already is refused, never overwritten.
pub fn mkfs(args: &DaemonArgs, config: &Config, number: i32) -> anyhow::Result<()> {
    let dir = PathBuf::from(config.str("osd_data"));
    fs::create_dir_all(&dir).with_context(|| dir.display().to_string())?;
    ensure!(!dir.join("ready").exists(), "{} has an OSD: mkfs does not overwrite a store", dir.display());

    let fsid: Fsid =
        config.str("fsid").parse().ok().context("--mkfs needs the cluster's fsid (in the conf)")?;
    let osd_fsid = match config.str("osd_uuid").as_str() {
        text if !text.is_empty() => {
            text.parse().ok().with_context(|| format!("osd_uuid {text:?} is no UUID"))?
        }
        _ => {
            let mut b = [0; 16];
            System::random(&mut b);
            Fsid::from_random(b)
        }
    };

    let mut opts = disk_options(config);
    let journal = PathBuf::from(config.str("osd_journal"));
    if journal != dir.join("journal") && config.source("osd_journal") == Some(runtime::Source::CmdLine) {
        opts.journal = Some(journal);
    }

    opts.journal_bytes = journal_bytes(config);
    opts.db = db(config, &dir)?;
    opts.data_bytes = data_bytes(config, &opts).with_context(|| dir.display().to_string())?;
    DiskStore::mkfs(&opts, osd_fsid)?;

    let mut store = DiskStore::open(&opts, Arc::new(|| {}))?;
    let txn = Superblock::mkfs(fsid, osd_fsid, OsdId(number));
    store.queue(txn, CommitToken(1)).context("the superblock")?;

    let done = store.close(Duration::from_secs(30));
    ensure!(done.contains(&CommitToken(1)), "the superblock did not become durable");
    for (name, text) in [
        ("ceph_fsid", format!("{fsid}\n")),
        ("fsid", format!("{osd_fsid}\n")),
        ("whoami", format!("{number}\n")),
        ("type", "loligo\n".to_owned()),
        ("magic", "ceph osd volume v026\n".to_owned()),
    ] {
        write_new(&dir.join(name), &text, 0o644)?;
    }

    if args.has("mkkey") {
        make_key(config, number)?;
    }

    // `ready` comes last, as in stock: it says that all the above is there.
    write_new(&dir.join("ready"), "ready\n", 0o644)?;
    disk::sync_dir(&dir)?;
    Ok(())
}

/// The size of a new data file. The file is sparse, so by default it claims no more than its file system has.
/// It takes all of a file system that is mounted for it.
fn data_bytes(config: &Config, opts: &DiskOptions) -> std::io::Result<u64> {
    let wanted = config.uint("bluestore_block_size");
    if !matches!(config.source("bluestore_block_size"), None | Some(runtime::Source::Default)) {
        return Ok(wanted);
    }

    let fs = rustix::fs::statvfs(&opts.dir)?;
    let journal = opts.journal.clone().unwrap_or_else(|| opts.dir.join("journal"));
    let journal_bytes = if disk::is_device(&journal) { 0 } else { opts.journal_bytes };

    // A twentieth stays for the file system's own records.
    let available = (fs.f_bavail * fs.f_frsize / 20 * 19).saturating_sub(journal_bytes) >> 20 << 20;
    let is_own = opts.dir.metadata()?.dev() != opts.dir.join("..").metadata()?.dev();
    Ok(if is_own { available } else { available.min(wanted) })
}

/// The path and size of a new db device, if the options ask for one.
fn db(config: &Config, dir: &Path) -> anyhow::Result<Option<(PathBuf, u64)>> {
    let path = config.str("bluestore_block_db_path");
    let bytes = config.uint("bluestore_block_db_size");
    if path.is_empty() && !config.bool("bluestore_block_db_create") {
        return Ok(None);
    }

    let path = if path.is_empty() { dir.join("block.db") } else { std::path::absolute(path)? };
    let has_size = bytes > 0 || disk::is_device(&path);
    ensure!(has_size, "{} is no block device: a file needs bluestore_block_db_size", path.display());
    Ok(Some((path, bytes)))
}

/// A journal holds a second or two of writes; stock's default of 5 GiB is for disks that seek.
fn journal_bytes(config: &Config) -> u64 {
    match config.source("osd_journal_size") {
        None | Some(runtime::Source::Default) => 256 << 20,
        Some(_) => config.uint("osd_journal_size").clamp(16, 65_536) << 20,
    }
}

/// `--mkkey`: puts a key into a keyring that has none: that of `key` or `keyfile`, or a new one.
pub fn make_key(config: &Config, number: i32) -> anyhow::Result<()> {
    let name = AuthName::new(EntityType::OSD, number.to_string());
    if monc::conf::load_key(config, &name).is_ok() {
        return Ok(());
    }

    let list = config.str("keyring");
    let path = PathBuf::from(list.split([',', ';']).next().unwrap_or_default().trim());
    let has_content = fs::metadata(&path).is_ok_and(|file| file.len() > 0);
    ensure!(!has_content, "{} has no key for {name}, and --mkkey does not overwrite it", path.display());
    let key = runtime::auth::given_key(config)?.unwrap_or_else(|| CryptoKey::generate(KeyType::Aes, &System));
    write_new(&path, &format!("[{name}]\n\tkey = {}\n", key.to_base64()), 0o600)
}
