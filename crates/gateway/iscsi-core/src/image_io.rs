//! A disk's [`Io`] on an RBD image, which has no cache: a change completes when the OSDs have it.

use bytes::Bytes;
use rados_core::Host;
use rbd_core::Image;
use scsi::{Completion, Io};
use types::Errno;

/// Starts anything but [`Io::Store`]. `then` may be called at once.
pub(crate) fn start<R: Host>(
    image: &Image<R>,
    io: Io,
    then: impl FnOnce(Result<Completion, Errno>) + 'static,
) {
    let owned = image.clone();
    match io {
        Io::Write { offset, data } if offset + data.len() as u64 <= image.size() => {
            image.write_then(offset, data, |result| then(result.map(|()| Completion::Done)));
        }
        Io::Read { offset, length } => image.read_then(offset, length.into(), move |result| match result {
            Ok((_, found)) if found < length.into() => then(Err(Errno::EINVAL)),
            Ok(([], _)) if owned.is_owner() => owned.pool().rados.clone().spawn(async move {
                let zeros = || Completion::Data(vec![0; length as usize].into());
                then(confirm(&owned).await.map(|()| zeros()));
            }),
            Ok((pieces, found)) => then(Ok(Completion::Data(rbd_core::read::join(pieces.to_vec(), found)))),
            Err(e) => then(Err(e)),
        }),
        other => image.pool().rados.spawn(async move { then(perform(&owned, other).await) }),
    }
}

/// The lock's owner answers for absent objects from its object map, without any OSD. So a fenced gateway
/// could show zeros where its successor has written. One request proves that it was not fenced by then.
async fn confirm<R: Host>(image: &Image<R>) -> Result<(), Errno> {
    if image.is_owner() { image.check_owner().await.map(drop) } else { Ok(()) }
}

async fn perform<R: Host>(image: &Image<R>, io: Io) -> Result<Completion, Errno> {
    match io {
        Io::Deallocate { offset, length } => {
            image.write_zeroes(offset, length).await?;
            confirm(image).await.map(|()| Completion::Done)
        }
        Io::CompareAndWrite { offset, expected, data } => {
            compare_and_write(image, offset, expected, data).await
        }
        Io::Allocation { offset, length } => {
            let mut ranges = Vec::new();
            let collect = |part: rbd_core::diff::Changed| {
                ranges.extend(part.exists.then_some(part.offset..part.offset + part.length));
                Ok(())
            };
            image.diff(None, offset, length, true, true, collect).await?;
            confirm(image).await.map(|()| Completion::Allocated(ranges))
        }
        // The image has shrunk under a write, and would cut it short.
        Io::Write { .. } | Io::Read { .. } | Io::Store(_) => Err(Errno::EINVAL),
    }
}

async fn compare_and_write<R: Host>(
    image: &Image<R>,
    offset: u64,
    expected: Bytes,
    data: Bytes,
) -> Result<Completion, Errno> {
    match image.compare_and_write(offset, expected, data).await {
        Ok(()) => Ok(Completion::Done),
        Err((Errno::EILSEQ, at)) => Ok(Completion::Miscompare(at as u32)),
        Err((e, _)) => Err(e),
    }
}
