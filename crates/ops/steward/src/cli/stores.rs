//! The setting up of a store, and `loligo backup unlock`.

use super::backup::prepare;
use super::table;
use crate::{Cluster, PACKAGE_FOLDER, jobs};
use anyhow::{Context, ensure};
use backup::{FoundLock, Repository, User};
use cmdline::Output;
use jiff::Timestamp;
use runtime::say;
use serde::Serialize;
use std::num::NonZeroU16;
use std::path::Path;
use steward_core::{
    Entry, LOCAL_STORE, PACKAGE_USER, Rate, Settings, StoreSettings, check_package_folder, keys,
};

/// `store add` keeps these. With any other command they hold in place of the store's.
#[derive(clap::Args)]
#[command(next_help_heading = "Store")]
pub struct LimitArgs {
    /// The chunks of 4 MiB that are under way at a time [default: 16]
    #[arg(long, global = true, value_name = "COUNT")]
    connections: Option<NonZeroU16>,
    /// A limit of bandwidth towards the store, such as 20MiB/s or 100Mbit/s
    #[arg(long, global = true, value_name = "RATE")]
    upload_limit: Option<Rate>,
    /// A limit of bandwidth from the store
    #[arg(long, global = true, value_name = "RATE")]
    download_limit: Option<Rate>,
}

impl LimitArgs {
    pub fn apply(&self, store: StoreSettings) -> anyhow::Result<StoreSettings> {
        let store = StoreSettings {
            connections: self.connections.or(store.connections),
            upload_limit: self.upload_limit.or(store.upload_limit),
            download_limit: self.download_limit.or(store.download_limit),
            ..store
        };
        store.check().map_err(|why| anyhow::anyhow!("the store: {why}"))?;
        Ok(store)
    }
}

/// True if a disk or a network file system is mounted directly in a folder. `mounts` is as /proc/self/mounts.
fn has_mount_point(folder: &Path, mounts: &str) -> bool {
    // Nobody keeps a store in memory, or in the cluster that it saves.
    const NOT_FOR_STORES: [&str; 3] = ["tmpfs", "ceph", "fuse.ceph-fuse"];

    mounts.lines().any(|line| {
        let [_, place, kind, ..] = line.split(' ').collect::<Vec<_>>()[..] else { return false };
        Path::new(&place.replace("\\040", " ")).parent() == Some(folder) && !NOT_FOR_STORES.contains(&kind)
    })
}

/// Refuses to create a store's folder whose path looks mistyped, or whose file system looks unmounted. The
/// backups would go to this host's own disk.
pub(super) fn check_new_folder(folder: &Path) -> anyhow::Result<()> {
    const ABOVE_MOUNT_POINTS: [&str; 3] = ["/", "/media", "/mnt"];

    // Other errors show when the store is opened, with its owner's rights.
    let is_missing = |path: &Path| matches!(path.try_exists(), Ok(false));
    let Some(parent) = folder.parent() else { return Ok(()) };

    // A new name beside a mount point is probably that name, mistyped.
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    let may_be_mount_point =
        ABOVE_MOUNT_POINTS.iter().any(|above| parent == Path::new(above)) || has_mount_point(parent, &mounts);

    let required = if may_be_mount_point { folder } else { parent };
    ensure!(
        !is_missing(required),
        "{} does not exist. Check the path, and that its file system is mounted. If both are right, create that \
         folder first",
        required.display()
    );
    Ok(())
}

/// Makes a folder that the cluster does not know yet fit for the package's stewards, or says why it is not.
pub(super) fn claim_for_package(store: &StoreSettings, present: &Settings) -> anyhow::Result<()> {
    if !store.url.starts_with('/') || present.store_at(&store.url).is_some() {
        return Ok(());
    }

    let folder = Path::new(&store.url);
    let real = folder
        .ancestors()
        .find_map(|above| Some(above.canonicalize().ok()?.join(folder.strip_prefix(above).ok()?)));
    check_package_folder(&real.as_deref().unwrap_or(folder).to_string_lossy()).map_err(anyhow::Error::msg)?;
    check_new_folder(folder)?;

    let Some(user) = User::named(PACKAGE_USER).ok().filter(User::can_be_assumed) else {
        say::aside(&format!("the stewards run as {PACKAGE_USER}: give that user all files of {}", store.url));
        return Ok(());
    };
    user.claim_folder(folder).with_context(|| {
        format!(
            "the stewards run as {PACKAGE_USER}, who cannot use {}. Give that user the folder with all its files; \
             for NFS, do that on the server",
            store.url
        )
    })
}

