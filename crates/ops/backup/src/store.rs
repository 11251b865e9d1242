//! [`Store`]: files by their paths, in a folder or a bucket.

use crate::folder;
use crate::limits::{Limits, Pacer};
use crate::owner::as_owner;
use crate::repository::LOCKS;
use crate::s3::{Bucket, S3Access};
use anyhow::{Context, ensure};
use bytes::Bytes;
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

/// Where a repository lies. A file that [`Store::put`] has stored is whole and durable.
#[derive(Clone)]
pub struct Store {
    url: String,
    backend: Backend,
    pub(crate) limits: Limits,
    uploads: Rc<Pacer>,
    downloads: Rc<Pacer>,
    /// The changes that succeed before all fail, as after a crash.
    #[cfg(test)]
    pub(crate) changes_left: Rc<std::cell::Cell<u32>>,
    /// The bytes that all files together may have.
    #[cfg(test)]
    pub(crate) capacity: Option<u64>,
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
            #[cfg(test)]
            changes_left: Rc::new(u32::MAX.into()),
            #[cfg(test)]
            capacity: None,
        })
    }

    #[must_use]
    pub fn with_limits(self, limits: Limits) -> Store {
        Store { limits, ..self }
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
        done.with_context(|| format!("cannot write {}/{path}", self.url))
    }

    /// A part of a file, cut off at its end. `None` if there is no such file.
    pub(crate) async fn get(&self, path: &str, range: Range<u64>) -> anyhow::Result<Option<Bytes>> {
        let read = match &self.backend {
            Backend::Folder(root) => {
                in_folder(root, path, move |root, path| folder::get(&root.join(path), range.clone())).await
            }
            Backend::S3(bucket) => bucket.get(path, range).await,
        };
        let read = read.with_context(|| format!("cannot read {}/{path}", self.url))?;

        // A file's length is known only now. The pause holds the reader's next request back.
        if let Some(bytes) = read.as_ref().filter(|_| is_paced(path)) {
            self.downloads.pace(bytes.len(), self.limits.download).await;
        }
        Ok(read)
    }

    /// The name and the bytes of each file below a folder.
    pub(crate) async fn list(&self, folder: &str) -> anyhow::Result<Vec<(String, u64)>> {
        let listed = match &self.backend {
            Backend::Folder(root) => {
                in_folder(root, folder, |root, path| folder::list(&root.join(path))).await
            }
            Backend::S3(bucket) => bucket.list(folder).await,
        };
        listed.with_context(|| format!("cannot list {}/{folder}", self.url))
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
