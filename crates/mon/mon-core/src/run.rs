//! [`Run`]: a command's handler, by what it may read and change. The type of each says it.

use crate::event::MonEffect;
use crate::sight::Sight;
use crate::state::{Drafts, Keys, View};
use crate::{auth, config, health, log, mds, mon, osd};
use command::{Answer, Ask};

/// See the module's documentation. Those that get a draft may change that service.
#[derive(Clone, Copy)]
pub(crate) enum Run {
    /// Reads committed state: any member answers.
    Read(fn(&View, &Ask) -> Answer),
    /// Reads what one process sees, too. Only the leader sees what daemons report.
    Report(fn(&View, &Sight, &Ask) -> Answer),
    Osd(fn(&View, &mut osd::Draft<'_>, &Ask) -> Answer),
    Mds(fn(&View, &mut mds::Draft<'_>, &Ask) -> Answer),
    Auth(fn(&View, &mut auth::Draft<'_>, &Ask) -> Answer),
    Config(fn(&View, &mut config::Draft<'_>, &Ask) -> Answer),
    Keys(fn(&View, &mut Keys<'_>, &Ask) -> Answer),
    Mon(fn(&View, &mut mon::Draft<'_>, &Ask) -> Answer),
    Health(fn(&View, &mut health::Draft<'_>, &Ask) -> Answer),
    Log(fn(&View, &mut log::Draft<'_>, &Ask) -> Answer),
    /// Changes several services together.
    Across(fn(&View, &Sight, &mut Drafts<'_>, &Ask) -> Answer),
    /// The manager's.
    Manager(mgr_core::Run),
    /// Made of the answers of other commands: `report`.
    Whole,
    /// About this very process: what it shall do.
    Own(fn(&Ask) -> (Answer, MonEffect)),
}
