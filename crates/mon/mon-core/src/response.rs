//! [`Response`]: what the sender of a message gets, and when.

use messages::Message;

/// What the sender of a message gets. A handler gives one; the core carries it out.
#[derive(Debug)]
pub(crate) enum Response {
    /// No answer.
    Nothing,
    /// This message, at once.
    Send(Message),
    /// This message, when the changes that are pending now are committed.
    Later(Message),
    /// The OSDMaps from this epoch on, at once.
    Maps(u32),
    /// The same when the changes that are pending now are committed: the next epoch goes with them.
    MapsLater(u32),
    /// Its message is handled again after the next commit.
    Again(Message),
}
