//! The rules of images: who may do what. Whose an image is, is looked at where it is found (`images::find`):
//! an image that somebody may not see does not exist for them.

use cloud_state::rights::Grant::{Admin, Token};
use cloud_state::rights::Rule;

pub const RULES: &[Rule] = &[
    ("get_versions", &[Token]),
    ("get_schema", &[Token]),
    ("get_images", &[Token]),
    ("add_image", &[Token]),
    ("get_image", &[Token]),
    ("modify_image", &[Token]),
    ("delete_image", &[Token]),
    ("upload_image", &[Token]),
    ("download_image", &[Token]),
    ("deactivate", &[Token]),
    ("reactivate", &[Token]),
    ("get_members", &[Token]),
    ("add_member", &[Token]),
    ("modify_member", &[Token]),
    ("delete_member", &[Token]),
    ("get_metadefs", &[Token]),
    // All projects share the names of namespaces (OSSN-0088).
    ("modify_metadefs", &[Admin]),
];
