//! [`Resident`]: a handle for any thread to a value that lives on the client's.

use crate::cluster::Cluster;
use crate::local::Local;
use std::future::Future;
use std::marker::PhantomData;
use std::sync::Arc;
use tokio::sync::oneshot;

struct ResidentId {
    cluster: Cluster,
    id: u64,
}

impl Drop for ResidentId {
    fn drop(&mut self) {
        let id = self.id;
        self.cluster.post(move |local| local.unsettle(id));
    }
}

/// A handle for any thread to a value on the client's thread. Cloning clones the handle; the value ends with
/// the last one.
pub struct Resident<T> {
    id: Arc<ResidentId>,
    kind: PhantomData<fn() -> T>,
}

impl<T> Clone for Resident<T> {
    fn clone(&self) -> Self {
        Resident { id: self.id.clone(), kind: PhantomData }
    }
}

impl<T: Clone + 'static> Resident<T> {
    /// Makes a value on the client's thread.
    pub async fn make<F, E>(
        cluster: &Cluster,
        make: impl FnOnce(Local) -> F + Send + 'static,
    ) -> Option<Result<Resident<T>, E>>
    where
        F: Future<Output = Result<T, E>> + 'static,
        E: Send + 'static,
    {
        let resident_id = ResidentId { cluster: cluster.clone(), id: cluster.ask_id().0 };
        let id = resident_id.id;
        let made = cluster.run(move |local| async move {
            let value = make(local.clone()).await?;
            local.settle(id, value);
            Ok(())
        });

        let made: Result<(), E> = made.await?;
        Some(made.map(|()| Resident { id: Arc::new(resident_id), kind: PhantomData }))
    }

    /// The client that it lives with.
    pub fn cluster(&self) -> &Cluster {
        &self.id.cluster
    }

    /// Does something with it, on its thread, which must not block.
    pub fn post(&self, work: impl FnOnce(T) + Send + 'static) {
        let id = self.id.id;
        self.cluster().post(move |local| {
            if let Some(value) = local.resident::<T>(id) {
                work((*value).clone());
            }
        });
    }

    /// Runs async code with it, on its thread. `None` when the client ends before.
    pub fn run<O, F, W>(&self, work: W) -> impl Future<Output = Option<O>> + Send + use<O, F, T, W>
    where
        O: Send + 'static,
        F: Future<Output = O> + 'static,
        W: FnOnce(T) -> F + Send + 'static,
    {
        let (to, from) = oneshot::channel();
        self.post(move |value| {
            let work = work(value);
            tokio::task::spawn_local(async move { drop(to.send(work.await)) });
        });
        async move { from.await.ok() }
    }

    /// The same for a thread that may wait.
    pub fn run_blocking<O, F>(&self, work: impl FnOnce(T) -> F + Send + 'static) -> Option<O>
    where
        O: Send + 'static,
        F: Future<Output = O> + 'static,
    {
        if self.cluster().is_forked() {
            return None;
        }

        let (to, from) = std::sync::mpsc::channel();
        self.post(move |value| {
            let work = work(value);
            tokio::task::spawn_local(async move { drop(to.send(work.await)) });
        });
        from.recv().ok()
    }
}
