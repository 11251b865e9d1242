//! [`DeferredReplies`]: commands that wait for the manager's worker, each with the address of its answer
//! ([`ReplyTo`]).

use crate::event::SessionId;
use std::collections::BTreeMap;

/// The address of a command's answer.
#[derive(Debug)]
pub(crate) enum ReplyTo {
    /// `mon_command`, with the command.
    Mon(SessionId, u64, Vec<String>),
    /// `tell`.
    Tell(SessionId, u64),
    /// `mgr_command`.
    Mgr(SessionId, u64),
    /// The admin socket.
    Local(u64),
}

#[derive(Default)]
pub(crate) struct DeferredReplies {
    next: u64,
    waiting: BTreeMap<u64, ReplyTo>,
}

impl DeferredReplies {
    /// A command begins to wait. The manager knows it by this token.
    pub fn add(&mut self, to: ReplyTo) -> u64 {
        self.next += 1;
        self.waiting.insert(self.next, to);
        self.next
    }

    /// Its answer has come.
    pub fn take(&mut self, token: u64) -> Option<ReplyTo> {
        self.waiting.remove(&token)
    }

    /// No answer will come.
    pub fn take_all(&mut self) -> impl Iterator<Item = ReplyTo> + use<> {
        std::mem::take(&mut self.waiting).into_values()
    }
}