async fn has_repository(store: &StoreSettings) -> anyhow::Result<bool> {
    Ok(store.url != LOCAL_STORE && Repository::exists(&jobs::store(store, PACKAGE_FOLDER.as_ref())?).await?)
}

/// Prepares a store with a key that is not in its file yet. That file stays only if a repository may need it.
async fn prepare_with_new_key(store: &StoreSettings, present: &Settings, file: &Path) -> anyhow::Result<()> {
    ensure!(
        !has_repository(store).await?,
        "{} does not exist, and {} has a repository: name the file with its key",
        file.display(),
        store.url
    );

    runtime::write_secret(file, &format!("{}\n", store.key))?;
    let prepared = prepare(store, present).await;
    if prepared.is_err() && matches!(has_repository(store).await, Ok(false)) {
        std::fs::remove_file(file)?;
    } else {
        say::aside(&format!(
            "{} is a new key. Keep a copy elsewhere: no backup opens without it",
            file.display()
        ));
    }
    prepared
}

/// `loligo backup store add`. `new_key_file` is where the store's key must go, if it was made just now.
pub(super) async fn add(
    cluster: &Cluster,
    name: &str,
    store: &StoreSettings,
    new_key_file: Option<&Path>,
) -> anyhow::Result<()> {
    steward_core::check_name(name).map_err(anyhow::Error::msg)?;
    cluster.check_level(store).await?;

    let stored = cluster.keys(keys::PREFIX).await?;
    let present = Settings::read(&stored);
    if stored.contains_key(keys::DEPLOYED) {
        claim_for_package(store, &present)?;
    }

    match new_key_file {
        Some(file) => prepare_with_new_key(store, &present, file).await?,
        None => prepare(store, &present).await?,
    }
    cluster.set(name, store).await
}

/// All but the id and `removed` are missing if the lock's file is damaged.
#[derive(Serialize)]
struct ShownLock {
    id: String,
    host: Option<String>,
    pid: Option<u32>,
    exclusive: Option<bool>,
    time: Option<Timestamp>,
    removed: bool,
}

impl ShownLock {
    fn of(FoundLock { id, lock, is_removed }: FoundLock) -> ShownLock {
        ShownLock {
            id: id.short(),
            pid: lock.as_ref().map(|lock| lock.pid),
            exclusive: lock.as_ref().map(|lock| lock.exclusive),
            time: lock.as_ref().map(|lock| lock.time),
            host: lock.map(|lock| lock.hostname),
            removed: is_removed,
        }
    }

    fn row(&self) -> [String; 6] {
        let kind =
            self.exclusive.map_or("damaged", |exclusive| if exclusive { "exclusive" } else { "shared" });
        [
            self.id.clone(),
            self.host.clone().unwrap_or_default(),
            self.pid.map(|pid| pid.to_string()).unwrap_or_default(),
            kind.to_owned(),
            self.time.map(|time| format!("{time:.0}")).unwrap_or_default(),
            if self.removed { "removed" } else { "kept" }.to_owned(),
        ]
    }
}

pub(super) async fn unlock(repository: &Repository, all: bool, output: Output) -> anyhow::Result<()> {
    let locks = Vec::from_iter(repository.unlock(all).await?.into_iter().map(ShownLock::of));
    if output.json {
        return output.document(&locks);
    }
    if locks.is_empty() {
        return Ok(say::line("the store has no locks")?);
    }

    table(["ID", "HOST", "PID", "KIND", "RENEWED", "STATE"], locks.iter().map(ShownLock::row))?;
    if locks.iter().any(|lock| !lock.removed && lock.exclusive == Some(true)) {
        say::aside(
            "an exclusive lock is kept while its holder may prune: at most 30 minutes after its renewal",
        );
    } else if locks.iter().any(|lock| !lock.removed) {
        say::aside("a lock is kept while its holder may run. If all holders have ended, add --all");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_folder_directly_above_a_mount_point_has_one() {
        let mounts = "/dev/sda1 / ext4 rw 0 0\nnas:/export /srv/our\\040shares/nas nfs4 rw 0 0\n\
                      tmpfs /run/lock tmpfs rw 0 0\n";

        assert!(has_mount_point(Path::new("/srv/our shares"), mounts));
        for folder in ["/srv", "/srv/our shares/nas", "/run"] {
            assert!(!has_mount_point(Path::new(folder), mounts), "{folder}");
        }
    }
}
