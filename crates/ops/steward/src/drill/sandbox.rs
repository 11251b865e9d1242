//! [`Sandbox`]: the project in which a drill makes one copy, with a user of the same name.

use crate::accounts::{Account, DOMAIN, find_user};
use crate::cloud::{Inventory, poll_period, text};
use crate::jobs::Run;
use anyhow::bail;
use cloud_api::IdOf;
use cloud_api::compute::flavors::Flavor;
use cloud_api::compute::servers::Server;
use cloud_api::identity::{Project, ProjectRequest};
use cloud_api::network::groups::Group;
use cloud_api::network::networks::Network;
use cloud_api::network::ports::Port;
use cloud_api::volume::types::VolumeType;
use cloud_api::volume::volumes::Volume;
use cloud_client::{Api, Error, QuotaService, Resource};
use serde_json::Value;
use std::time::Duration;
use steward_core::drills::{TAG, instant_of, project_name};
use tokio::time::{Instant, sleep};

/// These begin tags, each with the id of something private that is shared with the project.
const FLAVOR_TAG: &str = "flavor=";
const VOLUME_TYPE_TAG: &str = "volume-type=";
/// The cloud holds the disks of a killed restore for a minute.
const DELETION_TIME_MAX: Duration = Duration::from_secs(10 * 60);

pub struct Sandbox<'a> {
    admin: &'a Api,
    project: Project,
    /// That of its run.
    pub at: i64,
}

fn unless_gone(result: Result<(), Error>) -> Result<(), Error> {
    result.or_else(|error| if error.status() == Some(404) { Ok(()) } else { Err(error) })
}

/// The tags for what a saved server needs, and only some projects may use.
async fn private_needs(admin: &Api, settings: &Value) -> anyhow::Result<Vec<String>> {
    let all = [("is_public", "None")];
    let mut tags = Vec::new();

    let flavor_name = text(&settings["server"]["flavor"]["original_name"]);
    for flavor in admin.list::<Flavor>(&all).await? {
        if flavor.summary.name == flavor_name && !flavor.is_public {
            tags.push(format!("{FLAVOR_TAG}{}", flavor.summary.id));
        }
    }

    let volumes = Vec::from_iter(settings["volumes"].as_object().into_iter().flat_map(|all| all.values()));
    for kind in admin.list::<VolumeType>(&all).await? {
        let has_it = |volume: &&Value| {
            volume["volume_type_id"] == kind.id.as_str() || volume["volume_type"] == kind.name
        };
        if !kind.is_public && volumes.iter().any(has_it) {
            tags.push(format!("{VOLUME_TYPE_TAG}{}", kind.id));
        }
    }
    Ok(tags)
}

/// Takes the copies of drills out of an inventory, since nobody wants them saved or mended.
pub async fn hide_sandboxes(admin: &Api, inventory: &mut Inventory) -> anyhow::Result<()> {
    for sandbox in Sandbox::all(admin).await? {
        for resources in [&mut inventory.servers, &mut inventory.volumes] {
            resources.retain(|resource| resource.project != sandbox.project.id.as_str());
        }
    }
    Ok(())
}

