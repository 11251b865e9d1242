//! Subscriptions: after a commit, and after a snapshot that replaced the whole state, every subscriber hears
//! of each map that is newer than its own.

use crate::authz;
use crate::config::ConfigLocation;
use crate::core::MonCore;
use crate::event::{MonEffect, Role, SessionId};
use crate::log::parse_level;
use crate::mgr::subs::{self, DIGEST};
use crate::session::{SUBS_MAX, Session};
use crate::state::{Changed, View};
use crate::{health, mds, mon, osd};
use denc::Features;
use messages::mon::SubItem;
use messages::{
    MConfig, MFormatLevel, MLog, MMgrDigest, MMgrMap, MMonSubscribe, MServiceMap, Message, PaxosHeader,
};
use replica::Batch;
use std::collections::BTreeMap;
use std::time::Duration;
use types::OsdId;
use types::logentry::LogEntry;

impl MonCore {
    /// Follows the new state, and tells the subscribers. `log` are the entries of the cluster log that are
    /// new.
    pub(crate) fn changed(&mut self, c: Changed, log: &[LogEntry]) {
        if c.osdmap {
            self.published.maps.clear();
        }

        if c.mgrmap || c.servicemap {
            self.follow_manager();
        }

        if c.config {
            self.read_central();
        }

        if c.auth {
            self.effects.push(MonEffect::AuthChanged);
        }

        if c.mgrmap {
            self.published.descriptions = None;
            self.end_manager_sessions();
        }

        if c.monmap {
            self.effects.push(MonEffect::MonmapChanged);
        }

        let v = &self.view;
        let maps = &mut self.published.maps;
        for (id, s) in &mut self.volatile.sessions {
            let mut out: Vec<Message> = Vec::new();
            if c.level {
                out.extend(mon::level::subscribed(v, s));
            }

            if c.monmap {
                out.extend(monmap(v, s));
            }

            if c.osdmap {
                if !s.is_lagging {
                    out.extend(maps.subscribed(v, s));
                }
                out.extend(osd::publish::creates(v, s));
            }

            if c.mgrmap {
                out.extend(mgrmap(v, s));
            }

            if c.servicemap {
                out.extend(servicemap(v, s));
            }

            if c.fsmap {
                let subs: Vec<String> = s.subs.keys().filter(|k| mds::is_ours(k)).cloned().collect();
                out.extend(subs.iter().filter_map(|what| mds::subscribed(v, s, what)));
            }

            if c.config {
                out.extend(config(v, s, false));
            }
            self.effects.extend(out.into_iter().map(|m| MonEffect::Send(*id, m)));
        }

        if c.osdmap {
            self.share_with_random_osd();
        }

        if !log.is_empty() {
            self.publish_log(log);
        }
    }

    pub(crate) fn subscribe(&mut self, id: SessionId, m: MMonSubscribe) {
        let Some(s) = self.volatile.sessions.get_mut(&id) else { return };
        if !m.hostname.is_empty() && m.hostname.len() < 256 {
            s.hostname.clone_from(&m.hostname);
        }

        let mut allowed = Vec::new();
        for (what, item) in &m.what {
            // Stock's older name.
            let what = if what == "osdmap.full" { "osdmap" } else { what.as_str() };
            let has_capacity = s.subs.len() < SUBS_MAX || s.subs.contains_key(what);
            if !has_capacity || !authz::subscription(&s.peer, what) {
                continue;
            }

            if what.starts_with("log-") {
                s.subs.retain(|k, _| !k.starts_with("log-"));
            }
            s.subs.insert(what.to_owned(), *item);
            allowed.push(what.to_owned());
        }

        let v = &self.view;
        let maps = &mut self.published.maps;
        let keys = self.published.keys;

        // A subscription names no cluster, so it counts only from a process that has booted here.
        if let (Some(osd), Some(sub)) = (s.osd_id().map(OsdId), m.what.get("osdmap"))
            && s.is_current(&v.osd.map, osd)
        {
            self.volatile.staleness.osd_has(v, osd, sub.start.saturating_sub(1));
        }

        let mut digest = None;
        for what in allowed {
            let out: Vec<Message> = match what.as_str() {
                DIGEST => {
                    digest = m.what.get(DIGEST).copied();
                    Vec::new()
                }
                MFormatLevel::SUBSCRIPTION => mon::level::subscribed(v, s).into_iter().collect(),
                "monmap" => monmap(v, s).into_iter().collect(),
                "config" => config(v, s, true).into_iter().collect(),
                "mgrmap" => mgrmap(v, s).into_iter().collect(),
                "osdmap" => maps.subscribed(v, s),
                "osd_pg_creates" => {
                    // An OSD subscribes again when a request to create a PG is older than all its maps.
                    s.creates_sent.clear();
                    osd::publish::creates(v, s).into_iter().collect()
                }
                "servicemap" => servicemap(v, s).into_iter().collect(),
                w if w.starts_with("log-") => newest_line(v, s).into_iter().collect(),
                w if w.starts_with("kv:") => subs::all(v, s, w, keys).into_iter().collect(),
                w => mds::subscribed(v, s, w).into_iter().collect(),
            };
            self.effects.extend(out.into_iter().map(|m| MonEffect::Send(id, m)));
        }

        if let Some(item) = digest {
            self.digest_subscribed(id, item);
        }
    }

