//! Counters of what projects use.
//!
//! Invariant: the counters of a project are the sum over its records ([`Tables::faults`]). So volumes,
//! snapshots, backups, groups and moves are changed by [`Tables::save`] and [`Tables::drop_row`] alone, which
//! change the counters with them.

use super::groups::Group;
use super::moves::Move;
use super::rows::{Backup, Snapshot, Tables, Task, Usage, Volume};
use crate::table::{Row, Table};
use std::collections::BTreeMap;

/// The share of a record in the counters.
pub struct Charge {
    pub project: String,
    pub counts: Vec<(String, u64)>,
}

/// A record that counts.
pub trait Charged: Row {
    fn table(all: &mut Tables) -> &mut Table<Self>;
    fn charge(&self) -> Charge;
}

impl Charged for Volume {
    fn table(all: &mut Tables) -> &mut Table<Volume> {
        &mut all.volumes
    }

    fn charge(&self) -> Charge {
        let size = match self.task {
            Some(Task::Extend(to)) => to.max(self.size),
            _ => self.size,
        };
        let counts = vec![
            ("volumes".into(), 1),
            ("gigabytes".into(), size),
            (format!("volumes/{}", self.volume_type_id), 1),
            (format!("gigabytes/{}", self.volume_type_id), size),
        ];
        Charge { project: self.project.clone(), counts }
    }
}

impl Charged for Snapshot {
    fn table(all: &mut Tables) -> &mut Table<Snapshot> {
        &mut all.snapshots
    }

    fn charge(&self) -> Charge {
        let counts = vec![
            ("snapshots".into(), 1),
            ("gigabytes".into(), self.size),
            (format!("snapshots/{}", self.volume_type_id), 1),
            (format!("gigabytes/{}", self.volume_type_id), self.size),
        ];
        Charge { project: self.project.clone(), counts }
    }
}

impl Charged for Move {
    fn table(all: &mut Tables) -> &mut Table<Move> {
        &mut all.moves
    }

    fn charge(&self) -> Charge {
        let counts = |volume_type| {
            vec![(format!("volumes/{volume_type}"), 1), (format!("gigabytes/{volume_type}"), self.size)]
        };
        Charge {
            project: self.project.clone(),
            counts: self.volume_type.as_ref().map(counts).unwrap_or_default(),
        }
    }
}

impl Charged for Backup {
    fn table(all: &mut Tables) -> &mut Table<Backup> {
        &mut all.backups
    }

    fn charge(&self) -> Charge {
        let counts = vec![("backups".into(), 1), ("backup_gigabytes".into(), self.size)];
        Charge { project: self.project.clone(), counts }
    }
}

impl Charged for Group {
    fn table(all: &mut Tables) -> &mut Table<Group> {
        &mut all.groups
    }

    fn charge(&self) -> Charge {
        Charge { project: self.project.clone(), counts: vec![("groups".into(), 1)] }
    }
}

impl Tables {
    fn count(&mut self, charge: &Charge, add: bool) {
        let empty = || Usage { project: charge.project.clone(), counts: BTreeMap::new() };
        let mut usage = self.usage.get(&charge.project).cloned().unwrap_or_else(empty);
        for (name, n) in &charge.counts {
            let count = usage.counts.entry(name.clone()).or_default();
            *count = if add { *count + n } else { count.checked_sub(*n).expect("what was counted is there") };
        }

        usage.counts.retain(|_, n| *n > 0);
        if usage.counts.is_empty() {
            self.usage.remove(&charge.project);
        } else {
            self.usage.put(usage);
        }
    }

    /// Stores a record, in the place of one with its key.
    pub fn save<R: Charged>(&mut self, row: R) {
        let old = R::table(self).get(&row.key()).map(R::charge);
        let new = row.charge();
        let is_same = old.as_ref().is_some_and(|o| o.project == new.project && o.counts == new.counts);
        if !is_same {
            if let Some(old) = old {
                self.count(&old, false);
            }
            self.count(&new, true);
        }

        R::table(self).put(row);
    }

    /// Removes a record.
    pub fn drop_row<R: Charged>(&mut self, row: R) {
        let key = row.key();
        if let Some(old) = R::table(self).get(&key).map(R::charge) {
            self.count(&old, false);
            R::table(self).remove_key(&key);
        }
    }

    /// Removes the move of a volume, if it has one.
    pub fn drop_move(&mut self, volume: &str) {
        if let Some(row) = self.moves.get(volume).cloned() {
            self.drop_row(row);
        }
    }

    /// The use of a project, under a name.
    pub fn used(&self, project: &str, name: &str) -> u64 {
        self.usage.get(project).and_then(|u| u.counts.get(name)).copied().unwrap_or(0)
    }

    /// For tests: what is not as it should be, after any change.
    pub fn faults(&self) -> Vec<String> {
        let mut counted: BTreeMap<String, BTreeMap<String, u64>> = BTreeMap::new();
        let charges = self.volumes.iter().map(Volume::charge);
        let charges = charges.chain(self.snapshots.iter().map(Snapshot::charge));
        let charges = charges.chain(self.moves.iter().map(Move::charge));
        let charges = charges.chain(self.groups.iter().map(Group::charge));
        for c in charges.chain(self.backups.iter().map(Backup::charge)) {
            for (name, n) in c.counts.into_iter().filter(|(_, n)| *n > 0) {
                *counted.entry(c.project.clone()).or_default().entry(name).or_default() += n;
            }
        }

        let kept: BTreeMap<_, _> = self.usage.iter().map(|u| (u.project.clone(), u.counts.clone())).collect();
        let mut faults = Vec::new();
        if kept != counted {
            faults.push(format!("counters say {kept:?}, records {counted:?}"));
        }

        let lost = |volume: &String| self.volumes.get(volume).is_none();
        let attached = self.attachments.iter().filter(|a| lost(&a.volume));
        faults.extend(attached.map(|a| format!("attachment {} without a volume", a.id)));
        faults
            .extend(self.moves.iter().filter(|m| lost(&m.volume)).map(|m| format!("{m:?} without a volume")));

        let stray = self
            .swaps
            .iter()
            .filter(|s| self.moves.get(&s.volume).is_none() || self.attachments.get(&s.attachment).is_none());
        faults.extend(stray.map(|s| format!("{s:?} without its move or attachment")));

        let cut = self.snapshots.iter().filter(|s| lost(&s.volume));
        faults.extend(cut.map(|s| format!("snapshot {} without a volume", s.id)));
        let strays =
            self.volumes.iter().filter(|v| v.group.as_ref().is_some_and(|g| self.groups.get(g).is_none()));
        faults.extend(strays.map(|v| format!("volume {} without its group", v.id)));
        faults
    }
}
