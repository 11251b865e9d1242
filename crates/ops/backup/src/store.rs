//! [`Store`]: files by their paths, in a folder or a bucket.

use crate::folder;
use crate::limits::{Limits, Pacer};
use crate::owner::as_owner;
use crate::repository::LOCKS;
use crate::reserve::is_full;
use crate::s3::{Bucket, DefaultRetention, S3Access};
use crate::waiting::warn;
use anyhow::{Context, ensure};
use bytes::Bytes;
use std::cell::Cell;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use tokio::task::spawn_blocking;

#[derive(Clone)]
enum Backend {
    Folder(PathBuf),
    S3(Rc<Bucket>),
}

#[cfg(test)]
type OnRead = Rc<dyn Fn(&str) -> anyhow::Result<()>>;

/// Where a repository lies. A file that [`Store::put`] has stored is whole and durable.
#[derive(Clone)]
pub struct Store {
    url: String,
    backend: Backend,
    pub(crate) limits: Limits,
    uploads: Rc<Pacer>,
    downloads: Rc<Pacer>,
    /// The folder for the caches of all stores.
    pub(crate) cache: Option<PathBuf>,
    pub(crate) was_full: Rc<Cell<bool>>,
    /// The changes that succeed before all fail, as after a crash.
    #[cfg(test)]
    pub(crate) changes_left: Rc<Cell<u32>>,
    /// The bytes that all files together may have.
    #[cfg(test)]
    pub(crate) capacity: Option<u64>,
    /// Is told the path of each file that is read or listed, and may fail that.
    #[cfg(test)]
    pub(crate) on_read: OnRead,
}

/// Does blocking work on the store in a folder, with a path in it.
async fn in_folder<T: Send + 'static>(
    root: &Path,
    path: &str,
    work: impl Fn(&Path, &str) -> io::Result<T> + Send + Sync + 'static,
) -> anyhow::Result<T> {
    let root = root.to_owned();
    let path = path.to_owned();
    Ok(spawn_blocking(move || as_owner(&root, || work(&root, &path))).await??)
}

/// A lock must be renewed in time, so it does not queue behind the data.
fn is_paced(path: &str) -> bool {
    !path.starts_with(LOCKS)
}

impl Store {
    /// `url` is an absolute path, or `s3:https://HOST[:PORT]/BUCKET[/PREFIX]`, as for restic.
    pub fn new(url: &str, access: &S3Access) -> anyhow::Result<Store> {
        let backend = match url.strip_prefix("s3:") {
            Some(url) => Backend::S3(Rc::new(Bucket::new(url, access)?)),
            None => {
                ensure!(
                    url.starts_with('/'),
                    "{url:?} is neither an absolute path nor s3:https://HOST/BUCKET"
                );
                Backend::Folder(url.into())
            }
        };

        Ok(Store {
            url: url.to_owned(),
            backend,
            limits: Limits::default(),
            uploads: Rc::default(),
            downloads: Rc::default(),
            cache: None,
            was_full: Rc::default(),
            #[cfg(test)]
            changes_left: Rc::new(u32::MAX.into()),
            #[cfg(test)]
            capacity: None,
            #[cfg(test)]
            on_read: Rc::new(|_| Ok(())),
        })
    }

    #[must_use]
    pub fn with_limits(self, limits: Limits) -> Store {
        Store { limits, ..self }
    }

    /// Without a [folder for its cache](crate::cache_folder), each run reads the whole index into memory.
    #[must_use]
    pub fn with_cache(self, cache: Option<PathBuf>) -> Store {
        Store { cache, ..self }
    }

    /// True once a removal has shown that the store keeps a file's former versions.
    pub(crate) fn keeps_versions(&self) -> bool {
        matches!(&self.backend, Backend::S3(bucket) if bucket.keeps_versions())
    }

    pub(crate) fn is_folder(&self) -> bool {
        matches!(self.backend, Backend::Folder(_))
    }

    /// As it was given.
    pub fn url(&self) -> &str {
        &self.url
    }

    fn count_change(&self) -> anyhow::Result<()> {
        #[cfg(test)]
        self.changes_left.set(self.changes_left.get().checked_sub(1).context("crashed")?);
        Ok(())
    }

