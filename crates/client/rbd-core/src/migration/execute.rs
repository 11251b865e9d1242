//! The second step: all objects are pulled, while the target is in use.
//!
//! A client that has the target's lock does the work, on request. Taking the lock from it for each object
//! would stall its writes.

use crate::migration::clones::hand_over_clones;
use crate::migration::pair::{Error, NOT_MIGRATING, Pair, refuse};
use crate::migration::spec::State;
use crate::migration::turn::in_turn;
use crate::notify::{ERESTART, Work};
use crate::state::Image;
use crate::sync::{AT_ONCE, Signal, each, within};
use rados_core::{Host, Pool};
use std::cell::Cell;
use std::time::Duration;
use types::Errno;
use types::rbd::feature;

/// Lets the next owner get the lock.
const RETRY: Duration = Duration::from_secs(1);

/// Copies all that the target still reads from the source.
pub async fn execute<R: Host>(pool: &Pool<R>, name: &str, progress: impl Fn(u64, u64)) -> Result<(), Error> {
    let pair = Pair::find(pool, name).await?;
    pair.check_supported()?;
    match pair.target.spec.as_ref().map(|spec| spec.state) {
        Some(State::Prepared | State::Executing) => {}
        Some(State::Executed) => {
            pair.target.announce().await;
            return Ok(());
        }
        Some(_) => return refuse(Errno::EINVAL, "the migration is not prepared, or is being aborted"),
        None => return refuse(Errno::EINVAL, NOT_MIGRATING),
    }

    let hand_over = async |pair: Pair<R>| match pair.spec().map(|spec| spec.state) {
        Some(State::Prepared | State::Executing) => hand_over_clones(&pair).await,
        _ => Ok(()),
    };
    in_turn(async || Pair::find(pool, name).await, hand_over).await?;

    let set_state = async |state: State, description: &str| {
        pair.source.set_state(state, description).await?;
        pair.target.set_state(state, description).await
    };
    set_state(State::Executing, "").await?;

    let percent = Cell::new(0);
    let changed = Signal::default();
    let step = |done: u64, all: u64| {
        progress(done, all);
        percent.set(done.saturating_mul(100).checked_div(all).unwrap_or(0));
        changed.tell();
    };

    let copy = async |target: &Image<R>| {
        let failed = Cell::new(Errno::EIO);
        let describe = async {
            let mut shown = 0;
            loop {
                shown = changed.until(|| Some(percent.get()).filter(|p| *p != shown)).await;
                if let Err(e) = set_state(State::Executing, &format!("{shown}% complete")).await {
                    return failed.set(e);
                }
            }
        };
        within(describe, target.migrate(&step)).await.unwrap_or_else(|| Err(failed.get()))?;
        Ok(set_state(State::Executed, "").await?)
    };
    pair.target.with_image(copy).await?;
    pair.target.announce().await;
    Ok(())
}

impl<R: Host> Image<R> {
    /// Has all objects pulled, by whoever has the lock.
    async fn migrate(&self, progress: &impl Fn(u64, u64)) -> Result<(), Errno> {
        loop {
            self.reload().await?;
            if self.migration_source().is_none() {
                return Ok(());
            }

            let needs_lock = self.header().has(feature::EXCLUSIVE_LOCK);
            let done = match if needs_lock { self.acquire_if_free().await } else { self.register().await } {
                Ok(()) => self.pull_all(progress).await,
                // (EBUSY tells a lock by hand, whose holder takes no requests.)
                Err(Errno::EROFS) if self.owner().await != Err(Errno::EBUSY) => {
                    self.ask_owner(Work::Migrate, progress).await
                }
                Err(e) => Err(e),
            };

            match done {
                Err(e) if e.code() == ERESTART || e == Errno::EAGAIN => self.rados().sleep(RETRY).await,
                done => return done,
            }
        }
    }

    /// Pulls all objects, as long as this client has the lock.
    pub(crate) async fn pull_all(&self, progress: &impl Fn(u64, u64)) -> Result<(), Errno> {
        // (The notify of `prepare` or an abort may have been missed.)
        self.reload().await?;

        let done = Cell::new(0);
        let all = self.migration_source().map_or(0, |source| source.objects);
        let work = async |object| {
            let _pass = self.reading().await?;
            self.renew_lease().await?;
            if !self.may_write_now() {
                return Err(Errno::new(ERESTART));
            }

            if let Some(source) = self.migration_source() {
                self.pull(&source, object, false).await?;
            }

            done.set(done.get() + 1);
            progress(done.get(), all);
            Ok(())
        };
        each(AT_ONCE, 0..all, &work).await
    }
}
