//! The bodies of loligo's own calls for operators.

use crate::response;

response! {
    /// Of `POST /hosts/{host}/drain`.
    pub struct Drain {
        servers: Vec<DrainedServer>,
    }

    /// A server that was on the host.
    pub struct DrainedServer {
        id: String,
        name: String,
        /// Why it stays. Null if it moves, or is busy.
        stuck: Option<String>,
    }
}
