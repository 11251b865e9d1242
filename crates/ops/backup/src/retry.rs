//! [`Retrier`]: repeats the requests to one server while it fails.

use crate::waiting::{self, Wait};
use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A request is repeated for so long, as by restic.
const PATIENCE: Duration = Duration::from_secs(15 * 60);
/// The same for a command whose server has never answered. Its address is probably mistyped.
const FIRST_CONTACT: Duration = Duration::from_secs(10);
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// A shorter wait is not announced.
const QUIET: Duration = Duration::from_secs(2);

/// How one attempt has failed.
pub(crate) enum Failure {
    /// Another attempt would fail, too.
    Permanent(anyhow::Error),
    /// The server says that it cannot serve now.
    Busy(anyhow::Error),
    /// No answer came.
    Unreachable(anyhow::Error),
}

/// A pause of half to one and a half times this length, so that those who have failed together do not
/// return together.
pub(crate) fn jittered(pause: Duration) -> Duration {
    pause.mul_f64(0.5 + (runtime::System::random_u64() % 1000) as f64 / 1000.0)
}

#[derive(Default)]
pub(crate) struct Retrier {
    has_answered: Cell<bool>,
    /// Since then no request has succeeded. An outage is waited for once, not by each request in turn.
    failing_since: Cell<Option<Instant>>,
    /// The requests that wait share one announcement.
    wait: RefCell<Weak<Wait>>,
}

impl Retrier {
    fn announce(&self, server: &str, error: &anyhow::Error) -> Rc<Wait> {
        let shared = self.wait.borrow().upgrade();
        shared.unwrap_or_else(|| {
            let minutes = PATIENCE.as_secs() / 60;
            let wait =
                Rc::new(Wait::begin(format!("waiting up to {minutes} minutes for {server}: {error:#}")));
            self.wait.replace(Rc::downgrade(&wait));
            wait
        })
    }

    /// Makes attempts until one succeeds, one fails for good, or the patience has run out.
    pub async fn run<T>(
        &self,
        server: &str,
        attempt: impl AsyncFn() -> Result<T, Failure>,
    ) -> anyhow::Result<T> {
        let mut first_failure = None;
        let mut pause = FIRST_PAUSE;
        let mut wait = None;
        loop {
            let error = match attempt().await {
                Ok(value) => {
                    self.has_answered.set(true);
                    self.failing_since.set(None);
                    return Ok(value);
                }
                Err(Failure::Permanent(error)) => return Err(error),
                Err(Failure::Busy(error)) => {
                    self.has_answered.set(true);
                    error
                }
                Err(Failure::Unreachable(error)) => error,
            };

            let own_since = *first_failure.get_or_insert_with(Instant::now);
            let since = self.failing_since.get().unwrap_or_else(Instant::now);
            self.failing_since.set(Some(since));
            let waited = own_since.min(since).elapsed();

            let is_patient = self.has_answered.get() || waiting::is_unattended();
            if !is_patient && waited >= FIRST_CONTACT {
                return Err(error);
            }
            if waited >= PATIENCE {
                return Err(error.context(format!("given up after {} minutes", waited.as_secs() / 60)));
            }
            if is_patient && waited >= QUIET {
                wait.get_or_insert_with(|| self.announce(server, &error));
            }

            sleep(jittered(pause)).await;
            pause = PAUSE_MAX.min(pause * 2);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WaitStatus;
    use anyhow::anyhow;

    const MINUTE: Duration = Duration::from_secs(60);

    /// A request during an outage that ends after `outage`. Gives its result, and how long it took.
    async fn request(
        retrier: &Retrier,
        failure: fn(anyhow::Error) -> Failure,
        outage: Duration,
    ) -> (Result<(), String>, Duration) {
        let began = Instant::now();
        let attempt = async || if began.elapsed() < outage { Err(failure(anyhow!("down"))) } else { Ok(()) };
        let result = retrier.run("s3", attempt).await;
        (result.map_err(|error| format!("{error:#}")), began.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_is_waited_for_once_and_a_success_renews_the_patience() {
        let retrier = Retrier::default();
        assert_eq!(request(&retrier, Failure::Busy, 14 * MINUTE).await.0, Ok(()));

        let (result, took) = request(&retrier, Failure::Unreachable, 60 * MINUTE).await;
        assert_eq!(result.unwrap_err(), "given up after 15 minutes: down");
        assert!(took < 16 * MINUTE);
        assert_eq!(request(&retrier, Failure::Unreachable, MINUTE).await.1, Duration::ZERO);

        assert_eq!(request(&retrier, Failure::Busy, Duration::ZERO).await.0, Ok(()));
        assert_eq!(request(&retrier, Failure::Unreachable, 14 * MINUTE).await.0, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_is_not_repeated_and_a_command_soon_gives_up_a_server_that_never_answers() {
        let retrier = Retrier::default();
        assert_eq!(request(&retrier, Failure::Permanent, MINUTE).await, (Err("down".into()), Duration::ZERO));
        assert_eq!(request(&retrier, Failure::Unreachable, MINUTE).await.0, Err("down".into()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_job_waits_for_a_server_that_is_down_at_its_start_and_shows_that() {
        let retrier = Retrier::default();
        let status = WaitStatus::default();
        let job = status.clone().watch(request(&retrier, Failure::Unreachable, 5 * MINUTE));
        let look = async {
            sleep(MINUTE).await;
            status.get()
        };

        let ((result, _), shown) = tokio::join!(job, look);
        assert_eq!(result, Ok(()));
        assert_eq!(shown.unwrap(), "waiting up to 15 minutes for s3: down");
        assert_eq!(status.get(), None);
    }
}
