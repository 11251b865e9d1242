//! [`VolatileState`]: what one process sees besides the committed state.

use crate::event::{Role, SessionId};
use crate::mon::last_scrub::LastScrub;
use crate::mon::probes::Probes;
use crate::osd::{Limping, OldClients, Silences, Stalls};
use crate::periodic::Periodic;
use crate::session::Session;
use crate::staleness::Staleness;
use crate::state::View;
use mgr_core::Manager;
use std::borrow::Cow;
use std::collections::BTreeMap;
use types::servicemap::ServiceMap;
use types::{OsdId, Utime};

/// Only the leader gets the reports of daemons, and probes the other members.
pub struct VolatileState {
    /// The manager's role, with what daemons report.
    pub manager: Manager,
    /// The members of the quorum, as the leader sees them.
    pub(crate) probes: Probes,
    /// OSDs whose disks do not answer.
    pub(crate) stalls: Stalls,
    /// The peers that OSDs do not reach.
    pub(crate) silences: Silences,
    /// How quick the OSDs are.
    pub(crate) limping: Limping,
    pub(crate) old_clients: OldClients,
    /// The leader's regular jobs.
    pub(crate) periodic: Periodic,
    /// The newest format level that each other monitor read when it last connected.
    pub(crate) announced: BTreeMap<String, u16>,
    pub(crate) staleness: Staleness,
    pub(crate) last_scrub: LastScrub,
    /// Sessions with this monitor.
    pub sessions: BTreeMap<SessionId, Session>,
    /// The auth service's epoch at the last tick.
    pub(crate) auth_epoch: u64,
    /// Since when a proposal has been in flight, and how many changes wait.
    pub(crate) unproposed: Option<(Utime, u64)>,
}

/// The session on which an OSD reports to the built-in manager. It ends with the OSD's process.
pub(crate) fn reporting_session(sessions: &BTreeMap<SessionId, Session>, osd: OsdId) -> Option<SessionId> {
    let mut of_osd = sessions.values().filter(|s| s.peer.role == Role::Mgr && s.osd_id() == Some(osd.0));
    of_osd.next_back().map(|s| s.id)
}

impl VolatileState {
    /// The services that registered with the manager, whoever that is.
    pub(crate) fn service_map<'a>(&'a self, v: &'a View) -> Cow<'a, ServiceMap> {
        match (v.mgr.external, v.mgr.report()) {
            (false, _) => Cow::Borrowed(self.manager.service_map()),
            (true, Some(r)) => Cow::Borrowed(&r.services),
            (true, None) => Cow::Owned(ServiceMap::default()),
        }
    }
}
