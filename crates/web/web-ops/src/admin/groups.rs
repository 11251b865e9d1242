//! Groups of users. Each member has the roles of its group.

use super::common::{Managed, Outcome, below, domain_names, select};
use super::roles::Holder;
use cloud_api::identity::{User, UserGroup};
use web::cloud::{Session, no_page, submit};
use web::{Action, Block, Cell, Column, Field, Form, Live, Page, Row, Section, Table, Visit};

pub const URL: &str = "/dashboard/admin/groups";

fn url(group: &UserGroup) -> String {
    below(URL, &group.id)
}

pub fn link(group: &UserGroup) -> Cell {
    Cell::link(&group.name, url(group))
}

fn description(group: &UserGroup) -> &str {
    group.description.as_deref().unwrap_or_default()
}

fn holder(group: &UserGroup) -> Holder<'_, UserGroup> {
    Holder { id: &group.id, name: &group.name, url: url(group) }
}

fn subpage(group: &UserGroup, title: &str) -> Page {
    Page::new(title).under(&group.name, url(group))
}

pub async fn route(session: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    let (id, rest) = match path {
        [] => return list(session, visit).await,
        ["new"] => return create(session, visit).await,
        [id, rest @ ..] => (id, rest),
    };

    let group = session.api.show::<UserGroup>(&(*id).into()).await?;
    match rest {
        [] => show(session, &group).await,
        ["edit"] => edit(session, visit, &group).await,
        ["delete"] => delete(session, visit, &group).await,
        ["members"] => add_member(session, visit, &group).await,
        ["members", user] => remove_member(session, visit, &group, user).await,
        ["roles", rest @ ..] => holder(&group).route(session, visit, rest).await,
        _ => Err(no_page()),
    }
}

async fn list(session: &Session, visit: &Visit) -> Outcome {
    let groups = session.api.list::<UserGroup>(&[]).await?;
    let domains = domain_names(session).await?;

    let rows = groups.iter().map(|group| {
        let domain = Cell::text(domains.get(group.domain_id.as_str()).cloned().unwrap_or_default());
        Row::new(group.id.as_str(), [link(group), domain, Cell::text(description(group))])
    });
    let columns = [Column("Name", "name"), Column("Domain", "domain"), Column("Description", "")];
    let table = Table::new("groups", &columns, rows)
        .empty("No groups yet. A group gives its roles to all its members.");

    let page = Page::new("Groups").action(Action::link("Create group", below(URL, "new")).primary());
    Ok(page.with(table.paged(visit)).into())
}

async fn create(session: &Session, visit: &Visit) -> Outcome {
    let fields = [
        Field::text("name", "Name"),
        Field::text("description", "Description").optional(),
        select("domain", "Domain", domain_names(session).await?).value("default").about(&["find domain"]),
    ];

    let form = Form::new(visit, "Create group", fields).cancel(URL);
    submit(Page::new("Create group").under("Groups", URL), form, async |form| {
        let id =
            session.api.create_group(form.get("name"), form.get("description"), form.get("domain")).await?;
        Ok(below(URL, &id))
    })
    .await
}

async fn show(session: &Session, group: &UserGroup) -> Outcome {
    let mut members = session.api.group_members(&group.id).await?;
    members.sort_by_cached_key(|user| user.name.to_lowercase());

    let members_url = url(group) + "/members";
    let rows = members.iter().map(|user| {
        let remove = Action::link("Remove", below(&members_url, &user.id)).danger();
        Row::new(user.id.as_str(), [user.link(), user.state()]).action(remove)
    });
    let members =
        Table::new("members", &[Column("User", ""), Column("State", "")], rows).empty("It has none yet.");
    let members = Section::new("Members").action(Action::link("Add member", &members_url)).with(members);

    let empty = "It has no role. Add one, so that its members can work in a project.";
    let roles = holder(group).section(session, "group.id", empty).await?;
    let facts = vec![("ID", Cell::code(group.id.as_str())), ("Description", Cell::text(description(group)))];

    let page = Page::new(&group.name)
        .under("Groups", URL)
        .live(Live::OnChange)
        .action(Action::link("Edit", url(group) + "/edit"))
        .menu([Action::link("Delete", url(group) + "/delete").danger()]);
    Ok(page.with(Block::Facts(facts)).with(members).with(roles).into())
}

async fn edit(session: &Session, visit: &Visit, group: &UserGroup) -> Outcome {
    let fields = [
        Field::text("name", "Name").value(&group.name),
        Field::text("description", "Description").optional().value(description(group)),
    ];
    submit(subpage(group, "Edit group"), Form::new(visit, "Save", fields).cancel(url(group)), async |form| {
        session.api.update_group(&group.id, form.get("name"), form.get("description")).await?;
        Ok(url(group))
    })
    .await
}

async fn delete(session: &Session, visit: &Visit, group: &UserGroup) -> Outcome {
    let form = Form::new(visit, "Delete", [])
        .confirm("Delete this group? Its members stay, but lose its roles.", vec![Cell::text(&group.name)])
        .danger()
        .cancel(url(group));
    submit(subpage(group, "Delete group"), form, async |_| {
        session.api.delete(&group.id).await?;
        Ok(URL.to_owned())
    })
    .await
}

async fn add_member(session: &Session, visit: &Visit, group: &UserGroup) -> Outcome {
    let members = session.api.group_members(&group.id).await?;
    let mut users = session.api.list::<User>(&[]).await?;
    users.retain(|user| members.iter().all(|member| member.id != user.id));

    let field =
        select("user", "User", users.into_iter().map(|user| (user.id.to_string(), user.name)).collect());
    let form = Form::new(visit, "Add member", [field]).cancel(url(group));
    submit(subpage(group, "Add member"), form, async |form| {
        session.api.add_to_group(&group.id, &form.get("user").into()).await?;
        Ok(url(group))
    })
    .await
}

async fn remove_member(session: &Session, visit: &Visit, group: &UserGroup, user: &str) -> Outcome {
    let user = session.api.show::<User>(&user.into()).await?;
    let form = Form::new(visit, "Remove", [])
        .confirm("This user leaves the group, and loses its roles.", vec![Cell::text(&user.name)])
        .danger()
        .cancel(url(group));
    submit(subpage(group, "Remove member"), form, async |_| {
        session.api.remove_from_group(&group.id, &user.id).await?;
        Ok(url(group))
    })
    .await
}
