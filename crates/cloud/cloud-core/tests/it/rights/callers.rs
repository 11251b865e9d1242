//! The kinds of callers, and the scene in which they ask.

use super::table;
use cloud_core::Options;
use cloud_core::fuzz::Scene;
use serde_json::{Value, json};

/// What a token is for.
#[derive(Clone, Copy, PartialEq)]
pub enum Scope {
    None,
    System,
    Domain,
    /// The administrators' project.
    Cloud,
    /// The project that owns the resources.
    First,
    Second,
}

pub struct Caller {
    pub name: &'static str,
    /// The name of its token in the scene.
    pub user: &'static str,
    pub scope: Scope,
    pub role: &'static str,
    /// In a new cloud, which confines the role `admin`, it has the rights of this caller of Zed.
    pub confined_to: Option<&'static str>,
}

const fn caller(name: &'static str, scope: Scope, role: &'static str) -> Caller {
    Caller { name, user: name, scope, role, confined_to: None }
}

const fn confined(name: &'static str, user: &'static str, scope: Scope, to: &'static str) -> Caller {
    Caller { name, user, scope, role: "admin", confined_to: Some(to) }
}

/// The names of those that are not confined are the columns of `zed.txt`.
pub static CALLERS: [Caller; 17] = [
    caller("nobody", Scope::None, ""),
    // Its token is from before it lost its role.
    caller("leaver", Scope::First, "member"),
    // The same user as `member`.
    caller("unscoped", Scope::None, ""),
    caller("system-admin", Scope::System, "admin"),
    caller("system-reader", Scope::System, "reader"),
    caller("domain-admin", Scope::Domain, "admin"),
    caller("domain-reader", Scope::Domain, "reader"),
    caller("cloud-admin", Scope::Cloud, "admin"),
    caller("project-admin", Scope::First, "admin"),
    caller("member", Scope::First, "member"),
    caller("reader", Scope::First, "reader"),
    caller("other-admin", Scope::Second, "admin"),
    caller("stranger", Scope::Second, "member"),
    caller("other-reader", Scope::Second, "reader"),
    confined("confined domain-admin", "domain-admin", Scope::Domain, "domain-member"),
    confined("confined project-admin", "project-admin", Scope::First, "colleague"),
    confined("confined other-admin", "other-admin", Scope::Second, "other-member"),
];

impl Caller {
    pub fn rules_the_cloud(&self) -> bool {
        self.role == "admin" && self.confined_to.is_none()
    }

    pub fn project<'s>(&self, scene: &'s Scene) -> Option<&'s String> {
        match self.scope {
            Scope::First => scene.names.get("$project"),
            Scope::Second => scene.names.get("^project"),
            _ => None,
        }
    }

    /// The request as this caller's client words it: a path of volumes names no project but its own.
    pub fn worded(&self, request: &str) -> String {
        match self.scope {
            Scope::First => request.to_owned(),
            _ => request.replace("/volume/v3/$project/", "/volume/v3/"),
        }
    }

    /// A copy of the scene for one request.
    pub fn scene(&self, furnished: &Scene) -> Scene {
        let mut options = Options::default();
        options.roles.are_scoped = Some(self.confined_to.is_some());
        furnished.fork_with(options)
    }
}

/// Logs a user in, and names the token.
pub fn log_in(scene: &mut Scene, name: &str, user: &str, scope: Value) {
    let password = json!({"user": {"name": user, "domain": {"id": "default"}, "password": "p"}});
    let login =
        json!({"auth": {"identity": {"methods": ["password"], "password": password}, "scope": scope}});
    let answer = scene.call("nobody", &format!("POST /identity/v3/auth/tokens {login}"));
    scene.names.insert(name.to_owned(), answer.header("x-subject-token").expect(name).to_owned());
}

/// Makes the user of a caller, and returns the path of its grant.
fn enroll(scene: &mut Scene, caller: &Caller) -> String {
    let (path, scope) = match caller.scope {
        Scope::System => ("system", json!({"system": {"all": true}})),
        Scope::Domain => ("domains/default", json!({"domain": {"id": "default"}})),
        Scope::Cloud => ("projects/$cloud", json!({"project": {"id": "$cloud"}})),
        Scope::First => ("projects/$project", json!({"project": {"id": "$project"}})),
        Scope::Second | Scope::None => ("projects/^project", json!({"project": {"id": "^project"}})),
    };

    let user = json!({"user": {"name": caller.name, "password": "p"}});
    let user = scene.call("admin", &format!("POST /identity/v3/users {user}")).value();
    let user = user["user"]["id"].as_str().unwrap();
    let grant = format!("/identity/v3/{path}/users/{user}/roles/$role-{}", caller.role);
    scene.play("admin", &format!("PUT {grant}"), "");

    log_in(scene, caller.name, caller.name, scope);
    grant
}

/// The scene with the resources of `setup.txt`, and a token of each caller.
pub fn scene() -> Scene {
    let mut scene = Scene::default();
    scene.has_agent = false;
    for line in table::content(include_str!("setup.txt")) {
        let (user, request) = line.split_once(' ').unwrap();
        scene.play(user, request, "$^");
    }

    scene.play("admin", "GET /identity/v3/projects?name=admin => cloud", "$");
    log_in(&mut scene, "unscoped", "member", json!("unscoped"));
    for caller in CALLERS.iter().filter(|caller| caller.name != "nobody") {
        if scene.names.contains_key(caller.user) {
            continue;
        }

        let grant = enroll(&mut scene, caller);
        if caller.name == "leaver" {
            scene.play("admin", &format!("DELETE {grant}"), "");
        }
    }

    scene
}
