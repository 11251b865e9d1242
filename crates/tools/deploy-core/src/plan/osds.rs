//! Plans for OSDs and their disks.

use super::planner::{Planner, Stage};
use crate::disks::{Disks, Record};
use crate::facts::{Osd, Package};
use crate::failure::Failure;
use crate::files;
use crate::layout::Layout;
use crate::path_info::{OsdPaths, PathInfo, PathKind};
use crate::step::{Daemon, Step};

fn no_such_osd(id: u32) -> Failure {
    Failure::new(format!("osd.{id} does not exist"), "ceph osd tree")
}

impl Planner<'_> {
    /// A path's state as the steps so far leave it.
    fn path_info(&self, host: &str, path: &str) -> Result<PathInfo, Failure> {
        let path_info = self.world.host(host)?.path_info(path);
        Ok(if self.zapped.contains(&(host.into(), path_info.real.clone())) {
            path_info.zapped()
        } else {
            path_info
        })
    }

    fn osd_paths(&self, host: &str, disks: &Disks) -> Result<OsdPaths, Failure> {
        self.world.host(host)?;
        Ok(OsdPaths::of(disks, |path| self.path_info(host, path).unwrap_or_default()))
    }

    fn check_level(&self, host: &str, disks: &Disks) -> Result<(), Failure> {
        let level = self.world.cluster().and_then(|cluster| cluster.format_level);
        self.osd_paths(host, disks)?.check_level(level).map_err(|e| e.on(host))
    }

    /// Comes before the first step that wipes or removes anything for a new OSD.
    fn require_means(&mut self, host: &str, disks: &Disks) -> Result<(), Failure> {
        // The installed program opens the partitions at each start, and an earlier one knows fewer kinds.
        let is_other = self.world.host(host)?.package == Package::Other && !self.installed.contains(host);
        let is_volume = |path: &String| self.path_info(host, path).is_ok_and(|p| p.kind == PathKind::Volume);
        if is_other && (disks.is_encrypted || disks.db.is_some() || disks.paths().any(is_volume)) {
            return Err(Failure::new("it has another build of loligo", "loligo deploy upgrade").on(host));
        }

        self.check_level(host, disks)?;
        let is_first = disks.is_encrypted && self.encrypting.insert(host.into());
        if is_first { self.step(host, Step::RequireLuks) } else { Ok(()) }
    }

    /// `disk zap`.
    pub fn zap(&mut self, host: &str, path: &str) -> Result<(), Failure> {
        let path_info = self.path_info(host, path)?;
        path_info.check_zap().map_err(|e| e.on(host))?;

        // A disk that came from another host has no record here.
        let is_its =
            |o: &&Osd| path_info.guids.contains(&o.uuid) && !path_info.osds.iter().any(|r| r.uuid == o.uuid);
        if let Some(Osd { id, .. }) = self.world.cluster().and_then(|c| c.osds.iter().find(is_its)) {
            let why = format!("{path} holds osd.{id} of this cluster");
            let next = format!(
                "ceph-deploy osd remove {id}; or, to use it again: ceph-deploy osd activate {host}:{path}"
            );
            return Err(Failure::new(why, next).on(host));
        }

        self.guard_zap(host, &path_info)?;
        self.guard_foreign_content(host, &path_info)?;
        self.plan
            .losses
            .extend(path_info.content.map(|content| format!("{host}: all on {path} ({content})")));
        self.zapped.insert((host.into(), path_info.real));
        self.step(host, Step::Zap(path.into()))
    }

    /// `--zap-disk`: wipes the data's device, unless this command has made its OSD in an earlier run.
    pub fn zap_for(&mut self, host: &str, disks: &Disks) -> Result<(), Failure> {
        if !self.path_info(host, &disks.data)?.osds.is_empty() {
            return Ok(());
        }
        self.require_means(host, disks)?;
        self.zap(host, &disks.data)
    }

    /// `osd prepare`.
    pub fn prepare(&mut self, host: &str, disks: &Disks, fs_type: Option<&str>) -> Result<(), Failure> {
        self.warn_of_division(host, disks)?;
        self.prepare_as(host, disks, &disks.shares().collect::<Vec<_>>(), fs_type, None)
    }

    /// Makes the OSDs that some shares of a disk lack.
    pub(super) fn prepare_as(
        &mut self,
        host: &str,
        disks: &Disks,
        shares: &[u32],
        fs_type: Option<&str>,
        id: Option<u32>,
    ) -> Result<(), Failure> {
        self.equip(host)?;
        let osd_paths = self.osd_paths(host, disks)?;
        let mut missing = Vec::new();
        for &share in shares {
            match osd_paths.data.existing(disks, share).map_err(|e| e.on(host))? {
                Some((id, record)) => self.warn_of_differences(host, id, record, disks),
                None => missing.push(share),
            }
        }

        if missing.is_empty() {
            return Ok(());
        }

        self.check_networks(host)?;
        for &share in &missing {
            osd_paths.check_new(disks, share).map_err(|e| e.on(host))?;
            Layout::new(self.conf()?, disks, &osd_paths, share).map_err(|e| e.on(host))?;
        }

        let others = osd_paths.beside_data().map(|path_info| (path_info, path_info.kind == PathKind::Disk));
        for (path_info, is_shared) in [(&osd_paths.data, false)].into_iter().chain(others) {
            let before = self.taken.insert((host.into(), path_info.real.clone()), is_shared);
            if before.is_some_and(|was_shared| !was_shared || !is_shared) {
                return Err(Failure::new(
                    format!("{} is named for two OSDs", path_info.path),
                    Failure::AGAIN,
                )
                .on(host));
            }
        }

        self.require_means(host, disks)?;
        missing.into_iter().try_for_each(|share| {
            self.step(
                host,
                Step::Prepare { disks: disks.clone(), share, id, fs_type: fs_type.map(str::to_owned) },
            )
        })
    }

    /// Tells where an OSD that exists is not as it is asked for now.
    pub(super) fn warn_of_differences(&mut self, host: &str, id: u32, record: &Record, disks: &Disks) {
        let was = &record.requested;
        // The record of a disk from another host has no names that the operator gave.
        let has_other_db =
            record.db.is_some() != disks.db.is_some() || (was.db.is_some() && was.db != disks.db);
        for (differs, what) in [
            (was.journal != disks.journal, "keeps its journal"),
            (has_other_db, "keeps its index where it is"),
            (!was.is_encrypted && disks.is_encrypted, "is not encrypted"),
        ] {
            if differs {
                self.warn(host, format!("osd.{id} {what}; `osd replace` changes that"));
            }
        }

        if was.is_encrypted && !disks.is_encrypted {
            self.warn(host, format!("osd.{id} stays encrypted, though dmcrypt is not asked for"));
        }
    }

    /// `osd activate`.
    pub fn activate(&mut self, host: &str, path: &str) -> Result<(), Failure> {
        self.equip(host)?;
        let path_info = self.path_info(host, path)?;
        let gets_more = self.taken.contains_key(&(host.into(), path_info.real));
        if gets_more || !path_info.osds.iter().any(|r| r.is_ready) {
            return self.step(host, Step::Activate(path.into()));
        }

        path_info.osds.iter().try_for_each(|record| self.start_osd(host, record))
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
        for Osd { id, uuid, host, is_up, .. } in osds {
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

        for osd in osds {
            self.at_monitor(Step::DropOsd(osd.id))?;
            self.forget_passphrase(&osd.uuid);
        }

        Ok(())
    }

    /// The disk of an encrypted OSD that is gone must be unreadable, so the saved passphrase goes, too.
    fn forget_passphrase(&mut self, uuid: &str) {
        for file in files::of_encrypted_osd(uuid) {
            if self.files.remove(&file) {
                self.local(Stage::Delete(file));
            }
        }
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

    /// `osd replace-db`. The OSD fills the new partition from the copies that lie with its data.
    pub fn replace_db(&mut self, id: u32, host: &str, path: &str) -> Result<(), Failure> {
        self.equip(host)?;
        let list = format!("ceph-deploy osd list {host}");
        let mapped = &self.cluster()?.osds;

        let mut records = self.world.host(host)?.osds.iter().filter(|r| r.ready() == Some(id));
        let found = records.find_map(|r| Some((r, mapped.iter().find(|o| o.uuid == r.uuid)?)));
        let (record, osd) =
            found.ok_or_else(|| Failure::new(format!("it has no osd.{id}"), list).on(host))?;
        if record.db.is_none() {
            let next = format!("ceph-deploy osd replace {id} {host}:DISK --block-db {path}");
            return Err(Failure::new(format!("osd.{id} has no block.db"), next).on(host));
        }

        let path_info = self.path_info(host, path)?;
        if path_info.has_db_of(record) {
            self.warn(host, format!("{path} has the index of osd.{id} already"));
            return self.start_osd(host, record);
        }

        path_info.check_db(record.requested.is_encrypted).map_err(|e| e.on(host))?;
        self.require_means(host, &Disks { db: Some(path.into()), ..record.requested.clone() })?;
        let daemon = Daemon::Osd(id);
        if osd.is_up {
            self.at_monitor(Step::AwaitSpare(daemon.clone()))?;
        }

        self.step(host, Step::Stop(daemon.clone()))?;
        self.step(host, Step::ReplaceDb(id, path.into()))?;
        self.step(host, Step::Start(daemon.clone()))?;
        self.step(host, Step::Await(daemon))
    }

    /// `osd replace`. With `may_zap`, the old partitions of journal and index are wiped and used again.
    pub fn replace_osd(&mut self, id: u32, host: &str, disks: &Disks, may_zap: bool) -> Result<(), Failure> {
        let old = self.cluster()?.osds.iter().find(|o| o.id == id);
        let old = old.ok_or_else(|| no_such_osd(id))?;
        let record = self.world.members().flat_map(|(_, host)| &host.osds).find(|r| r.uuid == old.uuid);
        if record.is_some_and(|r| r.requested.is_encrypted) && !disks.is_encrypted {
            let why = format!("osd.{id} is encrypted, and its successor would not be");
            return Err(Failure::new(why, "add --dmcrypt; or use `osd remove` and `osd create`"));
        }

        let osd_paths = self.osd_paths(host, disks)?;
        let data = &osd_paths.data;
        let share = if let Some(new) = data.osds.iter().find(|r| r.uuid == old.uuid) {
            self.warn(host, format!("{} has osd.{id} already", disks.data));
            new.share
        } else {
            // The old share comes first: the other OSDs of a dead disk will want theirs.
            let desired = record.map(|r| r.share).filter(|share| disks.shares().contains(share));
            let is_free = |share: &u32| data.osd(*share).is_none_or(|r| r.id.is_none());
            let begun = data.osds.iter().map(|r| r.share);
            let Some(share) = begun.chain(desired).chain(disks.shares()).find(is_free) else {
                let why = format!("{} has another OSD", disks.data);
                return Err(Failure::new(why, format!("ceph-deploy disk list {host}")).on(host));
            };

            self.require_means(host, disks)?;
            self.take_out(&[old])?;
            self.at_monitor(Step::Destroy(id))?;
            self.forget_passphrase(&old.uuid);

            let may_zap = may_zap && data.osd(share).is_none();
            for mut path_info in osd_paths.beside_data().filter(|p| may_zap && p.is_undivided()).cloned() {
                path_info.owners.retain(|r| r.uuid != old.uuid);
                path_info.check_zap().map_err(|e| e.on(host))?;
                let mut others = self.cluster()?.osds.iter().filter(|osd| osd.id != id);
                if let Some(Osd { id, .. }) = others.find(|osd| path_info.has_unrecorded(&osd.uuid)) {
                    let why = format!("{} holds a part of osd.{id} of this cluster", path_info.path);
                    return Err(Failure::new(why, format!("ceph-deploy disk list {host}")).on(host));
                }

                self.guard_foreign_content(host, &path_info)?;
                self.plan.losses.push(format!("{host}: all on {}", path_info.path));
                self.zapped.insert((host.into(), path_info.real));
                self.step(host, Step::Zap(path_info.path))?;
            }

            share
        };

        self.warn_of_division(host, disks)?;
        self.prepare_as(host, disks, &[share], None, Some(id))?;
        self.activate(host, &disks.data)?;
        self.at_monitor(Step::Weigh(id))
    }
}
