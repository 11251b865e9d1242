//! Messages for users.

use crate::{Link, Omit, response};

response! {
    pub struct MessageResponse {
        message: Message,
    }

    /// A page of `GET /messages`.
    pub struct Messages {
        messages: Vec<Message>,
        links: Omit<Vec<Link>> as "messages_links",
        count: Omit<u64> where 45..,
    }

    /// Why the work on a volume, a snapshot or a backup has failed, or does not go on.
    pub struct Message: Decode {
        id: String,
        event_id: String,
        user_message: String,
        message_level: String,
        created_at: String,
        guaranteed_until: String,
        request_id: String,
        links: Vec<Link>,
        resource_type: String,
        resource_uuid: String,
    }
}
