//! [`DeferredCommand`]: a command whose answer may come later.

use command::CommandRequest;
use std::rc::Rc;

/// May somebody use a pool and a namespace of it?
pub type MayUse = Rc<dyn Fn(&str, &str) -> bool>;

/// A command whose answer may come later, in [`crate::ManagerEffects::answers`].
pub struct DeferredCommand {
    pub request: CommandRequest,
    /// The answer's address.
    pub token: u64,
    /// May its sender do this in a pool and a namespace of it?
    pub may_use: MayUse,
    /// Something was looked up for it already.
    pub(crate) looked_up: bool,
}

impl DeferredCommand {
    /// A command that has just come.
    pub fn new(request: CommandRequest, token: u64, may_use: MayUse) -> DeferredCommand {
        DeferredCommand { request, token, may_use, looked_up: false }
    }
}
