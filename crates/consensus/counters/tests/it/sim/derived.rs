//! Counters that derive keys from each change: the sum of all counters, and a mark for each odd one.
//!
//! Property: whenever a process may die, a member's disk holds the keys that follow from the counters beside
//! them, and no others.

use bytes::Bytes;
use counters::{Caller, Counters, Nothing};
use replica::{Batch, Effect, Event, Machine, encoded};
use std::collections::BTreeMap;
use std::time::Duration;
use types::Utime;

const SUM: &str = "derived/sum";
const ODD: &str = "derived/odd/";

pub struct Deriving(pub Counters);

impl Machine for Deriving {
    type Client = Caller;
    type Event = Nothing;
    type Effect = Nothing;

    /// Scrubs run under every fault, and must never find a difference that is none.
    fn scrub_interval(&self) -> Duration {
        Duration::from_secs(1)
    }

    fn handle(&mut self, now: Utime, event: Event<Caller, Nothing>) -> Vec<Effect<Caller, Nothing>> {
        let committed = if let Event::Committed(p) = &event { Some(p.batch.clone()) } else { None };
        let mut out = self.0.handle(now, event);
        if let Some(batch) = committed {
            let all: BTreeMap<&str, u64> = self.0.iter().collect();
            let mut keys = Batch::default();
            keys.put(SUM, encoded(&all.values().sum::<u64>()));
            for (name, n) in all {
                match n % 2 {
                    _ if !batch.changes.contains_key(&format!("counter/{name}")) => {}
                    0 => keys.delete(format!("{ODD}{name}")),
                    _ => keys.put(format!("{ODD}{name}"), Bytes::new()),
                }
            }

            out.push(Effect::Derived(keys));
        }

        out
    }
}

/// The keys that follow from the counters among these.
fn follow_from(keys: &BTreeMap<String, Bytes>) -> BTreeMap<String, Bytes> {
    let counters = keys.iter().filter_map(|(k, v)| Some((k.strip_prefix("counter/")?, v)));
    let counters: BTreeMap<&str, u64> =
        counters.map(|(k, v)| (k, denc::from_bytes_exact(v).expect("a counter"))).collect();
    let odd = counters.iter().filter(|(_, n)| *n % 2 == 1);
    let mut derived: BTreeMap<_, _> = odd.map(|(k, _)| (format!("{ODD}{k}"), Bytes::new())).collect();
    if !counters.is_empty() {
        derived.insert(SUM.to_owned(), encoded(&counters.values().sum::<u64>()));
    }

    derived
}

/// Panics when a disk's derived keys do not follow from its counters.
pub fn check(keys: &BTreeMap<String, Bytes>) {
    let derived = keys.iter().filter(|(k, _)| k.starts_with("derived/"));
    let derived: BTreeMap<String, Bytes> = derived.map(|(k, v)| (k.clone(), v.clone())).collect();
    assert_eq!(derived, follow_from(keys));
}
