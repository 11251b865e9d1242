//! One client at a time prepares, commits or aborts a migration. A commit beside an abort would remove both
//! images.
//!
//! The turn is a lock on the source's header. Its holder shows that it lives by a watch of the directory,
//! since a watcher of the header would count as a user. Librbd knows nothing of it.

use crate::directory::ignore;
use crate::migration::pair::{Error, Pair, refuse};
use crate::names;
use rados_core::lock::Lock;
use rados_core::{AskId, Host, Op, Pool, fence};
use std::time::Duration;
use types::Errno;
use types::lock::kind;

const LOCK: &str = "loligo_migration";
/// A holder that is silent for so long is fenced.
const SILENCE: Duration = Duration::from_secs(30);
const RETRY: Duration = Duration::from_secs(1);
/// So many outlast the watch of a dead holder.
const ATTEMPTS: u64 = SILENCE.as_secs() + 10;

/// Runs `step` with the pair that `find` gives when it is this client's turn.
pub(super) async fn in_turn<R: Host, T>(
    find: impl AsyncFn() -> Result<Pair<R>, Error>,
    step: impl AsyncFnOnce(Pair<R>) -> Result<T, Error>,
) -> Result<T, Error> {
    let first = find().await?;
    first.check_supported()?;

    let pool = &first.source.pool;
    let watch = pool.watch(names::DIRECTORY, SILENCE).await?.id;
    let turn = Turn { pool, header: first.source.header(), watch };

    let run = async {
        turn.wait().await?;
        let pair = find().await?;
        if pair.source.id != first.source.id {
            return refuse(Errno::EBUSY, "another client has migrated the image meanwhile");
        }
        step(pair).await
    };
    let done = Box::pin(run).await;

    let ended = turn.end().await;
    done.and_then(|done| Ok(ended.map(|()| done)?))
}

struct Turn<'a, R: Host> {
    pool: &'a Pool<R>,
    header: String,
    watch: AskId,
}

impl<R: Host> Turn<'_, R> {
    fn cookie(&self) -> String {
        self.watch.0.to_string()
    }

    async fn wait(&self) -> Result<(), Error> {
        let lock = Lock { name: LOCK.into(), cookie: self.cookie(), ..Lock::default() };
        for _ in 0..ATTEMPTS {
            // A lock would create the header that a commit has removed. What is left then needs no turn.
            let op = Op::write().assert_exists().lock(&lock, kind::EXCLUSIVE);
            match self.pool.operate(self.header.clone(), op).await {
                Ok(_) | Err(Errno::EEXIST | Errno::ENOENT) => return Ok(()),
                Err(Errno::EBUSY) => ignore(Errno::ENOENT, self.outlast_holder().await)?,
                Err(e) => return Err(e.into()),
            }
        }
        refuse(Errno::EBUSY, "another client is at work on this migration")
    }

    /// Waits a little for a holder that lives, and takes the turn from a silent one.
    async fn outlast_holder(&self) -> Result<(), Errno> {
        let rados = &self.pool.rados;
        let holders = async || self.pool.lock_info(self.header.clone(), LOCK).await.map(|info| info.lockers);
        let Some((holder, facts)) = holders().await?.pop_first() else { return Ok(()) };

        let watchers = self.pool.watchers(names::DIRECTORY).await?;
        if watchers
            .iter()
            .any(|w| w.name == holder.entity && w.cookie.to_string().as_bytes() == holder.cookie)
        {
            rados.sleep(RETRY).await;
            return Ok(());
        }

        // One that has just ended has no watch either. Any other would go on with its step when it thaws.
        if holder.entity.num as u64 != rados.global_id() && holders().await?.contains_key(&holder) {
            fence::raise_or_renew(rados, &fence::entry_name(&facts.addr), fence::DAEMON_TERM).await?;
        }
        self.pool.break_lock(self.header.clone(), LOCK, &holder).await
    }

    async fn end(self) -> Result<(), Errno> {
        ignore(Errno::ENOENT, self.pool.unlock(self.header.clone(), LOCK, &self.cookie()).await)?;
        self.pool.unwatch(names::DIRECTORY, self.watch).await
    }
}

/// The watch of a step that was cancelled must expire.
impl<R: Host> Drop for Turn<'_, R> {
    fn drop(&mut self) {
        self.pool.rados.forget(self.watch);
    }
}
