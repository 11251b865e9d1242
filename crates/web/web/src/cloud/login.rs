//! Login, logout, password and project. The session's cookie holds a token of the identity service.

use super::factors::SIGN_ON;
use super::json::Json;
use super::resource::{Outcome, choices};
use super::session::{Session, TOKENS};
use crate::format::escape;
use crate::{Action, Field, Form, Page, ROOT, Response, Visit};
use http_core::{Fault, Method};
use serde_json::{Value, json};

async fn issue(s: &Session, auth: Value) -> Result<String, Fault> {
    let answer = s.call(Method::Post, TOKENS, &json!({"auth": auth}), None).await?;
    Ok(answer.header("x-subject-token").unwrap_or_default().to_owned())
}

async fn projects(s: &Session) -> Result<Vec<Value>, Fault> {
    let mut projects = s.list("/identity/v3/auth/projects", "projects").await?;
    projects.retain(|project| project["enabled"] != false);
    projects.sort_by_cached_key(|project| project.name().to_lowercase());
    Ok(projects)
}

async fn rescope(s: &Session, project: &str) -> Result<String, Fault> {
    let identity = json!({"methods": ["token"], "token": {"id": s.token}});
    issue(s, json!({"identity": identity, "scope": {"project": {"id": project}}})).await
}

async fn authenticate(client: &Session, form: &Form) -> Result<String, Fault> {
    let user = |proof: &str| json!({"user": {"name": form.get("user"), proof: form.get(proof), "domain": {"name": form.get("domain")}}});
    let (identity, wrong) = match form.given("passcode") {
        Some(_) => (
            json!({"methods": ["password", "totp"], "password": user("password"), "totp": user("passcode")}),
            "The user, the password, the passcode or the domain is wrong.",
        ),
        None => (
            json!({"methods": ["password"], "password": user("password")}),
            "The user, the password or the domain is wrong.",
        ),
    };
    let explain = |fault: Fault| if fault == Fault::unauthorized() { Fault::new(401, wrong) } else { fault };
    enter(client, &issue(client, json!({"identity": identity})).await.map_err(explain)?).await
}

/// A token for the user's default project, or else for the first.
pub async fn enter(client: &Session, token: &str) -> Result<String, Fault> {
    let s = client.resume(token).await?;
    if !s.project_id.is_empty() {
        return Ok(s.token);
    }
    match projects(&s).await?.first() {
        Some(project) => rescope(&s, project.id()).await,
        None => Err(Fault::new(401, "You have no role in any project. Ask an administrator for one.")),
    }
}

pub async fn login(client: &Session, visit: &Visit) -> Outcome {
    let fields = [
        Field::text("user", "User"),
        Field::password("password", "Password"),
        Field::text("passcode", "Passcode")
            .optional()
            .hint("From your authenticator, if you have set one up."),
        Field::text("domain", "Domain").value("Default"),
    ];
    let mut form = Form::new(visit, "Log in", fields);
    if form.is_valid() {
        match authenticate(client, &form).await {
            Ok(token) => return Ok(Response::Login(token, visit.next())),
            Err(fault) => form = form.refused(&fault),
        }
    }
    let page = Page::new("Log in").with(form);
    Ok(match client.get(SIGN_ON).await {
        Ok(provider) => {
            page.action(Action::link(format!("Log in with {}", provider.name()), "/dashboard/sso"))
        }
        Err(_) => page,
    }
    .into())
}

/// Revokes the token, so a copy of the cookie is of no use.
pub async fn logout(s: &Session) -> Outcome {
    s.send(Method::Delete, TOKENS, Value::Null).await?;
    Ok(Response::Logout)
}

pub async fn switch(s: &Session, visit: &Visit) -> Outcome {
    let field = Field::select("project", "Project", choices(&projects(s).await?)).value(&s.project_id);
    let form = Form::new(visit, "Switch", [field]).cancel(ROOT);
    if form.is_valid() {
        let token = rescope(s, form.get("project")).await?;
        // The logout will know only the new one.
        s.send(Method::Delete, TOKENS, Value::Null).await?;
        return Ok(Response::Login(token, ROOT.to_owned()));
    }
    Ok(Page::new("Switch project").with(form).into())
}

/// The change ends all of the user's tokens, so a login follows.
pub async fn change_password(s: &Session, visit: &Visit) -> Outcome {
    let fields = [
        Field::password("original", "Present password").about(&["present"]),
        Field::password("password", "New password").hint("All your sessions end. Log in again afterwards."),
    ];
    let mut form = Form::new(visit, "Change password", fields).cancel(ROOT);
    if form.is_valid() {
        let path = format!("/identity/v3/users/{}/password", escape(&s.user_id));
        let user = json!({"original_password": form.get("original"), "password": form.get("password")});
        form = match s.send(Method::Post, &path, json!({"user": user})).await {
            Ok(_) => return Ok(Response::Logout),
            Err(fault) if fault.status == 401 => {
                form.refused(&Fault::bad_request("The present password is wrong."))
            }
            Err(fault) => form.refused(&fault),
        };
    }
    Ok(Page::new("Change password")
        .action(Action::link("Set up an authenticator", "/dashboard/totp"))
        .with(form)
        .into())
}
