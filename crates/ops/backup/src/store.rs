//! [`Store`]: files by their paths, in a folder or a bucket.

use crate::folder;
use crate::s3::{Bucket, S3Access};
use anyhow::{Context, ensure};
use bytes::Bytes;
use std::ops::Range;
use std::path::PathBuf;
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
    /// The changes that succeed before all fail, as after a crash.
    #[cfg(test)]
    pub(crate) changes_left: Rc<std::cell::Cell<u32>>,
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
            #[cfg(test)]
            changes_left: Rc::new(u32::MAX.into()),
        })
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
        let done = match &self.backend {
            Backend::Folder(root) => {
                let root = root.clone();
                let path = path.to_owned();
                spawn_blocking(move || folder::put(&root, &path, &bytes)).await?.map_err(Into::into)
            }
            Backend::S3(bucket) => bucket.put(path, bytes).await,
        };
        done.with_context(|| format!("cannot write {}/{path}", self.url))
    }

    /// A part of a file, cut off at its end. `None` if there is no such file.
    pub(crate) async fn get(&self, path: &str, range: Range<u64>) -> anyhow::Result<Option<Bytes>> {
        let read = match &self.backend {
            Backend::Folder(root) => {
                let file = root.join(path);
                spawn_blocking(move || folder::get(&file, range)).await?.map_err(Into::into)
            }
            Backend::S3(bucket) => bucket.get(path, range).await,
        };
        read.with_context(|| format!("cannot read {}/{path}", self.url))
    }

    /// The name and the bytes of each file below a folder.
    pub(crate) async fn list(&self, folder: &str) -> anyhow::Result<Vec<(String, u64)>> {
        let listed = match &self.backend {
            Backend::Folder(root) => {
                let path = root.join(folder);
                spawn_blocking(move || folder::list(&path)).await?.map_err(Into::into)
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
                let file = root.join(path);
                spawn_blocking(move || folder::remove(&file)).await?.map_err(Into::into)
            }
            Backend::S3(bucket) => bucket.remove(path).await,
        };
        done.with_context(|| format!("cannot remove {}/{path}", self.url))
    }
}
