//! [`FsMount`]: the connection and the waiting tasks round one [`Session`] with an MDS.

use fs_client::{Call, Effect, Mount, Reply, Session};
use net::Connection;
use rados::{Errno, Local, Rados};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use tokio::sync::oneshot;

struct State {
    session: Session,
    connection: Option<Connection>,
    waiters: BTreeMap<u64, oneshot::Sender<Box<Result<Reply, Errno>>>>,
}

/// A handle on the session with one file system.
#[derive(Clone)]
pub(crate) struct FsMount {
    rados: Local,
    state: Rc<RefCell<State>>,
}

impl FsMount {
    pub fn new(rados: Local, session: Session) -> FsMount {
        FsMount {
            rados,
            state: Rc::new(RefCell::new(State { session, connection: None, waiters: BTreeMap::new() })),
        }
    }

    /// True if the connection with this id is its own.
    pub fn owns(&self, connection: u64) -> bool {
        self.state.borrow().connection.as_ref().is_some_and(|own| own.id() == connection)
    }

    /// Lets the session act, and does what it wants done.
    pub fn drive<T>(&self, step: impl FnOnce(&mut Session) -> T) -> T {
        let state = &mut *self.state.borrow_mut();
        let result = step(&mut state.session);
        for effect in state.session.take_effects() {
            match effect {
                Effect::Connect(addrs) => state.connection = Some(self.rados.connect_mds(&addrs)),
                Effect::Send(msg) => {
                    state.connection.iter().for_each(|connection| connection.send(msg.clone()))
                }
                Effect::Disconnect => state.connection.take().iter().for_each(Connection::mark_down),
                // (A task that has ended waits no more.)
                Effect::Done(id, result) => drop(state.waiters.remove(&id).map(|waiter| waiter.send(result))),
            }
        }
        result
    }
}

impl Mount for FsMount {
    type Rados = Local;

    fn rados(&self) -> &Local {
        &self.rados
    }

    async fn call(&self, call: Call) -> Result<Reply, Errno> {
        let (waiter, result) = oneshot::channel();
        {
            let mut state = self.state.borrow_mut();
            let id = state.session.submit(self.rados.now(), call);
            state.waiters.insert(id, waiter);
        }
        self.drive(|_| ());
        result.await.map_or(Err(Errno::ESHUTDOWN), |result| *result)
    }
}
