//! [`Auth`]: the body of a request for a token.

use bytes::Bytes;
use cloud_api::Json;
use serde_json::json;

pub(crate) const TOKENS: &str = "/identity/v3/auth/tokens?nocatalog";
/// The header with the token that a request or a response is about.
pub(crate) const SUBJECT_TOKEN: &str = "x-subject-token";

/// A user or a project in a login.
#[derive(Clone, Copy)]
pub enum Named<'a> {
    /// By its id.
    Id(&'a str),
    /// By its name, and the name of its domain.
    InDomain(&'a str, &'a str),
    /// By its name, and the id of its domain.
    InDomainWithId(&'a str, &'a str),
}

impl Named<'_> {
    fn json(self) -> Json {
        match self {
            Named::Id(id) => json!({"id": id}),
            Named::InDomain(name, domain) => json!({"name": name, "domain": {"name": domain}}),
            Named::InDomainWithId(name, domain) => json!({"name": name, "domain": {"id": domain}}),
        }
    }

    /// The part of a login that proves a user by one secret.
    fn proof(self, key: &str, secret: &str) -> Json {
        let mut user = self.json();
        user[key] = secret.into();
        json!({"user": user})
    }
}

/// Who logs in, with which proof, and for which project.
#[derive(Clone)]
pub struct Auth(Json);

impl Auth {
    fn by(method: &str, proof: Json) -> Auth {
        Auth(json!({"identity": {"methods": [method], method: proof}}))
    }

    /// By a password.
    pub fn password(user: Named<'_>, password: &str) -> Auth {
        Auth::by("password", user.proof("password", password))
    }

    /// By a password and the passcode of an authenticator.
    pub fn password_and_passcode(user: Named<'_>, password: &str, passcode: &str) -> Auth {
        Auth(json!({"identity": {
            "methods": ["password", "totp"],
            "password": user.proof("password", password),
            "totp": user.proof("passcode", passcode),
        }}))
    }

    /// By another token of the user.
    pub fn token(token: &str) -> Auth {
        Auth::by("token", json!({"id": token}))
    }

    /// By an application credential, which brings its own scope.
    pub fn application_credential(id: &str, secret: &str) -> Auth {
        Auth::by("application_credential", json!({"id": id, "secret": secret}))
    }

    /// For this project. Without one, a token is for the user's default project.
    #[must_use]
    pub fn scoped_to(mut self, project: Named<'_>) -> Auth {
        self.0["scope"] = json!({"project": project.json()});
        self
    }

    pub(crate) fn body(&self) -> Bytes {
        json!({"auth": self.0}).to_string().into()
    }
}
