//! What the other clients of an image are told around a snapshot.
//!
//! Invariant: when a snapshot has succeeded, every client that may write without the lock knows of it, or has
//! lost its watch, and so its [lease](crate::lease). A write that does not know a snapshot changes it.

use crate::notify::{NOTIFY, News, RequestId, read_response};
use crate::state::Image;
use crate::sync::Alone;
use rados_core::Host;
use rados_core::pool::Replies;
use types::Errno;
use types::rbd::feature;

/// So many notifies outlast the watch of a client that does not answer
/// (`rbd_quiesce_notification_attempts`).
const ATTEMPTS: usize = 10;

/// Takes snapshots by `take` while the images' users are at rest, and nothing else is done with them.
pub(crate) async fn quiesced<R: Host, T>(
    images: &[Image<R>],
    take: impl AsyncFnOnce() -> Result<T, Errno>,
) -> Result<T, Errno> {
    let mut asked = Vec::new();
    let at_rest = async {
        for image in images {
            let request = u64::from(image.rados().now().nsec) + 1;
            let id = RequestId { client: image.client_id(), request };
            asked.push((image, id));
            image.quiesce(id).await?;
        }

        let mut alone: Vec<Alone<'_>> = Vec::new();
        for image in images {
            alone.push(image.alone_with_header().await?);
        }
        take().await
    };

    let taken = at_rest.await;
    for (image, id) in asked {
        image.tell(News::Unquiesce(id));
    }

    let taken = taken?;
    for image in images {
        image.announce_snapshot().await?;
    }
    Ok(taken)
}

impl<R: Host> Image<R> {
    /// [`quiesced`] for this image alone.
    pub(crate) async fn quiesced<T>(&self, take: impl AsyncFnOnce() -> Result<T, Errno>) -> Result<T, Errno> {
        quiesced(std::slice::from_ref(self), take).await
    }

    /// Lets file systems and the like come to rest. An error when one of them cannot, or does not answer.
    async fn quiesce(&self, id: RequestId) -> Result<(), Errno> {
        let replies = self.tell_until_heard(&News::Quiesce(id)).await?;
        let mut refusals = replies.replies.values().filter_map(read_response).filter_map(Result::err);
        refusals.find(|e| *e != Errno::EOPNOTSUPP).map_or(Ok(()), Err)
    }

    async fn announce_snapshot(&self) -> Result<(), Errno> {
        // Whoever gets the lock reads the header.
        if self.header().has(feature::EXCLUSIVE_LOCK) {
            self.tell_update().await;
            return Ok(());
        }
        self.tell_until_heard(&News::HeaderUpdated).await.map(drop)
    }

    /// Repeats a notify until each watcher has answered or is gone.
    pub(crate) async fn tell_until_heard(&self, news: &News) -> Result<Replies, Errno> {
        for _ in 0..ATTEMPTS {
            let (result, replies) = self.0.pool.notify(self.header_name(), news.write(), NOTIFY).await;
            if result != Err(Errno::ETIMEDOUT) {
                return result.map(|()| replies);
            }
            if planted!(ImpatientSnapshot) {
                return Ok(replies);
            }
        }
        Err(Errno::ETIMEDOUT)
    }
}
