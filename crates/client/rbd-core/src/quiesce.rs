//! What the clients of an image tell each other around a snapshot.
//!
//! Invariant: when a snapshot has succeeded, every client that may write without the lock knows of it, or is
//! [fenced](crate::writers). A write that does not know a snapshot changes it.

use crate::directory::ignore;
use crate::header::WRITERS;
use crate::notify::{NOTIFY, News, RequestId, read_response, tell_all, tell_until_heard};
use crate::state::Image;
use crate::sync::{Alone, within};
use rados_core::Host;
use rados_core::pool::Replies;
use std::time::Duration;
use types::Errno;
use types::rbd::feature;

/// Writes go on after this, if the client that wanted a snapshot has not come back. Librbd waits as long.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Whether the other clients of an image are asked to come to rest before a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Quiesce {
    /// The snapshot fails if one of them cannot, or does not answer.
    #[default]
    Required,
    /// They are asked, and the snapshot is taken in any case.
    IgnoreErrors,
    /// They are not asked.
    Skip,
}

impl Quiesce {
    /// As a request to the lock's owner has it.
    pub(crate) fn flags(self) -> u64 {
        match self {
            Quiesce::Required => 0,
            Quiesce::Skip => 1 << 1,
            Quiesce::IgnoreErrors => 1 << 2,
        }
    }

    pub(crate) fn from_flags(flags: u64) -> Quiesce {
        [Quiesce::Skip, Quiesce::IgnoreErrors]
            .into_iter()
            .find(|how| flags & how.flags() != 0)
            .unwrap_or_default()
    }
}

/// Takes snapshots by `take` while the images' users are at rest, and nothing else is done with them.
pub(crate) async fn quiesced<R: Host, T>(
    images: &[Image<R>],
    how: Quiesce,
    take: impl AsyncFnOnce() -> Result<T, Errno>,
) -> Result<T, Errno> {
    let mut asked = Vec::new();
    let at_rest = async {
        for image in images.iter().filter(|_| how != Quiesce::Skip) {
            let id = RequestId { client: image.client_id(), request: image.rados().random() };
            asked.push((image, id));

            let answer = image.quiesce(id).await;
            if how == Quiesce::Required {
                answer?;
            }
        }

        let mut alone: Vec<Alone<'_>> = Vec::new();
        for image in images {
            alone.push(image.alone_with_header().await?);
        }
        take().await
    };
    let taken = at_rest.await;

    // Even after an error, some images may have their snapshot.
    let mut announced = Ok(());
    for image in images {
        if taken.is_ok() || image.0.is_unannounced.get() {
            announced = announced.and(image.announce_to_writers().await);
        }
    }

    for (image, id) in asked {
        tell_all(image.pool(), image.header_name(), News::Unquiesce(id)).await;
    }
    taken.and_then(|taken| announced.map(|()| taken))
}

impl<R: Host> Image<R> {
    /// [`quiesced`] for this image alone.
    pub(crate) async fn quiesced<T>(
        &self,
        how: Quiesce,
        take: impl AsyncFnOnce() -> Result<T, Errno>,
    ) -> Result<T, Errno> {
        quiesced(std::slice::from_ref(self), how, take).await
    }

    /// Lets file systems and the like come to rest. An error when one of them cannot, or does not answer.
    async fn quiesce(&self, id: RequestId) -> Result<(), Errno> {
        let replies = tell_until_heard(self.pool(), self.header_name(), &News::Quiesce(id)).await?;
        let mut refusals = replies.replies.values().filter_map(read_response).filter_map(Result::err);
        refusals.find(|e| *e != Errno::EOPNOTSUPP).map_or(Ok(()), Err)
    }

    /// Says that the header changed, and gives the others one notify's time to answer.
    pub(crate) async fn tell_update(&self) {
        let _announcing = self.0.announcing.enter().await;
        self.0.is_unannounced.set(false);
        tell_all(self.pool(), self.header_name(), News::HeaderUpdated).await;
    }

    /// Says it until each of them has answered or is gone.
    async fn announce(&self) -> Result<Replies, Errno> {
        let _announcing = self.0.announcing.enter().await;
        self.0.is_unannounced.set(false);
        tell_until_heard(self.pool(), self.header_name(), &News::HeaderUpdated).await
    }

    /// Announces a change, and fences the registered writers that have not answered.
    pub(crate) async fn announce_to_all(&self) -> Result<(), Errno> {
        // A writer that registers after this reads the header anyway.
        let writers = self.pool().lock_info(self.header_name(), WRITERS).await?;
        let replies = self.announce().await?.replies;
        if planted!(ImpatientSnapshot) {
            return Ok(());
        }

        self.fence_writers(&writers, |writer| {
            !replies.keys().any(|(gid, _)| *gid == writer.entity.num as u64)
        })
        .await
    }

    /// Announces that bytes go which readers may use. One that stays silent for so long does not stop that:
    /// it may wait for the very space. Its lease has ended, so it reads the header before it believes a read.
    pub(crate) async fn announce_to_readers(&self) -> Result<(), Errno> {
        ignore(Errno::ETIMEDOUT, self.announce().await.map(drop))
    }

    /// Announces a change that only writers must know. One that gets the lock reads the header anyway.
    pub(crate) async fn announce_to_writers(&self) -> Result<(), Errno> {
        if self.header().has(feature::EXCLUSIVE_LOCK) {
            self.tell_update().await;
            return Ok(());
        }
        self.announce_to_all().await
    }

    // ---- the other side -----------------------------------------------------------------------------------

    /// True for a client that may write at any time, so that no handover of the lock brings it to rest.
    pub(crate) fn writes_unlocked(&self) -> bool {
        !self.0.read_only && !self.header().has(feature::EXCLUSIVE_LOCK)
    }

    /// Waits for the requests and operations that began with an older header. False if they outlast the
    /// notify, which its sender then repeats.
    pub(crate) async fn drain(&self) -> bool {
        // An operation of our own may be inside, and wait for the answer to its notify.
        if self.0.io.is_taken() && !self.0.announcing.is_empty() {
            return true;
        }
        within(self.rados().sleep(NOTIFY), self.0.io.enter_alone()).await.is_some()
    }

    /// New writes wait for another client's snapshot.
    pub(crate) fn pause_writes(&self, id: RequestId) {
        if !self.0.pauses.borrow_mut().insert(id) {
            return;
        }

        let image = self.clone();
        self.rados().spawn(async move {
            let has_ended = || (image.0.closed.get() || !image.0.pauses.borrow().contains(&id)).then_some(());
            within(image.rados().sleep(PAUSE_MAX), image.0.changed.until(has_ended)).await;
            image.resume_writes(id);
        });
    }

    pub(crate) fn resume_writes(&self, id: RequestId) {
        if self.0.pauses.borrow_mut().remove(&id) {
            // The snapshot may be there, although its client has died before it could say so.
            self.0.stale.set(true);
            self.0.changed.tell();
        }
    }

    pub(crate) fn is_paused(&self) -> bool {
        !self.0.pauses.borrow().is_empty()
    }
}
