//! Tokens for programs, which the API calls application credentials.

use super::resource::{Outcome, name_field, no_page, submit};
use super::session::Session;
use crate::format::escape;
use crate::{Action, Block, Cell, Column, Field, Form, Live, Page, Row, Table, Tone, Visit};
use cloud_api::IdOf;
use cloud_api::identity::{ApplicationCredential, NewApplicationCredential, Project, User};
use http_core::{Fault, time};
use runtime::System;
use serde_json::json;
use std::time::Duration;

pub const URL: &str = "/dashboard/tokens";
const TITLE: &str = "Tokens";
/// The identity service counts to the year 2106.
const DAYS_MAX: i64 = 20 * 365;

fn expiry(credential: &ApplicationCredential) -> Cell {
    match credential.expires_at {
        Some(end) if end <= System::now() => Cell::badge("Expired", Tone::Idle),
        Some(end) => Cell::time(&time::plain(end)),
        None => Cell::text("Never"),
    }
}

/// A user's tokens. [`delete`] is to be served at `url/ID`.
pub async fn table(s: &Session, user: &IdOf<User>, url: &str) -> Result<Table, Fault> {
    let mut credentials = s.api.credentials_of(user).await?;
    credentials.sort_by_cached_key(|credential| credential.name.to_lowercase());

    let mut rows = Vec::new();
    for credential in &credentials {
        let project = s.api.show::<Project>(&credential.project_id).await;
        let project =
            project.map_or_else(|_| Cell::code(&credential.project_id), |found| Cell::text(found.name));
        let roles = Cell::list(credential.roles.iter().map(|role| Cell::text(&role.name)));
        let cells =
            [Cell::text(&credential.name), project, roles, expiry(credential), Cell::code(&credential.id)];

        let delete = Action::link("Delete", format!("{url}/{}", escape(&credential.id))).danger();
        rows.push(Row::new(&credential.id, cells).action(delete));
    }
    Ok(Table::new(
        "tokens",
        &["Name", "Project", "Roles", "Expires", "ID"].map(|name| Column(name, "")),
        rows,
    ))
}

/// Asks, and deletes a user's token. `back` has the label and the URL of its list.
pub async fn delete(s: &Session, visit: &Visit, user: &IdOf<User>, id: &str, back: (&str, &str)) -> Outcome {
    let (label, url) = back;
    let credential =
        s.api.credentials_of(user).await?.into_iter().find(|credential| credential.id.as_str() == id);
    let credential =
        credential.ok_or_else(|| Fault::not_found("This token does not exist, or no longer."))?;

    let form = Form::new(visit, "Delete", [])
        .confirm("Programs that use this token are locked out at once.", vec![Cell::text(&credential.name)])
        .danger()
        .cancel(url);
    submit(Page::new("Delete token").under(label, url), form, async |_| {
        s.api.delete_credential_of(user, &credential.id).await?;
        Ok(url.to_owned())
    })
    .await
}

pub(super) async fn route(s: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    match path {
        [] => {
            let lead = "A token lets a script or Terraform work in one project, without your password. OpenStack \
                        calls it an application credential.";
            let page = Page::new(TITLE)
                .live(Live::OnChange)
                .action(Action::link("Create token", format!("{URL}/new")).primary())
                .with(Block::Text(lead.into()));
            Ok(page.with(table(s, &s.api.user, URL).await?.empty("You have no tokens yet.")).into())
        }
        ["new"] => create(s, visit).await,
        [id] => delete(s, visit, &s.api.user, id, (TITLE, URL)).await,
        _ => Err(no_page()),
    }
}

fn request(form: &Form) -> Result<NewApplicationCredential, Fault> {
    // Without any, the API would give it all.
    let roles = Vec::from_iter(form.all("roles").iter().map(|name| json!({"name": name})));
    if roles.is_empty() {
        return Err(Fault::bad_request("Tick at least one role."));
    }

    let days = form.number("days");
    if days.is_some_and(|days| days > DAYS_MAX) {
        return Err(Fault::bad_request(format!("Enter at most {DAYS_MAX} days, or none.")));
    }
    let end = days.map(|days| time::zulu(System::now() + Duration::from_secs(days.unsigned_abs() * 86_400)));

    Ok(NewApplicationCredential {
        name: form.get("name").into(),
        expires_at: end.as_deref().into(),
        roles: roles.into(),
        ..Default::default()
    })
}

fn show_secret(s: &Session, credential: ApplicationCredential) -> Page {
    let secret = credential.secret.unwrap_or_default();
    let openrc = format!(
        "export OS_AUTH_URL={}/identity/v3\nexport OS_AUTH_TYPE=v3applicationcredential\n\
         export OS_APPLICATION_CREDENTIAL_ID={}\nexport OS_APPLICATION_CREDENTIAL_SECRET={secret}\n",
        s.origin(),
        credential.id.as_str()
    );

    Page::new("Your new token")
        .action(Action::link("Done", URL).primary())
        .with(Block::Notice(
            Tone::Warn,
            "Save it now, in a file that only you can read. It is shown once.".into(),
        ))
        .with(Block::Log("The token, as lines for a shell", openrc))
}

async fn create(s: &Session, visit: &Visit) -> Outcome {
    let roles = Field::checks("roles", "Roles", s.roles.iter().map(|role| (role, role)));
    let roles = s.roles.iter().filter(|role| *role != "admin").fold(roles, Field::value);
    let fields = [
        name_field(),
        roles
            .hint(format!("In the project {}. With reader alone, it can change nothing.", s.project))
            .about(&["role"]),
        Field::number("days", "Days until it expires", 1).optional().hint("Without any, it never does."),
    ];

    let mut created = None;
    let form = Form::new(visit, "Create token", fields).cancel(URL);
    let outcome = submit(Page::new("Create token").under(TITLE, URL), form, async |f| {
        created = match s.api.post_application_credential(&request(f)?).await {
            Err(error) if error.status() == Some(409) => {
                return Err(Fault::conflict("A token has this name."));
            }
            result => Some(result?),
        };
        Ok(URL.to_owned())
    });

    let outcome = outcome.await;
    created.map_or(outcome, |credential| Ok(show_secret(s, credential).into()))
}
