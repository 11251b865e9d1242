//! [`Staging`]: an object that is too large for one request is built beside its target, and then replaces
//! that in one `copy-from`. So a command that is killed, or whose input fails, leaves the target as it was.
//!
//! The staged object has a fixed name, so that a repeated command takes over what a killed one has left. Each
//! request asserts the version that the one before it left: of two commands that stage the same object, one
//! fails, and their data is never mixed. That needs versions that never repeat, which only one PG gives. So
//! the staged object has its target's locator.

use super::fail::why;
use super::print::shown;
use bytes::Bytes;
use messages::OpFlags;
use rados::{Cluster, Errno, Op, Pool};
use runtime::say::aside;
use types::SnapId;

/// Follows the target's name.
const SUFFIX: &[u8] = b".loligo-partial";

/// An object's next content. Whoever does not [`commit`](Staging::commit) it must discard it.
pub struct Staging {
    target_pool: Pool<Cluster>,
    target: Bytes,
    pool: Pool<Cluster>,
    name: Bytes,
    version: u64,
}

impl Staging {
    /// Creates the staged object by `first`, which must replace whatever is there. That is impossible
    /// if the user may not read, if the name is too long for a suffix, and if `first` copies an object that
    /// is damaged or has too large an omap.
    pub async fn begin(target_pool: &Pool<Cluster>, target: &Bytes, first: Op) -> Result<Staging, Errno> {
        let mut pool = target_pool.clone();
        if pool.key.is_empty() {
            pool.key = target.clone();
        }
        let name = Bytes::from([&target[..], SUFFIX].concat());

        // All later requests need the right to read, so that is tried before any input is spent.
        let created = match pool.stat(name.clone()).await {
            Ok(_) | Err(Errno::ENOENT) => pool.operate(name.clone(), first).await,
            Err(e) => Err(e),
        };
        let version = match created {
            Ok(answer) => answer.user_version,
            Err(e @ (Errno::EPERM | Errno::EACCES | Errno::ENAMETOOLONG | Errno::EIO | Errno::EFBIG)) => {
                explain_refusal(target, &why(e));
                return Err(e);
            }
            Err(e) => return Err(e),
        };
        Ok(Staging { target_pool: target_pool.clone(), target: target.clone(), pool, name, version })
    }

    /// Changes the staged object.
    pub async fn write(&mut self, change: Op) -> Result<(), Errno> {
        let request = change.ops.into_iter().fold(Op::write().assert_version(self.version), Op::with);
        let answer = self.pool.operate(self.name.clone(), request).await;
        self.version = answer.map_err(|e| self.explain(e))?.user_version;
        Ok(())
    }

    /// Replaces the target, if the conditions of the request `guard` hold for it.
    pub async fn commit(self, guard: Op) -> Result<(), Errno> {
        let staged = self.pool.object(self.name.clone());
        let request = guard.copy_from(&staged.name, &staged.locator, SnapId::HEAD, self.version);
        let committed = self.target_pool.operate(self.target.clone(), request).await;
        let committed = committed.map(drop).map_err(|e| self.explain(e));

        self.discard().await;
        committed
    }

    /// Removes the staged object, unless another command has taken it over.
    pub async fn discard(self) {
        let removal = Op::write().assert_version(self.version).remove();
        if let Err(e) = self.pool.operate(self.name.clone(), removal).await
            && !is_conflict(e)
        {
            aside(&format!("warning: {} stays: {}", shown(&self.name), why(e)));
        }
    }

    fn explain(&self, e: Errno) -> Errno {
        if !is_conflict(e) {
            return e;
        }
        aside(&format!("another client has changed {} meanwhile; nothing was written", shown(&self.target)));
        Errno::EBUSY
    }
}

/// The request that creates an object with this content. An existing one is replaced, or with `keeps` the
/// request fails.
pub fn creation(content: Op, keeps: bool) -> Op {
    let start = if keeps { Op::write() } else { Op::write().remove().last_flags(OpFlags::FAILOK) };
    content.ops.into_iter().fold(start.create(true), Op::with)
}

/// Tells the user why this object is not written, and how it can be.
pub fn explain_refusal(target: &Bytes, reason: &str) {
    aside(&format!("cannot stage {}: {reason}", shown(target)));
    aside("--in-place writes it anyway; an interruption then leaves a part of it");
}

/// The errors of an assertion about a version.
pub fn is_conflict(e: Errno) -> bool {
    matches!(e, Errno::ERANGE | Errno::EOVERFLOW | Errno::ENOENT)
}
