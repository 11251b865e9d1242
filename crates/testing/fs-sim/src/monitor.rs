//! The real monitor in the simulation: its store with a file system, and what follows from its maps.

use crate::net::{MONITOR, Process, address};
use crate::osd::Fence;
use crate::world::{Ev, World};
use mds_core::daemon::Event;
use messages::MMdsMap;
use mon_core::testing::{Disk, World as Monitor};
use mon_core::{MonEvent, Role};
use sim::clock::SEC;
use std::rc::Rc;
use std::sync::OnceLock;
use types::AddrType;
use types::mdsmap::MdsMap;

pub const DAEMONS: [&str; 3] = ["a", "b", "c"];

fn command(monitor: &mut Monitor, json: &str) {
    let (result, text, _) = monitor.command(Role::Mon, json);
    assert_eq!(result, 0, "{json}: {text}");
}

/// The store with which every run begins.
fn first_store() -> Disk {
    let mut monitor = Monitor::new(1);
    for pool in ["meta", "data"] {
        command(&mut monitor, &format!(r#"{{"prefix":"osd pool create","pool":"{pool}","pg_num":1}}"#));
    }

    command(&mut monitor, r#"{"prefix":"fs new","fs_name":"fs","metadata":"meta","data":"data"}"#);
    command(&mut monitor, r#"{"prefix":"fs set","fs_name":"fs","var":"session_timeout","val":"30"}"#);
    command(&mut monitor, r#"{"prefix":"fs set","fs_name":"fs","var":"session_autoclose","val":"40"}"#);
    command(
        &mut monitor,
        r#"{"prefix":"config set","who":"mon","name":"mon_osd_blocklist_default_expire","value":"10"}"#,
    );
    for name in DAEMONS {
        let key = format!(
            r#"{{"prefix":"auth get-or-create","entity":"mds.{name}","caps":["mon","profile mds"]}}"#
        );
        command(&mut monitor, &key);
    }

    monitor.disk
}

/// A monitor, and a session that gets every MDS map on behalf of all clients.
pub fn start(with_standby_replay: bool) -> (Monitor, u64) {
    static STORE: OnceLock<Disk> = OnceLock::new();
    let mut monitor = Monitor::open_disk(STORE.get_or_init(first_store).clone());
    if with_standby_replay {
        command(
            &mut monitor,
            r#"{"prefix":"fs set","fs_name":"fs","var":"allow_standby_replay","val":"true"}"#,
        );
    }

    let session = monitor.open(Role::Mon, "client.admin", 9001, "allow *");
    monitor.subscribe(session, "mdsmap", 0);
    (monitor, session)
}

impl World {
    pub fn tick_monitor(&mut self) {
        self.monitor.advance(1);
        self.follow_monitor();
        self.after(SEC, Ev::MonitorTick);
    }

    pub fn tell_monitor(&mut self, event: MonEvent) {
        self.monitor.event(event);
        self.follow_monitor();
    }

    pub fn fail_daemon(&mut self, daemon: Process) {
        command(&mut self.monitor, &format!(r#"{{"prefix":"mds fail","role_or_gid":"{daemon}"}}"#));
        self.follow_monitor();
    }

    /// Passes on what the monitor has sent and decided.
    fn follow_monitor(&mut self) {
        for line in std::mem::take(&mut self.monitor.lines) {
            self.note(|| format!("mon: {line}"));
        }

        for (session, message) in std::mem::take(&mut self.monitor.sent) {
            if let Some((gid, _)) = self.daemons.iter().find(|(_, daemon)| daemon.mon_session == session) {
                self.send(MONITOR, *gid, Ev::Daemon(*gid, Event::Mon(message)));
            } else if session == self.map_session {
                let map = message.decode::<MMdsMap>().and_then(|m| denc::from_bytes(&m.encoded));
                self.publish(map.expect("the monitor's map decodes"));
            }
        }

        let osdmap = self.monitor.core.osdmap();
        if std::mem::replace(&mut self.osdmap_epoch, osdmap.epoch) == osdmap.epoch {
            return;
        }

        let is_listed = |process: &Process| osdmap.is_blocklisted(&address(AddrType::Any, *process));
        let (listed, unlisted): (Vec<_>, Vec<_>) = self.processes.clone().partition(is_listed);
        for process in listed {
            self.osd
                .blocklisted
                .entry(process)
                .or_insert(Fence { epoch: self.osdmap_epoch, since: self.now });
            self.evicted(process);
        }

        for process in unlisted {
            if let Some(fence) = self.osd.blocklisted.remove(&process) {
                self.fence_expired(process, fence.since);
            }
        }
    }

    fn publish(&mut self, map: MdsMap) {
        if !map.damaged.is_empty() && !self.has_lost_metadata {
            self.fail("the rank is marked as damaged".into());
        }

        self.mdsmap = Rc::new(map);
        for client in self.mounts.keys().copied().collect::<Vec<_>>() {
            self.send(MONITOR, client, Ev::Map(client, self.mdsmap.clone()));
        }
    }
}
