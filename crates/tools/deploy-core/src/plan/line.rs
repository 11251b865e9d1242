//! [`Line`]: an item of `osds` in the file of `deploy apply`, and the plan that brings its OSDs about.

use super::planner::Planner;
use crate::disks::{Disks, Record};
use crate::facts::Host;
use crate::failure::Failure;
use crate::path_info::{PathInfo, PathKind, redividing};

pub(super) struct Line<'a> {
    disks: &'a Disks,
    path_info: PathInfo,
    /// The OSDs that it means. The name that they were made with counts before the disk that has this name
    /// today.
    osds: Vec<Record>,
}

impl<'a> Line<'a> {
    pub(super) fn new(host: &Host, disks: &'a Disks) -> Line<'a> {
        let path_info = host.path_info(&disks.data);
        let is_named = |r: &&Record| r.is_ready && r.requested.data == disks.data;
        let mut osds: Vec<Record> = host.osds.iter().filter(is_named).cloned().collect();
        if osds.is_empty() || osds.iter().any(|r| path_info.osds.contains(r)) {
            let others: Vec<Record> = path_info.osds.iter().filter(|r| !osds.contains(r)).cloned().collect();
            osds.extend(others);
        }

        osds.sort_by_key(|r| r.share);
        Line { disks, path_info, osds }
    }

    /// True for an OSD that it means by either name.
    pub(super) fn keeps(&self, record: &Record) -> bool {
        self.osds.contains(record) || self.path_info.osds.contains(record)
    }

    fn ready(&self) -> impl Iterator<Item = (u32, &Record)> {
        self.osds.iter().filter_map(|r| Some((r.ready()?, r)))
    }

    /// The number of shares of its disk, if that is not the file's.
    fn other_count(&self) -> Option<u32> {
        self.ready()
            .map(|(_, r)| r.requested.osds_per_device)
            .find(|count| *count != self.disks.osds_per_device)
    }

    /// The shares that lack an OSD.
    fn missing(&self) -> Vec<u32> {
        let is_missing = |share: &u32| !self.ready().any(|(_, r)| r.share == *share);
        self.disks.shares().filter(is_missing).filter(|_| self.other_count().is_none()).collect()
    }

    /// Its OSDs after the plan, with the numbers of those that exist.
    pub(super) fn ids(&self) -> Vec<Option<u32>> {
        self.ready().map(|(id, _)| Some(id)).chain(self.missing().iter().map(|_| None)).collect()
    }
}

impl Planner<'_> {
    /// Starts the OSDs of a line, and makes those that are missing. It changes none that exists.
    pub(super) fn grow_line(&mut self, name: &str, disks: &Disks) -> Result<(), Failure> {
        let host = self.world.host(name)?;
        let line = Line::new(host, disks);
        for (id, record) in line.ready() {
            if host.lost.contains(&id) {
                let mut next = format!("ceph-deploy osd replace {id} {name}:{disks}");
                if record.db.is_some() {
                    next +=
                        &format!("; if it had only the index: ceph-deploy osd replace-db {id} {name}:DISK");
                }
                self.warn(name, format!("a disk of osd.{id} is missing; for a new one: {next}"));
            } else {
                self.warn_of_differences(name, id, record, disks);
                self.start_osd(name, record)?;
            }
        }

        let data = &disks.data;
        let missing = line.missing();
        if let Some(count) = line.other_count() {
            let next = redividing(name, data, line.ready().map(|(id, _)| id));
            self.warn(name, format!("{data} keeps osds_per_device = {count}; {next}"));
        }

        if missing.is_empty() {
            return Ok(());
        }

        if line.ready().next().is_some() && !line.ready().any(|(_, r)| line.path_info.osds.contains(r)) {
            self.warn(
                name,
                format!("the disk that was {data} lacks an OSD, but is gone or has another name"),
            );
            return Ok(());
        }

        if line.path_info.kind == PathKind::Missing {
            let next = format!("ceph-deploy disk list {name}; correct the file, or take the disk out of it");
            return Err(Failure::new(format!("{data} does not exist"), next).on(name));
        }

        self.prepare_as(name, disks, &missing, None, None)?;
        self.activate(name, data)
    }
}
