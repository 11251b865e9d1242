//! Projects, and their quotas in all services.

use super::common::{Managed, Outcome, act, below, domain_names, select};
use super::groups;
use cloud_api::identity::{Project, ProjectRequest, User};
use cloud_client::{Api, Call, QuotaService};
use http_core::Fault;
use std::collections::BTreeMap;
use web::cloud::{Session, no_page, submit};
use web::format;
use web::{Action, Block, Cell, Column, Field, Form, Live, Meter, Page, Row, Section, Table, Visit};

pub const URL: &str = "/dashboard/admin/projects";

impl Managed for Project {
    const NOUN: &str = "project";
    const LIST: &str = URL;

    fn name(&self) -> &str {
        &self.name
    }

    fn is_enabled(&self) -> bool {
        self.enabled
    }

    fn set_enabled<'a>(&self, api: &'a Api, enabled: bool) -> Call<'a, ()> {
        api.update_project(&self.id, &ProjectRequest { enabled: enabled.into(), ..Default::default() })
    }
}

/// The quotas of a service that the page shows.
struct Service {
    api: QuotaService,
    /// Keys and labels.
    quotas: &'static [(&'static str, &'static str)],
}

const SERVICES: [Service; 3] = [
    Service {
        api: QuotaService::Compute,
        quotas: &[("instances", "Servers"), ("cores", "vCPUs"), ("ram", "Memory (MiB)")],
    },
    Service {
        api: QuotaService::Volume,
        quotas: &[
            ("volumes", "Volumes"),
            ("gigabytes", "Volumes' space (GiB)"),
            ("snapshots", "Snapshots"),
            ("backups", "Backups"),
            ("backup_gigabytes", "Backups' space (GiB)"),
        ],
    },
    Service {
        api: QuotaService::Network,
        quotas: &[
            ("network", "Networks"),
            ("subnet", "Subnets"),
            ("port", "Ports"),
            ("router", "Routers"),
            ("floatingip", "Floating IPs"),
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
    async fn read(&self, session: &Session, project: &Project) -> Result<Vec<Quota>, Fault> {
        let all = session.api.quotas(self.api, &project.id).await?;
        let quota = |&(key, label): &(&'static str, &'static str)| match all.get(key) {
            Some(usage) => Quota { key, label, used: usage.used.try_into().unwrap_or(0), limit: usage.limit },
            None => Quota { key, label, used: 0, limit: -1 },
        };
        Ok(self.quotas.iter().map(quota).collect())
    }
}

async fn quotas(session: &Session, project: &Project) -> Result<Vec<Vec<Quota>>, Fault> {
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

    let project = session.api.show::<Project>(&(*id).into()).await?;
    match rest {
        [] => show(session, &project).await,
        ["quotas"] => set_quotas(session, visit, &project).await,
        [action] => {
            act(
                session,
                visit,
                &project,
                action,
                "Delete its servers, volumes and networks first: they stay.",
            )
            .await
        }
        _ => Err(no_page()),
    }
}

async fn list(session: &Session, visit: &Visit) -> Outcome {
    let projects = session.api.list::<Project>(&[]).await?;
    let domains = domain_names(session).await?;

    let rows = projects.iter().map(|project| {
        let domain = Cell::text(
            project.domain_id.as_deref().and_then(|id| domains.get(id)).cloned().unwrap_or_default(),
        );
        Row::new(
            project.id.as_str(),
            [project.link(), project.state(), domain, Cell::text(&project.description)],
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
        select("domain", "Domain", domain_names(session).await?).value("default").about(&["find domain"]),
    ];

    let create = async |form: &Form| {
        let request = ProjectRequest {
            name: form.get("name").into(),
            description: form.get("description").into(),
            domain_id: form.get("domain").into(),
            ..Default::default()
        };
        Ok(session.api.create_project(&request).await?.url())
    };

    let form = Form::new(visit, "Create project", fields).cancel(URL);
    submit(Page::new("Create project").under("Projects", URL), form, create).await
}

async fn show(session: &Session, project: &Project) -> Outcome {
    let meters = quotas(session, project).await?.into_iter().flatten().map(|quota| Meter {
        label: Cell::text(quota.label),
        used: quota.used,
        limit: quota.limit.try_into().ok(),
        format: format::count,
    });
    let quotas = Section::new("Quotas").action(Action::link("Set quotas", project.url() + "/quotas"));

    let assignments = session.api.role_assignments(&[("scope.project.id", project.id.as_str())]).await?;
    let rows = assignments.iter().map(|assignment| {
        let who = match (&assignment.group, &assignment.user) {
            (Some(group), _) => {
                Cell::link(format!("group {}", group.names.name()), below(groups::URL, &group.id))
            }
            (None, Some(user)) => Cell::link(user.names.name(), below(User::LIST, &user.id)),
            (None, None) => Cell::text(""),
        };
        Row::new("", [who, Cell::text(assignment.role.names.name())])
    });
    let members = Table::new("members", &[Column("User", ""), Column("Role", "")], rows);
    let facts =
        vec![("ID", Cell::code(project.id.as_str())), ("Description", Cell::text(&project.description))];
    let page = Page::new(project.name()).under("Projects", URL).state(project.state()).live(Live::OnChange);
    let page = page
        .menu(project.actions())
        .with(Block::Facts(facts))
        .with(quotas.with(Block::Meters(meters.collect())));
    Ok(page
        .with(
            Section::new("Members")
                .with(members.empty("It has none. Add a role on the page of a user or a group.")),
        )
        .into())
}

async fn set_quotas(session: &Session, visit: &Visit, project: &Project) -> Outcome {
    let all = quotas(session, project).await?;
    let fields =
        all.iter().flatten().map(|quota| Field::number(quota.key, quota.label, -1).value(quota.limit));
    let form = Form::new(visit, "Set quotas", fields).cancel(project.url());
    let set = async |form: &Form| {
        for (service, quotas) in SERVICES.iter().zip(&all) {
            // The others go on following the defaults.
            let changed = quotas.iter().filter_map(|quota| {
                let limit = form.number(quota.key).filter(|limit| *limit != quota.limit)?;
                Some((quota.key, limit))
            });
            let changed = BTreeMap::from_iter(changed);
            if !changed.is_empty() {
                session.api.set_quotas(service.api, &project.id, &changed).await?;
            }
        }

        Ok(project.url())
    };
    submit(project.subpage("Set quotas").with(Block::Text("-1 means no limit.".into())), form, set).await
}
