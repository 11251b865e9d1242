//! Daemons of services (`rbd-mirror`, gateways, targets) that registered with the manager, and the service
//! map of them.
//!
//! Any client that is logged in may register one, as with stock: capabilities for the manager are not asked
//! for. A daemon leaves when it says so, or when it has been silent for `mgr_service_beacon_grace`. The end
//! of its session alone says nothing: it may come back.

use crate::Texts;
use command::print::bare;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::bounds::{bytes_of, exceeds_metadata_limits};
use types::servicemap::{Service, ServiceDaemon, ServiceMap};
use types::{EntityAddr, Epoch, Utime};

/// Service daemons that are known at once, and the bytes of what they say of themselves in all.
const DAEMONS_MAX: usize = 4096;
const BYTES_MAX: usize = 32 << 20;
/// Longest name of a service or of its daemon.
const NAME_MAX: usize = 256;
/// Kinds of Ceph's own daemons: no service has such a name.
const OWN: [&str; 6] = ["auth", "client", "mds", "mgr", "mon", "osd"];

/// The name of a service daemon: service and daemon.
pub(crate) type Name = (String, String);

/// Facts on a service daemon that are not in the map.
#[derive(Clone, Debug, Default)]
pub(crate) struct DaemonStatus {
    /// Its session, and the entity that was proven there.
    session: u64,
    entity: String,
    /// Its status, and since when.
    pub status: Texts,
    pub status_stamp: Utime,
    /// When it reported last.
    pub last_beacon: Utime,
}

/// The session that registers a daemon.
pub(crate) struct Registrant<'a> {
    pub session: u64,
    pub entity: &'a str,
    pub gid: u64,
    pub addr: EntityAddr,
}

/// All that registered.
#[derive(Clone, Debug, Default)]
pub(crate) struct Services {
    /// The service map. Its epochs count from the start of this manager.
    pub map: ServiceMap,
    heard: BTreeMap<Name, DaemonStatus>,
}

/// True for a kind of Ceph's own daemons.
pub fn is_own(service: &str) -> bool {
    OWN.contains(&service)
}

fn is_name(text: &str) -> bool {
    (1..=NAME_MAX).contains(&text.len()) && !text.chars().any(char::is_control)
}

impl Services {
    fn changed(&mut self, now: Utime) {
        self.map.epoch = Epoch(self.map.epoch.0.saturating_add(1));
        self.map.modified = now;
    }

    fn bytes(&self) -> usize {
        let metadata = self.map.services.values().flat_map(|s| s.daemons.values()).map(|d| &d.metadata);
        metadata.chain(self.heard.values().map(|h| &h.status)).map(bytes_of).sum()
    }

    /// Registers a daemon; false when that is refused.
    pub(crate) fn register(
        &mut self,
        name: &Name,
        who: &Registrant<'_>,
        metadata: Texts,
        status: Texts,
        live: &BTreeSet<u64>,
        now: Utime,
    ) -> bool {
        let (service, daemon) = name;
        let old = self.heard.get(name);

        // Nobody takes the name of a daemon that somebody else runs.
        let taken = old.is_some_and(|h| h.entity != who.entity && live.contains(&h.session));
        let has_capacity = old.is_some() || self.heard.len() < DAEMONS_MAX;
        let ok = is_name(service) && is_name(daemon) && !is_own(service);
        let small = !exceeds_metadata_limits(&metadata) && !exceeds_metadata_limits(&status);
        if !ok
            || taken
            || !small
            || !has_capacity
            || self.bytes() + bytes_of(&metadata) + bytes_of(&status) > BYTES_MAX
        {
            return false;
        }

        let epoch = self.map.epoch.next();
        let d = self.map.services.entry(service.clone()).or_default().daemons.entry(daemon.clone());
        let d = d.or_default();
        if d.gid != who.gid || d.metadata != metadata {
            *d = ServiceDaemon {
                gid: who.gid,
                addr: who.addr,
                start_epoch: epoch,
                start_stamp: now,
                metadata,
                task_status: Texts::new(),
            };
            self.changed(now);
        }

        let session = who.session;
        let entity = who.entity.to_owned();
        let heard = DaemonStatus { session, entity, status, status_stamp: now, last_beacon: now };
        self.heard.insert(name.clone(), heard);
        true
    }