    pub(crate) async fn put(&self, path: &str, bytes: Bytes) -> anyhow::Result<()> {
        self.count_change()?;
        #[cfg(test)]
        if let Some(capacity) = self.capacity {
            let used: u64 = self.list("").await?.iter().map(|(_, bytes)| bytes).sum();
            ensure!(used + bytes.len() as u64 <= capacity, io::Error::from(io::ErrorKind::StorageFull));
        }

        if is_paced(path) {
            self.uploads.pace(bytes.len(), self.limits.upload).await;
        }

        let done = match &self.backend {
            Backend::Folder(root) => {
                in_folder(root, path, move |root, path| folder::put(root, path, &bytes)).await
            }
            Backend::S3(bucket) => bucket.put(path, bytes).await,
        };
        if done.as_ref().is_err_and(is_full) {
            self.was_full.set(true);
        }
        done.with_context(|| format!("cannot write {}/{path}", self.url))
    }

    async fn read(&self, path: &str, range: Range<u64>) -> anyhow::Result<Option<Bytes>> {
        #[cfg(test)]
        (self.on_read)(path)?;

        match &self.backend {
            Backend::Folder(root) => {
                in_folder(root, path, move |root, path| folder::get(&root.join(path), range.clone())).await
            }
            Backend::S3(bucket) => bucket.get(path, range).await,
        }
    }

    /// True if a read has failed by the fault of this one file. A lock never counts, since a damaged one is
    /// removed.
    fn is_rotten(&self, path: &str, error: &anyhow::Error) -> bool {
        let kind = error.downcast_ref().map(io::Error::kind);
        self.is_folder() && !path.starts_with(LOCKS) && kind == Some(io::ErrorKind::InvalidData)
    }

    /// A part of a file, cut off at its end. `None` if there is no such file.
    ///
    /// One that its disk cannot read is empty. So it counts as damaged, and holds no other work up.
    pub(crate) async fn get(&self, path: &str, range: Range<u64>) -> anyhow::Result<Option<Bytes>> {
        let cannot_read = || format!("cannot read {}/{path}", self.url);
        let read = match self.read(path, range).await {
            Err(error) if self.is_rotten(path, &error) => {
                warn(&format!("{}: {error}", cannot_read()));
                Some(Bytes::new())
            }
            read => read.with_context(cannot_read)?,
        };

        // A file's length is known only now. The pause holds the reader's next request back.
        if let Some(bytes) = read.as_ref().filter(|_| is_paced(path)) {
            self.downloads.pace(bytes.len(), self.limits.download).await;
        }
        Ok(read)
    }

    /// The name and the bytes of each file below a folder.
    pub(crate) async fn list(&self, folder: &str) -> anyhow::Result<Vec<(String, u64)>> {
        self.list_from(folder, "").await
    }

    /// The same for the files whose paths within the folder begin with `start`, which has no slash.
    pub(crate) async fn list_from(&self, folder: &str, start: &str) -> anyhow::Result<Vec<(String, u64)>> {
        #[cfg(test)]
        (self.on_read)(&format!("{folder}/{start}*"))?;

        let listed = match &self.backend {
            Backend::Folder(root) => {
                let start = start.to_owned();
                in_folder(root, folder, move |root, path| folder::list(&root.join(path), &start)).await
            }
            Backend::S3(bucket) => bucket.list(&format!("{folder}/{start}")).await,
        };
        listed.with_context(|| format!("cannot list {}/{folder}", self.url))
    }

    /// The rule of a bucket's Object Lock. Only a bucket that is known to keep versions is asked.
    pub(crate) async fn default_retention(&self) -> anyhow::Result<Option<DefaultRetention>> {
        match &self.backend {
            Backend::S3(bucket) if bucket.keeps_versions() => {
                let rule = bucket.default_retention().await;
                rule.with_context(|| format!("cannot read the Object Lock of {}", self.url))
            }
            _ => Ok(None),
        }
    }

    /// Keeps a file under Object Lock until at least this time. A missing file is no error.
    pub(crate) async fn retain(&self, path: &str, mode: &str, until: i64) -> anyhow::Result<()> {
        let Backend::S3(bucket) = &self.backend else { return Ok(()) };
        let done = bucket.retain(path, mode, until).await;
        done.with_context(|| format!("cannot extend the Object Lock of {}/{path}", self.url))
    }

    /// A missing file is no error.
    pub(crate) async fn remove(&self, path: &str) -> anyhow::Result<()> {
        self.count_change()?;
        let done = match &self.backend {
            Backend::Folder(root) => {
                in_folder(root, path, |root, path| folder::remove(&root.join(path))).await
            }
            Backend::S3(bucket) => bucket.remove(path).await,
        };
        done.with_context(|| format!("cannot remove {}/{path}", self.url))
    }
}
