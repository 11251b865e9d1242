//! The image that a volume moves to: a copy, or an empty one for QEMU to fill.

use super::volumes::{NewImage, share};
use super::{At, Fail, Stop, build, with};
use cloud_core::storage::Layout;
use cloud_core::volume::is_internal_snapshot;
use rados_core::{Host, Pool};
use rbd_core::{Image, Open, names};
use types::Errno;
use types::rbd::snap_ns;

/// Fails while any client has the image open for writing. A dead one's watch ends within a minute.
async fn check_closed<R: Host>(image: &Image<R>, name: &str) -> Result<(), Fail> {
    let watchers = image.pool().watchers(names::header(image.id())).await.at(name)?;
    if watchers.is_empty() { Ok(()) } else { Err(Fail::later(format!("a client has image {name} open"))) }
}

/// Makes the image `new` as large as `old`. `with_data`: nobody may write to `old`, and `new` gets its bytes.
pub async fn copy<R: Host>(
    [from, to]: &[Pool<R>; 2],
    [old, new]: [&str; 2],
    layout: Layout,
    (shared, with_data): (bool, bool),
    stop: &Stop,
) -> Result<(), Fail> {
    let source = match Image::open(from, old, &Open { read_only: true, ..Open::default() }).await {
        Err(Errno::ENOENT) => return Err(Fail::never(format!("image {old} is not there"))),
        image => image.at(old)?,
    };
    with(source, async |source: &Image<R>| {
        let snaps = source.snaps().await.at(old)?.into_iter().map(|snap| snap.info);
        let mut foreign =
            snaps.filter(|s| s.namespace.kind == snap_ns::USER && !is_internal_snapshot(&s.name));
        if let Some(snap) = foreign.next() {
            return Err(Fail::never(format!(
                "its image has the snapshot {}, which would be lost",
                snap.name
            )));
        }
        build(to, new, async |name: &str| {
            let target = NewImage { pool: to, name, bytes: source.size(), order: layout.order };
            if !with_data {
                return target.empty().await;
            }
            check_closed(source, old).await?;
            target.copy(source, None, stop).await?;
            check_closed(source, old).await
        })
        .await
    })
    .await?;
    if shared { share(to, new, true).await } else { Ok(()) }
}
