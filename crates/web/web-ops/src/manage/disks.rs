//! The hosts' disks, and jobs to add, replace and remove one.

use super::manager::{LIVE, Manager, Outcome, table};
use http_core::Fault;
use serde_json::json;
use steward_core::disk_jobs::{self as keys, DiskJob, Progress, Report, Task};
use web::cloud::{no_page, submit};
use web::format::{bytes, escape};
use web::{Action, Block, Cell, Field, Form, Page, Row, Section, Tone, Visit};

pub const URL: &str = "/dashboard/manage/disks";
const IN_FILE: &str = "Make the same change in cluster.toml, or its next apply undoes this one.";

struct Host {
    name: String,
    report: Report,
    order: Option<DiskJob>,
}

async fn hosts(manager: &Manager<'_>) -> Result<Vec<Host>, Fault> {
    let all = manager.keys(keys::PREFIX).await?;
    let host = |(key, text): (&String, &String)| {
        let name = key.strip_prefix(keys::PREFIX)?.strip_suffix("/report")?;
        // It goes into caps.
        name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)).then_some(())?;
        let job = all.get(&keys::job_key(name)).and_then(|text| serde_json::from_str(text).ok());
        Some(Host { name: name.to_owned(), report: serde_json::from_str(text).ok()?, order: job })
    };
    Ok(all.iter().filter_map(host).collect())
}

impl Host {
    fn url(&self, page: &str) -> String {
        format!("{URL}/{}/{page}", escape(&self.name))
    }

    /// A job that the host has not begun.
    fn waiting(&self) -> Option<&DiskJob> {
        self.order.as_ref().filter(|job| self.report.last.as_ref().is_none_or(|last| last.0 != job.id))
    }

    fn notice(&self) -> Option<Block> {
        if let Some(job) = self.waiting() {
            return Some(Block::Notice(Tone::Busy, format!("{}: waiting for the host", job.task)));
        }

        let (_, task, progress) = self.report.last.as_ref()?;
        Some(match progress {
            Progress::Step(step) => Block::Notice(Tone::Busy, format!("{task}: {step}")),
            Progress::Done => Block::Notice(Tone::Ok, format!("{task}: done. {IN_FILE}")),
            Progress::Failed(why) => Block::Notice(Tone::Bad, format!("{task} has failed: {why}")),
        })
    }

    fn section(&self) -> Section {
        let osd = |(id, devices): &(u32, String)| {
            let name = Cell::link(format!("osd.{id}"), format!("/dashboard/storage/osds/{id}"));
            let row = Row::new("", [name, Cell::code(devices)]);
            let row = row.action(Action::link("Replace", self.url(&format!("replace/{id}"))));
            row.action(Action::link("Remove", self.url(&format!("remove/{id}"))).danger())
        };

        let disks = self.report.disks.iter().map(|disk| {
            let content = disk.content.as_ref().map_or(Cell::badge("Free", Tone::Ok), Cell::text);
            Row::new("", [Cell::code(&disk.path), Cell::bytes(disk.bytes), content])
        });

        let section = Section::new(&self.name).action(match self.waiting() {
            Some(_) => Action::post("Cancel the job", self.url("cancel")),
            None => Action::link("Add a disk", self.url("add")),
        });
        let section = self.notice().into_iter().fold(section, Section::with);
        let osds = table("OSDs", &["OSD", "Devices"], self.report.osds.iter().map(osd));
        section.with(osds).with(table("disks", &["Disk", "Size", "Content"], disks))
    }

    fn free_disks(&self) -> Field {
        let free = self.report.disks.iter().filter(|disk| disk.content.is_none());
        let free = free.map(|disk| (disk.path.clone(), format!("{} ({})", disk.path, bytes(disk.bytes))));
        Field::select("device", "New disk", free)
            .hint("Only blank disks are offered. \"loligo deploy disk zap\" wipes one.")
    }

    fn lent_user(&self) -> String {
        format!("client.{}", keys::lent_user(&self.name).0)
    }

