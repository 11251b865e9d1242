//! One daemon serves a pool at a time. It holds the lock that stock's daemons use, and is fenced when it
//! dies.

use rados::fence::{self, DAEMON_TERM};
use rados::lock::Lock;
use rados::{Errno, Local, Op, Pool, WatchEvent, Watched};
use rbd::header::LOCK;
use std::time::Duration;

const OBJECT: &str = "rbd_mirror_leader";
/// A daemon that is silent for so long is dead.
const SILENCE: Duration = Duration::from_secs(20);

/// A watch that shows that this daemon lives.
pub struct Presence {
    pool: Pool<Local>,
    object: &'static str,
    watched: Watched,
}

impl Presence {
    pub async fn begin(pool: &Pool<Local>, object: &'static str) -> Result<Presence, Errno> {
        Ok(Presence { pool: pool.clone(), object, watched: pool.watch(object, SILENCE).await? })
    }

    /// Answers notifies until the watch is lost, and gives the cause.
    pub async fn listen(&self, heard: impl Fn()) -> Errno {
        loop {
            match self.watched.next().await {
                Some(WatchEvent::Notified { notify, .. }) => {
                    heard();
                    if let Err(e) = self.pool.notify_ack(self.object, notify, self.watched.id, &[]).await {
                        return e;
                    }
                }
                Some(WatchEvent::Lost(cause)) => return cause,
                None => return Errno::ESHUTDOWN,
            }
        }
    }

    /// Of a candidate for a pool's leadership.
    pub async fn of_candidate(pool: &Pool<Local>) -> Result<Presence, Errno> {
        pool.operate(OBJECT, Op::write().create(false)).await?;
        Presence::begin(pool, OBJECT).await
    }

    /// Takes the lock, unless a living daemon has it. A dead one is blocklisted first.
    pub async fn lead(&self) -> Result<bool, Errno> {
        let pool = &self.pool;
        let cookie = format!("auto {}", self.watched.id.0);
        let lock = Lock { name: LOCK.into(), cookie, tag: "internal".into(), ..Lock::default() };
        loop {
            match pool.lock_exclusive(OBJECT, &lock).await {
                Ok(()) | Err(Errno::EEXIST) => return Ok(true),
                Err(Errno::EBUSY) => {}
                Err(e) => return Err(e),
            }

            for (holder, facts) in pool.lock_info(OBJECT, LOCK).await?.lockers {
                if pool.watchers(OBJECT).await?.iter().any(|watcher| watcher.name == holder.entity) {
                    return Ok(false);
                }
                fence::raise_or_renew(&pool.rados, &fence::entry_name(&facts.addr), DAEMON_TERM).await?;
                match pool.break_lock(OBJECT, LOCK, &holder).await {
                    Ok(()) | Err(Errno::ENOENT) => {}
                    Err(e) => return Err(e),
                }
            }
        }
    }

    /// Ends the watch. The lock stays, so that the next leader fences the writes that are still on their way.
    pub async fn end(&self) -> Result<(), Errno> {
        self.pool.unwatch(self.object, self.watched.id).await
    }
}
