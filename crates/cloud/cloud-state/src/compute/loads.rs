//! [`LoadReports`]: the leader's memory of how busy guests are, and how much memory hosts have left.

use host_state::usage::{CpuLoads, HostStatus, Point};
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;
use types::Utime;

/// A figure counts for so long. That bridges the time in which the next host of a guest measures it.
const AGE_MAX: Duration = Duration::from_secs(300);

fn is_recent(now: Utime, then: Utime) -> bool {
    now.since(then).max(then.since(now)) < AGE_MAX
}

/// The last figure of each server or host.
#[derive(Debug, Default)]
pub struct Figures<T> {
    all: RefCell<BTreeMap<String, (T, Utime)>>,
    swept: Cell<Utime>,
}

impl<T: Clone> Figures<T> {
    pub fn record(&self, now: Utime, name: String, figure: T) {
        let mut all = self.all.borrow_mut();
        if !is_recent(now, self.swept.get()) {
            all.retain(|_, (_, reported)| is_recent(now, *reported));
            self.swept.set(now);
        }

        all.insert(name, (figure, now));
    }

    pub fn get(&self, now: Utime, name: &str) -> Option<T> {
        let (figure, reported) = self.all.borrow().get(name)?.clone();
        is_recent(now, reported).then_some(figure)
    }

    /// At most so many figures that count, of the names behind this one.
    pub fn after(&self, now: Utime, name: &str, most: usize) -> BTreeMap<String, T> {
        let all = self.all.borrow();
        let behind = all.range::<str, _>((Bound::Excluded(name), Bound::Unbounded));
        let recent = behind.filter(|(_, (_, reported))| is_recent(now, *reported));
        recent.take(most).map(|(name, (figure, _))| (name.clone(), figure.clone())).collect()
    }

    pub fn recent(&self, now: Utime) -> BTreeMap<String, T> {
        self.after(now, "", usize::MAX)
    }
}

#[derive(Debug, Default)]
pub struct LoadReports {
    /// By server, so a load follows a guest that moves.
    pub millicores: Figures<u32>,
    /// By host.
    pub available_mib: Figures<u64>,
    /// By server.
    pub usage: Figures<Point>,
    /// By host.
    pub statuses: Figures<HostStatus>,
}

/// What the leader knows for the metrics. Any node serves those, and fetches this page by page.
#[derive(Serialize, Deserialize, Clone, Debug, Default)]
pub struct MeasuredUsage {
    pub servers: BTreeMap<String, Point>,
    pub hosts: BTreeMap<String, HostStatus>,
}

impl MeasuredUsage {
    /// Servers of a page. One with fewer is the last, and only that has the hosts.
    pub const PAGE: usize = 2000;
    /// The key of the query that names the last server of the page before.
    pub const MARKER: &str = "marker";
}

/// The [`LoadReports`] that count at one time.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Loads {
    pub millicores: CpuLoads,
    pub available_mib: BTreeMap<String, u64>,
}

impl LoadReports {
    pub fn recent(&self, now: Utime) -> Loads {
        Loads { millicores: self.millicores.recent(now), available_mib: self.available_mib.recent(now) }
    }
}
