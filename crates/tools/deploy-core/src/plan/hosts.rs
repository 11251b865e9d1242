//! Plans for whole hosts: the package, `ceph.conf`, keys, removal, and a new name.

use super::planner::{Planner, Stage};
use crate::conf::Conf;
use crate::facts::{Host, Package};
use crate::failure::Failure;
use crate::files;
use crate::step::{Daemon, MdsProgram, Step};

fn differs(path: &str, difference: &[String]) -> Failure {
    let head = format!("config file {path} exists with different content; use --overwrite-conf to overwrite");
    Failure::new([&[head], difference].concat().join("\n"), "merge both files, or add --overwrite-conf")
}

fn listed(host: &Host) -> String {
    let names: Vec<String> = host.daemons.iter().map(|(d, _)| d.to_string()).collect();
    if names.is_empty() { "no daemons".into() } else { names.join(", ") }
}

impl Planner<'_> {
    /// `install`.
    pub fn install(&mut self, name: &str) -> Result<(), Failure> {
        if self.world.host(name)?.package != Package::Same && self.installed.insert(name.into()) {
            self.step(name, Step::Install)?;
        }
        Ok(())
    }

    /// `uninstall` and `purge`, by their step.
    pub fn uninstall(&mut self, name: &str, step: Step) -> Result<(), Failure> {
        let host = self.world.host(name)?;
        if host.state(&Daemon::Agent).is_some() {
            self.warn(name, "its guests keep running, and stay in libvirt: delete or move its servers first");
        }

        self.plan.losses.push(format!("{name}: the package; {} will stop", listed(host)));
        self.step(name, step)
    }

    /// `purgedata`.
    pub fn purge_data(&mut self, names: &[&str]) -> Result<(), Failure> {
        for name in names {
            let host = self.world.host(name)?;
            if host.package != Package::Missing {
                let why = "refusing to purge data while Ceph is still installed";
                return Err(Failure::new(why, format!("ceph-deploy purge {name}")).on(name));
            }

            self.plan.losses.push(format!("{name}: configuration, keys and state ({})", listed(host)));
            self.step(name, Step::PurgeData)?;
        }

        self.guard_purge(names)
    }

    /// `forgetkeys`.
    pub fn forget_keys(&mut self) -> Result<(), Failure> {
        self.guard_keys()?;
        for file in self.world.files.iter().filter(|f| files::is_key(f)) {
            self.local(Stage::Delete(file.clone()));
        }
        Ok(())
    }

    /// Refuses a host whose daemons belong to another cluster. No flag overrides that.
    pub(super) fn check_not_foreign(&self, name: &str) -> Result<(), Failure> {
        let host = self.world.host(name)?;
        let fsid = host.fsid();
        if host.daemons.is_empty() || fsid.is_none() || fsid.as_deref() == self.conf()?.fsid() {
            return Ok(());
        }

        let why = format!("it has {} of another cluster, {}", listed(host), fsid.unwrap_or_default());
        let next =
            format!("to work on that cluster: ceph-deploy config pull {name}; ceph-deploy gatherkeys {name}");
        Err(Failure::new(why, next).on(name))
    }

    /// `config push`. It refuses only if it would undo somebody else's change of an option.
    pub fn push_conf(&mut self, name: &str) -> Result<(), Failure> {
        let ours = self.conf()?;
        let host = self.world.host(name)?;
        self.check_not_foreign(name)?;

        let is_there = host.conf.as_deref() == Some(ours.text()) && host.pushed == [ours.text()];
        if let Some(text) = host.conf.as_ref().filter(|_| !self.world.may_overwrite_conf) {
            let theirs = Conf::parse(text).map_err(|e| differs("/etc/ceph/ceph.conf", &[e.why]).on(name))?;
            let pushed = host.pushed.iter().filter_map(|t| Conf::parse(t).ok());
            let mut known = pushed.chain(self.world.conf.clone()).chain([ours.clone()]);
            if theirs.fsid() != ours.fsid() || !known.any(|k| theirs.difference(&k).is_empty()) {
                return Err(differs("/etc/ceph/ceph.conf", &theirs.difference(ours)).on(name));
            }
        }

        if !is_there && self.pushed.insert(name.into()) {
            self.step(name, Step::PushConf)?;
        }

        Ok(())
    }

    /// `config pull`: from the first host that has a `ceph.conf`. A missing `cluster.toml` comes along.
    pub fn pull_conf(&mut self, names: &[&str]) -> Result<(), Failure> {
        let Some(text) = names.iter().find_map(|n| self.world.host(n).ok()?.conf.as_ref()) else {
            names.iter().try_for_each(|n| self.world.host(n).map(drop))?;
            return Err(Failure::new("no host has /etc/ceph/ceph.conf", "name a host of the cluster"));
        };
        let theirs = Conf::parse(text)?;
        let difference = self.conf.as_ref().map(|ours| ours.difference(&theirs)).unwrap_or_default();
        if !difference.is_empty() && !self.world.may_overwrite_conf {
            return Err(differs(files::CONF, &difference));
        }

        let mut clusters = names.iter().filter_map(|name| self.world.host(name).ok()?.cluster.as_ref());
        let cluster = clusters.find(|cluster| theirs.fsid() == Some(&cluster.fsid));
        let applied = cluster.and_then(|cluster| cluster.applied_file.clone());

        self.write_conf(theirs);
        if let Some(text) = applied.filter(|_| !self.files.contains(files::SPEC)) {
            self.local(Stage::WriteSpec(text));
        }
        Ok(())
    }

    /// `admin`.
    pub fn admin(&mut self, name: &str) -> Result<(), Failure> {
        self.push_conf(name)?;
        self.step(name, Step::PushAdminKey)
    }

    /// Refuses a host that calls itself otherwise. Its daemons would show up under that other name.
    pub(super) fn check_hostname(&self, name: &str) -> Result<(), Failure> {
        let own = &self.world.host(name)?.hostname;
        if own == name {
            return Ok(());
        }

        let why = format!("provided hostname must match remote hostname, which is {own}");
        Err(Failure::new(why, format!("call it {own}, or on that host: hostnamectl hostname {name}"))
            .on(name))
    }

    /// Makes a host fit for a daemon.
    pub(super) fn equip(&mut self, name: &str) -> Result<(), Failure> {
        self.push_conf(name)?;
        if self.world.host(name)?.package == Package::Missing && !self.installed.contains(name) {
            let why = format!("ceph needs to be installed in remote host: {name}");
            return Err(Failure::new(why, format!("ceph-deploy install {name}")).on(name));
        }
        self.check_hostname(name)
    }

    /// `mds create`.
    pub fn create_mds(&mut self, host: &str, name: &str) -> Result<(), Failure> {
        self.equip(host)?;
        match self.world.host(host)?.state(&Daemon::Mds(name.into())) {
            Some(state) if state.runs() => Ok(()),
            _ => self.step(host, Step::CreateMds(name.into())),
        }
    }

    /// `mds switch`: one daemon at a time, so that a standby can take its rank.
    pub fn switch_mds(&mut self, name: &str, id: &str, to: MdsProgram) -> Result<(), Failure> {
        let host = self.world.host(name)?;
        let mds = Daemon::Mds(id.into());
        let missing =
            || Failure::new(format!("it has no {mds}"), format!("ceph-deploy mds create {name}")).on(name);
        let state = host.state(&mds).ok_or_else(missing)?;
        if state.runs() && host.stock_mds.contains(&mds) == (to == MdsProgram::Stock) {
            return Ok(());
        }

        if to == MdsProgram::Loligo {
            if host.package != Package::Same {
                return Err(Failure::new("it has another build of loligo", "loligo deploy upgrade").on(name));
            }
            self.at_monitor(Step::CheckFileSystems)?;
        }

        if state.runs() {
            self.at_monitor(Step::AwaitSpare(mds))?;
        }

        self.alone(name, Step::SwitchMds(id.into(), to))
    }

    /// Refuses a name that the cluster and the working folder know nothing of: it is a slip.
    pub(super) fn check_known(&self, name: &str) -> Result<(), Failure> {
        let cluster = self.cluster()?;
        let is_known = cluster.buckets.contains(name)
            || cluster.mons.iter().any(|(mon, _)| mon == name)
            || self.world.listed.contains(name)
            || self.world.members().any(|(member, _)| member == name)
            || self.conf()?.list("mon_initial_members").contains(&name);

        let unknown = || Failure::new("the cluster has no such host", "ceph-deploy status").on(name);
        if is_known { Ok(()) } else { Err(unknown()) }
    }

    /// `host remove`. A host that does not answer is not needed for it.
    pub fn remove_host(&mut self, name: &str) -> Result<(), Failure> {
        self.check_known(name)?;
        let cluster = self.cluster()?;
        let host = self.world.members().find(|(n, _)| *n == name).map(|(_, host)| host);
        let daemons = || host.into_iter().flat_map(|h| &h.daemons).map(|(d, _)| d);
        if daemons().any(|d| *d == Daemon::Cloud) && !self.left_cloud.contains(name) {
            let next = "take it out of the file of `loligo deploy apply`, where another member stays";
            return Err(Failure::new("it runs a member of the cloud", next).on(name));
        }

        let mapped = cluster.osds.iter().filter(|o| o.host.as_deref() == Some(name)).map(|o| o.id);
        let records = host.into_iter().flat_map(|h| &h.osds);
        let never_started = |uuid| cluster.osds.iter().find(|o| o.uuid == uuid && o.host.is_none());
        let ids: Vec<u32> =
            mapped.chain(records.filter_map(|r| Some(never_started(r.uuid.clone())?.id))).collect();
        self.remove_osds(&ids)?;

        if cluster.buckets.contains(name) {
            self.at_monitor(Step::DropBucket(name.into()))?;
        }

        self.destroy_mon(name)?;
        for daemon in daemons().filter(|d| {
            matches!(d, Daemon::Mds(_) | Daemon::Iscsi | Daemon::Nfs | Daemon::S3 | Daemon::Agent)
        }) {
            self.retire(name, daemon)?;
        }

        self.local(Stage::Forget(name.into()));
        Ok(())
    }

    pub(super) fn retire(&mut self, host: &str, daemon: &Daemon) -> Result<(), Failure> {
        self.plan.losses.push(format!("{host}: {daemon}"));
        self.step(host, Step::Retire(daemon.clone()))
    }

    /// `host rename`. The host is reached by its new name. CRUSH learns that name first, so no data moves.
    pub fn rename_host(&mut self, old: &str, new: &str) -> Result<(), Failure> {
        let cluster = self.cluster()?;
        let host = self.world.host(new)?;
        let refuse = |why: String| Err(Failure::new(why, "ceph-deploy status").on(new));
        let mapped = cluster.osds.iter().filter(|o| [Some(old), Some(new)].contains(&o.host.as_deref()));
        let has_osds = mapped.clone().all(|o| host.osds.iter().any(|r| r.uuid == o.uuid));

        let is_on_host =
            |(name, ip): &(String, _)| ![old, new].contains(&name.as_str()) || host.addresses.contains(ip);
        if old == new
            || ![old, new].contains(&host.hostname.as_str())
            || !has_osds
            || !self.mons.iter().all(is_on_host)
        {
            return refuse(format!("this is not the host {old}, or the cluster has a host {new} already"));
        }

        if host.state(&Daemon::Agent).is_some() {
            return refuse("a compute host cannot be renamed: its servers are bound to its name".into());
        }

        self.check_not_foreign(new)?;
        self.quorum.retain(|q| q != old && q != new);
        let [has_old, has_new] = [old, new].map(|name| cluster.buckets.contains(name));
        if has_old && !has_new {
            self.at_monitor(Step::RenameBucket(old.into(), new.into()))?;
        }
        self.alone(new, Step::SetHostname(new.into()))?;

        // The conf is written last. So it still tells of a monitor after a run that was cut off.
        let members = self.conf()?.list("mon_initial_members");
        if members.contains(&old) || members.contains(&new) || self.mon_address(old).is_some() {
            let address = self.address(new, self.mon_address(old))?;
            self.drop_mon(old)?;
            self.alone(new, Step::Retire(Daemon::Mon(old.into())))?;
            self.join_mon(new, address)?;
            self.publish_mons()?;
        }

        self.restart_osds(new)?;
        if has_old && has_new {
            // An OSD has started between the two renamings, and has made the old bucket again.
            self.at_monitor(Step::DropBucket(old.into()))?;
        }
        self.local(Stage::Forget(old.into()));
        Ok(())
    }
}
