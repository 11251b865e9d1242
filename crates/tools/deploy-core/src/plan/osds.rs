//! Plans for OSDs and their disks.

use super::draft::Planner;
use crate::disks::{self, Disks, Kind, Place, Record};
use crate::facts::Osd;
use crate::failure::Failure;
use crate::step::{Daemon, Step};

fn no_such_osd(id: u32) -> Failure {
    Failure::new(format!("osd.{id} does not exist"), "ceph osd tree")
}

impl Planner<'_> {
    /// A place as the steps so far leave it.
    fn place(&self, host: &str, path: &str) -> Result<Place, Failure> {
        let place = self.world.host(host)?.place(path);
        Ok(if self.zapped.contains(&(host.into(), place.real.clone())) { place.zapped() } else { place })
    }

    /// `disk zap`.
    pub fn zap(&mut self, host: &str, path: &str) -> Result<(), Failure> {
        let place = self.place(host, path)?;
        place.check_zap().map_err(|e| e.on(host))?;
        // A disk that came from another host has no record here.
        let is_its = |o: &&Osd| place.guids.contains(&o.uuid) && place.osd.is_none();
        if let Some(Osd { id, .. }) = self.world.cluster().and_then(|c| c.osds.iter().find(is_its)) {
            let why = format!("{path} holds osd.{id} of this cluster");
            return Err(Failure::new(why, format!("ceph-deploy osd remove {id}")).on(host));
        }
        self.plan.losses.extend(place.content.map(|content| format!("{host}: all on {path} ({content})")));
        self.zapped.insert((host.into(), place.real));
        self.step(host, Step::Zap(path.into()))
    }

    /// `--zap-disk`: wipes the data's device, unless this command has made its OSD in an earlier run.
    pub fn zap_for(&mut self, host: &str, disks: &Disks) -> Result<(), Failure> {
        if self.place(host, &disks.data)?.osd.is_some() { Ok(()) } else { self.zap(host, &disks.data) }
    }

    /// `osd prepare`.
    pub fn prepare(&mut self, host: &str, disks: &Disks, fs_type: Option<&str>) -> Result<(), Failure> {
        self.prepare_as(host, disks, fs_type, None)
    }

    fn prepare_as(
        &mut self,
        host: &str,
        disks: &Disks,
        fs_type: Option<&str>,
        id: Option<u32>,
    ) -> Result<(), Failure> {
        self.equip(host)?;
        let data = self.place(host, &disks.data)?;
        if let Some(osd) = data.osd.as_ref().filter(|r| r.is_ready) {
            if osd.asked.journal != disks.journal {
                self.warn(
                    host,
                    format!("the OSD on {} exists, and its journal stays where it is", osd.asked),
                );
            }
            return Ok(());
        }
        self.check_networks(host)?;
        let journal = disks.journal.as_ref().map(|path| self.place(host, path)).transpose()?;
        disks::check_new(disks, &data, journal.as_ref()).map_err(|e| e.on(host))?;
        let journal = journal.as_ref().map(|j| (j, j.kind == Kind::Disk));
        for (place, is_shared) in [(&data, false)].into_iter().chain(journal) {
            let before = self.taken.insert((host.into(), place.real.clone()), is_shared);
            if before.is_some_and(|was_shared| !was_shared || !is_shared) {
                return Err(
                    Failure::new(format!("{} is named for two OSDs", place.path), Failure::AGAIN).on(host)
                );
            }
        }
        self.step(host, Step::Prepare { disks: disks.clone(), id, fs_type: fs_type.map(str::to_owned) })
    }

    /// `osd activate`.
    pub fn activate(&mut self, host: &str, path: &str) -> Result<(), Failure> {
        self.equip(host)?;
        match self.place(host, path)?.osd.filter(|r| r.is_ready) {
            Some(record) => self.start_osd(host, &record),
            None => self.step(host, Step::Activate(path.into())),
        }
    }

    pub(super) fn start_osd(&mut self, host: &str, record: &Record) -> Result<(), Failure> {
        let Some(id) = record.ready() else { return Ok(()) };
        let mapped = self.world.cluster().map(|c| c.osds.iter().find(|o| o.uuid == record.uuid));
        if mapped == Some(None) {
            let why = format!("its osd.{id} was removed from the cluster");
            let next = format!("ceph-deploy osd remove {id} --host {host}");
            return Err(Failure::new(why, next).on(host));
        }
        let runs = self.world.host(host)?.state(&Daemon::Osd(id)).is_some_and(|s| s.runs());
        if !runs {
            self.step(host, Step::Start(Daemon::Osd(id)))?;
        }
        if !runs || !mapped.flatten().is_some_and(|o| o.is_up) {
            self.step(host, Step::Await(Daemon::Osd(id)))?;
        }
        Ok(())
    }

    /// Empties OSDs, and stops those whose hosts answer.
    fn take_out(&mut self, osds: &[&Osd]) -> Result<(), Failure> {
        self.at_monitor(Step::Drain(osds.iter().map(|o| o.id).collect()))?;
        for Osd { id, uuid, host, is_up } in osds {
            let host = host.as_deref().unwrap_or("no host");
            match self.world.keeper(uuid) {
                Some(name) => {
                    // An OSD that is up and has no record would look like a stranger's to the next run.
                    self.step(name, Step::Stop(Daemon::Osd(*id)))?;
                    self.at_monitor(Step::AwaitDown(*id))?;
                    self.retire(name, &Daemon::Osd(*id))?;
                }
                None if *is_up => {
                    let why = format!("osd.{id} is up, but it cannot be stopped from here");
                    let next = format!("mend ssh; or wait until it is down: systemctl stop ceph-osd@{id}");
                    return Err(Failure::new(why, next).on(host));
                }
                None => self.plan.losses.push(format!("{host}: osd.{id}")),
            }
        }
        Ok(())
    }

    /// `osd remove`. The disks keep their content.
    pub fn remove_osds(&mut self, ids: &[u32]) -> Result<(), Failure> {
        let all = &self.cluster()?.osds;
        if let Some(id) = ids.iter().find(|id| !all.iter().any(|o| o.id == **id)) {
            return Err(no_such_osd(*id));
        }
        let osds: Vec<&Osd> =
            all.iter().filter(|o| ids.contains(&o.id) && self.removed.insert(o.id)).collect();
        if !osds.is_empty() {
            self.take_out(&osds)?;
        }
        osds.iter().try_for_each(|o| self.at_monitor(Step::DropOsd(o.id)))
    }

    /// True for a record of an OSD that CRUSH has under another host of the working folder.
    pub(super) fn runs_elsewhere(&self, host: &str, record: &Record) -> bool {
        let osd = self.world.cluster().and_then(|c| c.osds.iter().find(|o| o.uuid == record.uuid));
        // A host that does not answer keeps its OSDs, too.
        let is_other = |name: &String| name != host && self.world.listed.contains(name);
        osd.and_then(|o| o.host.as_ref()).is_some_and(is_other)
            || self.world.keeper(&record.uuid).is_some_and(|keeper| keeper != host)
    }

    /// `osd remove --host`: the same by a host's records. Their numbers may belong to other OSDs by now.
    pub fn remove_osds_of(&mut self, host: &str, ids: &[u32]) -> Result<(), Failure> {
        self.check_not_foreign(host)?;
        let records = &self.world.host(host)?.osds;
        if let Some(id) = ids.iter().find(|id| !records.iter().any(|r| r.id == Some(**id))) {
            let next = format!("ceph-deploy osd list {host}; for an OSD of the cluster, leave out --host");
            return Err(Failure::new(format!("it has no osd.{id}"), next).on(host));
        }
        let mut mapped = Vec::new();
        for record in records {
            let Some(id) = record.id.filter(|id| ids.contains(id)) else { continue };
            let is_mapped = self.cluster()?.osds.iter().any(|o| o.uuid == record.uuid);
            if is_mapped && !self.runs_elsewhere(host, record) {
                mapped.push(id);
            } else {
                self.retire(host, &Daemon::Osd(id))?;
            }
        }
        self.remove_osds(&mapped)
    }

    /// `osd replace`. With `may_zap`, the old OSD's journal partition is wiped and used again.
    pub fn replace_osd(&mut self, id: u32, host: &str, disks: &Disks, may_zap: bool) -> Result<(), Failure> {
        let old = self.cluster()?.osds.iter().find(|o| o.id == id);
        let old = old.ok_or_else(|| no_such_osd(id))?;
        match self.place(host, &disks.data)?.osd {
            Some(new) if new.uuid == old.uuid => {
                self.warn(host, format!("{} has osd.{id} already", disks.data))
            }
            Some(other) if other.id.is_some() => {
                let why = format!("{} has another OSD", disks.data);
                return Err(Failure::new(why, format!("ceph-deploy disk list {host}")).on(host));
            }
            begun => {
                self.take_out(&[old])?;
                self.at_monitor(Step::Destroy(id))?;
                let journal = disks.journal.as_ref().map(|path| self.place(host, path)).transpose()?;
                if let Some(mut journal) =
                    journal.filter(|j| may_zap && begun.is_none() && j.kind == Kind::Partition)
                {
                    journal.owners.retain(|r| r.uuid != old.uuid);
                    journal.check_zap().map_err(|e| e.on(host))?;
                    self.plan.losses.push(format!("{host}: all on {}", journal.path));
                    self.zapped.insert((host.into(), journal.real));
                    self.step(host, Step::Zap(journal.path))?;
                }
            }
        }
        self.prepare_as(host, disks, None, Some(id))?;
        self.activate(host, &disks.data)?;
        self.at_monitor(Step::Weigh(id))
    }
}
