//! [`Stats`]: how many images a pool has, and how large they are.

use crate::directory;
use crate::header::Header;
use rados_core::{Pool, Rados};
use types::Errno;

/// Sums over images.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// The number of images.
    pub images: u64,
    /// Their present sizes.
    pub bytes: u64,
    /// The largest size that each of them or its snapshots has.
    pub max_bytes: u64,
    /// Their snapshots.
    pub snaps: u64,
}

impl Stats {
    async fn of<R: Rados>(pool: &Pool<R>, ids: impl IntoIterator<Item = String>) -> Result<Stats, Errno> {
        let mut all = Stats::default();
        for id in ids {
            match Header::load(pool, &id, true).await {
                Ok(header) => all.add(&header),
                // It went meanwhile.
                Err(Errno::ENOENT) => {}
                Err(e) => return Err(e),
            }
        }

        Ok(all)
    }

    fn add(&mut self, header: &Header) {
        let sizes = header.snaps.values().map(|s| s.info.image_size);
        self.images += 1;
        self.bytes += header.size;
        self.max_bytes += sizes.chain([header.size]).max().unwrap_or(0);
        self.snaps += header.snaps.len() as u64;
    }
}

/// The images of a pool.
pub async fn images<R: Rados>(pool: &Pool<R>) -> Result<Stats, Errno> {
    Stats::of(pool, directory::list(pool).await?.into_values()).await
}

/// The images in its trash.
pub async fn trash<R: Rados>(pool: &Pool<R>) -> Result<Stats, Errno> {
    Stats::of(pool, directory::trash(pool).await?.into_keys()).await
}
