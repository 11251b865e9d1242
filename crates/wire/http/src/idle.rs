//! Which connection a full server closes to admit a new one.
//!
//! Only an idle connection is closed, so no request is cut off after it has begun to take effect. The address
//! with the most idle connections loses its oldest. So a large pool, or a flood, pays for its own excess.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::task::{AbortHandle, Id};

/// A request may be on its way for so long. Without this, each new connection would evict the one before it.
const GRACE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
enum Phase {
    /// The server has waited for the client since then.
    Idle(Instant),
    Serving,
    /// The whole response is in the server's buffer.
    Flushing,
}

/// What a connection is doing.
pub(crate) struct Activity {
    phase: Mutex<Phase>,
    /// It no longer counts against the limit of connections, so closing it would make no room.
    is_parked: AtomicBool,
}

impl Activity {
    pub fn new() -> Arc<Activity> {
        Arc::new(Activity {
            phase: Mutex::new(Phase::Idle(Instant::now())),
            is_parked: AtomicBool::new(false),
        })
    }

    fn phase(&self) -> MutexGuard<'_, Phase> {
        self.phase.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set_idle(&self) {
        *self.phase() = Phase::Idle(Instant::now());
    }

    pub fn set_serving(&self) {
        *self.phase() = Phase::Serving;
    }

    pub fn set_parked(&self) {
        self.is_parked.store(true, Ordering::Relaxed);
    }

    /// All that was written to the connection has left the server's buffer.
    pub fn flushed(&self) {
        let mut phase = self.phase();
        if matches!(*phase, Phase::Flushing) {
            *phase = Phase::Idle(Instant::now());
        }
    }

    /// When it became idle, if it may be closed.
    fn idle_since(&self) -> Option<Instant> {
        if self.is_parked.load(Ordering::Relaxed) {
            return None;
        }

        match *self.phase() {
            Phase::Idle(since) if since.elapsed() >= GRACE => Some(since),
            _ => None,
        }
    }
}

/// Belongs to a response's body, which is dropped when its last byte is buffered.
pub(crate) struct ResponseGuard(pub Arc<Activity>);

impl Drop for ResponseGuard {
    fn drop(&mut self) {
        *self.0.phase() = Phase::Flushing;
    }
}

/// An open connection.
pub(crate) struct Tracked {
    pub client: IpAddr,
    pub activity: Arc<Activity>,
    pub task: AbortHandle,
}

/// The task of the connection to close, if any may be closed.
pub(crate) fn choose_victim<'a>(connections: impl Iterator<Item = &'a Tracked>) -> Option<Id> {
    let mut by_address: HashMap<IpAddr, Vec<(Instant, Id)>> = HashMap::new();
    for connection in connections.filter(|connection| !connection.task.is_finished()) {
        if let Some(since) = connection.activity.idle_since() {
            by_address.entry(connection.client).or_default().push((since, connection.task.id()));
        }
    }

    let most = by_address.into_values().max_by_key(Vec::len)?;
    most.into_iter().min_by_key(|(since, _)| *since).map(|(_, id)| id)
}
