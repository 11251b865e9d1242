//! What follows from the beginning and the end of a session.

use crate::core::MonCore;
use crate::event::{MemberReport, MonEffect, Role, SessionId};
use levels::StorageLevel;

impl MonCore {
    pub(crate) fn session_closed(&mut self, id: SessionId) {
        self.volatile.manager.closed(id);
        let Some(session) = self.volatile.sessions.remove(&id) else { return };

        // An MDS that was sent away to log in again has not died.
        if !session.is_outdated {
            self.work.pending(&self.view).mds.session_closed(session.peer.global_id, id, self.view.now);
        }

        if self.volatile.old_clients.closed(id, &self.volatile.sessions) {
            self.tell_oldest_client();
        }

        // A report of its closed port may have come first.
        if self.leads() && session.peer.role == Role::Mgr && session.osd_id().is_some() {
            self.volatile.periodic.hasten_mark_down();
            self.run_due_jobs();
        }
    }

    /// After a wipe of rotating secrets, a new login is the one way to give all kinds of clients new tickets.
    ///
    /// A session ends a tick later, and not while the leader works for it. Otherwise the client that has
    /// asked for the wipe would miss its answer, and ask again.
    pub(super) fn end_outdated_sessions(&mut self) {
        let epoch = self.view.auth.epoch();
        let is_new_epoch = std::mem::replace(&mut self.volatile.auth_epoch, epoch) != epoch;

        for session in self.volatile.sessions.values_mut().filter(|s| s.peer.role == Role::Mon) {
            if is_new_epoch {
                session.is_outdated = true;
            } else if session.is_outdated && session.handed.is_empty() {
                self.effects.push(MonEffect::Close(session.id));
            }
        }
    }

    pub(crate) fn note_old_client(&mut self, id: SessionId) {
        let Some(session) = self.volatile.sessions.get(&id) else { return };
        if self.volatile.old_clients.opened(session) {
            self.tell_oldest_client();
        }
    }

    pub(super) fn tell_oldest_client(&mut self) {
        if self.view.mon.level < StorageLevel::V5 {
            return;
        }

        let name = self.view.cfg.name.clone();
        let oldest_client = Some(self.volatile.old_clients.own());
        self.tell_leader(MemberReport { name, oldest_client, ..MemberReport::default() });
    }
}