    /// A daemon reported; false when it is not known (any more).
    pub(crate) fn report(&mut self, name: &Name, session: u64, status: Option<Texts>, now: Utime) -> bool {
        let Some(h) = self.heard.get_mut(name).filter(|h| h.session == session) else { return false };
        h.last_beacon = now;
        if let Some(status) = status {
            h.status = status;
            h.status_stamp = now;
        }

        true
    }

    /// The daemon that a session was leaves; the same daemon on a newer session stays.
    pub(crate) fn remove(&mut self, name: &Name, session: u64, now: Utime) {
        if self.heard.get(name).is_some_and(|h| h.session == session) {
            self.forget(name, now);
        }
    }

    fn forget(&mut self, name: &Name, now: Utime) {
        self.heard.remove(name);
        if let Some(s) = self.map.services.get_mut(&name.0) {
            s.daemons.remove(&name.1);
            if s.daemons.is_empty() {
                self.map.services.remove(&name.0);
            }
        }

        self.changed(now);
    }

    /// Daemons that have been silent for longer than `grace` are gone.
    pub(crate) fn tick(&mut self, grace: Duration, now: Utime) {
        let silent = |(n, h): (&Name, &DaemonStatus)| (now.since(h.last_beacon) > grace).then(|| n.clone());
        let gone: Vec<Name> = self.heard.iter().filter_map(silent).collect();
        gone.iter().for_each(|n| self.forget(n, now));
    }

    /// Each daemon with its status.
    pub(crate) fn heard(&self) -> impl Iterator<Item = (&Name, &DaemonStatus)> {
        self.heard.iter()
    }
}

/// A service as `ceph -s` shows it: `2 gateways active (1 hosts, 1 zones)`.
pub fn summary(s: &Service) -> String {
    if !s.summary.is_empty() {
        return s.summary.clone();
    }
    if s.daemons.is_empty() {
        return "no daemons active".to_owned();
    }

    let all = || s.daemons.values().map(|d| &d.metadata);
    let kind = all().filter_map(|m| m.get("daemon_type")).next_back().map_or("daemon", String::as_str);
    let groups: Vec<String> = [("host", "hostname"), ("zone", "zone_id")]
        .into_iter()
        .filter_map(|(label, key)| {
            let different: BTreeSet<&String> = all().filter_map(|m| m.get(key)).collect();
            // (Of one, too, stock says "hosts".)
            (!different.is_empty()).then(|| format!("{} {label}s", different.len()))
        })
        .collect();

    let n = s.daemons.len();
    let groups = if groups.is_empty() { String::new() } else { format!(" ({})", groups.join(", ")) };
    format!("{n} {kind}{} active{groups}", if n > 1 { "s" } else { "" })
}

fn service_json(s: &Service) -> Value {
    let mut daemons = Map::new();
    daemons.insert("summary".into(), s.summary.clone().into());
    for (id, d) in &s.daemons {
        let v = json!({
            "start_epoch": d.start_epoch.0, "start_stamp": d.start_stamp.to_string(), "gid": d.gid,
            "addr": bare(&d.addr), "metadata": d.metadata, "task_status": d.task_status,
        });
        daemons.insert(id.clone(), v);
    }

    json!({ "daemons": daemons })
}

/// The service map as JSON.
pub fn json(m: &ServiceMap) -> Value {
    let services: Map<String, Value> = m.services.iter().map(|(n, s)| (n.clone(), service_json(s))).collect();
    json!({"epoch": m.epoch.0, "modified": m.modified.to_string(), "services": services})
}

