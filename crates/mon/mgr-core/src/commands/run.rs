//! [`Run`]: a command's handler, by what it may do.

use crate::asked::Asked;
use crate::{Cluster, Manager, Orders};
use command::{Answer, Ask};

/// See the module's documentation.
#[derive(Clone, Copy)]
pub enum Run {
    /// Only reads.
    Read(fn(&Manager, &Cluster<'_>, &Ask) -> Answer),
    /// Changes the manager's memory, or gives orders.
    Change(fn(&mut Manager, &Cluster<'_>, &mut Orders, &Ask) -> Answer),
    /// The same with help from the worker: its answer comes by [`Orders::answers`], now or later.
    Later(fn(&mut Manager, &Cluster<'_>, &mut Orders, Asked)),
}
