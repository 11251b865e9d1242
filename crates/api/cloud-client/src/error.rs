//! [`Error`]: why a call has no result.

use cloud_api::Json;
use http_core::{Answer, Fault};
use std::borrow::Cow;
use std::io;

/// Why a call has no result. Only after `Refused` is it known what the cloud has done with the request.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No response came.
    #[error("the cloud does not answer {request}")]
    Unreachable {
        /// Its method and path; for a login, the cloud's address.
        request: String,
        /// The transport's error.
        source: io::Error,
    },
    /// The session's login was refused, with this status.
    #[error("the cloud answers {0} to the login")]
    LoginRefused(u16),
    /// The session's password is right, but not enough.
    #[error("the user has a second factor: run `loligo cloud issue-credential --passcode CODE`")]
    SecondFactorNeeded,
    /// The response has another status than 2xx.
    #[error("the cloud answers {} to {request}: {}", .response.status, body_text(.response))]
    Refused {
        /// Its method and path.
        request: String,
        /// What the cloud has sent.
        response: Answer,
    },
    /// The response is not of the call's type.
    #[error("the cloud's response to {request} cannot be read: {reason}")]
    Malformed {
        /// Its method and path.
        request: String,
        /// The field, and what is wrong with it.
        reason: String,
    },
}

fn body_text(response: &Answer) -> Cow<'_, str> {
    String::from_utf8_lossy(&response.body)
}

impl Error {
    /// The status with which the cloud has refused the call itself.
    pub fn status(&self) -> Option<u16> {
        match self {
            Error::Refused { response, .. } => Some(response.status),
            _ => None,
        }
    }
}

/// The sentence for people in a refusal. Each service puts it elsewhere: see [`http_core::Form`].
pub fn refusal_message(response: &Answer) -> Option<String> {
    let body = response.value();
    let nested = body.as_object().into_iter().flat_map(|fields| fields.values());
    let candidates = nested.map(|error| &error["message"]).chain([&body["message"], &body["faultstring"]]);

    let message = candidates.filter_map(Json::as_str).find(|message| !message.is_empty())?;
    Some(message.trim_end_matches("<br /><br />").to_owned())
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        match error {
            Error::Refused { response, .. } => {
                let title = || http_core::title(response.status).to_owned();
                Fault::new(response.status, refusal_message(&response).unwrap_or_else(title))
            }
            other => Fault::new(502, other.to_string()),
        }
    }
}
