//! [`Planner`]: a plan that grows, with the changes that it will have made so far.

use crate::conf::Conf;
use crate::facts::{Cluster, Package, World};
use crate::failure::Failure;
use crate::files;
use crate::initial::Resource;
use crate::reserved::Config;
use crate::spec::Spec;
use crate::step::Step;
use crate::vlans::VlanRanges;
use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};

/// A part of a plan. It begins when the one before has ended well.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Each host takes its steps in order. The hosts work side by side.
    Hosts(BTreeMap<String, Vec<Step>>),
    /// Writes the working folder's `ceph.conf`.
    WriteConf(String),
    /// Writes the working folder's `cluster.toml`.
    WriteSpec(String),
    /// Writes a new key for the monitors into the working folder.
    NewMonKey,
    /// Writes a new key for backups into this file of the working folder.
    NewBackupKey(String),
    /// Deletes a file of the working folder.
    Delete(String),
    /// Takes a host off the working folder's list.
    Forget(String),
    /// Creates resources in the cloud, with the working folder's login.
    Create(Resource),
    /// Makes the cloud's segment ranges equal to these.
    SetVlanRanges(VlanRanges),
}

/// The work of one command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    pub stages: Vec<Stage>,
    /// What the operator should know: a host, and a sentence.
    pub warnings: Vec<(String, String)>,
    /// What is deleted for good. The operator is asked first.
    pub losses: Vec<String>,
    /// Later stages run although a host has failed.
    pub survives_failures: bool,
    /// What the plan has to leave undone. The command takes its stages, and then fails with these.
    pub failures: Vec<Failure>,
}

/// Builds a [`Plan`]. After an error the plan is worth nothing.
pub struct Planner<'w> {
    pub(super) world: &'w World,
    pub(super) plan: Plan,
    /// The stage that takes further steps.
    open: BTreeMap<String, Vec<Step>>,
    pub(super) conf: Option<Conf>,
    pub(super) files: BTreeSet<String>,
    /// Hosts that get the package.
    pub(super) installed: BTreeSet<String>,
    /// Hosts that get the newest `conf`.
    pub(super) pushed: BTreeSet<String>,
    /// The monitors' map.
    pub(super) mons: Vec<(String, IpAddr)>,
    /// Hosts with a monitor in the quorum.
    pub(super) quorum: Vec<String>,
    /// Hosts that are checked for LUKS.
    pub(super) encrypting: BTreeSet<String>,
    /// Devices and folders that new OSDs take, by host and path. The value says whether more partitions fit
    /// there.
    pub(super) taken: BTreeMap<(String, String), bool>,
    /// OSDs that go.
    pub(super) removed: BTreeSet<u32>,
    /// Devices that are wiped, by host and path.
    pub(super) zapped: BTreeSet<(String, String)>,
    /// Hosts whose members leave the cloud.
    pub(super) left_cloud: BTreeSet<String>,
}

fn no_quorum() -> Failure {
    Failure::new("no monitor with a quorum can be asked", "ceph-deploy status")
}

impl Plan {
    /// True if it brings a cloud into its desired state.
    pub fn runs_cloud(&self) -> bool {
        let is_of_cloud = |step: &Step| matches!(step, Step::ShareAddress(_));
        self.stages
            .iter()
            .any(|stage| matches!(stage, Stage::Hosts(all) if all.values().flatten().any(is_of_cloud)))
    }
}

impl<'w> Planner<'w> {
    pub fn new(world: &'w World) -> Planner<'w> {
        Planner {
            world,
            plan: Plan::default(),
            open: BTreeMap::new(),
            conf: world.conf.clone(),
            files: world.files.clone(),
            installed: BTreeSet::new(),
            pushed: BTreeSet::new(),
            mons: world.cluster().map(|c| c.mons.clone()).unwrap_or_default(),
            quorum: world.quorum().map(str::to_owned).collect(),
            encrypting: BTreeSet::new(),
            taken: BTreeMap::new(),
            removed: BTreeSet::new(),
            zapped: BTreeSet::new(),
            left_cloud: BTreeSet::new(),
        }
    }

    pub fn finish(mut self) -> Plan {
        self.barrier();
        self.plan
    }

    /// Later steps wait for all earlier ones.
    pub(super) fn barrier(&mut self) {
        if !self.open.is_empty() {
            self.plan.stages.push(Stage::Hosts(std::mem::take(&mut self.open)));
        }
    }

    /// Adds work in the working folder.
    pub(super) fn local(&mut self, stage: Stage) {
        self.barrier();
        self.plan.stages.push(stage);
    }

    /// Adds a step that may run beside those of other hosts.
    pub(super) fn step(&mut self, host: &str, step: Step) -> Result<(), Failure> {
        self.world.host(host)?;
        if let Some(file) = step.takes().iter().find(|f| !self.files.contains(*f)) {
            let name = file.trim_start_matches("ceph.").replace(".keyring", " keyring");
            let mon = self.conf()?.list("mon_initial_members").join(" ");
            let next = format!("ceph-deploy gatherkeys {mon}");
            return Err(Failure::new(format!("{name} not found; run 'gatherkeys'"), next));
        }

        self.files.extend(step.gives());
        self.open.entry(host.into()).or_default().push(step);
        Ok(())
    }

    /// Adds a step that runs alone.
    pub(super) fn alone(&mut self, host: &str, step: Step) -> Result<(), Failure> {
        self.barrier();
        self.step(host, step)?;
        self.barrier();
        Ok(())
    }

    /// A host in the quorum.
    pub(super) fn monitor_host(&self) -> Result<String, Failure> {
        self.quorum.first().cloned().ok_or_else(no_quorum)
    }

    /// Adds a step that runs alone, on a host in the quorum.
    pub(super) fn at_monitor(&mut self, step: Step) -> Result<(), Failure> {
        let host = self.monitor_host()?;
        self.alone(&host, step)
    }

    /// True if a host of the file has another build, which may lack a step. `apply` warns of that.
    pub(super) fn has_other_build(&self, spec: &Spec) -> bool {
        spec.hosts.keys().any(|name| self.world.host(name).is_ok_and(|host| host.package == Package::Other))
    }

    pub(super) fn warn(&mut self, host: &str, text: impl Into<String>) {
        self.plan.warnings.push((host.into(), text.into()));
    }

    pub(super) fn cluster(&self) -> Result<&'w Cluster, Failure> {
        self.conf()?;
        self.world.cluster().ok_or_else(no_quorum)
    }

    pub(super) fn conf(&self) -> Result<&Conf, Failure> {
        let why = "Cannot load config: no ceph.conf with an fsid; has `ceph-deploy new` been run in this directory?";
        let conf = self.conf.as_ref().filter(|c| c.fsid().is_some());
        conf.ok_or_else(|| Failure::new(why, "ceph-deploy new HOST..."))
    }

    pub(super) fn memory_config(&self) -> Result<Config<'_>, Failure> {
        let database = self.world.cluster().map_or(&[][..], |cluster| &cluster.memory_options);
        Ok(Config { file: self.conf()?, database })
    }

    pub(super) fn write_conf(&mut self, conf: Conf) {
        if self.conf.as_ref() != Some(&conf) {
            self.local(Stage::WriteConf(conf.text().into()));
            self.files.insert(files::CONF.into());
            self.conf = Some(conf);
            self.pushed.clear();
        }
    }
}
