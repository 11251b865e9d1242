//! [`Tasks`]: the futures of one client's thread.

use rbd_core::sync::Boxed;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};

type ReadyQueue = Arc<Mutex<VecDeque<u64>>>;

struct TaskWaker {
    task: u64,
    ready: ReadyQueue,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        let mut ready = self.ready.lock().expect("one thread");
        if !ready.contains(&self.task) {
            ready.push_back(self.task);
        }
    }
}

#[derive(Default)]
pub(crate) struct Tasks {
    waiting: RefCell<BTreeMap<u64, Boxed<'static, ()>>>,
    ready: ReadyQueue,
    last_id: Cell<u64>,
}

impl Tasks {
    pub fn spawn(&self, task: Boxed<'static, ()>) {
        let id = self.last_id.get() + 1;
        self.last_id.set(id);
        self.waiting.borrow_mut().insert(id, task);
        self.ready.lock().expect("one thread").push_back(id);
    }

    /// Polls until every task waits.
    pub fn run(&self) {
        while let Some(id) = self.next_ready() {
            let Some(mut task) = self.waiting.borrow_mut().remove(&id) else { continue };
            let waker = Waker::from(Arc::new(TaskWaker { task: id, ready: self.ready.clone() }));

            if task.as_mut().poll(&mut Context::from_waker(&waker)).is_pending() {
                self.waiting.borrow_mut().insert(id, task);
            }
        }
    }

    fn next_ready(&self) -> Option<u64> {
        self.ready.lock().expect("one thread").pop_front()
    }

    /// The process ends.
    pub fn drop_all(&self) {
        drop(self.waiting.take());
    }
}