    pub(crate) fn send_monmap(&mut self, id: SessionId) {
        let msg = self.volatile.sessions.get(&id).map(|s| mon::map_message(&self.view, s));
        self.effects.extend(msg.map(|m| MonEffect::Send(id, m)));
    }

    /// Subscribers that lag get their next OSDMaps.
    pub(crate) fn send_lagging_maps(&mut self) {
        for (id, s) in self.volatile.sessions.iter_mut().filter(|(_, s)| s.is_lagging) {
            let maps = self.published.maps.subscribed(&self.view, s);
            self.effects.extend(maps.into_iter().map(|m| MonEffect::Send(*id, m)));
        }
    }

    /// Sends a session the OSDMaps from `first` on. For more than are sent at once, it has to subscribe.
    pub(crate) fn send_osdmaps(&mut self, id: SessionId, first: u32) {
        let Some(s) = self.volatile.sessions.get_mut(&id) else { return };
        let messages = osd::publish::messages_max(&self.view);
        let (maps, _) = self.published.maps.maps(&self.view, s, first, messages);
        self.effects.extend(maps.into_iter().map(|m| MonEffect::Send(id, m)));
    }

    /// One of the OSDs that are not subscribed to maps is told of a new epoch.
    fn share_with_random_osd(&mut self) {
        let unsubscribed =
            |s: &Session| s.osd_id().is_some() && s.peer.role == Role::Mon && !s.subs.contains_key("osdmap");
        let sessions = self.volatile.sessions.values();
        let ids: Vec<SessionId> = sessions.filter(|s| unsubscribed(s)).map(|s| s.id).collect();
        if ids.is_empty() {
            return;
        }

        let id = ids[(cephx::env::random_u64(&*self.view.env) % ids.len() as u64) as usize];
        let Some(s) = self.volatile.sessions.get_mut(&id) else { return };
        let maps = self.published.maps.shared(&self.view, s);
        self.effects.extend(maps.into_iter().map(|m| MonEffect::Send(id, m)));
    }

    /// Where the role is an external manager's, nobody is served on our own listener.
    fn end_manager_sessions(&mut self) {
        if self.view.mgr.external {
            let ours = self.volatile.sessions.values().filter(|s| s.peer.role == Role::Mgr);
            self.effects.extend(ours.map(|s| MonEffect::Close(s.id)));
        }
    }

    /// Takes in the central configuration's values for this monitor.
    pub(crate) fn read_central(&mut self) {
        let v = &mut self.view;
        let entity = format!("mon.{}", v.cfg.name);
        let host = self.members.reports.get(&v.cfg.name).and_then(|m| m.metadata.get("hostname"));
        let location = ConfigLocation::of(&v.osd.map.crush, &entity, host.map_or("", String::as_str));
        let central = v.config.values_for(&entity, &location);
        if central != v.cfg.settings.central {
            v.cfg.settings.central.clone_from(&central);
            self.effects.push(MonEffect::Central(central));
        }
    }

    /// Sends new cluster log entries to whoever watches.
    fn publish_log(&mut self, entries: &[LogEntry]) {
        let v = &self.view;
        for s in self.volatile.sessions.values() {
            let Some(level) = s.subs.keys().find_map(|k| k.strip_prefix("log-")).and_then(parse_level) else {
                continue;
            };
            let some: Vec<LogEntry> = entries.iter().filter(|e| e.prio.0 >= level.0).cloned().collect();
            if !some.is_empty() {
                self.effects.push(MonEffect::Send(s.id, log_message(v, s, some)));
            }
        }
    }

