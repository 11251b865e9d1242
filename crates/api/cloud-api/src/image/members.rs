//! The projects that an image is shared with.

use crate::{Late, SecondsTimestamp, Text, request, response};

request! {
    /// `POST /v2/images/{image_id}/members`.
    pub struct NewMember: Open {
        project: Late<Text<1, 255>> as "member",
    }
    /// `PUT /v2/images/{image_id}/members/{member_id}`.
    pub struct MemberUpdate: Open {
        /// `pending`, `accepted` or `rejected`.
        status: Late<Text<1, 255>>,
    }
}

response! {
    /// `GET /v2/images/{image_id}/members`.
    pub struct ImageMembers {
        members: Vec<ImageMember>,
        schema: String,
    }
    /// A project, and its answer to the image.
    pub struct ImageMember {
        member_id: String,
        image_id: String,
        status: String,
        created_at: SecondsTimestamp,
        updated_at: SecondsTimestamp,
        schema: String,
    }
}
