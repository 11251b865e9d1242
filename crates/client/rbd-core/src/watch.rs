//! The watch of an image's header: what other clients say, and this one's answers.

use crate::lease::FIRST_TERM;
use crate::notify::{ClientId, ERESTART, News, RequestId, Work, response};
use crate::state::{Image, Request};
use bytes::Bytes;
use rados_core::{AskId, Host, WatchEvent, Watched};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use types::Errno;

/// Between two attempts to watch an image again.
const WATCH_AGAIN: Duration = Duration::from_secs(1);
/// Requests of others whose results are remembered.
const DONE_MAX: usize = 64;

impl<R: Host> Image<R> {
    /// Hears what others say, for as long as the image is open.
    pub(crate) fn listen(&self, watched: Watched) {
        self.0.watch.replace(Some(watched.clone()));
        self.0.lease.term.set(FIRST_TERM);

        let rados = self.rados().clone();
        let image = Rc::downgrade(&self.0);
        self.rados().spawn(async move {
            while let Some(event) = watched.next().await {
                // The watch of an image that was dropped without `close` would hold up every snapshot.
                let Some(image) = image.upgrade().map(Image) else { return rados.forget(watched.id) };
                match event {
                    WatchEvent::Notified { notify, payload, .. } => image.heard(notify, &payload),
                    WatchEvent::Lost(_) => return image.watch_again().await,
                }
            }
        });
    }

    /// After a lost watch, changes may have been missed.
    async fn watch_again(&self) {
        while !self.0.closed.get() {
            match self.note_fence(self.0.pool.watch(self.header_name(), Duration::ZERO).await) {
                Ok(watched) if self.0.closed.get() => {
                    // Without this it expires.
                    let _ = self.0.pool.unwatch(self.header_name(), watched.id).await;
                }
                Ok(watched) => {
                    self.listen(watched);
                    self.0.lease.has_missed.set(true);
                    self.header_updated();
                    return self.renew_cookie().await;
                }
                Err(Errno::ESHUTDOWN) if planted!(FenceIsForgotten) => {
                    self.lost();
                    self.rados().sleep(WATCH_AGAIN).await;
                }
                // The image is gone, or this client is blocklisted.
                Err(Errno::ENOENT | Errno::ESHUTDOWN) => {
                    self.lost();
                    return self.header_updated();
                }
                Err(_) => self.rados().sleep(WATCH_AGAIN).await,
            }
        }
    }

    /// Handles notifies, and replies.
    pub(crate) fn heard(&self, notify: u64, payload: &Bytes) {
        let me = self.client_id();
        let owner = &self.0.owner;
        let news = News::read(payload);
        let must_drain = self.writes_unlocked() && matches!(news, Ok(News::HeaderUpdated | News::Quiesce(_)));

        let reply = match news {
            Ok(News::HeaderUpdated) => {
                self.header_updated();
                response(Ok(()))
            }
            Ok(News::Released(who)) if who != me => {
                owner.releases.set(owner.releases.get() + 1);
                Bytes::new()
            }
            Ok(News::Requested(who, _)) if who != me && owner.held.get() => {
                if owner.keep.get() {
                    response(Err(Errno::EROFS))
                } else {
                    let image = self.clone();
                    self.rados().spawn(async move {
                        let _no_work = image.0.owner.working.enter_alone().await;
                        let _alone = image.0.io.enter_alone().await;

                        // The program may have taken the lock for good while its requests ended.
                        if !image.0.owner.keep.get() {
                            image.drop_lock().await;
                        }
                    });
                    response(Ok(()))
                }
            }
            Ok(News::Progress(id, done, all)) => {
                self.heard_of(id, |r| Request { progress: (done, all), ..r })
            }
            Ok(News::Complete(id, result)) => self.heard_of(id, |r| Request { result: Some(result), ..r }),
            Ok(News::Quiesce(id)) if id.client != me => {
                if must_drain {
                    self.pause_writes(id);
                }
                response(Ok(()))
            }
            Ok(News::Unquiesce(id)) => {
                self.resume_writes(id);
                Bytes::new()
            }
            Ok(News::Work(id, work)) if owner.held.get() => {
                match id.filter(|id| id.client != ClientId::default()) {
                    Some(id) if id.client == me => Bytes::new(),
                    Some(id) => self.take_work(id, work),
                    None => {
                        // An older client: the reply is the result.
                        let image = self.clone();
                        return self.rados().spawn(async move {
                            let result = image.work(work, |_, _| ()).await;
                            image.reply(me.handle, notify, response(result)).await;
                        });
                    }
                }
            }
            _ => Bytes::new(),
        };

        self.0.changed.tell();
        let image = self.clone();
        self.rados().spawn(async move {
            if !must_drain || image.drain().await {
                image.reply(me.handle, notify, reply).await;
            }
        });
    }

    /// Notes a notify about a request, if it is ours.
    fn heard_of(&self, id: RequestId, change: impl FnOnce(Request) -> Request) -> Bytes {
        let request = &self.0.owner.request;
        if let Some(ours) = request.get().filter(|r| r.id == id) {
            request.set(Some(change(ours)));
        }
        Bytes::new()
    }

    async fn reply(&self, watch: u64, notify: u64, reply: Bytes) {
        // (Without it, the requester waits for its timeout. There is nobody else to tell.)
        let _ = self.0.pool.notify_ack(self.header_name(), notify, AskId(watch), &reply).await;
    }

    /// Begins a request, unless it was begun before: whoever asks may ask again.
    fn take_work(&self, id: RequestId, work: Work) -> Bytes {
        let mut all = self.0.owner.work.borrow_mut();
        match all.get(&id) {
            Some(None) => return response(Ok(())),
            Some(Some(0)) => {
                // (It has missed the first notify.)
                self.tell(News::Complete(id, 0));
                return response(Ok(()));
            }
            Some(Some(e)) => return response(Err(Errno::new(-e))),
            None => {}
        }

        while all.len() >= DONE_MAX {
            let oldest = all.iter().find(|(_, r)| r.is_some()).map(|(id, _)| *id);
            match oldest {
                Some(id) => drop(all.remove(&id)),
                None => return response(Err(Errno::EAGAIN)),
            }
        }

        all.insert(id, None);
        let image = self.clone();
        self.rados().spawn(async move {
            let reported = Cell::new(0);
            let progress = |done: u64, all: u64| {
                let percent = done.saturating_mul(100).checked_div(all).unwrap_or(0);
                if reported.replace(percent) != percent {
                    image.tell(News::Progress(id, done, all));
                }
            };
            let result = image.work(work, progress).await.map_or_else(Errno::negated, |()| 0);

            // Librbd repeats such a request under the same id, and we may have the lock again by then.
            if result == -ERESTART {
                image.0.owner.work.borrow_mut().remove(&id);
            } else {
                image.0.owner.work.borrow_mut().insert(id, Some(result));
            }
            image.tell(News::Complete(id, result));
        });
        response(Ok(()))
    }
}
