//! Changing the attributes of all versions and uploads of a bucket, one commit for each.

use crate::error::{Error, Result};
use crate::listing::{Entry, Query};
use crate::records::Bucket;
use crate::store::Store;
use crate::version::{Attributes, Version};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};

const AT_ONCE: usize = 32;

/// It may run several times for a row.
type Rewrite<'a> = &'a dyn Fn(&Attributes) -> Attributes;

impl Store {
    /// Replaces each sealed key of SSE-S3 for which `reseal` gives another, and counts those. The key inside
    /// must stay the same.
    pub async fn reseal(&self, bucket: &Bucket, reseal: &dyn Fn(&[u8]) -> Option<Bytes>) -> Result<u64> {
        let change = |attributes: &Attributes| {
            let mut attributes = attributes.clone();
            if let Some(encryption) = &mut attributes.encryption
                && !encryption.is_customers
                && let Some(sealed_key) = reseal(&encryption.sealed_key)
            {
                encryption.sealed_key = sealed_key;
            }
            attributes
        };
        self.rewrite_all(bucket, &change).await
    }

    /// Gives the number of rows that needed the change. Locks are not asked.
    pub(crate) async fn rewrite_all(&self, bucket: &Bucket, change: Rewrite<'_>) -> Result<u64> {
        // Uploads first, since they become versions.
        let uploads = self.rewrite_uploads(bucket, change).await?;
        Ok(uploads + self.rewrite_versions(bucket, change).await?)
    }

    async fn rewrite_uploads(&self, bucket: &Bucket, change: Rewrite<'_>) -> Result<u64> {
        let max = self.tuning.page_rows as usize;
        let mut marker = (String::new(), None);
        let mut count = 0;
        loop {
            let query = Query { marker: (&marker.0, marker.1), max, ..Query::default() };
            let page = self.list_uploads(bucket, query).await?;
            for Entry { name, item, .. } in page.entries {
                let Some(upload) = item else { continue };
                if change(&upload.attributes) != upload.attributes {
                    match self.update_upload(bucket, &name, upload.upload_id(), change).await {
                        Ok(()) | Err(Error::NoSuchUpload) => count += 1,
                        Err(error) => return Err(error),
                    }
                }
                marker = (name, Some(upload.upload_id()));
            }

            if !page.is_truncated {
                return Ok(count);
            }
        }
    }

    async fn rewrite_versions(&self, bucket: &Bucket, change: Rewrite<'_>) -> Result<u64> {
        let max = self.tuning.page_rows as usize;
        let mut marker = (String::new(), None);
        let mut count = 0;
        loop {
            let query = Query { marker: (&marker.0, marker.1), max, ..Query::default() };
            let page = self.list_versions(bucket, query).await?;
            let changes = page.entries.iter().map(|entry| self.rewrite_version(bucket, entry, change));
            let counts: Vec<u64> = stream::iter(changes).buffer_unordered(AT_ONCE).try_collect().await?;
            count += counts.iter().sum::<u64>();

            if let Some(last) = page.entries.last() {
                marker = (last.name.clone(), last.item.as_ref().map(Version::position));
            }
            if !page.is_truncated {
                return Ok(count);
            }
        }
    }

    async fn rewrite_version(
        &self,
        bucket: &Bucket,
        entry: &Entry<Version>,
        change: Rewrite<'_>,
    ) -> Result<u64> {
        let changes = |version: &&Version| change(&version.attributes) != version.attributes;
        let Some(version) = entry.item.as_ref().filter(changes) else { return Ok(0) };

        let apply = |version: &Version| Ok::<_, Error>(change(&version.attributes));
        match self.update_past_lock(bucket, &entry.name, Some(version.version_id()), &apply).await {
            Ok(_) | Err(Error::NoSuchVersion) => Ok(1),
            Err(error) => Err(error),
        }
    }
}