    /// A subscription to digests came to a member: the leader serves it, because digests hold what only the
    /// leader sees.
    fn digest_subscribed(&mut self, id: SessionId, item: SubItem) {
        if self.leads() {
            self.published.digests_sent = types::Utime::ZERO;
            let digest = self.digest();
            let f = self.volatile.sessions.get(&id).map(Session::features);
            return self.effects.extend(f.map(|f| MonEffect::Send(id, Message::new(&digest, f))));
        }

        let what = BTreeMap::from([(DIGEST.to_owned(), item)]);
        let m = MMonSubscribe { what, ..MMonSubscribe::default() };
        self.forward(id, Message::new(&m, Features(types::features::SUPPORTED)));
    }

    fn digest(&self) -> MMgrDigest {
        let (mon_status_json, health_json) = health::commands::digest(&self.view, &self.volatile);
        MMgrDigest { mon_status_json, health_json }
    }

    /// Digests to all who want them, every few seconds; the leader's.
    pub(crate) fn send_digests(&mut self) {
        let v = &self.view;
        let period = v.cfg.settings.secs("mon_mgr_digest_period").max(Duration::from_secs(1));
        if v.now.since(self.published.digests_sent) < period {
            return;
        }

        let wants = |s: &&Session| s.peer.role == Role::Mon && s.subs.contains_key(DIGEST);
        let to: Vec<(SessionId, Features)> =
            self.volatile.sessions.values().filter(wants).map(|s| (s.id, s.features())).collect();
        if to.is_empty() {
            return;
        }

        self.published.digests_sent = v.now;
        let digest = self.digest();
        self.effects.extend(to.into_iter().map(|(id, f)| MonEffect::Send(id, Message::new(&digest, f))));
    }

    /// All keys that subscribers know by version were read anew.
    pub(crate) fn keys_restarted(&mut self) {
        self.published.keys.restart(self.view.version);
        self.publish_keys(&BTreeMap::new());
    }

    /// After a commit: subscribers to keys that changed are told.
    pub(crate) fn keys_committed(&mut self, batch: &Batch) {
        let changed = subs::changed(&self.view, batch);
        if !changed.is_empty() {
            self.published.keys.advance(self.view.version);
            self.publish_keys(&changed);
        }
    }

    fn publish_keys(&mut self, changed: &subs::Changes) {
        let keys = self.published.keys;
        for (id, s) in &mut self.volatile.sessions {
            let out = subs::publish(&self.view, s, keys, changed);
            self.effects.extend(out.into_iter().map(|m| MonEffect::Send(*id, m)));
        }
    }
}

fn monmap(v: &View, s: &mut Session) -> Option<Message> {
    s.is_due("monmap", v.monmap().epoch.0.into()).then(|| mon::map_message(v, s))
}

fn mgrmap(v: &View, s: &mut Session) -> Option<Message> {
    let due = s.is_due("mgrmap", v.mgr.map.epoch.0.into());
    due.then(|| Message::new(&MMgrMap { map: v.mgr.map.clone() }, s.features()))
}

/// The service map of the external manager.
fn servicemap(v: &View, s: &mut Session) -> Option<Message> {
    let service_map = v.mgr.report().map(|r| r.services.clone()).unwrap_or_default();
    // (Of nothing, too: a manager that starts waits for a map.)
    let due = s.is_due("servicemap", service_map.epoch.0.into());
    due.then(|| Message::new(&MServiceMap { service_map }, s.features()))
}

/// A session's configuration, when it differs from the one that was sent last (or `always`).
fn config(v: &View, s: &mut Session, always: bool) -> Option<Message> {
    let sub = s.subs.get("config").copied()?;
    let location = ConfigLocation::of(&v.osd.map.crush, &s.peer.entity, &s.hostname);
    let config = v.config.values_for(&s.peer.entity, &location);
    if !always && s.config_sent.as_ref() == Some(&config) {
        return None;
    }

    if sub.is_onetime() {
        s.subs.remove("config");
    }
    s.config_sent = Some(config.clone());
    Some(Message::new(&MConfig { config }, s.features()))
}

fn log_message(v: &View, s: &Session, entries: Vec<LogEntry>) -> Message {
    // librados shows a message only when its version is greater than the last one's.
    let paxos = PaxosHeader::new(v.version);
    Message::new(&MLog { paxos, fsid: v.fsid(), entries }, s.features())
}

/// A session that begins to watch the log is told its newest entry, as by stock.
fn newest_line(v: &View, s: &Session) -> Option<Message> {
    let begins = |(k, sub): (&String, &SubItem)| {
        let level = k.strip_prefix("log-").and_then(parse_level)?;
        (sub.start == 0).then_some(level)
    };
    let level = s.subs.iter().find_map(begins)?;
    let entries: Vec<LogEntry> = v.log.last(1, level, "*").into_iter().cloned().collect();
    (!entries.is_empty()).then(|| log_message(v, s, entries))
}
