//! Bytes in flight into images. All work between the same clusters shares one bound for them, so a
//! cluster that does not answer takes no capacity from the others.

use super::{At, Fail};
use bytes::Bytes;
use rados_core::{Host, Pool};
use rbd_core::{Image, stream};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use types::Fsid;

/// Bytes that may be in flight.
const BUDGET_BYTES: u32 = 16 << 20;
/// A piece counts as so many bytes at least, which bounds their number.
const PIECE_MIN: u64 = 256 << 10;
/// Zeros are looked for in parts of a piece.
const RUN: usize = 64 << 10;

thread_local! {
    static BUDGETS: RefCell<BTreeMap<[Fsid; 2], Budget>> = const { RefCell::new(BTreeMap::new()) };
}

/// The right to hold some bytes. Its holder waits for the clusters only, never for a user.
pub type Permit = OwnedSemaphorePermit;

/// The bound for the bytes between two clusters, or within one.
#[derive(Clone)]
pub struct Budget(Arc<Semaphore>);

impl Budget {
    pub fn between<R: Host>(from: &Pool<R>, to: &Pool<R>) -> Budget {
        let clusters = [from, to].map(|pool| pool.rados.map().fsid);
        let new = || Budget(Arc::new(Semaphore::new(BUDGET_BYTES as usize)));
        BUDGETS.with_borrow_mut(|all| all.entry(clusters).or_insert_with(new).clone())
    }

    /// Waits until the budget allows so many bytes.
    pub async fn acquire(&self, bytes: u64) -> Permit {
        let bytes = bytes.clamp(PIECE_MIN, BUDGET_BYTES.into()) as u32;
        self.0.clone().acquire_many_owned(bytes).await.expect("nobody closes the semaphore")
    }
}

/// The parts of some bytes that a new image needs, with their offsets. It has zeros already.
pub fn parts(offset: u64, bytes: &Bytes) -> impl Iterator<Item = (u64, Bytes)> {
    let runs = stream::runs(bytes, RUN).into_iter().filter(|(.., is_zero)| !is_zero);
    runs.map(move |(start, end, _)| (offset + start as u64, bytes.slice(start..end)))
}

/// Writes into a new image.
pub async fn write<R: Host>(image: &Image<R>, offset: u64, bytes: &Bytes) -> Result<(), Fail> {
    for (at, part) in parts(offset, bytes) {
        image.write(at, part).await.at("writing an image")?;
    }
    Ok(())
}

/// Writes that run beside each other.
#[derive(Default)]
pub struct Writes(JoinSet<Result<(), Fail>>);

impl Writes {
    /// Begins one, unless an earlier one has failed.
    pub fn begin(&mut self, write: impl Future<Output = Result<(), Fail>> + 'static) -> Result<(), Fail> {
        while let Some(done) = self.0.try_join_next() {
            done??;
        }
        self.0.spawn_local(write);
        Ok(())
    }

    /// Waits for all of them, also behind a failure.
    pub async fn land(&mut self) -> Result<(), Fail> {
        let mut result = Ok(());
        while let Some(done) = self.0.join_next().await {
            result = result.and(done?);
        }
        result
    }
}
