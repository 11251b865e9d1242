//! [`FsMount`]: the connection and the waiting tasks round one [`Session`] with an MDS.
//!
//! Ring 3, the shell of `fs-client`. [`with_file_system`] mounts a file system for one piece of work. The
//! manager's worker for volumes keeps several mounts, and drives them itself.

use fs_client::{Call, Client, Effect, Mount, Reply, Session};
use messages::MFsMap;
use net::Connection;
use rados::{Conf, Errno, FsEvent, Local, Rados};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::oneshot;

struct State {
    session: Session,
    connection: Option<Connection>,
    waiters: BTreeMap<u64, oneshot::Sender<Box<Result<Reply, Errno>>>>,
}

/// A handle on the session with one file system.
#[derive(Clone)]
pub struct FsMount {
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

/// Mounts a file system for one piece of work. ENOENT if there is none of this name.
pub async fn with_file_system<T>(
    conf: &Conf,
    name: &str,
    work: impl AsyncFnOnce(Client<FsMount>) -> Result<T, Errno>,
) -> Result<T, Errno> {
    const MDS_TIMEOUT: Duration = Duration::from_secs(120);
    const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

    let (rados, mut events) = Local::connect_for_files(conf).await.map_err(|e| e.errno())?;
    let mount = FsMount::new(rados.clone(), Session::new(&conf.name.id, &runtime::short_host(), MDS_TIMEOUT));
    let mut ticks = tokio::time::interval(Duration::from_secs(1));
    let mut epoch = None;
    let mut step = async || {
        tokio::select! {
            _ = ticks.tick() => mount.drive(|session| session.tick(rados.now())),
            Some(event) = events.recv() => match event {
                FsEvent::Message(from, msg) if mount.owns(from) => mount.drive(|s| s.handle_message(&msg)),
                FsEvent::Reset(from) if mount.owns(from) => mount.drive(Session::handle_reset),
                FsEvent::Map(msg) => {
                    let map = msg.decode::<MFsMap>().map_err(|_| Errno::EIO)?.fsmap;
                    // Another monitor may have an older one.
                    if epoch < Some(map.epoch) {
                        epoch = Some(map.epoch);
                        let fs = map.fs_by_name(name).ok_or(Errno::ENOENT)?;
                        mount.drive(|session| session.handle_map(Some(&fs.mds_map)));
                    }
                }
                _ => {}
            },
        }
        Ok::<(), Errno>(())
    };

    let mut work = std::pin::pin!(work(Client(mount.clone())));
    let result = loop {
        tokio::select! {
            result = &mut work => break result,
            stepped = step() => stepped?,
        }
    };

    // Else the next failover would wait for this client.
    mount.drive(Session::close);
    let close = async { while mount.drive(|session| session.is_connected()) && step().await.is_ok() {} };
    drop(tokio::time::timeout(CLOSE_TIMEOUT, close).await);
    result
}
