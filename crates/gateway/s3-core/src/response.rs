//! [`Response`]: what a client gets.

use crate::download::Download;
use crate::xml::Xml;
use bytes::Bytes;
use http_core::Answer;

/// What a client gets.
pub struct Response {
    /// Status, headers, and a small body.
    pub answer: Answer,
    /// A large one instead.
    pub download: Option<Download>,
}

impl Response {
    pub(crate) fn empty(status: u16) -> Response {
        Response { answer: Answer { status, headers: Vec::new(), body: Bytes::new() }, download: None }
    }

    pub(crate) fn text(status: u16, media_type: &str, body: String) -> Response {
        let mut response = Response::empty(status).with("content-type", media_type);
        response.answer.body = body.into();
        response
    }

    pub(crate) fn with(mut self, name: &str, value: impl ToString) -> Response {
        self.answer.headers.push((name.to_owned(), value.to_string()));
        self
    }

    pub(crate) fn with_some(self, name: &str, value: Option<impl ToString>) -> Response {
        value.into_iter().fold(self, |response, value| response.with(name, value))
    }

    /// Replaces the headers of this name.
    pub(crate) fn set(mut self, name: &str, value: impl ToString) -> Response {
        self.answer.headers.retain(|(known, _)| known != name);
        self.with(name, value)
    }

    pub(crate) fn length(&self) -> u64 {
        self.download.as_ref().map_or(self.answer.body.len() as u64, Download::length)
    }
}

impl From<&mut Xml> for Response {
    fn from(xml: &mut Xml) -> Response {
        Response::text(200, "application/xml", xml.finish())
    }
}
