//! The daemons on the cluster's hosts, which are reached as by `loligo deploy`.
//!
//! Ceph's daemons are stopped and put aside, but their programs and data are never changed.

mod inventory;
mod mdss;
mod modules;
mod monitors;
mod options;
mod orchestrator;
mod osds;
mod sessions;
mod survey;

use crate::cluster::Cluster;
use crate::folder::Folder;
use deploy_core::takeover::Task;
use inventory::Inventory;
use rados::Conf;
use runtime::say::aside;
use sessions::Sessions;
use takeover_core::{Finding, NewOsd};

/// How hosts are reached.
#[derive(Clone, Debug, Default, clap::Args, serde::Serialize, serde::Deserialize)]
#[group(skip)]
pub struct HostArgs {
    /// The user that ssh logs in as; sudo must need no password
    #[arg(long, value_name = "USER")]
    pub username: Option<String>,
}

pub struct Hosts<'a> {
    pub args: &'a HostArgs,
    pub conf: &'a Conf,
    pub folder: &'a Folder,
}

impl Hosts<'_> {
    fn sessions(&self) -> Sessions {
        Sessions::new(self.args.username.clone())
    }

    /// Changes nothing, not even the folder. Fills in each OSD's `size` and `class`.
    pub async fn survey(&self, cluster: &Cluster, osds: &mut [NewOsd]) -> anyhow::Result<Vec<Finding>> {
        survey::survey(cluster, &self.sessions(), osds).await
    }

    /// Creates and starts the OSDs, and returns their ids once all are up.
    pub async fn add_osds(&self, cluster: &Cluster, osds: &[NewOsd]) -> anyhow::Result<Vec<i32>> {
        orchestrator::disable(cluster, self.folder).await?;
        osds::add(cluster, &self.sessions(), osds).await
    }

    /// Takes `add_osds` back, however far it came. The program stays on the hosts.
    pub async fn remove_osds(&self, cluster: &Cluster, osds: &[NewOsd]) -> anyhow::Result<()> {
        osds::remove(cluster, &self.sessions(), osds).await?;
        orchestrator::restore(cluster, self.folder).await
    }

    /// Stops Ceph's MDSs for good, and starts loligo's in their place.
    pub async fn replace_mdss(&self, cluster: &Cluster) -> anyhow::Result<()> {
        mdss::replace(cluster, &self.sessions(), self.folder).await
    }

    /// Stops, disables and purges all OSDs but `ours`.
    pub async fn retire_osds(&self, cluster: &Cluster, ours: &[i32]) -> anyhow::Result<()> {
        osds::retire_others(cluster, &self.sessions(), ours).await
    }

    /// Replaces managers and monitors. It connects by itself, because a repeated run may find no monitor.
    pub async fn replace_monitors(&self) -> anyhow::Result<()> {
        monitors::replace(self.conf, &self.sessions(), self.folder).await
    }

    /// Installs the package, so that `loligo deploy` can manage the hosts. From the next start on, an OSD
    /// moves under the bucket that has its host's name.
    pub async fn hand_over(&self, cluster: &Cluster) -> anyhow::Result<()> {
        modules::carry_over(cluster, self.folder).await?;

        let sessions = self.sessions();
        let inventory = Inventory::of(cluster).await?;
        let surveys = sessions.survey(&inventory.fsid, inventory.hosts()).await?;
        let hosts = surveys.iter().filter(|(_, survey)| survey.package.is_some());

        aside("Installing loligo's package");
        sessions.run(hosts.map(|(host, _)| (host.clone(), Task::HandOver))).await
    }
}
