//! What has become of an image since a copy of a staging image into it was broken off.
//!
//! Only the content can tell. An administrator may have rolled the image back and given it to its user, and
//! neither leaves a mark in RBD.

use crate::disks::each_chunk;
use crate::replace::{Former, undo_snapshot};
use backup_core::{CHUNK_BYTES, chunks};
use bytes::Bytes;
use rados::{Errno, Local, Pool};
use rbd::{LocalImage, Open};
use std::cell::Cell;

/// A write that is broken off tears no sector.
const SECTOR_BYTES: usize = 512;

/// How an image compares with its undo snapshot and its staging image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Content {
    /// It is the staging image's.
    Copied,
    /// Each sector is the snapshot's or the staging image's, so a copy or a rollback destroys nothing.
    Partial,
    /// Somebody else has written to it.
    Diverged,
}

fn compare_chunk(present: &[u8], old: &[u8], new: &[u8]) -> Content {
    if present == new {
        return Content::Copied;
    }

    let known = old.chunks(SECTOR_BYTES).zip(new.chunks(SECTOR_BYTES));
    let mut sectors = present.chunks(SECTOR_BYTES).zip(known);
    if sectors.all(|(sector, (old, new))| sector == old || sector == new) {
        Content::Partial
    } else {
        Content::Diverged
    }
}

/// Beyond the image's end it gives zeros.
async fn read_padded(image: &LocalImage, offset: u64, length: u64) -> Result<Bytes, Errno> {
    let within = length.min(image.size().saturating_sub(offset));
    let bytes = if within == 0 { Bytes::new() } else { image.read(offset, within).await? };
    let missing = length as usize - bytes.len();
    Ok(if missing == 0 { bytes } else { [&bytes[..], &vec![0; missing]].concat().into() })
}

async fn compare_images(present: &LocalImage, old: &LocalImage, new: &LocalImage) -> Result<Content, Errno> {
    let size = present.size().max(new.size());
    let content = Cell::new(Content::Copied);
    let compare = async |n: usize| {
        if content.get() != Content::Diverged {
            let offset = n as u64 * CHUNK_BYTES;
            let length = chunks::length(size, n);
            let found = compare_chunk(
                &read_padded(present, offset, length).await?,
                &read_padded(old, offset, length).await?,
                &read_padded(new, offset, length).await?,
            );
            content.set(content.get().max(found));
        }
        Ok::<(), Errno>(())
    };

    each_chunk(size.div_ceil(CHUNK_BYTES) as usize, compare).await?;
    Ok(content.get())
}

/// Reads an image that [is being overwritten](Former::is_being_overwritten_by) by this staging image.
pub async fn inspect(pool: &Pool<Local>, former: &Former, staging_id: &str) -> Result<Content, Errno> {
    let sources = [(&*former.id, None), (&*former.id, Some(undo_snapshot(staging_id))), (staging_id, None)];
    let mut images = Vec::new();
    let compared = async {
        for (id, snap) in sources {
            let how = Open { snap, read_only: true, ..Open::default() };
            images.push(LocalImage::open_id(pool, id, &how).await?);
        }
        compare_images(&images[0], &images[1], &images[2]).await
    };

    let mut content = compared.await;
    for image in images {
        content = image.close().await.and(content);
    }
    content
}
