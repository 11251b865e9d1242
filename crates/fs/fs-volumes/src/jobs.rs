//! The record of the work that goes on between commands: clones and purges.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

/// The options of stock's module.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// Clones of one volume that are copied at once.
    pub max_concurrent_clones: usize,
    /// How long a clone stays pending at least.
    pub snapshot_clone_delay: Duration,
}

/// A report on a clone that is being copied, for `ceph progress`.
#[derive(Clone, Debug, PartialEq)]
pub struct CloneEvent {
    /// The same for one clone, also after a restart.
    pub id: String,
    /// What is cloned.
    pub message: String,
    /// The part that is done.
    pub part: f64,
    /// How it ended, if it has.
    pub outcome: Option<Result<(), String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Clone,
    Purge,
}

#[derive(Debug, Default)]
pub(crate) struct Job {
    /// It should end soon.
    pub is_canceled: Cell<bool>,
    /// It has failed and will be tried again. Meanwhile another one has its turn.
    pub is_resting: Cell<bool>,
}

#[derive(Default)]
pub(crate) struct Jobs {
    /// By the name of their entry in the index of clones or in the trash.
    pub all: RefCell<BTreeMap<(Kind, String), Rc<Job>>>,
    /// A task is looking for new jobs.
    pub is_scanning: Cell<bool>,
    /// It should check once more.
    pub should_scan: Cell<bool>,
}

impl Jobs {
    pub fn running(&self, kind: Kind) -> usize {
        self.all.borrow().iter().filter(|((k, _), job)| *k == kind && !job.is_resting.get()).count()
    }
}
