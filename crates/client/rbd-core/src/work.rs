//! Work that the owner of the lock does for other clients: doing it, and asking for it.

use crate::directory;
use crate::notify::{ERESTART, NOTIFY, News, RequestId, Work, read_response};
use crate::quiesce::Quiesce;
use crate::state::{Access, Image, Request};
use crate::sync::within;
use rados_core::Host;
use std::time::Duration;
use types::{Errno, SnapId};

/// A silent owner of the lock is asked again after this (`rbd_request_timed_out_seconds`).
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

impl<R: Host> Image<R> {
    /// Does one, and says how it ended.
    pub(crate) async fn work(&self, work: Work, progress: impl Fn(u64, u64)) -> Result<(), Errno> {
        // A migration takes long, and can go on elsewhere.
        let _keeps_lock = if work == Work::Migrate { None } else { Some(self.0.owner.working.enter().await) };

        // A user's change behind a demotion would reach no peer.
        if self.0.access.get() == Access::Operator {
            return Err(Errno::EROFS);
        }

        // Others rename snapshots without the lock.
        self.catch_up().await?;
        if !self.is_owner() {
            return Err(Errno::new(ERESTART));
        }

        match work {
            Work::Resize { size, .. } if size < self.header().size && self.0.owner.refuses_shrink.get() => {
                Err(Errno::EBUSY)
            }
            Work::Resize { size, may_shrink } => self.resize(size, may_shrink, progress).await,
            Work::SnapCreate { name, namespace, flags } => {
                self.snap_create_in(&name, &namespace, Quiesce::from_flags(flags)).await
            }
            Work::SnapRemove { name, namespace } => {
                let id = self.header().snap_named(&name, &namespace)?.info.id;
                self.snap_remove(id).await
            }
            Work::SnapRename { id, name } => self.snap_rename(SnapId(id), &name).await,
            Work::SnapProtect { name } => self.snap_protect(&name).await,
            Work::SnapUnprotect { name } => self.snap_unprotect(&name).await,
            Work::Flatten => self.flatten(progress).await,
            Work::Rename { name } => {
                let from = directory::name_of(&self.0.pool, &self.0.id).await?;
                directory::rename(&self.0.pool, &from, &name).await?;
                *self.0.name.borrow_mut() = name;
                Ok(())
            }
            Work::UpdateFeatures { bits, on } => self.update_features(bits, on).await,
            Work::RebuildObjectMap => self.rebuild_object_map(SnapId::HEAD, progress).await,
            Work::Sparsify { piece } => self.sparsify(piece, progress).await,
            Work::Metadata { key, value: Some(value) } => self.metadata_set(&key, value.as_bytes()).await,
            Work::Metadata { key, value: None } => self.metadata_remove(&key).await,
            Work::Migrate => self.pull_all(&progress).await,
        }
    }

    /// Asks the lock's owner, and waits for its result. EAGAIN if nobody has taken the work, and
    /// [`ERESTART`] if an owner may have begun it.
    pub(crate) async fn ask_owner(&self, work: Work, progress: &impl Fn(u64, u64)) -> Result<(), Errno> {
        let owner = &self.0.owner;
        let _one = owner.requesting.enter_alone().await;
        let restart = Errno::new(ERESTART);
        let id = RequestId { client: self.client_id(), request: self.rados().random() };
        let releases = owner.releases.get();
        let mut last = Request { id, progress: (0, 0), result: None };
        owner.request.set(Some(last));

        let mut is_first = true;
        loop {
            // An owner takes a request once, however often it comes.
            let request = News::Work(Some(id), work.clone()).write();
            let (heard, replies) = self.pool().notify(self.header_name(), request, NOTIFY).await;
            let mut result = match replies.replies.values().find_map(read_response) {
                Some(Ok(())) => None,
                Some(Err(e)) => Some(Err(e)),
                None if heard.is_ok() && is_first => return Err(Errno::EAGAIN),
                None => Some(Err(restart)),
            };

            while result.is_none() {
                let poll = || match owner.request.get().filter(|request| *request != last) {
                    None if owner.releases.get() != releases => Some(None),
                    update => update.map(Some),
                };
                match within(self.rados().sleep(REQUEST_TIMEOUT), self.0.changed.until(poll)).await {
                    Some(Some(request)) => {
                        last = request;
                        progress(last.progress.0, last.progress.1);
                        result = last.result.map(|r| if r < 0 { Err(Errno::new(-r)) } else { Ok(()) });
                    }
                    Some(None) => result = Some(Err(restart)),
                    None => break,
                }
            }

            match result {
                // (So librbd answers while its lock changes hands.)
                Some(Err(Errno::EROFS | Errno::EAGAIN)) => return Err(restart),
                Some(result) => return result,
                None => is_first = false,
            }
        }
    }
}
