//! [`MsgrInner`]: the state that a messenger shares with its connections and its tasks.

use crate::spares::Spares;
use crate::{Connection, Dispatcher, Throttle};
use msgr::{Endpoint, SessionId, TransportId};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use types::Utime;

/// Counters of a messenger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MessengerStats {
    /// Times a reading task woke and read.
    pub reads: u64,
    /// Bytes read.
    pub bytes_in: u64,
    /// write system calls.
    pub writes: u64,
    /// Bytes written.
    pub bytes_out: u64,
    /// write system calls that found the socket full.
    pub writes_blocked: u64,
    /// Messages delivered.
    pub messages_in: u64,
    /// Connections accepted.
    pub accepted: u64,
    /// Connections closed on accept because there were too many.
    pub accepts_refused: u64,
    /// Transports that ended before their session was ready, or by a protocol error.
    pub transports_failed: u64,
}

/// One socket, from the order to open it on.
pub(crate) struct Sock {
    pub(crate) task: AbortHandle,
    pub(crate) write: Option<Rc<OwnedWriteHalf>>,
    pub(crate) blocked: bool,
}

pub(crate) struct MsgrInner {
    pub(crate) ep: RefCell<Endpoint>,
    /// `None` once it is shut down.
    pub(crate) dispatcher: RefCell<Option<Rc<dyn Dispatcher>>>,
    pub(crate) conns: RefCell<BTreeMap<SessionId, Connection>>,
    pub(crate) socks: RefCell<BTreeMap<TransportId, Sock>>,
    pub(crate) throttle: Rc<Throttle>,
    pub(crate) stats: Cell<MessengerStats>,
    pub(crate) connections_max: usize,
    pub(crate) lean: bool,
    pub(crate) ack_read_delay: std::time::Duration,
    pub(crate) undelivered_max: Option<std::time::Duration>,
    pub(crate) spares: Rc<Spares>,
    pub(crate) pumping: Cell<bool>,
    pub(crate) resumed: Cell<bool>,
    pub(crate) kicked: Cell<bool>,
    /// The owner gathers sends and flushes them itself.
    pub(crate) held: Cell<bool>,
    /// The time until which the background task sleeps. `None` while it is busy.
    pub(crate) armed: Cell<Option<Utime>>,
    pub(crate) work: Notify,
    pub(crate) nonce: u32,
    pub(crate) tasks: RefCell<Vec<AbortHandle>>,
    pub(crate) background: Cell<bool>,
    pub(crate) started: tokio::time::Instant,
    pub(crate) started_wall: Utime,
}

impl MsgrInner {
    /// Wall clock at the start plus time passed since: never goes back.
    pub(crate) fn now(&self) -> Utime {
        self.started_wall + self.started.elapsed()
    }

    pub(crate) fn count(&self, f: impl FnOnce(&mut MessengerStats)) {
        let mut n = self.stats.get();
        f(&mut n);
        self.stats.set(n);
    }

    /// Something may be waiting to be written or reported; inside a batch its end sees to that.
    pub(crate) fn kick(&self) {
        if !self.pumping.get() && !self.kicked.replace(true) {
            self.work.notify_one();
        }
    }

    /// True while the owner flushes itself.
    pub(crate) fn is_held(&self) -> bool {
        self.held.get()
    }

    /// The same after a send: who holds the messenger flushes it.
    pub(crate) fn kick_unless_held(&self) {
        if !self.held.get() {
            self.kick();
        }
    }

    pub(crate) fn unkick(&self) {
        self.kicked.set(false);
    }
}
