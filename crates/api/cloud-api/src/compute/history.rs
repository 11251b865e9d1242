//! `/servers/{server_id}/os-instance-actions`, and loligo's own `/servers/{server_id}/history`.

use crate::{Flatten, Link, Omit, response};

response! {
    /// Something that was done to a server.
    pub struct ActionSummary: Decode {
        action: String,
        instance_uuid: String,
        request_id: String,
        user_id: String,
        project_id: String,
        start_time: String,
        /// `Error` if it has failed.
        message: Option<String>,
        updated_at: String where 58..,
    }

    /// The list, the newest first.
    pub struct Actions {
        actions: Vec<ActionSummary> as "instanceActions",
        links: Omit<Vec<Link>> where 58..,
    }

    /// How an action went. Only administrators get `traceback` and `host`.
    pub struct ActionEvent {
        event: String,
        start_time: String,
        finish_time: Option<String>,
        result: Option<String>,
        traceback: Omit<Option<String>>,
        host_id: String as "hostId" where 62..,
        host: Omit<Option<String>> where 62..,
        details: Option<String> where 84..,
    }

    /// An action in full. Before 2.51 only administrators get its events.
    pub struct Action {
        summary: Flatten<ActionSummary>,
        events: Omit<Vec<ActionEvent>>,
    }

    pub struct ActionResponse {
        action: Action as "instanceAction",
    }

    /// The newest comes first.
    pub struct History {
        history: Vec<HistoryEntry>,
    }

    /// An action, with the name of who asked for it. Only administrators can look users up by themselves.
    pub struct HistoryEntry: Decode {
        action: String,
        started_at: String,
        ended_at: Option<String>,
        /// Null if the cloud or an operator's command has done it.
        user_id: Option<String>,
        /// Null also if that user is deleted.
        user_name: Option<String>,
        /// Why it has failed.
        failure: Option<String>,
    }
}
