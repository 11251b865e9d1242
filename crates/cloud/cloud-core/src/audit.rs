//! [`Entry`]: a line of the audit log, which tells who changed what.
//!
//! It takes only ids, names and the action's name: no header, query or other part of a body. So it holds no
//! secret.

use cloud_state::State;
use cloud_state::identity::Token;
use http_core::{Answer, CLIENT_HEADER, Method, Request};
use serde::Serialize;
use serde_json::Value;
use std::fmt::Write;
use types::Utime;

/// Characters of a text that a client has chosen.
const TEXT_MAX: usize = 512;

#[derive(Serialize, Debug)]
struct Named {
    id: String,
    name: Option<String>,
}

/// One request that may change something.
#[derive(Serialize, Debug)]
pub struct Entry {
    time: String,
    request: String,
    client: Option<String>,
    user: Option<Named>,
    project: Option<Named>,
    #[serde(skip_serializing_if = "Option::is_none")]
    application_credential: Option<String>,
    method: &'static str,
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    action: Option<String>,
    /// None if the client left first; the change may have been made all the same.
    status: Option<u16>,
    /// Of the thing in the response.
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    #[serde(skip)]
    token: Option<String>,
}

fn cut(text: &str) -> String {
    text.chars().take(TEXT_MAX).collect()
}

impl Entry {
    /// None for a request that only reads, and for those of agents.
    pub fn begin(now: Utime, request: &Request, state: &State) -> Option<Entry> {
        if matches!(request.method, Method::Get | Method::Head)
            || request.path.starts_with("/compute/agents/")
        {
            return None;
        }
        let is_action = request.path.trim_end_matches('/').ends_with("/action");
        let body = is_action.then(|| serde_json::from_slice::<Value>(&request.body).ok()).flatten();
        // A decoy before the real action does not hide it.
        let action = body
            .as_ref()
            .and_then(Value::as_object)
            .map(|body| cut(&body.keys().map(String::as_str).collect::<Vec<_>>().join(",")));
        let mut entry = Entry {
            time: cloud_state::When::from(now).micros() + "Z",
            request: request.id.clone(),
            client: request.header(CLIENT_HEADER).map(str::to_owned),
            user: None,
            project: None,
            application_credential: None,
            method: request.method.name(),
            path: cut(&request.path),
            action,
            status: None,
            id: None,
            token: request.header("x-auth-token").map(str::to_owned),
        };
        entry.identify(now, state);
        Some(entry)
    }

    /// Before the change, which may delete the user; or after it, if this member lagged behind the login.
    fn identify(&mut self, now: Utime, state: &State) {
        let all = &state.identity;
        let token = self.token.as_ref().and_then(|text| Token::open(&all.keys, text));
        let Some(caller) = token.and_then(|token| all.caller(&token, now)) else { return };
        let named = |id: &str, name: Option<&String>| Named { id: id.to_owned(), name: name.cloned() };
        self.user = Some(named(&caller.token.user, all.users.get(&caller.token.user).map(|u| &u.name)));
        self.project = caller.project().map(|id| named(id, all.projects.get(id).map(|p| &p.name)));
        (self.application_credential, self.token) = (caller.token.credential, None);
    }

    /// Notes the response.
    pub fn answered(&mut self, now: Utime, answer: &Answer, state: &State) {
        self.identify(now, state);
        self.status = Some(answer.status);
        if self.method == "POST" && answer.status < 300 {
            let body: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
            let things = body.as_object().into_iter().flat_map(|body| body.values());
            self.id = std::iter::once(&body).chain(things).find_map(|thing| thing["id"].as_str()).map(cut);
        }
    }

    /// JSON in ASCII, so that no name can end the line or steer a terminal. None if nobody was logged in:
    /// then only a user's own password can change.
    pub fn line(&self) -> Option<String> {
        let is_password = self.path.trim_end_matches('/').ends_with("/password");
        if self.user.is_none() && !(is_password && self.status.is_none_or(|status| status < 300)) {
            return None;
        }
        let mut line = String::new();
        for unit in serde_json::to_string(self).ok()?.encode_utf16() {
            match u8::try_from(unit) {
                Ok(byte @ ..0x7f) => line.push(byte.into()),
                _ => write!(line, "\\u{unit:04x}").ok()?,
            }
        }
        Some(line + "\n")
    }
}
