//! [`Asked`]: a command whose answer may come later.

use command::Ask;
use std::rc::Rc;

/// May somebody use a pool and a namespace of it?
pub type MayUse = Rc<dyn Fn(&str, &str) -> bool>;

/// A command whose answer may come later, in [`crate::Orders::answers`].
pub struct Asked {
    /// The command.
    pub ask: Ask,
    /// The answer's address.
    pub token: u64,
    /// May its sender do this in a pool and a namespace of it?
    pub may_use: MayUse,
    /// Something was looked up for it already.
    pub(crate) looked: bool,
}

impl Asked {
    /// A command that has just come.
    pub fn new(ask: Ask, token: u64, may_use: MayUse) -> Asked {
        Asked { ask, token, may_use, looked: false }
    }
}
