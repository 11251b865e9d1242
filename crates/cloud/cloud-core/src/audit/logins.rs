//! [`LoginEntry`]: a line of the log of logins, which tells who got a token, and who was refused one.
//!
//! A refused login names its user only if there is such a user, since people type passwords into that field.

use super::text::{Named, ascii_line, time};
use cloud_state::State;
use cloud_state::identity::{ProjectsBy, Tables, Token, User, UsersBy};
use http_core::{Answer, CLIENT_HEADER, Method, Request};
use serde::Serialize;
use serde_json::Value;
use types::Utime;

/// The ends of the paths that give tokens.
const PATHS: [&str; 3] = ["/auth/tokens", "/ec2tokens", "/openid/tokens"];
const METHODS: [&str; 4] = ["password", "totp", "token", "application_credential"];
/// Anybody can send logins, and so could fill the disk.
const REFUSALS_PER_SECOND: u32 = 10;

#[derive(Serialize, Debug)]
pub struct LoginEntry {
    time: String,
    request: String,
    client: Option<String>,
    methods: Vec<String>,
    user: Option<Named>,
    project: Option<Named>,
    #[serde(skip_serializing_if = "Option::is_none")]
    application_credential: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    trust: Option<String>,
    /// None if the client left first.
    status: Option<u16>,
    /// The refusals since the line before that have got none.
    #[serde(skip_serializing_if = "Option::is_none")]
    unlogged_refusals: Option<u64>,
    #[serde(skip)]
    has_token: bool,
}

/// The user of `{"id"}`, or of `{"name", "domain"}`.
fn claimed_user<'s>(all: &'s Tables, user: &Value) -> Option<&'s User> {
    if let Some(id) = user["id"].as_str() {
        return all.users.get(id);
    }

    let by_name = |name: &str| {
        let default = all.projects.get("default").filter(|domain| domain.name.eq_ignore_ascii_case(name));
        all.projects.by(ProjectsBy::Name(None, name)).next().or(default).map(|domain| domain.id.as_str())
    };
    let domain = user["domain"]["id"].as_str().or_else(|| by_name(user["domain"]["name"].as_str()?))?;
    all.users.by(UsersBy::Name(domain, user["name"].as_str()?)).next()
}

fn named(user: &User) -> Named {
    Named { id: user.id.clone(), name: Some(user.name.clone()) }
}

impl LoginEntry {
    /// None for a request that is no login.
    pub fn begin(now: Utime, request: &Request, state: &State) -> Option<LoginEntry> {
        let path = request.path.trim_end_matches('/');
        if request.method != Method::Post || !PATHS.iter().any(|end| path.ends_with(end)) {
            return None;
        }

        let all = &state.identity;
        let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        let identity = &body["auth"]["identity"];
        let is_named =
            |method: &&str| identity["methods"].as_array().is_some_and(|all| all.iter().any(|m| m == method));
        let methods: Vec<&str> = METHODS.into_iter().filter(is_named).collect();

        let credential =
            identity["application_credential"]["id"].as_str().and_then(|id| all.credentials.get(id));
        let user = methods.iter().find_map(|method| claimed_user(all, &identity[method]["user"]));
        let user = user.or_else(|| all.users.get(&credential?.user));

        Some(LoginEntry {
            time: time(now),
            request: request.id.clone(),
            client: request.header(CLIENT_HEADER).map(str::to_owned),
            methods: methods.into_iter().map(str::to_owned).collect(),
            user: user.map(named),
            project: None,
            application_credential: credential.map(|credential| credential.id.clone()),
            trust: None,
            status: None,
            unlogged_refusals: None,
            has_token: false,
        })
    }

    /// A token replaces what the request has claimed.
    pub fn answered(&mut self, answer: &Answer, state: &State) {
        self.status = Some(answer.status);
        let all = &state.identity;
        let Some(text) = answer.header("x-subject-token") else { return };
        self.has_token = true;
        let Some(token) = Token::open(&all.keys, text) else { return };

        // This member may not know yet a user whom the login has brought.
        let name = all.users.get(&token.user).map(|user| user.name.clone());
        if let cloud_state::identity::Scope::Project(id) = token.scope {
            self.project =
                Some(Named { name: all.projects.get(&id).map(|project| project.name.clone()), id });
        }

        self.user = Some(Named { id: token.user, name });
        self.methods = token.methods;
        self.application_credential = token.credential;
        self.trust = token.trust;
    }
}

/// Bounds the lines of refusals.
#[derive(Default)]
pub struct LoginLines {
    second: u32,
    refusals: u32,
    unlogged: u64,
}

impl LoginLines {
    pub fn line(&mut self, now: Utime, entry: &mut LoginEntry) -> Option<String> {
        if self.second != now.sec {
            self.second = now.sec;
            self.refusals = 0;
        }

        if !entry.has_token {
            if self.refusals == REFUSALS_PER_SECOND {
                self.unlogged += 1;
                return None;
            }
            self.refusals += 1;
        }

        entry.unlogged_refusals = Some(std::mem::take(&mut self.unlogged)).filter(|count| *count > 0);
        ascii_line(entry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::Scene;

    #[test]
    fn a_flood_of_refusals_is_counted_and_hides_no_token() {
        let scene = Scene::default();
        let request = Request::new(Method::Post, "/identity/v3/auth/tokens");
        let mut lines = LoginLines::default();
        let mut line_of = |answer: Answer| {
            let mut entry = LoginEntry::begin(Utime::ZERO, &request, scene.state()).unwrap();
            entry.answered(&answer, scene.state());
            lines.line(Utime::ZERO, &mut entry)
        };

        assert_eq!((0..25).filter_map(|_| line_of(Answer::empty(401))).count(), 10);

        let line =
            line_of(Answer::empty(201).with("x-subject-token", scene.names["member"].clone())).unwrap();
        assert!(line.contains(r#""name":"member""#) && line.contains(r#""unlogged_refusals":15"#), "{line}");
    }
}
