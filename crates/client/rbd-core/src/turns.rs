//! Long work on all objects of an image, which takes turns with the image's users.
//!
//! The work is alone with the image while it changes objects. When a request waits, or another client wants
//! the lock, it ends the objects that it has begun, and pauses. Anything may happen to the image in a pause.

use crate::header::Header;
use crate::state::Image;
use crate::sync::{AT_ONCE, Alone, GoOn, each};
use rados_core::Host;
use std::cell::Cell;
use std::time::Duration;
use types::Errno;

/// A pause is as long as the turn before it, within these bounds. The lower one allows for a lock's handover.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The end of the work. Its last turn goes on for as long as this is kept.
pub(crate) struct LastTurn<'a> {
    pub has_paused: bool,
    _alone: Alone<'a>,
}

impl<R: Host> Image<R> {
    /// Does `work` with each object below `count`, which is asked anew for each turn.
    pub(crate) async fn in_turns<P: GoOn>(
        &self,
        count: impl Fn(&Header) -> u64,
        work: impl AsyncFn(u64) -> Result<(), Errno>,
        progress: impl Fn(u64, u64) -> P,
    ) -> Result<LastTurn<'_>, Errno> {
        let done = Cell::new(0);
        let mut has_paused = false;

        loop {
            let alone = self.alone().await?;
            self.check_not_migrating()?;
            let began = self.rados().now();

            let all = count(&self.header());
            let share = done.get() + AT_ONCE as u64;
            let objects = (done.get()..all).take_while(|object| *object < share || !self.0.io.is_wanted());
            let work_and_count = async |object| {
                let result = work(object).await;
                done.set(done.get() + 1);
                result.and(progress(done.get(), all).go_on())
            };
            each(AT_ONCE, objects, &work_and_count).await?;

            if done.get() >= all {
                return Ok(LastTurn { has_paused, _alone: alone });
            }

            drop(alone);
            let pause = self.rados().now().since(began).clamp(PAUSE_MIN, PAUSE_MAX);
            self.rados().sleep(pause).await;
            has_paused = true;
        }
    }
}
