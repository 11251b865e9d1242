//! [`Marks`]: the marks of pivots in the storage, and those on their way there.

use crate::world::{STEP, World};
use agent_core::{Agent, PivotMark};
use cloud_core::jobs::JobOutcome;
use libvirt_core::Ticket;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A mark that an agent has sent. It arrives even if that agent dies.
struct Sent {
    host: usize,
    /// As [`crate::world::Host::starts`].
    start: u64,
    ticket: Ticket,
    mark: PivotMark,
    arrives: Duration,
}

#[derive(Default)]
pub struct Marks {
    /// By the new images: true for a host's mark, and false for the cloud's refusal.
    stored: BTreeMap<String, bool>,
    /// The new images that have the mark themselves.
    beside_targets: BTreeSet<String>,
    sent: Vec<Sent>,
    /// The hosts' marks stay on their way.
    pub are_held: bool,
    /// A planted bug: the cloud's refusal replaces a host's mark.
    pub refuses_blindly: bool,
}

impl Marks {
    pub fn has_pivoted(&self, to: &str) -> bool {
        self.stored.get(to) == Some(&true)
    }

    /// How many marks hosts have stored, and how many the cloud has refused.
    pub fn counts(&self) -> [usize; 2] {
        [true, false].map(|kind| self.stored.values().filter(|stored| **stored == kind).count())
    }

    /// Reads the mark that lies beside one of the two images.
    pub fn look(&self, beside: &str, to: &str) -> JobOutcome {
        let is_marked = if beside == to { self.beside_targets.contains(to) } else { self.has_pivoted(to) };
        if is_marked { JobOutcome::Pivoted } else { JobOutcome::Later(Duration::from_secs(1)) }
    }

    pub fn refuse(&mut self, to: &str) -> JobOutcome {
        if self.has_pivoted(to) && !self.refuses_blindly {
            return JobOutcome::Pivoted;
        }

        self.stored.insert(to.to_owned(), false);
        JobOutcome::Done
    }
}

impl World {
    /// Takes a host's new marks, and stores those that arrive. No fence stops them.
    pub fn store_marks(&mut self, host: usize, mut agent: Option<&mut Agent>) {
        let start = self.hosts[host].starts;
        while let Some((ticket, mark)) = agent.as_mut().and_then(|agent| agent.poll_mark()) {
            let is_late = self.rng.chance(self.clumsy);
            let arrives = self.now + if is_late { self.rng.up_to(Duration::from_secs(60)) } else { STEP };
            self.marks.sent.push(Sent { host, start, ticket, mark, arrives });
        }

        let now = self.now;
        if self.marks.are_held || self.stalled > now || !self.reaches_storage(host) {
            return;
        }

        let has_arrived = |sent: &mut Sent| sent.host == host && sent.arrives <= now;
        for sent in self.marks.sent.extract_if(.., has_arrived).collect::<Vec<_>>() {
            if sent.mark.crosses_clusters() {
                self.marks.beside_targets.insert(sent.mark.to.clone());
            }

            let is_stored = self.contents.exists(&sent.mark.from)
                && *self.marks.stored.entry(sent.mark.to).or_insert(true);
            let is_answered = !self.rng.chance(self.clumsy);
            if let Some(agent) = agent.as_mut().filter(|_| sent.start == start) {
                agent.mark_done(self.hosts[host].faults.clock(now), sent.ticket, is_stored && is_answered);
            }
        }
    }
}
