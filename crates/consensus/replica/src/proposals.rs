//! [`Proposals`]: the leader's, one in flight, and who waits for them.
//!
//! Requests that come while one is in flight wait ([`crate::Deferred`]) and share the next, so a hundred that
//! come at once take two entries of the log.

use crate::{Batch, Proposal, Stored, VERSION_KEY, encoded};

/// The proposal in flight. `A` is what is done once a change is committed: an answer to send, mostly.
#[derive(Debug)]
pub struct Proposals<A> {
    /// The last committed one.
    version: u64,
    in_flight: Option<u64>,
    behind_it: Vec<A>,
    behind_next: Vec<A>,
}

impl<A> Proposals<A> {
    /// None is in flight; `keys` are all keys of the store.
    pub fn load(keys: &Stored) -> Proposals<A> {
        let version = crate::kv::version(keys);
        Proposals { version, in_flight: None, behind_it: Vec::new(), behind_next: Vec::new() }
    }

    /// True while one is in flight: [`Proposals::propose`] has to wait.
    pub fn is_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }

    /// This waits for what is pending now.
    pub fn wait(&mut self, a: A) {
        self.behind_next.push(a);
    }

    /// All that waits, for the one in flight first.
    pub fn waiting(&mut self) -> impl Iterator<Item = &mut A> {
        self.behind_it.iter_mut().chain(&mut self.behind_next)
    }

    /// All that waits for the next proposal.
    pub fn waiting_for_next(&self) -> &[A] {
        &self.behind_next
    }

    /// How many wait for the proposal in flight.
    pub fn waiting_in_flight(&self) -> usize {
        self.behind_it.len()
    }

    /// Nothing is left to propose: all that waited for it.
    pub fn take_next(&mut self) -> Vec<A> {
        std::mem::take(&mut self.behind_next)
    }

    /// The proposal in flight will never be committed, because of itself: all that waited for it. The others
    /// wait on.
    pub fn refused(&mut self) -> Vec<A> {
        self.in_flight = None;
        std::mem::take(&mut self.behind_it)
    }

    /// True for the version of the proposal in flight.
    pub fn is(&self, version: u64) -> bool {
        self.in_flight == Some(version)
    }

    /// Makes the next proposal of the pending changes.
    ///
    /// # Panics
    /// When one is in flight.
    pub fn propose(&mut self, mut batch: Batch) -> Proposal {
        assert!(self.in_flight.is_none(), "one proposal at a time");
        let version = self.version + 1;
        batch.put(VERSION_KEY, encoded(&version));
        self.in_flight = Some(version);
        self.behind_it = std::mem::take(&mut self.behind_next);
        Proposal { version, batch }
    }

    /// A proposal was committed. Answers what waited for it: nothing, when it was another leader's.
    ///
    /// # Panics
    /// When one before it is missing.
    pub fn committed(&mut self, p: &Proposal) -> Vec<A> {
        assert_eq!(p.version, self.version + 1, "a batch is missing from the history");
        self.version = p.version;
        self.in_flight
            .take_if(|v| *v == p.version)
            .map_or_else(Vec::new, |_| std::mem::take(&mut self.behind_it))
    }

    /// This member leads no more, or its proposal was refused: all that waited, and waits in vain. (A
    /// proposal in flight may still be committed.)
    pub fn give_up(&mut self) -> Vec<A> {
        self.in_flight = None;
        let mut all = std::mem::take(&mut self.behind_it);
        all.append(&mut self.behind_next);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_waits_for_the_proposal_that_holds_its_change() {
        let mut p = Proposals::load(&Stored::new());
        p.wait("first");
        let one = p.propose(Batch::default());
        p.wait("second");
        assert_eq!((one.version, p.committed(&one)), (1, vec!["first"]));

        let keys = one.batch.changes.into_iter().filter_map(|(k, v)| Some((k, v?))).collect();
        assert_eq!(Proposals::<()>::load(&keys).version, 1);

        let two = p.propose(Batch::default());
        p.wait("third");
        assert_eq!((two.version, p.give_up()), (2, vec!["second", "third"]));

        // Another leader took it over.
        assert!(p.committed(&two).is_empty() && !p.is_in_flight());
    }
}
