//! [`Run`]: a command's handler, by what it may do.

use crate::deferred::DeferredCommand;
use crate::{Cluster, Manager, ManagerEffects};
use command::{Answer, CommandRequest};

#[derive(Clone, Copy)]
pub enum Run {
    /// Only reads.
    Read(fn(&Manager, &Cluster<'_>, &CommandRequest) -> Answer),
    /// Changes the manager's memory, or has effects.
    Change(fn(&mut Manager, &Cluster<'_>, &mut ManagerEffects, &CommandRequest) -> Answer),
    /// The same with help from the worker: its answer comes by [`ManagerEffects::answers`], now or later.
    Later(fn(&mut Manager, &Cluster<'_>, &mut ManagerEffects, DeferredCommand)),
}