#[cfg(test)]
mod tests {
    use super::*;

    fn who(session: u64, entity: &str) -> Registrant<'_> {
        Registrant { session, entity, gid: session + 100, addr: EntityAddr::default() }
    }

    fn texts(list: &[(&str, &str)]) -> Texts {
        list.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
    }

    fn name(service: &str, daemon: &str) -> Name {
        (service.to_owned(), daemon.to_owned())
    }

    #[test]
    fn summaries_are_stocks() {
        let mut s = Services::default();
        let now = Utime::from_secs(100);
        let live = BTreeSet::new();
        let add = |s: &mut Services, service: &str, daemon: &str, metadata: &[(&str, &str)]| {
            assert!(s.register(
                &name(service, daemon),
                &who(1, "client.a"),
                texts(metadata),
                texts(&[]),
                &live,
                now
            ));
        };

        add(&mut s, "rbd-mirror", "4117", &[("hostname", "vm")]);
        add(&mut s, "iscsi", "h1:p", &[("hostname", "vm"), ("daemon_type", "portal")]);
        add(&mut s, "iscsi", "h2:p", &[("hostname", "vm"), ("daemon_type", "portal")]);
        add(&mut s, "rgw", "1", &[("hostname", "vm"), ("zone_id", "a"), ("daemon_type", "gateway")]);
        add(&mut s, "rgw", "2", &[("hostname", "w"), ("zone_id", "a")]);
        add(&mut s, "rgw", "3", &[("hostname", "w"), ("zone_id", "b"), ("daemon_type", "gw")]);
        add(&mut s, "bare", "x", &[]);

        let all: Vec<String> = s.map.services.values().map(summary).collect();
        assert_eq!(
            all,
            [
                "1 daemon active",
                "2 portals active (1 hosts)",
                "1 daemon active (1 hosts)",
                "3 gws active (2 hosts, 2 zones)"
            ]
        );
    }

    #[test]
    fn names_are_names_and_nobody_takes_anothers() {
        let mut s = Services::default();
        let now = Utime::from_secs(100);
        let live = BTreeSet::from([1, 2]);
        let mut try_it = |service: &str, daemon: &str, session, entity| {
            s.register(&name(service, daemon), &who(session, entity), texts(&[]), texts(&[]), &live, now)
        };
        assert!(try_it("rbd-mirror", "a", 1, "client.a"));

        assert!(!try_it("rbd-mirror", "a", 2, "client.b"), "it is client.a's, whose session lives");
        assert!(try_it("rbd-mirror", "a", 2, "client.a"), "it came back on another session");
        assert!(!try_it("osd", "1", 2, "client.b"));
        assert!(!try_it("a\nb", "1", 2, "client.b"));
        assert!(!try_it("a", "", 2, "client.b"));
        assert!(!try_it(&"x".repeat(257), "1", 2, "client.b"));

        let late = texts(&[("x", "y")]);
        assert!(
            !s.report(&name("rbd-mirror", "a"), 1, Some(late.clone()), now),
            "the older session speaks no more"
        );
        assert!(s.report(&name("rbd-mirror", "a"), 2, Some(late), now));
    }

    #[test]
    fn there_is_an_end_to_what_is_kept() {
        let mut s = Services::default();
        let now = Utime::from_secs(100);
        let large = texts(&[("x", &"y".repeat(60 << 10))]);
        let taken = (0..2000).filter(|n| {
            let n = name("a", &n.to_string());
            s.register(&n, &who(1, "client.a"), large.clone(), texts(&[]), &BTreeSet::new(), now)
        });
        assert_eq!(taken.count(), BYTES_MAX / ((60 << 10) + 1));

        s.tick(Duration::from_secs(60), Utime::from_secs(161));
        assert!(s.map.services.is_empty() && s.heard.is_empty());
    }
}
