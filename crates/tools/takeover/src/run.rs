//! [`Run`]: one command's way through the steps.

use crate::cluster::Cluster;
use crate::folder::Folder;
use crate::hosts::Hosts;
use crate::images::{self, Route};
use crate::journal::{self, Journal};
use crate::objects::{self, Pass};
use crate::report::Report;
use crate::{checks, file_systems, pools, rules, users};
use anyhow::{Context, bail, ensure};
use rados::Conf;
use runtime::say;
use serde_json::json;
use std::rc::Rc;
use std::time::Duration;
use takeover_core::{Finding, Goal, Step, survey, twins};

/// The new monitors refuse to finalize until each daemon has reported to them.
const FINALIZE_LIMIT: Duration = Duration::from_secs(300);

#[derive(Default)]
pub struct Options {
    pub copies_parents_later: bool,
    pub is_confirmed: bool,
    pub discards_late_writes: bool,
}

pub struct Run<'a> {
    conf: &'a Conf,
    folder: &'a Folder,
    journal: Journal,
    options: Options,
    /// Connected when a step needs it: while the monitors are replaced, none may run.
    cluster: Option<Rc<Cluster>>,
}

impl<'a> Run<'a> {
    pub fn new(conf: &'a Conf, folder: &'a Folder, journal: Journal, options: Options) -> Run<'a> {
        Run { conf, folder, journal, options, cluster: None }
    }

    pub async fn reach(mut self, goal: Goal, report: &mut Report) -> anyhow::Result<()> {
        // It is stored only after the checks, so that a refused roll-back has not begun.
        let progress = self.journal.progress.toward(goal)?;
        if let Some(step) = progress.next(goal) {
            self.admit(step, !progress.has_begun(goal), report).await?;
        }
        self.journal.progress = progress;

        while let Some(step) = self.journal.progress.next(goal) {
            self.journal.progress.begin(step);
            self.save()?;

            say::aside(&format!("{}...", step.description()));
            let again =
                || format!("cannot {}; `loligo takeover {goal}` goes on from there", step.description());
            self.take(step).await.with_context(again)?;

            self.journal.progress.end(step);
            self.save()?;
            if step.needs_clients_stopped() && !self.journal.progress.must_clients_stay_stopped() {
                say::aside("Start the clients now.");
            }
        }

        self.journal.unfenced = None;
        match goal {
            Goal::RollBack => self.folder.clear(journal::NAME)?,
            _ => self.save()?,
        }
        report.status(&self.journal)
    }

    fn save(&self) -> anyhow::Result<()> {
        self.journal.save(self.folder)
    }

    fn hosts(&self) -> Hosts<'_> {
        Hosts { args: &self.journal.hosts, conf: self.conf, folder: self.folder }
    }

    /// Connects, and fences the command before this one if that was killed.
    async fn cluster(&mut self) -> anyhow::Result<Rc<Cluster>> {
        if let Some(cluster) = &self.cluster {
            return Ok(cluster.clone());
        }

        let cluster = Rc::new(Cluster::connect(self.conf).await?);
        let fsid = cluster.osdmap().await.fsid.to_string();
        let planned = &self.journal.plan.fsid;
        ensure!(fsid == *planned, "this is the cluster {fsid}, but the takeover is that of {planned}");

        if let Some(address) = &self.journal.unfenced {
            rados::fence::blocklist(&cluster.rados, address, None)
                .await
                .context("cannot blocklist the interrupted command")?;
        }
        self.journal.unfenced = cluster.rados.addrs().0.first().map(rados::fence::entry_name);
        self.save()?;

        if self.journal.progress.interrupted().is_some_and(Step::opens_images) {
            images::outwait_fenced_clients(&cluster, &Route::forward(&self.journal.plan)).await?;
        }
        Ok(self.cluster.insert(cluster).clone())
    }

    async fn admit(&mut self, step: Step, is_first: bool, report: &mut Report) -> anyhow::Result<()> {
        let findings = self.check(step, is_first).await?;
        let needs_confirmation = step.goal() == Goal::Commit && is_first && !self.options.is_confirmed;
        if self.cluster.is_some() && (needs_confirmation || findings.iter().any(Finding::is_refusal)) {
            // This command has only read, so the next one need not fence it.
            self.journal.unfenced = None;
            self.save()?;
        }

        report.findings(findings)?;
        ensure!(
            !needs_confirmation,
            "nothing stands in the way. A commit deletes the old pools and retires Ceph's daemons, and \
             cannot be rolled back: repeat it with --yes-i-really-mean-it"
        );
        Ok(())
    }

    /// What stands in the way of a command that goes on with `step`.
    async fn check(&mut self, step: Step, is_first: bool) -> anyhow::Result<Vec<Finding>> {
        let goal = step.goal();
        if goal == Goal::Start || !(is_first || step.needs_clients_stopped()) {
            return Ok(Vec::new());
        }

        let cluster = self.cluster().await?;
        let plan = &self.journal.plan;
        let mut findings = match goal {
            Goal::Switch if is_first => checks::before_switch(&cluster, plan).await?,
            Goal::Commit => checks::before_commit(&cluster, &self.journal).await?,
            Goal::RollBack if is_first => {
                checks::before_roll_back(&cluster, plan, step.needs_clients_stopped()).await?
            }
            _ => Vec::new(),
        };

        let may_go_on = |findings: &[Finding]| !findings.iter().any(Finding::is_refusal);
        if may_go_on(&findings) && step.needs_clients_stopped() {
            findings.extend(checks::clients(&cluster, plan).await?);
        }
        if may_go_on(&findings) && is_first && goal >= Goal::Commit && !self.options.discards_late_writes {
            findings.extend(checks::late_writes(&cluster, self.folder, plan).await?);
        }
        Ok(findings)
    }

    async fn take(&mut self, step: Step) -> anyhow::Result<()> {
        if step == Step::ReplaceMonitors {
            return self.hosts().replace_monitors().await;
        }

        let cluster = &*self.cluster().await?;
        let folder = self.folder;
        let plan = &self.journal.plan.clone();
        let route = &Route::forward(plan);
        match step {
            Step::Claim => self.claim(cluster).await?,
            Step::AddBuckets => rules::edit(cluster, twins::add_buckets).await?,
            Step::AddOsds => self.journal.osds = self.hosts().add_osds(cluster, &plan.osds).await?,
            Step::CreatePools => {
                for pool in self.journal.plan.all_pools_mut() {
                    pool.new = Some(pools::create_successor(cluster, pool).await?);
                }
                // Clients that connect from now on get tickets that hold after the switch.
                users::grant_retired_pools(cluster, plan).await?;
            }
            Step::FirstCopy => {
                for pool in &plan.pools {
                    objects::copy(cluster, folder, pool, Pass::First, pools::filter(pool)).await?;
                }
                for fs in &plan.file_systems {
                    file_systems::first_copy(cluster, folder, fs).await?;
                }
                pools::await_active_pgs(cluster).await?;
            }

            Step::PrepareImages => {
                users::grant_retired_pools(cluster, plan).await?;
                images::prepare(cluster, route).await?;
            }
            Step::MoveGroups => images::move_groups(cluster, route).await?,
            Step::CopyParents if self.options.copies_parents_later => {}
            Step::CopyParents => self.journal.copied_in_stop = images::copy_parents(cluster, route).await?,
            Step::SwitchFileSystems => {
                for fs in &plan.file_systems {
                    file_systems::switch(cluster, folder, fs).await?;
                }
            }
            Step::SwitchPools => pools::switch(cluster, folder, plan).await?,
            Step::CopyImages => {
                images::copy(cluster, route).await?;
                self.journal.stale_readers =
                    images::stale_readers(cluster, route, &self.journal.copied_in_stop).await?;
            }
            Step::SetLimits => pools::set_limits(cluster, plan).await?,

            Step::CommitImages => images::commit(cluster, route).await?,
            Step::RemoveOldPools => {
                images::check_empty(cluster, &route.sources()).await?;
                pools::remove_retired(cluster, plan).await?;
                users::revoke_retired_pools(cluster, plan).await?;
            }
            Step::ReplaceMdss => self.hosts().replace_mdss(cluster).await?,
            Step::RetireOsds => {
                if let Some(pool) = survey::pool_on_ceph(&*cluster.osdmap().await) {
                    bail!("the pool {pool} is on Ceph's OSDs: save its data, and delete it");
                }
                self.hosts().retire_osds(cluster, &self.journal.osds).await?;
            }
            Step::ReplaceMonitors => unreachable!("it needs no session"),
            Step::Finalize => self.finalize(cluster).await?,

            Step::ReturnGroups => {
                // A move that was interrupted has members that only its old group lists.
                images::move_groups(cluster, route).await?;
                images::move_groups(cluster, &route.reversed()).await?;
            }
            Step::ReturnImages => images::take_back(cluster, route).await?,
            Step::ReturnFileSystems => {
                for fs in &plan.file_systems {
                    file_systems::switch_back(cluster, folder, fs).await?;
                }
            }
            Step::ReturnPools => pools::switch_back(cluster, folder, plan).await?,
            Step::RemoveNewPools => {
                images::check_empty(cluster, &route.reversed().sources()).await?;
                pools::remove_successors(cluster, plan).await?;
                users::revoke_retired_pools(cluster, plan).await?;
            }
            Step::RemoveOsds => self.hosts().remove_osds(cluster, &plan.osds).await?,
            Step::RemoveBuckets => rules::edit(cluster, twins::remove).await?,
            Step::Release => self.release(cluster).await?,
        }
        Ok(())
    }

    /// Of two takeovers that begin at once, at least one sees the other's key.
    async fn claim(&self, cluster: &Cluster) -> anyhow::Result<()> {
        let key = checks::claim_key(&self.journal.token);
        let place = format!("{}:{}", runtime::short_host(), self.folder.path().display());
        cluster.mon(json!({"prefix": "config-key set", "key": key, "val": place})).await?;

        let other = checks::claims(cluster).await?.into_iter().find(|(other, _)| *other != key);
        if let Some((_, place)) = other {
            self.release(cluster).await?;
            bail!("another takeover of this cluster has begun in {place}");
        }
        Ok(())
    }

    async fn release(&self, cluster: &Cluster) -> anyhow::Result<()> {
        let key = checks::claim_key(&self.journal.token);
        cluster.mon(json!({"prefix": "config-key rm", "key": key})).await.map(drop)
    }

    async fn finalize(&self, cluster: &Cluster) -> anyhow::Result<()> {
        pools::remove_managers(cluster).await?;
        rules::replace_originals(cluster).await?;

        let commands = [
            json!({"prefix": "format-level finalize"}),
            json!({"prefix": "osd require-osd-release", "release": "tentacle"}),
        ];
        for command in commands {
            cluster.mon_when_ready(command, FINALIZE_LIMIT).await?;
        }

        // The monitors of a cluster that is not finalized have no autoscaler.
        pools::restore_autoscaler(cluster, &self.journal.plan).await?;
        self.hosts().hand_over(cluster).await?;
        self.release(cluster).await
    }
}
