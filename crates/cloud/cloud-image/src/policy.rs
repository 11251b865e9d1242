//! The rules of images. An image that somebody may not see does not exist for them (`visibility`).

use cloud_state::rights::{ADMIN, ANYBODY, OWNER};
use http_core::Fault;

fn refusal(rule: &str) -> Fault {
    Fault::forbidden(format!("You are not authorized to complete {rule} action."))
}

cloud_state::rules! {
    refusal;
    GET_VERSIONS = "get_versions", ANYBODY;
    GET_SCHEMA = "get_schema", ANYBODY;
    GET_IMAGES = "get_images", ANYBODY;
    ADD_IMAGE = "add_image", ANYBODY;
    GET_IMAGE = "get_image", ANYBODY;
    MODIFY_IMAGE = "modify_image", OWNER;
    DELETE_IMAGE = "delete_image", OWNER;
    UPLOAD_IMAGE = "upload_image", OWNER;
    DOWNLOAD_IMAGE = "download_image", ANYBODY;
    DEACTIVATE = "deactivate", OWNER;
    REACTIVATE = "reactivate", OWNER;
    GET_MEMBERS = "get_members", ANYBODY;
    ADD_MEMBER = "add_member", OWNER;
    /// A member's record belongs to the project that the image is shared with.
    MODIFY_MEMBER = "modify_member", OWNER;
    DELETE_MEMBER = "delete_member", OWNER;
    GET_METADEFS = "get_metadefs", ANYBODY;
    // All projects share the names of namespaces (OSSN-0088).
    MODIFY_METADEFS = "modify_metadefs", ADMIN;
    PUBLICIZE_IMAGE = "publicize_image", ADMIN;
    GET_TASKS = "get_tasks", OWNER;
}
