//! The leader's next state on its way into the log: it is proposed, and then committed or given up.

use super::{ANSWER, Cloud, CloudEffect, Out, Waiting, job};
use crate::audit;
use crate::waiting::RequestOrigin;
use crate::wire::{ForwardedResponse, packed};
use bytes::Bytes;
use cloud_compute as compute;
use cloud_volume as volume;
use http_core::Fault;
use messages::Payload;
use replica::{Batch, Effect, Proposal, Unproposed};
use types::Utime;

impl Cloud {
    /// Proposes the pending changes. A request that changed nothing is answered at once, if nothing before it
    /// waits.
    pub(super) fn flush(&mut self, out: &mut Out) {
        if self.proposals.is_in_flight() || !self.quorum.leads {
            return;
        }

        self.jobs.proposed();
        if !self.next.is_changed() {
            self.jobs.committed();
            for w in self.proposals.take_next() {
                self.respond(w.in_flight.origin, w.response, out);
            }
            return;
        }

        compute::follow_logins(&mut self.next);
        compute::follow_snapshots(&mut self.next);
        volume::exports::follow(&mut self.next.volume);
        volume::follow_groups(&mut self.next);
        cloud_secret::follow_projects(&mut self.next);
        cloud_secret::follow_users(&mut self.next);
        let mut batch = Batch::default();
        self.next.stage(&self.vault, &mut batch);

        let answer = |w: &Waiting| {
            let front = self.vault.seal(ANSWER, &packed(&w.response));
            (
                w.request_id,
                replica::Answer {
                    kind: ForwardedResponse::KIND,
                    version: 1,
                    compat: 1,
                    front,
                    data: Bytes::new(),
                },
            )
        };
        let answers: Vec<_> = self.proposals.waiting_for_next().iter().map(answer).collect();
        self.answers.remember(answers, &mut batch);

        let proposal = self.proposals.propose(batch);
        self.proposed = Some((proposal.batch.clone(), self.next.clone()));
        out.push(Effect::Propose(proposal));
    }

    /// Takes a committed batch into the state, and tells those whom it concerns.
    fn apply(&mut self, batch: &Batch) {
        self.commits += 1;
        let old = self.state.generations(Some(batch));
        match self.proposed.take() {
            Some((proposed, state)) if proposed == *batch => self.state = state,
            _ => self.state.commit(&self.vault, batch),
        }

        for topic in self.local.generations.replace(&old, self.state.generations(Some(batch))) {
            self.local.plans.forget(topic);
            self.waiters.wake(topic);
        }

        if batch.changes.contains_key(replica::level::KEY) {
            self.changes.is_all = true;
            self.waiters.wake_all();
        }

        if self.quorum.leads {
            self.changes.add(batch);
        }
    }

    pub(super) fn committed(&mut self, now: Utime, p: &Proposal, out: &mut Out) {
        let before = (self.quorum.leads && audit::has_events(&p.batch)).then(|| self.state.clone());
        self.apply(&p.batch);
        self.record_host_faults(now, &p.batch);

        let events = before.map(|before| audit::events(now, &p.batch, &before, &self.state));
        out.extend(events.into_iter().flatten().map(|line| Effect::Own(CloudEffect::Audit(line))));
        self.answers.commit(&p.batch);
        for w in self.proposals.committed(p) {
            self.respond(w.in_flight.origin, w.response, out);
        }

        if !self.quorum.leads {
            self.next = self.state.clone();
        }
        self.jobs.committed();
        self.run_deferred(now, out);
    }

    /// Drops what the leader has accepted but not committed.
    fn discard_next(&mut self, out: &mut Out) {
        (self.next, self.proposed) = (self.state.clone(), None);
        out.extend(self.jobs.begin_anew().into_iter().map(job));
        self.changes.is_all = true;
    }

    /// The next state is void. Its requests begin anew, here or at the next leader; those of other members
    /// are asked again by these.
    pub(super) fn begin_anew(&mut self, out: &mut Out) {
        self.discard_next(out);
        for w in self.proposals.give_up() {
            if matches!(w.in_flight.origin, RequestOrigin::Local(_)) {
                self.park(w.in_flight, out);
            }
        }
    }

    pub(super) fn refused(&mut self, why: Unproposed, out: &mut Out) {
        match why {
            Unproposed::NotNow(_) => self.begin_anew(out),
            Unproposed::TooLarge { .. } => {
                self.discard_next(out);
                for w in self.proposals.give_up() {
                    self.refuse(&w.in_flight, &Fault::new(413, "The change is too large."), out);
                }
            }
        }
    }
}
