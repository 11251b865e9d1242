//! [`AfterCommit`]: something to do once a change is committed.

use crate::event::SessionId;
use bytes::Bytes;
use messages::Message;
use mgr_core::rbd::WorkerRequest;
use replica::RequestId;

#[derive(Debug)]
pub(crate) enum AfterCommit {
    Send(SessionId, Message),
    /// An answer that is remembered with the change.
    Answer(SessionId, RequestId, Message),
    /// OSDMaps from this epoch on.
    Maps(SessionId, u32),
    /// Handle this message again.
    Retry(SessionId, Message),
    /// Requests to the manager's worker.
    WorkerRequests(Vec<WorkerRequest>),
    /// The answer to a command of the admin socket.
    Local {
        token: u64,
        ret: i32,
        outs: String,
        data: Bytes,
    },
}

impl AfterCommit {
    /// The session that waits.
    pub fn session(&self) -> Option<SessionId> {
        match self {
            AfterCommit::Send(id, _)
            | AfterCommit::Answer(id, _, _)
            | AfterCommit::Maps(id, _)
            | AfterCommit::Retry(id, _) => Some(*id),
            AfterCommit::WorkerRequests(_) | AfterCommit::Local { .. } => None,
        }
    }
}
