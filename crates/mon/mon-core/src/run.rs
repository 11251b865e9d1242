//! [`Run`]: a command's handler, by what it may read and change. The type of each says it.

use crate::event::MonEffect;
use crate::state::{Keys, PendingState, View};
use crate::volatile::VolatileState;
use crate::{auth, config, health, log, mds, mon, osd};
use command::{Answer, CommandRequest};

/// A handler. Those that get a service's pending state may change that service.
#[derive(Clone, Copy)]
pub(crate) enum Run {
    /// Reads committed state: any member answers.
    Read(fn(&View, &CommandRequest) -> Answer),
    /// Reads what one process sees, too. Only the leader sees what daemons report.
    Report(fn(&View, &VolatileState, &CommandRequest) -> Answer),
    Osd(fn(&View, &mut osd::Pending<'_>, &CommandRequest) -> Answer),
    Mds(fn(&View, &mut mds::Pending<'_>, &CommandRequest) -> Answer),
    Auth(fn(&View, &mut auth::Pending<'_>, &CommandRequest) -> Answer),
    Config(fn(&View, &mut config::Pending<'_>, &CommandRequest) -> Answer),
    Keys(fn(&View, &mut Keys<'_>, &CommandRequest) -> Answer),
    Mon(fn(&View, &mut mon::Pending<'_>, &CommandRequest) -> Answer),
    Health(fn(&View, &mut health::Pending<'_>, &CommandRequest) -> Answer),
    Log(fn(&View, &mut log::Pending<'_>, &CommandRequest) -> Answer),
    /// Changes several services together.
    Across(fn(&View, &VolatileState, &mut PendingState<'_>, &CommandRequest) -> Answer),
    Manager(mgr_core::Run),
    /// Made of the answers of other commands: `report`.
    Whole,
    /// About this very process: what it shall do.
    Own(fn(&CommandRequest) -> (Answer, MonEffect)),
}
