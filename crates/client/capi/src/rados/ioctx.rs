//! [`IoCtx`]: what a `rados_ioctx_t` leads to. A pool, and how its objects are asked.

use crate::completion::Completion;
use crate::ffi::{Handle, OutBuffer, Text, answer};
use crate::rados::Client;
use crate::rados::in_flight::InFlightWrites;
use messages::OsdFlags;
use rados::{Answer, Ask, Cluster, Errno, Local, Op, Pool};
use std::ffi::{c_int, c_uint};
use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use types::{PoolId, SnapId};

pub struct IoCtx {
    pub client: Arc<Client>,
    cluster: Cluster,
    pool: Mutex<Pool<Cluster>>,
    /// Of the object that was used last by a call that waits.
    last_version: AtomicU64,
    writes: InFlightWrites,
}

impl IoCtx {
    /// For a pool by its id.
    pub fn new(client: Arc<Client>, pool: PoolId) -> Result<IoCtx, Errno> {
        let cluster = client.cluster()?.clone();
        let pool = Pool::new(cluster.clone(), pool);
        let pool = Mutex::new(pool);
        let last_version = AtomicU64::new(0);
        let writes = InFlightWrites::default();
        Ok(IoCtx { client, cluster, pool, last_version, writes })
    }

    /// The pool, whose fields may be changed.
    pub fn settings(&self) -> MutexGuard<'_, Pool<Cluster>> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The pool as it is now.
    pub fn pool(&self) -> Pool<Cluster> {
        self.settings().clone()
    }

    /// The way to the cluster.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The request that an operation is. A write is refused (EROFS) while the context reads a snapshot.
    pub fn request(&self, name: &Text, op: Op) -> Result<Ask, Errno> {
        let name = name.name()?;
        let pool = self.settings();
        if op.flags.has(OsdFlags::WRITE) && pool.snap != SnapId::HEAD {
            return Err(Errno::EROFS);
        }
        Ok(pool.request(name, op))
    }

    /// Runs an operation and waits for it, whatever the answer says.
    pub fn execute(&self, name: &Text, op: Op) -> Result<Answer, Errno> {
        let answer = self.cluster.ask_blocking(self.request(name, op)?);
        self.last_version.store(answer.user_version, Ordering::Relaxed);
        Ok(answer)
    }

    /// Runs an operation and waits for its success.
    pub fn operate(&self, name: &Text, op: Op) -> Result<Answer, Errno> {
        self.execute(name, op)?.checked()
    }

    /// The same, when nothing but the number matters.
    pub fn change(&self, name: &Text, op: Op) -> Result<c_int, Errno> {
        self.operate(name, op).map(|a| a.result)
    }

    /// Runs async code on the client's thread, and waits for it.
    pub fn run<T, F>(&self, work: impl FnOnce(Pool<Local>) -> F + Send + 'static) -> Result<T, Errno>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Errno>> + 'static,
    {
        let pool = self.pool();
        self.client.run(move |local| work(pool.over(local)))?
    }

    /// Sends a request, and completes the call with what `result` makes of the answer on the client's thread.
    pub fn submit(
        self: Arc<IoCtx>,
        call: Handle<Completion>,
        request: Ask,
        result: impl FnOnce(&Answer) -> Result<i64, Errno> + Send + 'static,
    ) -> Result<c_int, Errno> {
        let call = call.share()?;
        let io = self.clone();
        let flight = request.flags.has(OsdFlags::WRITE).then(|| self.writes.start());
        let id = self.cluster.ask_id();
        call.set_request(id.0);

        self.cluster.ask_then(id, request, move |answer| {
            let result = result(&answer).unwrap_or_else(|e| e.negated().into());
            call.finish(&io.client.finisher, result, answer.user_version);
            if let Some(flight) = flight {
                io.writes.land(flight);
            }
        });
        Ok(0)
    }

    /// Runs async code on the client's thread, and completes the call with its result.
    pub fn spawn<F>(
        self: Arc<IoCtx>,
        call: Handle<Completion>,
        work: impl FnOnce(Pool<Local>) -> F + Send + 'static,
    ) -> Result<c_int, Errno>
    where
        F: Future<Output = Result<i64, Errno>> + 'static,
    {
        let call = call.share()?;
        let pool = self.pool();
        let cluster = self.cluster.clone();
        // (It goes on without somebody who waits for it.)
        drop(cluster.run(move |local| async move {
            let result = work(pool.over(local)).await.unwrap_or_else(|e| e.negated().into());
            call.finish(&self.client.finisher, result, 0);
        }));
        Ok(0)
    }

    /// Calls when the writes that are on their way are done.
    pub fn when_written(&self, then: impl FnOnce() + Send + 'static) {
        self.writes.when_landed(then);
    }
}

/// The result of an operation without an output.
pub fn number(answer: &Answer) -> Result<i64, Errno> {
    if answer.result < 0 { Err(Errno::new(-answer.result)) } else { Ok(answer.result.into()) }
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_destroy(io: Handle<IoCtx>) {
    answer(|| {
        drop(io.close());
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_cct(io: Handle<IoCtx>) -> Handle<Client> {
    rados_ioctx_get_cluster(io)
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_get_cluster(io: Handle<IoCtx>) -> Handle<Client> {
    answer(|| Ok(Handle::lent(&io.get()?.client)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_get_id(io: Handle<IoCtx>) -> i64 {
    answer(|| Ok(io.get()?.settings().id.0))
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_locator_set_key(io: Handle<IoCtx>, key: Text) {
    answer(|| {
        io.get()?.settings().key = key.name().unwrap_or_default();
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_set_namespace(io: Handle<IoCtx>, nspace: Text) {
    answer(|| {
        io.get()?.settings().nspace = nspace.name().unwrap_or_default();
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_get_namespace(io: Handle<IoCtx>, to: OutBuffer, size: c_uint) -> c_int {
    answer(|| {
        let nspace = io.get()?.settings().nspace.clone();
        to.fill_text(size as usize, &nspace)?;
        Ok(nspace.len() as c_int)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_get_last_version(io: Handle<IoCtx>) -> u64 {
    answer(|| Ok(io.get()?.last_version.load(Ordering::Relaxed)))
}

fn set_flags(io: Handle<IoCtx>, change: impl FnOnce(OsdFlags) -> OsdFlags) {
    answer(|| {
        let mut pool = io.get()?.settings();
        pool.flags = change(pool.flags);
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_set_pool_full_try(io: Handle<IoCtx>) {
    set_flags(io, |f| f | OsdFlags::FULL_TRY);
}

#[unsafe(no_mangle)]
extern "C" fn rados_unset_pool_full_try(io: Handle<IoCtx>) {
    set_flags(io, |f| f.without(OsdFlags::FULL_TRY));
}

#[unsafe(no_mangle)]
extern "C" fn rados_set_osdmap_full_try(io: Handle<IoCtx>) {
    rados_set_pool_full_try(io);
}

#[unsafe(no_mangle)]
extern "C" fn rados_unset_osdmap_full_try(io: Handle<IoCtx>) {
    rados_unset_pool_full_try(io);
}
