//! What follows from the beginning and the end of a session.

use crate::core::MonCore;
use crate::event::{MemberReport, Role, SessionId};
use levels::StorageLevel;

impl MonCore {
    pub(crate) fn session_closed(&mut self, id: SessionId) {
        self.volatile.manager.closed(id);
        let Some(session) = self.volatile.sessions.remove(&id) else { return };
        self.work.pending(&self.view).mds.session_closed(session.peer.global_id, id, self.view.now);

        if self.volatile.old_clients.closed(id, &self.volatile.sessions) {
            self.tell_oldest_client();
        }

        // A report of its closed port may have come first.
        if self.leads() && session.peer.role == Role::Mgr && session.osd_id().is_some() {
            self.volatile.periodic.hasten_mark_down();
            self.run_due_jobs();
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
