//! How work says that it waits: a command on stderr, and a steward's job in the log and by its
//! [`WaitStatus`].

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

tokio::task_local! {
    static STATUS: WaitStatus;
}

/// What a job waits for. Clones show the same, also on other threads.
#[derive(Clone, Default)]
pub struct WaitStatus(Arc<Mutex<Vec<String>>>);

impl WaitStatus {
    fn waits(&self) -> MutexGuard<'_, Vec<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The newest wait that has not ended.
    pub fn get(&self) -> Option<String> {
        self.waits().last().cloned()
    }

    /// Runs work that nobody attends, and shows its waits here.
    pub fn watch<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        STATUS.scope(self, work)
    }
}

/// True within [`WaitStatus::watch`].
pub(crate) fn is_unattended() -> bool {
    STATUS.try_with(|_| ()).is_ok()
}

/// Tells the operator of something that fails no work.
pub(crate) fn warn(text: &str) {
    if is_unattended() {
        tracing::warn!("{text}");
    } else {
        runtime::say::aside(text);
    }
}

/// A wait that was announced. It ends when this is dropped.
pub struct Wait {
    text: String,
    status: WaitStatus,
}

impl Wait {
    pub fn begin(text: String) -> Wait {
        warn(&text);
        let status = STATUS.try_with(WaitStatus::clone).unwrap_or_default();
        status.waits().push(text.clone());
        Wait { text, status }
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        self.status.waits().retain(|text| *text != self.text);
    }
}
