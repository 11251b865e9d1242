//! [`Flow`]: the transfer of an image's file that a handler has allowed, and that the program carries out.

use super::rows::{Content, PREFIX};
use http_core::{Method, Request};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::ops::Range;

/// Its JSON is a format: the answer to an upload is stored, and sent between members, with its flow.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Flow {
    /// Store the request's body as the file of this image. The answer is for the client when that is done,
    /// and [`Flow::ended`] was taken.
    Store {
        image: String,
        /// The format that the file must have.
        format: String,
        /// A file that has not is stored all the same.
        stores_mismatch: bool,
        /// The right to say how it ended.
        ticket: String,
        /// The caller's project. It may transfer only a few files at a time.
        project: String,
    },
    /// Send the file of this image behind the answer.
    Send {
        image: String,
        /// The bytes of the file that the client wants.
        range: Range<u64>,
        /// The caller's project. It may transfer only a few files at a time.
        project: String,
    },
}

impl Flow {
    /// The request that tells how an upload ended: with a file, or why without one.
    pub fn ended(ticket: &str, end: &Result<Content, String>) -> Request {
        let mut request = Request::new(Method::Put, &format!("{PREFIX}/v2/uploads"));
        let body = match end {
            Ok(content) => json!({"ticket": ticket, "content": content}),
            Err(why) => json!({"ticket": ticket, "failed": why}),
        };
        request.body = body.to_string().into();
        request
    }
}
