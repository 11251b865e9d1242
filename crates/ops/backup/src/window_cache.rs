//! Reads of packs that small blobs share.
//!
//! Such a pack is read in windows, and the most recently used ones are kept. Restores read blobs in about the
//! order in which backups wrote them, so one request serves many files.

use crate::index::Location;
use crate::repository::{DATA, Repository, path};
use backup_core::Id;
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use tokio::sync::OnceCell;

const WINDOW_BYTES: u64 = 512 << 10;
/// A backup draws on the packs of many earlier runs in turn, and each needs a window.
const WINDOWS_MAX: usize = 128;

/// `None` if the pack is missing. Readers that want it at the same time share one request.
type Window = Rc<OnceCell<Option<Bytes>>>;

/// Windows by their pack and number, the most recently used one first.
#[derive(Default)]
pub(crate) struct WindowCache(RefCell<VecDeque<((Id, u64), Window)>>);

impl WindowCache {
    pub fn clear(&self) {
        self.0.take();
    }

    fn window(&self, pack: Id, number: u64) -> Window {
        let mut windows = self.0.borrow_mut();
        let position = windows.iter().position(|(key, _)| *key == (pack, number));
        let window = position.and_then(|at| windows.remove(at)).map(|(_, window)| window).unwrap_or_default();

        windows.push_front(((pack, number), window.clone()));
        windows.truncate(WINDOWS_MAX);
        window
    }
}

impl Repository {
    /// A blob's encrypted bytes, cut off at the end of its pack. `None` if the pack is missing.
    pub(crate) async fn sealed_blob(&self, location: &Location) -> anyhow::Result<Option<Bytes>> {
        let Location { pack, blob, is_shared } = *location;
        let path = path(DATA, pack);
        let start = u64::from(blob.offset);
        let end = start + u64::from(blob.length);

        if end - start > WINDOW_BYTES || !is_shared {
            return self.store.get(&path, start..end).await;
        }

        let mut sealed = Vec::with_capacity(blob.length as usize);
        for number in start / WINDOW_BYTES..end.div_ceil(WINDOW_BYTES) {
            let first = number * WINDOW_BYTES;
            let window = self.windows.window(pack, number);
            let read = window.get_or_try_init(|| self.store.get(&path, first..first + WINDOW_BYTES));
            let Some(bytes) = read.await? else { return Ok(None) };

            let inside = |offset: u64| offset.saturating_sub(first).min(bytes.len() as u64) as usize;
            sealed.extend_from_slice(&bytes[inside(start)..inside(end)]);
        }
        Ok(Some(sealed.into()))
    }
}
