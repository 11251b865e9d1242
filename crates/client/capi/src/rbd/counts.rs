//! [`Counts`]: what programs do with an open image, for `perf dump` at the admin socket.

use rados::Local;
use runtime::PerfCounters;
use runtime::perf::{Average, Counter};
use std::time::Instant;

/// What is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Read,
    Write,
    Discard,
    Flush,
    WriteSame,
    Compare,
}

/// Stock's names for requests, their bytes and their times, in the order of [`Kind`].
const NAMES: [[&str; 3]; 6] = [
    ["rd", "rd_bytes", "rd_latency"],
    ["wr", "wr_bytes", "wr_latency"],
    ["discard", "discard_bytes", "discard_latency"],
    ["flush", "", "flush_latency"],
    ["ws", "ws_bytes", "ws_latency"],
    ["cmp", "cmp_bytes", "cmp_latency"],
];

pub struct Counts {
    registry: PerfCounters,
    group: String,
    all: [(Counter, Counter, Average); NAMES.len()],
}

impl Counts {
    /// For an image, by the names that stock gives its group: id, pool, image, snapshot. `None` while there
    /// is no admin socket.
    pub fn new(local: &Local, names: &[&str]) -> Option<Counts> {
        let (_, registry) = local.admin()?;
        let group = format!("librbd-{}", names.join("-"));
        let all = NAMES.map(|[count, bytes, time]| {
            let bytes = match bytes {
                "" => Counter::default(),
                name => registry.counter(&group, name, "Bytes of these requests"),
            };
            let count = registry.counter(&group, count, "Requests of this kind");
            (count, bytes, registry.time(&group, time, "Time until they are done"))
        });
        Some(Counts { registry, group, all })
    }

    /// A request begins.
    pub fn begin(&self, kind: Kind, length: u64) -> Timed {
        let (count, bytes, time) = &self.all[kind as usize];
        count.inc();
        bytes.add(length);
        Timed(time.clone(), Instant::now())
    }
}

impl Drop for Counts {
    fn drop(&mut self) {
        self.registry.clear(&self.group);
    }
}

/// A request. It is done when this goes.
pub struct Timed(Average, Instant);

impl Drop for Timed {
    fn drop(&mut self) {
        self.0.time(self.1.elapsed());
    }
}
