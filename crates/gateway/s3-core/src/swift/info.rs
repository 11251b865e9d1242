//! `/info`: the features and limits by which clients choose their requests. It needs no token.

use super::wire::{JSON, POLICY};
use super::{containers, delete, listing, manifest, metadata, temp_url};
use crate::error::{Code, Error, Result};
use crate::large_objects::DYNAMIC_SEGMENTS_MAX;
use crate::ops::write::BODY_BYTES_MAX;
use crate::request::KEY_BYTES_MAX;
use crate::response::Response;
use serde_json::json;

pub const PATH: &str = "/swift/info";

pub fn get(method: &str) -> Result<Response> {
    if !["GET", "HEAD"].contains(&method) {
        return Err(Error::new(Code::MethodNotAllowed, format!("{PATH} can only be read.")));
    }

    let info = json!({
        "swift": {
            "account_listing_limit": listing::PAGE_MAX,
            "container_listing_limit": listing::PAGE_MAX,
            "max_container_name_length": containers::NAME_BYTES_MAX,
            "max_object_name_length": KEY_BYTES_MAX,
            "max_file_size": BODY_BYTES_MAX,
            "max_meta_overall_size": metadata::BYTES_MAX,
            "policies": [{"name": POLICY, "aliases": POLICY, "default": true}],
        },
        "bulk_delete": {"max_deletes_per_request": delete::PATHS_MAX, "max_failed_deletes": delete::PATHS_MAX},
        "dlo": {"max_segments": DYNAMIC_SEGMENTS_MAX},
        "slo": {
            "max_manifest_segments": manifest::SEGMENTS_MAX,
            "max_manifest_size": manifest::BYTES_MAX,
            "min_segment_size": 1,
        },
        "tempurl": {"methods": temp_url::METHODS, "allowed_digests": ["sha1", "sha256", "sha512"]},
    });
    Ok(Response::text(200, JSON, info.to_string()))
}