impl<'a> Sandbox<'a> {
    pub async fn all(admin: &'a Api) -> anyhow::Result<Vec<Sandbox<'a>>> {
        let projects = admin.list::<Project>(&[("tags", TAG), ("domain_id", DOMAIN)]).await?;
        let tagged = projects.into_iter().filter(|project| project.tags.iter().any(|tag| tag == TAG));
        Ok(tagged
            .filter_map(|project| Some(Sandbox { admin, at: instant_of(&project.name)?, project }))
            .collect())
    }

    /// Makes the project, with one request. `settings` are those of the backup.
    pub async fn create(admin: &'a Api, run: &Run, settings: &Value) -> anyhow::Result<Sandbox<'a>> {
        let mut tags = private_needs(admin, settings).await?;
        tags.push(TAG.to_owned());

        let name = project_name(run.at, runtime::System::random_u64());
        let description = format!("The drill {} deletes this project with all that it has.", run.name);
        let request = ProjectRequest {
            name: name.as_str().into(),
            domain_id: DOMAIN.into(),
            description: description.as_str().into(),
            tags: Vec::from_iter(tags.into_iter().map(Value::from)).into(),
            ..Default::default()
        };
        Ok(Sandbox { admin, project: admin.create_project(&request).await?, at: run.at })
    }

    pub fn project(&self) -> &IdOf<Project> {
        &self.project.id
    }

    async fn share_private(&self, is_shared: bool) -> anyhow::Result<()> {
        for tag in &self.project.tags {
            if let Some(id) = tag.strip_prefix(FLAVOR_TAG) {
                unless_gone(self.admin.share_flavor(&id.into(), self.project(), is_shared).await)?;
            } else if let Some(id) = tag.strip_prefix(VOLUME_TYPE_TAG) {
                unless_gone(self.admin.share_volume_type(&id.into(), self.project(), is_shared).await)?;
            }
        }
        Ok(())
    }

    /// Gives the project room for any server, and logs in as a mere member of it. `ca` is the cloud's.
    pub async fn open(&self, ca: Option<&str>) -> anyhow::Result<Api> {
        let project = self.project();
        for service in [QuotaService::Compute, QuotaService::Volume, QuotaService::Network] {
            let quotas = self.admin.quotas(service, project).await?;
            let limited = quotas.iter().filter(|(_, quota)| quota.limit >= 0);
            self.admin
                .set_quotas(service, project, &limited.map(|(name, _)| (name.as_str(), -1)).collect())
                .await?;
        }
        self.share_private(true).await?;

        let Project { name, description, .. } = &self.project;
        Account { name, description, project, role: "member" }.open(self.admin, ca).await
    }

    async fn delete_in_network<R: Resource>(&self, project_of: fn(&R) -> &str) -> anyhow::Result<()> {
        let listed = self.admin.list::<R>(&[("project_id", self.project().as_str())]).await?;
        for resource in listed.iter().filter(|resource| project_of(resource) == self.project().as_str()) {
            unless_gone(self.admin.delete(&resource.id()).await)?;
        }
        Ok(())
    }

    /// Servers go first, since they hold the volumes. The cloud refuses while either is busy.
    async fn delete_servers_and_volumes(&self) -> anyhow::Result<()> {
        let began = Instant::now();
        loop {
            let Inventory { mut servers, mut volumes, .. } = self.admin.inventory().await?;
            servers.retain(|server| server.project == self.project().as_str());
            volumes.retain(|volume| volume.project == self.project().as_str());

            let deleted = match (servers.first(), volumes.first()) {
                (Some(server), _) => self.admin.delete(&IdOf::<Server>::from(&server.id)).await,
                (None, Some(volume)) => self.admin.delete(&IdOf::<Volume>::from(&volume.id)).await,
                (None, None) => return Ok(()),
            };

            let is_late = began.elapsed() > DELETION_TIME_MAX;
            match deleted {
                Err(error) if is_late || !matches!(error.status(), Some(400 | 404 | 409)) => bail!(error),
                _ if is_late => bail!("the project {} is not empty yet", self.project.name),
                _ => sleep(poll_period(began)).await,
            }
        }
    }

    /// The project goes last, so a deletion that is interrupted can be repeated.
    pub async fn delete(self) -> anyhow::Result<()> {
        if let Some(user) = find_user(self.admin, &self.project.name).await? {
            unless_gone(self.admin.delete(&user.id).await)?;
        }

        self.delete_servers_and_volumes().await?;
        self.delete_in_network::<Port>(|port| &port.standard.project_id).await?;
        self.delete_in_network::<Network>(|network| &network.standard.project_id).await?;
        self.delete_in_network::<Group>(|group| &group.standard.project_id).await?;

        self.share_private(false).await?;
        Ok(unless_gone(self.admin.delete(self.project()).await)?)
    }
}
