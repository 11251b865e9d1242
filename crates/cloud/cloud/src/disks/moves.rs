//! The image that a volume moves to: a copy, or an empty one for QEMU to fill. It has the volume's snapshots.

use super::budget::Budget;
use super::fence::check_closed;
use super::holders::{self, Action};
use super::unpack::{PIECE, changed};
use super::volumes::{NewImage, change, share, snap_name, take};
use super::{At, Fail, Stop, backups, build, check_snap_remains, lookup, open_at, with};
use cloud_core::storage::Layout;
use cloud_core::volume::{CopyPurpose, is_internal_snapshot};
use host_state::disk_copy::{PIVOTED, REFUSED, mark_xattr};
use messages::OsdFlags;
use rados_core::op::Cmp;
use rados_core::{Host, Op, Pool};
use rbd_core::{Image, Open, names, sync};
use types::Errno;
use types::rbd::snap_ns;

/// Pieces that are in flight at a time.
const AT_ONCE: usize = 4;

/// True if a host has stored the mark of its pivot from `image` to the pool and image `to`.
pub async fn has_pivoted<R: Host>(pool: &Pool<R>, image: &str, to: &str) -> Result<bool, Fail> {
    match pool.get_xattr(names::id(image), &mark_xattr(to)).await {
        Err(Errno::ENODATA) => Ok(false),
        mark => Ok(mark.at(image)? == PIVOTED),
    }
}

/// Keeps the host from storing that mark. False if the host was first.
pub async fn refuse_pivot<R: Host>(pool: &Pool<R>, image: &str, to: &str) -> Result<bool, Fail> {
    let pool = Pool { flags: OsdFlags::FULL_TRY, ..pool.clone() };
    let xattr = mark_xattr(to);
    let write = Op::write().assert_exists().cmp_xattr(&xattr, Cmp::Ne, PIVOTED).set_xattr(&xattr, REFUSED);
    match pool.operate(names::id(image), write).await {
        Err(Errno::ECANCELED) => Ok(false),
        written => written.map(|_| true).at(image),
    }
}

/// Fails while something holds the image that will be discarded, or may write to the one that is copied.
async fn check_holders<R: Host>(
    [from, to]: [&Pool<R>; 2],
    old: &str,
    with_data: bool,
    purpose: &CopyPurpose,
) -> Result<(), Fail> {
    match purpose {
        CopyPurpose::Move { .. } if with_data => holders::check(from, old, Action::MoveVolume).await,
        CopyPurpose::Move { .. } => holders::check_beside_guest(from, old, Action::MoveVolume).await,
        CopyPurpose::Swap { replaces } => {
            holders::check(to, replaces, Action::SwapVolume).await?;
            if with_data { check_closed(from, old).await } else { Ok(()) }
        }
    }
}

async fn open_to_read<R: Host>(pool: &Pool<R>, name: &str) -> Result<Image<R>, Fail> {
    let how = Open { read_only: true, ..Open::default() };
    lookup::require(pool, name, async || Image::open(pool, name, &how).await).await
}

/// The snapshots of an image that will be discarded, oldest first. Fails for one that has none of these ids.
async fn known_snapshots<R: Host>(image: &Image<R>, name: &str, ids: &[String]) -> Result<Vec<String>, Fail> {
    let mut snaps: Vec<_> = image.snaps().await.at(name)?.into_iter().map(|snap| snap.info).collect();
    snaps.retain(|snap| snap.namespace.kind == snap_ns::USER && !is_internal_snapshot(&snap.name));
    snaps.sort_by_key(|snap| snap.id);

    match snaps.iter().find(|snap| !ids.iter().any(|id| snap_name(id) == snap.name)) {
        Some(snap) => Err(Fail::never(format!(
            "image {name} has the snapshot {}, which would be lost. Manage or remove it first",
            snap.name
        ))),
        None => Ok(snaps.into_iter().map(|snap| snap.name).collect()),
    }
}

/// Gives `to` the size and bytes of `from`, and writes only the pieces that differ, so that its snapshots
/// share the others. It compares bytes, and so relies on no diff across a rollback or a resize.
async fn make_equal<R: Host>(from: &Image<R>, to: &Image<R>, stop: &Stop) -> Result<(), Errno> {
    let size = from.size();
    to.resize(size, true, |_, _| ()).await?;

    let pieces = &changed(from, None).await? | &changed(to, None).await?;
    let one = async |piece: u64| {
        stop.check()?;
        let offset = piece * PIECE;
        let len = PIECE.min(size - piece * PIECE);
        let _reserved = Budget::between(from.pool(), to.pool()).acquire(2 * PIECE).await;
        let bytes = from.read(offset, len).await?;
        if bytes == to.read(offset, len).await? { Ok(()) } else { backups::write(to, offset, &bytes).await }
    };
    sync::each(AT_ONCE, pieces, &one).await?;
    to.flush().await
}

/// Takes these snapshots of the image `old` anew in `to`.
async fn copy_snapshots<R: Host>(
    pool: &Pool<R>,
    old: &str,
    snapshots: &[String],
    to: &Image<R>,
    stop: &Stop,
) -> Result<(), Fail> {
    for snap in snapshots {
        let copy = async |from: &Image<R>| {
            make_equal(from, to, stop).await.at(snap)?;
            check_snap_remains(from).await
        };
        with(open_at(pool, old, snap).await?, copy).await?;
        take(to, snap).await?;
    }
    Ok(())
}

/// Leaves an image of this size with only zeros. Its snapshots stay.
async fn clear<R: Host>(image: &Image<R>, size: u64, stop: &Stop) -> Result<(), Errno> {
    image.resize(size, true, |_, _| ()).await?;
    let erase = async |piece: u64| {
        stop.check()?;
        image.write_zeroes(piece * PIECE, PIECE.min(size - piece * PIECE)).await
    };
    sync::each(AT_ONCE, changed(image, None).await?, &erase).await
}

/// Makes the image `new` as large as `old`. `with_data`: nobody may write to `old`, and `new` gets its bytes.
pub async fn copy<R: Host>(
    [from, to]: &[Pool<R>; 2],
    [old, new]: [&str; 2],
    layout: Layout,
    (shared, with_data): (bool, bool),
    purpose: &CopyPurpose,
    stop: &Stop,
) -> Result<(), Fail> {
    with(open_to_read(from, old).await?, async |source: &Image<R>| {
        let snapshots = match purpose {
            CopyPurpose::Move { snapshots } => known_snapshots(source, old, snapshots).await?,
            CopyPurpose::Swap { replaces } => {
                let check = async |image: &Image<R>| known_snapshots(image, replaces, &[]).await;
                with(open_to_read(to, replaces).await?, check).await?
            }
        };

        build(to, new, async |name: &str| {
            let target = NewImage { pool: to, name, bytes: source.size(), order: layout.order };
            check_holders([from, to], old, with_data, purpose).await?;

            if with_data && snapshots.is_empty() {
                target.copy(source, None, stop).await?;
            } else {
                target.empty().await?;
            }

            if !snapshots.is_empty() {
                change(to, name, async |image: &Image<R>| {
                    copy_snapshots(from, old, &snapshots, image, stop).await?;
                    match with_data {
                        true => make_equal(source, image, stop).await.at(name),
                        false => clear(image, source.size(), stop).await.at(name),
                    }
                })
                .await?;
            }

            check_holders([from, to], old, with_data, purpose).await
        })
        .await
    })
    .await?;
    if shared { share(to, new, true).await } else { Ok(()) }
}
