//! Users, and their roles in projects.

use super::common::{Outcome, Resource, below, enabled, link, names, select};
use super::projects;
use http_core::Method;
use serde_json::{Value, json};
use web::cloud::{Json, Session, no_page, submit};
use web::format::escape;
use web::{Action, Block, Cell, Column, Field, Form, Live, Page, Row, Section, Table, Visit};

pub const URL: &str = "/dashboard/admin/users";

pub async fn route(session: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    let (id, rest) = match path {
        [] => return list(session, visit).await,
        ["new"] => return create(session, visit).await,
        [id, rest @ ..] => (id, rest),
    };
    let user = Resource::get(session, "user", URL, id).await?;
    match rest {
        [] => show(session, &user).await,
        ["password"] => {
            let form = Form::new(visit, "Set password", [Field::password("password", "New password")]);
            let set =
                async |form: &Form| user.update(session, json!({"password": form.get("password")})).await;
            submit(user.subpage("Set password"), form.cancel(user.url()), set).await
        }
        ["roles"] => grant(session, visit, &user).await,
        ["roles", project, role] => revoke(session, visit, &user, project, role).await,
        [action] => user.act(session, visit, action, "Its roles and credentials go with it.").await,
        _ => Err(no_page()),
    }
}

async fn list(session: &Session, visit: &Visit) -> Outcome {
    let (users, domains) = (session.get("/identity/v3/users").await?, names(session, "domains").await?);
    let rows = users.items("users").iter().map(|user| {
        let domain = Cell::text(domains.get(user.text("domain_id")).cloned().unwrap_or_default());
        Row::new(user.id(), [link(URL, user), enabled(user), domain, Cell::text(user.text("email"))])
    });
    let columns = [
        Column("Name", "name"),
        Column("State", "state"),
        Column("Domain", "domain"),
        Column("Email", "email"),
    ];
    let page = Page::new("Users").action(Action::link("Create user", below(URL, "new")).primary());
    Ok(page.with(Table::new("users", &columns, rows).paged(visit)).into())
}

async fn create(session: &Session, visit: &Visit) -> Outcome {
    let fields = [
        Field::text("name", "Name"),
        Field::password("password", "Password"),
        Field::text("email", "Email").optional(),
        select("domain", "Domain", names(session, "domains").await?).value("default").about(&["find domain"]),
    ];
    let create = async |form: &Form| {
        let mut user = json!({
            "name": form.get("name"), "password": form.get("password"), "domain_id": form.get("domain"),
        });
        if let Some(email) = form.given("email") {
            user["email"] = email.into();
        }
        let made = session.send(Method::Post, "/identity/v3/users", json!({"user": user})).await?;
        Ok(below(URL, made["user"].text("id")))
    };
    submit(
        Page::new("Create user").under("Users", URL),
        Form::new(visit, "Create user", fields).cancel(URL),
        create,
    )
    .await
}

async fn show(session: &Session, user: &Resource) -> Outcome {
    let all = session
        .get(&format!("/identity/v3/role_assignments?include_names=true&user.id={}", escape(user.id())))
        .await?;
    let rows = all.items("role_assignments").iter().map(|grant| {
        let (scope, role) = (&grant["scope"], &grant["role"]);
        let place = match (&scope["project"], &scope["domain"]) {
            (Value::Null, Value::Null) => Cell::text("the system"),
            (Value::Null, domain) => Cell::text(format!("domain {}", domain.text("name"))),
            (project, _) => link(projects::URL, project),
        };
        let row = Row::new(
            format!("{} {}", scope["project"].id(), role.id()),
            [place, Cell::text(role.text("name"))],
        );
        match scope["project"]["id"].as_str().filter(|_| scope["OS-INHERIT:inherited_to"].is_null()) {
            Some(project) => {
                let url = below(&below(&(user.url() + "/roles"), project), role.text("id"));
                row.action(Action::link("Remove", url).danger())
            }
            None => row,
        }
    });
    let roles = Table::new("roles", &[Column("In", ""), Column("Role", "")], rows);
    let roles = Section::new("Roles")
        .action(Action::link("Add role", user.url() + "/roles"))
        .with(roles.empty("It has no role of its own. Add one, so that it can work in a project."));
    let facts = vec![("ID", Cell::code(user.id())), ("Email", Cell::text(user.value.text("email")))];
    let page = Page::new(user.name()).under("Users", URL).state(enabled(&user.value)).live(Live::OnChange);
    let page = page.action(Action::link("Set password", user.url() + "/password")).menu(user.actions());
    Ok(page.with(Block::Facts(facts)).with(roles).into())
}

fn grant_path(user: &Resource, project: &str, role: &str) -> String {
    format!("/identity/v3/projects/{}/users/{}/roles/{}", escape(project), escape(user.id()), escape(role))
}

async fn grant(session: &Session, visit: &Visit, user: &Resource) -> Outcome {
    let roles = names(session, "roles").await?;
    let member =
        roles.iter().find(|(_, name)| *name == "member").map(|(id, _)| id.clone()).unwrap_or_default();
    let fields = [
        select("project", "Project", names(session, "projects").await?),
        select("role", "Role", roles)
            .value(member)
            .hint("The role admin in any project administers the whole cloud."),
    ];
    let grant = async |form: &Form| {
        let path = grant_path(user, form.get("project"), form.get("role"));
        session.send(Method::Put, &path, Value::Null).await.map(|_| user.url())
    };
    submit(user.subpage("Add role"), Form::new(visit, "Add role", fields).cancel(user.url()), grant).await
}

async fn revoke(session: &Session, visit: &Visit, user: &Resource, project: &str, role: &str) -> Outcome {
    let project = Resource::get(session, "project", projects::URL, project).await?;
    let name = session.get(&format!("/identity/v3/roles/{}", escape(role))).await?["role"]["name"].take();
    let subject = Cell::list([name.as_str().unwrap_or_default(), "in", project.name()].map(Cell::text));
    let form = Form::new(visit, "Remove", [])
        .confirm("Remove this role?", vec![subject])
        .danger()
        .cancel(user.url());
    let path = grant_path(user, project.id(), role);
    let revoke = async |_: &Form| session.send(Method::Delete, &path, Value::Null).await.map(|_| user.url());
    submit(user.subpage("Remove role"), form, revoke).await
}
