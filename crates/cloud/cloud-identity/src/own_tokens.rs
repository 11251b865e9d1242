//! The tokens with which the cloud itself calls a stock service. It has the keys of all tokens, so it needs
//! no password.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cloud_state::identity::{ProjectsBy, Scope, Tables, Token, UsersBy, micros};
use types::Utime;

const DOMAIN: &str = "default";
const LIFE_US: u64 = 600_000_000;

/// A short-lived token of a user in a project, both of the default domain. `None` unless that user is enabled
/// and has the role `admin` there.
pub fn admin_token(all: &Tables, user: &str, project: &str, now: Utime, random: [u8; 32]) -> Option<String> {
    let user = all.users.by(UsersBy::Name(DOMAIN, user)).next()?;
    let project = all.projects.by(ProjectsBy::Name(Some(DOMAIN), project)).next()?;
    let (audit, iv) = random.split_last_chunk::<16>()?;

    let token = Token {
        user: user.id.clone(),
        scope: Scope::Project(project.id.clone()),
        methods: vec!["token".into()],
        issued: micros(now),
        expires: micros(now) + LIFE_US,
        audit: vec![URL_SAFE_NO_PAD.encode(audit)],
        credential: None,
        trust: None,
        session_end: None,
    };
    all.caller(&token, now)?.is_admin().then(|| token.seal(&all.keys, *iv))
}
