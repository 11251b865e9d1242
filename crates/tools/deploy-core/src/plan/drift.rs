//! What `apply` undoes: the changes that a command or the web page has made since the last `apply`.

use super::line::Line;
use super::planner::Planner;
use crate::facts::Host;
use crate::failure::Failure;
use crate::spec::{HostSpec, Role, Spec};
use crate::step::{Daemon, Step};

/// The roles that commands give and take.
fn has_role(host: &Host, role: Role) -> bool {
    let mut daemons = host.daemons.iter().map(|(daemon, _)| daemon);
    daemons.any(|daemon| matches!((daemon, role), (Daemon::Mon(_), Role::Mon) | (Daemon::Mds(_), Role::Mds)))
}

/// Where both files agree, and the host differs. Each change comes with the edit that keeps it.
fn changes(host: &Host, last: &HostSpec, next: &HostSpec) -> Vec<(String, String)> {
    let mut all = Vec::new();
    let lines = Vec::from_iter(last.osds.iter().chain(&next.osds).map(|disks| Line::new(host, disks)));
    for record in host.osds.iter().filter(|record| !lines.iter().any(|line| line.keeps(record))) {
        let Some(id) = record.ready() else { continue };
        let disks = &record.requested;
        all.push((format!("osd.{id} was made on {disks}"), format!("add {disks} to the host's osds")));
    }

    for disks in next.osds.iter().filter(|disks| last.osds.contains(disks)) {
        if Line::new(host, disks).ids().contains(&None) {
            all.push((
                format!("an OSD on {disks} was removed"),
                format!("take {disks} out of the host's osds"),
            ));
        }
    }

    for (role, name) in [(Role::Mon, "mon"), (Role::Mds, "mds")] {
        let is_wanted = next.roles.contains(&role);
        if last.roles.contains(&role) == is_wanted && has_role(host, role) != is_wanted {
            let (change, edit) = if is_wanted { ("removed", "drop") } else { ("made", "add") };
            all.push((format!("its {name} was {change}"), format!("{edit} the role {name:?}")));
        }
    }

    all
}

impl Planner<'_> {
    /// The last step of an `apply`. The next one would take whatever was left undone for somebody's change.
    pub(super) fn keep_file(&mut self, spec: &Spec) -> Result<(), Failure> {
        let is_kept =
            self.world.cluster().and_then(|cluster| cluster.applied_file.as_ref()) == Some(&spec.text);
        if is_kept || self.has_other_build(spec) {
            return Ok(());
        }

        self.at_monitor(Step::KeepFile(spec.text.clone()))
    }

    /// The file of the last `apply`.
    pub(super) fn last_spec(&self) -> Option<Spec> {
        Spec::parse(self.world.cluster()?.applied_file.as_ref()?).ok()
    }

    /// A folder's file may be older than the last `apply`. Backups and alerts that end are missed too late.
    fn warn_of_dropped_jobs(&mut self, last: &Spec, next: &Spec) {
        let tables = |spec: &Spec| {
            let steward = spec.steward();
            let schedules = steward.schedules.keys().map(|name| format!("[schedules.{name}]"));
            let stores = steward.stores.keys().map(|name| format!("[stores.{name}]"));
            let targets = steward.notify.keys().map(|name| format!("[notify.{name}]"));
            Vec::from_iter(schedules.chain(stores).chain(targets))
        };

        let kept = tables(next);
        let Ok(host) = self.monitor_host() else { return };
        for table in tables(last).into_iter().filter(|table| !kept.contains(table)) {
            self.warn(&host, format!("the file of the last apply had {table}, and this one lacks it"));
        }
    }

    pub(super) fn warn_of_drift(&mut self, spec: &Spec) {
        let world = self.world;
        let Some(last) = self.last_spec() else { return };
        self.warn_of_dropped_jobs(&last, spec);

        for (name, answer) in &world.hosts {
            let Ok(host) = answer else { continue };
            let found = match (last.hosts.get(name), spec.hosts.get(name)) {
                (Some(last), Some(next)) => changes(host, last, next),
                (None, None) if !host.daemons.is_empty() => {
                    vec![("it has joined the cluster".to_owned(), format!("add [hosts.{name}]"))]
                }
                _ => continue,
            };

            for (change, edit) in found {
                self.warn(
                    name,
                    format!(
                        "{change} after the last apply, and this file undoes that; to keep it so, {edit}"
                    ),
                );
            }
        }
    }
}