    async fn order(&self, manager: &Manager<'_>, task: Task) -> Result<String, Fault> {
        if self.order.is_some() {
            return Err(Fault::conflict("The host has not ended its last job."));
        }

        let name = format!("{}: {task}", self.name);
        manager.change("order", "disk job", &name, self.leave_job(manager, task)).await?;
        Ok(URL.to_owned())
    }

    async fn leave_job(&self, manager: &Manager<'_>, task: Task) -> Result<(), Fault> {
        let keyring = async |command| {
            Ok::<_, Fault>(String::from_utf8_lossy(&manager.run(command).await?).into_owned())
        };
        let bootstrap = keyring(json!({"prefix": "auth get", "entity": "client.bootstrap-osd"})).await?;

        let (_, caps) = keys::lent_user(&self.name);
        let caps = ["mon", &caps, "mgr", &caps];
        let keyring =
            keyring(json!({"prefix": "auth get-or-create", "entity": self.lent_user(), "caps": caps}))
                .await?;
        let job = DiskJob { id: runtime::System::random_u64(), task, keyring, bootstrap };
        manager.set_key(&keys::job_key(&self.name), &job).await
    }

    /// A host that begins at this moment has lost its rights, and fails at its first step.
    async fn cancel(&self, manager: &Manager<'_>) -> Outcome {
        if let Some(job) = self.waiting() {
            let work = async {
                manager.run(json!({"prefix": "auth rm", "entity": self.lent_user()})).await?;
                manager.remove_key(&keys::job_key(&self.name)).await
            };
            manager.change("cancel", "disk job", &format!("{}: {}", self.name, job.task), work).await?;
        }
        Ok(web::Response::Redirect(URL.to_owned()))
    }
}

pub async fn route(manager: &Manager<'_>, visit: &Visit, path: &[&str]) -> Outcome {
    let hosts = hosts(manager).await?;
    let Some((name, path)) = path.split_first() else {
        let none = "No host reports its disks. \"loligo deploy apply\" sets that up.";
        let page = Page::new("Disks").live(LIVE);
        let page = if hosts.is_empty() { page.with(Block::Text(none.into())) } else { page };
        return Ok(hosts.iter().map(Host::section).fold(page, Page::with).into());
    };

    let host = hosts.iter().find(|host| host.name == *name).ok_or_else(no_page)?;
    let page = |title: String| Page::new(title).under("Disks", URL);
    let own = |id: &str| host.report.osds.iter().find(|(osd, _)| osd.to_string() == id).ok_or_else(no_page);
    let subject =
        |(osd, devices): &(u32, String)| vec![Cell::text(format!("osd.{osd} on {name}: {devices}"))];
    match path {
        ["cancel"] if visit.is_post() => host.cancel(manager).await,
        ["add"] => {
            let options = Field::checks("options", "Options", [("dmcrypt", "Encrypt it")]);
            let form = Form::new(visit, "Add", [host.free_disks(), options]).cancel(URL);
            submit(page(format!("Add a disk to {name}")), form, async |form| {
                let device = form.get("device").into();
                let is_encrypted = form.given("options").is_some();
                host.order(manager, Task::Add { device, is_encrypted }).await
            })
            .await
        }
        ["replace", id] => {
            let old = own(id)?;
            let question = "Replace this OSD's disk? If it runs, its data moves away first. If it is down, \
                            data that only it has may be lost. Its partitions for journal and index are \
                            wiped and used again.";
            let form = Form::new(visit, "Replace", [host.free_disks()]).confirm(question, subject(old));
            submit(page(format!("Replace osd.{id}")), form.danger().cancel(URL), async |form| {
                host.order(manager, Task::Replace { osd: old.0, device: form.get("device").into() }).await
            })
            .await
        }
        ["remove", id] => {
            let old = own(id)?;
            let question = "Remove this OSD? If it runs, its data moves away first. If it is down, data that \
                            only it has may be lost. Its disk is not wiped.";
            let form = Form::new(visit, "Remove", []).confirm(question, subject(old)).danger().cancel(URL);
            submit(page(format!("Remove osd.{id}")), form, async |_| {
                host.order(manager, Task::Remove { osd: old.0 }).await
            })
            .await
        }
        _ => Err(no_page()),
    }
}
