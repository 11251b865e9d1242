//! Users, with their roles and tokens.

use super::common::{Managed, Outcome, act, below, domain_names, select};
use super::groups;
use super::roles::Holder;
use cloud_api::identity::{User, UserRequest};
use cloud_client::{Api, Call};
use web::cloud::{Session, no_page, submit, tokens};
use web::{Action, Block, Cell, Column, Field, Form, Live, Page, Row, Section, Table, Visit};

pub const URL: &str = "/dashboard/admin/users";

impl Managed for User {
    const NOUN: &str = "user";
    const LIST: &str = URL;

    fn name(&self) -> &str {
        &self.name
    }

    fn is_enabled(&self) -> bool {
        self.enabled
    }

    fn set_enabled<'a>(&self, api: &'a Api, enabled: bool) -> Call<'a, ()> {
        api.update_user(&self.id, &UserRequest { enabled: enabled.into(), ..Default::default() })
    }
}

pub async fn route(session: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    let (id, rest) = match path {
        [] => return list(session, visit).await,
        ["new"] => return create(session, visit).await,
        [id, rest @ ..] => (id, rest),
    };

    let user = session.api.show::<User>(&(*id).into()).await?;
    match rest {
        [] => show(session, &user).await,
        ["password"] => {
            let form = Form::new(visit, "Set password", [Field::password("password", "New password")]);
            let set = async |form: &Form| {
                let request = UserRequest { password: form.get("password").into(), ..Default::default() };
                session.api.update_user(&user.id, &request).await?;
                Ok(user.url())
            };
            submit(user.subpage("Set password"), form.cancel(user.url()), set).await
        }
        ["roles", rest @ ..] => holder(&user).route(session, visit, rest).await,
        ["tokens", id] => tokens::delete(session, visit, &user.id, id, (&user.name, &user.url())).await,
        [action] => act(session, visit, &user, action, "Its roles and credentials go with it.").await,
        _ => Err(no_page()),
    }
}

async fn list(session: &Session, visit: &Visit) -> Outcome {
    let users = session.api.list::<User>(&[]).await?;
    let domains = domain_names(session).await?;

    let rows = users.iter().map(|user| {
        let domain = Cell::text(domains.get(user.domain_id.as_str()).cloned().unwrap_or_default());
        Row::new(user.id.as_str(), [user.link(), user.state(), domain, Cell::text(user.email())])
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
        select("domain", "Domain", domain_names(session).await?).value("default").about(&["find domain"]),
    ];

    let create = async |form: &Form| {
        let mut request = UserRequest {
            name: form.get("name").into(),
            password: form.get("password").into(),
            domain_id: form.get("domain").into(),
            ..Default::default()
        };
        if let Some(email) = form.given("email") {
            request.extra.insert("email".to_owned(), email.into());
        }
        Ok(session.api.create_user(&request).await?.url())
    };

    submit(
        Page::new("Create user").under("Users", URL),
        Form::new(visit, "Create user", fields).cancel(URL),
        create,
    )
    .await
}

fn holder(user: &User) -> Holder<'_, User> {
    Holder { id: &user.id, name: &user.name, url: user.url() }
}

async fn show(session: &Session, user: &User) -> Outcome {
    let empty = "It has no role of its own. Add one, so that it can work in a project.";
    let roles = holder(user).section(session, "user.id", empty).await?;
    let tokens = tokens::table(session, &user.id, &(user.url() + "/tokens")).await?;

    let groups = Cell::list(session.api.groups_of(&user.id).await?.iter().map(groups::link));
    let facts =
        vec![("ID", Cell::code(user.id.as_str())), ("Email", Cell::text(user.email())), ("Groups", groups)];
    let page = Page::new(user.name()).under("Users", URL).state(user.state()).live(Live::OnChange);
    let page = page.action(Action::link("Set password", user.url() + "/password")).menu(user.actions());
    Ok(page.with(Block::Facts(facts)).with(roles).with(Section::new("Tokens").with(tokens)).into())
}
