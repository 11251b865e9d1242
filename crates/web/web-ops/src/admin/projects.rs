//! Projects, and their quotas in all services.

use super::common::{Outcome, Resource, below, enabled, link, names, select};
use http_core::{Fault, Method};
use serde_json::{Map, json};
use web::cloud::{Json, Session, no_page, submit};
use web::format::{self, escape};
use web::{Action, Block, Cell, Column, Field, Form, Live, Meter, Page, Row, Section, Table, Visit};

pub const URL: &str = "/dashboard/admin/projects";

/// A service's quotas.
struct Service {
    /// `{}` is the project that it is about.
    path: &'static str,
    /// Added to the path, it gives limits with their use.
    details: &'static str,
    envelope: &'static str,
    used: &'static str,
    /// Keys and labels.
    quotas: &'static [(&'static str, &'static str)],
}

const SERVICES: [Service; 3] = [
    Service {
        path: "/compute/v2.1/os-quota-sets/{}",
        details: "/detail",
        envelope: "quota_set",
        used: "in_use",
        quotas: &[("instances", "Servers"), ("cores", "vCPUs"), ("ram", "Memory (MiB)")],
    },
    Service {
        path: "/volume/v3/{project}/os-quota-sets/{}",
        details: "?usage=true",
        envelope: "quota_set",
        used: "in_use",
        quotas: &[
            ("volumes", "Volumes"),
            ("gigabytes", "Volumes' space (GiB)"),
            ("snapshots", "Snapshots"),
            ("backups", "Backups"),
            ("backup_gigabytes", "Backups' space (GiB)"),
        ],
    },
    Service {
        path: "/network/v2.0/quotas/{}",
        details: "/details",
        envelope: "quota",
        used: "used",
        quotas: &[
            ("network", "Networks"),
            ("subnet", "Subnets"),
            ("port", "Ports"),
            ("router", "Routers"),
            ("floatingip", "Floating addresses"),
            ("security_group", "Security groups"),
            ("security_group_rule", "Security group rules"),
        ],
    },
];

struct Quota {
    key: &'static str,
    label: &'static str,
    used: u64,
    /// -1 without one.
    limit: i64,
}

impl Service {
    fn path(&self, project: &Resource) -> String {
        self.path.replace("{}", &escape(project.id()))
    }

    async fn read(&self, session: &Session, project: &Resource) -> Result<Vec<Quota>, Fault> {
        let all = session.get(&(self.path(project) + self.details)).await?[self.envelope].take();
        let quota = |&(key, label): &(&'static str, &'static str)| {
            let (used, limit) =
                (all[key][self.used].as_u64().unwrap_or(0), all[key]["limit"].as_i64().unwrap_or(-1));
            Quota { key, label, used, limit }
        };
        Ok(self.quotas.iter().map(quota).collect())
    }
}

async fn quotas(session: &Session, project: &Resource) -> Result<Vec<Vec<Quota>>, Fault> {
    let mut all = Vec::new();
    for service in &SERVICES {
        all.push(service.read(session, project).await?);
    }
    Ok(all)
}

pub async fn route(session: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    let (id, rest) = match path {
        [] => return list(session, visit).await,
        ["new"] => return create(session, visit).await,
        [id, rest @ ..] => (id, rest),
    };
    let project = Resource::get(session, "project", URL, id).await?;
    match rest {
        [] => show(session, &project).await,
        ["quotas"] => set_quotas(session, visit, &project).await,
        [action] => {
            project
                .act(session, visit, action, "Delete its servers, volumes and networks first: they stay.")
                .await
        }
        _ => Err(no_page()),
    }
}

async fn list(session: &Session, visit: &Visit) -> Outcome {
    let (projects, domains) = (session.get("/identity/v3/projects").await?, names(session, "domains").await?);
    let rows = projects.items("projects").iter().map(|project| {
        let domain = Cell::text(domains.get(project.text("domain_id")).cloned().unwrap_or_default());
        Row::new(
            project.id(),
            [link(URL, project), enabled(project), domain, Cell::text(project.text("description"))],
        )
    });
    let columns = [
        Column("Name", "name"),
        Column("State", "state"),
        Column("Domain", "domain"),
        Column("Description", ""),
    ];
    let page = Page::new("Projects").action(Action::link("Create project", below(URL, "new")).primary());
    Ok(page.with(Table::new("projects", &columns, rows).paged(visit)).into())
}

async fn create(session: &Session, visit: &Visit) -> Outcome {
    let fields = [
        Field::text("name", "Name"),
        Field::text("description", "Description").optional(),
        select("domain", "Domain", names(session, "domains").await?).value("default").about(&["find domain"]),
    ];
    let create = async |form: &Form| {
        let project = json!({
            "name": form.get("name"), "description": form.get("description"), "domain_id": form.get("domain"),
        });
        let made = session.send(Method::Post, "/identity/v3/projects", json!({"project": project})).await?;
        Ok(below(URL, made["project"].text("id")))
    };
    let form = Form::new(visit, "Create project", fields).cancel(URL);
    submit(Page::new("Create project").under("Projects", URL), form, create).await
}

async fn show(session: &Session, project: &Resource) -> Outcome {
    let meters = quotas(session, project).await?.into_iter().flatten().map(|quota| Meter {
        label: Cell::text(quota.label),
        used: quota.used,
        limit: quota.limit.try_into().ok(),
        format: format::count,
    });
    let quotas = Section::new("Quotas").action(Action::link("Set quotas", project.url() + "/quotas"));
    let path =
        format!("/identity/v3/role_assignments?include_names=true&scope.project.id={}", escape(project.id()));
    let grants = session.get(&path).await?;
    let rows = grants.items("role_assignments").iter().map(|grant| {
        let who = match grant["group"]["name"].as_str() {
            Some(group) => Cell::text(format!("group {group}")),
            None => link("/dashboard/admin/users", &grant["user"]),
        };
        Row::new("", [who, Cell::text(grant["role"].text("name"))])
    });
    let members = Table::new("members", &[Column("User", ""), Column("Role", "")], rows);
    let facts = vec![
        ("ID", Cell::code(project.id())),
        ("Description", Cell::text(project.value.text("description"))),
    ];
    let page =
        Page::new(project.name()).under("Projects", URL).state(enabled(&project.value)).live(Live::OnChange);
    let page = page
        .menu(project.actions())
        .with(Block::Facts(facts))
        .with(quotas.with(Block::Meters(meters.collect())));
    Ok(page
        .with(Section::new("Members").with(members.empty("It has none. Add a role on a user's page.")))
        .into())
}

async fn set_quotas(session: &Session, visit: &Visit, project: &Resource) -> Outcome {
    let all = quotas(session, project).await?;
    let fields =
        all.iter().flatten().map(|quota| Field::number(quota.key, quota.label, -1).value(quota.limit));
    let form = Form::new(visit, "Set quotas", fields).cancel(project.url());
    let set = async |form: &Form| {
        for (service, quotas) in SERVICES.iter().zip(&all) {
            // The others go on following the defaults.
            let changed = quotas.iter().filter(|quota| form.number(quota.key) != Some(quota.limit));
            let changed =
                Map::from_iter(changed.map(|quota| (quota.key.to_owned(), form.number(quota.key).into())));
            if !changed.is_empty() {
                session.send(Method::Put, &service.path(project), json!({service.envelope: changed})).await?;
            }
        }
        Ok(project.url())
    };
    submit(project.subpage("Set quotas").with(Block::Text("-1 means no limit.".into())), form, set).await
}
