//! External managers: beacons, which one is active, failover, and how the role goes to them and back to the
//! monitors.
//!
//! Mirrors stock's `MgrMonitor`. Option `mon_mgr_builtin` (true by default) says whose the role is; the
//! leader obeys it on its next tick (so all monitors must be told the same, as the central configuration
//! does). While it is false and no external manager lives, there is none (`MGR_DOWN`), as with stock. A
//! manager that loses the role is blocklisted with the clients that it ran, so that what it still does as
//! their active one reaches no OSD.

use super::state::Pending;
use crate::event::LogLevel;
use crate::osd;
use crate::response::Response;
use crate::session::Session;
use crate::state::View;
use messages::{MMgrBeacon, MMgrMap, Message};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::bounds::exceeds_metadata_limits;
use types::logentry::LogPrio;
use types::mgrmap::{MgrMap, StandbyInfo};
use types::servicemap::HealthStatus;
use types::{AddrVec, Epoch};

/// Managers that wait at most; more are not taken in.
const STANDBYS_MAX: usize = 32;
/// Largest beacon, with all descriptions of commands and options, that is looked at.
pub(crate) const BEACON_MAX: usize = 2 << 20;
/// Longest name of a manager.
const NAME_MAX: usize = 256;
/// Managers that are remembered as turned away.
const TURNED_AWAY_MAX: usize = 1000;

/// Modules that each release of stock's manager always runs: `always_on_modules` as 16.2.15's monitor has
/// them, by release.
fn always_on() -> BTreeMap<u32, BTreeSet<String>> {
    const NAUTILUS: [&str; 8] = [
        "balancer",
        "crash",
        "devicehealth",
        "orchestrator_cli",
        "progress",
        "rbd_support",
        "status",
        "volumes",
    ];

    const OCTOPUS: [&str; 10] = [
        "balancer",
        "crash",
        "devicehealth",
        "orchestrator",
        "pg_autoscaler",
        "progress",
        "rbd_support",
        "status",
        "telemetry",
        "volumes",
    ];

    let set = |names: &[&str]| names.iter().map(|n| (*n).to_owned()).collect();
    BTreeMap::from([(14, set(&NAUTILUS)), (15, set(&OCTOPUS)), (16, set(&OCTOPUS))])
}

impl Pending<'_> {
    /// Gives the role to whom the operator wants to have it, and looks after external managers.
    pub(crate) fn tick(&mut self, v: &View, osd: &mut osd::Pending<'_>) {
        let external = !v.cfg.settings.flag("mon_mgr_builtin");
        if external != self.peek_external() {
            self.switch(v, osd, external);
        }

        if external {
            self.external_tick(v, osd);
        }
    }

    fn switch(&mut self, v: &View, osd: &mut osd::Pending<'_>, external: bool) {
        let text = match external {
            true => "The role of the manager goes to external managers (mon_mgr_builtin is false)",
            false => "The role of the manager goes back to the monitors (mon_mgr_builtin is true)",
        };
        v.clog(LogPrio::INFO, text.to_owned());
        if !external && self.peek().active_gid != 0 {
            self.drop_active(v, osd);
        }

        let own: Vec<AddrVec> = self.peek().clients.iter().map(|(_, a)| a.clone()).collect();
        osd.blocklist(v, &own, v.cfg.settings.secs("mon_mgr_blocklist_interval"));
        for (_, s) in std::mem::take(&mut self.next().standbys) {
            self.metadata.remove(&s.name);
        }

        let initial = || {
            let names = v.cfg.settings.text("mgr_initial_modules");
            names.split([' ', ',']).filter(|n| !n.is_empty()).map(str::to_owned).collect()
        };
        let modules = match external {
            true => self.chosen_modules().cloned().unwrap_or_else(initial),
            false => BTreeSet::new(),
        };

        let now = v.now;
        let m = self.next();
        *m = MgrMap {
            epoch: m.epoch,
            active_change: now,
            always_on_modules: if external { always_on() } else { BTreeMap::new() },
            last_failure_osd_epoch: m.last_failure_osd_epoch,
            modules: modules.clone(),
            ..MgrMap::default()
        };

        if external {
            self.choose_modules(modules);
        } else {
            self.set_report(None);
        }

        self.set_commands(Vec::new());
        self.set_external(external);
        self.managers.beacons.clear();
        self.managers.turned_away.clear();
    }

    /// The handler of `mgrbeacon`. Beacons wait while a proposal is in flight, so what is decided here is
    /// decided on the newest map.
    pub(crate) fn beacon(
        &mut self,
        v: &View,
        osd: &mut osd::Pending<'_>,
        s: &Session,
        b: MMgrBeacon,
    ) -> Response {
        if b.fsid != v.fsid() || b.name.is_empty() || b.name.len() > NAME_MAX || b.gid == 0 {
            return Response::Nothing;
        }

        if !is_manager(s, Some(&b.name), b.gid) || exceeds_metadata_limits(&b.metadata) {
            let line = format!("ignoring a beacon of mgr.{} ({}) from session {}", b.name, b.gid, s.id);
            v.note(LogLevel::Error, line);
            return Response::Nothing;
        }
        if !self.peek_external() {
            return self.turn_away(v, s, &b);
        }

        self.earlier_process_of(v, osd, &b);
        self.managers.beacons.insert(b.gid, v.now);

        if self.peek().active_gid == b.gid {
            self.beacon_of_active(v, b);
            return Response::Nothing;
        }
        if b.available {
            return Response::Send(null_map(s));
        }

        if self.peek().active_gid == 0 {
            self.next().standbys.remove(&b.gid);
            self.make_active(v, b);
            return Response::Nothing;
        }

        match self.peek().standbys.get(&b.gid) {
            Some(s) if s.available_modules != b.modules => {
                if let Some(s) = self.next().standbys.get_mut(&b.gid) {
                    s.available_modules = b.modules;
                }
            }
            Some(_) => {}
            None if self.peek().standbys.len() >= STANDBYS_MAX => {
                let line = format!("ignoring mgr.{}: {STANDBYS_MAX} managers wait", b.name);
                v.note(LogLevel::Error, line);
            }
            None => {
                v.clog(LogPrio::DEBUG, format!("Standby manager daemon {} started", b.name));
                let gid = b.gid;
                let name = b.name.clone();
                let available_modules = b.modules;
                let s = StandbyInfo { gid, name, available_modules, mgr_features: b.mgr_features };
                self.next().standbys.insert(gid, s);
                self.metadata.set(b.name, b.metadata);
            }
        }

        Response::Nothing
    }

    /// The monitors have the role themselves.
    fn turn_away(&mut self, v: &View, s: &Session, b: &MMgrBeacon) -> Response {
        if self.managers.turned_away.len() < TURNED_AWAY_MAX && self.managers.turned_away.insert(b.gid) {
            let line = format!(
                "mgr.{} waits: the monitors have the manager's role (`ceph config set mon mon_mgr_builtin false` gives it to managers like this)",
                b.name
            );
            v.note(LogLevel::Info, line);
        }

        match b.available {
            true => Response::Send(null_map(s)),
            false => Response::Nothing,
        }
    }

    /// An earlier process of that name is dead.
    fn earlier_process_of(&mut self, v: &View, osd: &mut osd::Pending<'_>, b: &MMgrBeacon) {
        let m = self.peek();
        if m.active_gid != 0 && m.active_name == b.name && m.active_gid != b.gid {
            v.clog(LogPrio::INFO, format!("Active manager daemon {} restarted", b.name));
            self.drop_active(v, osd);
        }

        let m = self.peek();
        if let Some(old) = m.standbys.values().find(|s| s.name == b.name && s.gid != b.gid).map(|s| s.gid) {
            v.clog(LogPrio::DEBUG, format!("Standby manager daemon {} restarted", b.name));
            self.drop_standby(old);
        }
    }

    fn beacon_of_active(&mut self, v: &View, b: MMgrBeacon) {
        let m = self.peek();
        let available = m.available != b.available;
        if !available
            && m.services == b.services
            && m.active_addrs == b.server_addrs
            && m.available_modules == b.modules
            && m.clients == b.clients.0
        {
            return;
        }

        if available && b.available {
            v.clog(LogPrio::INFO, format!("Manager daemon {} is now available", b.name));
            if !b.command_descs.is_empty() {
                self.set_commands(b.command_descs);
            }
        }

        let m = self.next();
        m.available = b.available;
        m.services = b.services;
        m.active_addrs = b.server_addrs;
        m.available_modules = b.modules;
        m.clients = b.clients.0;
    }

    fn make_active(&mut self, v: &View, b: MMgrBeacon) {
        v.clog(LogPrio::INFO, format!("Activating manager daemon {}", b.name));
        let now = v.now;
        let m = self.next();
        m.active_gid = b.gid;

        m.active_name = b.name.clone();
        m.active_change = now;
        m.active_mgr_features = b.mgr_features;
        m.available_modules = b.modules;
        m.available = false;
        self.metadata.set(b.name, b.metadata);
    }

    fn drop_standby(&mut self, gid: u64) {
        if let Some(s) = self.next().standbys.remove(&gid) {
            self.metadata.remove(&s.name);
        }
        self.managers.beacons.remove(&gid);
    }

    /// The active manager loses the role.
    fn drop_active(&mut self, v: &View, osd: &mut osd::Pending<'_>) {
        let m = self.peek();
        let gid = m.active_gid;
        let name = m.active_name.clone();
        let mut addrs = vec![m.active_addrs.clone()];
        addrs.extend(m.clients.iter().map(|(_, a)| a.clone()));

        let seconds = v.cfg.settings.secs("mon_mgr_blocklist_interval");
        let epoch = osd.blocklist(v, &addrs, seconds);
        self.managers.beacons.remove(&gid);
        self.metadata.remove(&name);

        let now = v.now;
        let m = self.next();
        m.active_name = String::new();
        m.active_gid = 0;

        m.active_change = now;
        m.active_mgr_features = 0;
        m.available = false;
        m.active_addrs = AddrVec::default();
        m.services.clear();
        m.clients.clear();
        m.last_failure_osd_epoch = epoch.unwrap_or(m.last_failure_osd_epoch);
    }

    /// One of those that wait takes the role; its name.
    fn promote_standby(&mut self, v: &View) -> Option<String> {
        let (gid, _) = self.peek().standbys.first_key_value()?;
        let gid = *gid;
        let now = v.now;
        let m = self.next();
        let s = m.standbys.remove(&gid)?;
        m.active_gid = gid;

        m.active_name = s.name.clone();
        m.available_modules = s.available_modules;
        m.active_mgr_features = s.mgr_features;
        m.active_addrs = AddrVec::default();
        m.available = false;
        m.active_change = now;
        v.clog(LogPrio::INFO, format!("Activating manager daemon {}", s.name));

        // (Its last beacon is no answer to having become active: it gets the whole grace.)
        self.managers.beacons.insert(gid, now);
        Some(s.name)
    }

    fn external_tick(&mut self, v: &View, osd: &mut osd::Pending<'_>) {
        let now = v.now;
        let grace = v.cfg.settings.secs("mon_mgr_beacon_grace").max(Duration::from_secs(1));
        let period = v.cfg.settings.secs("mgr_tick_period");

        let slept = now.since(self.managers.last_tick);
        let is_set_back = now < self.managers.last_tick;
        if is_set_back || !self.managers.last_tick.is_zero() && slept > grace.saturating_sub(period) {
            // It was this monitor that was away: nobody's silence counts.
            self.managers.beacons.values_mut().for_each(|t| *t = now);
        }
        self.managers.last_tick = now;

        let m = self.peek();
        let active = m.active_gid;
        let all: Vec<u64> = m.standbys.keys().copied().chain((active != 0).then_some(active)).collect();
        self.managers.beacons.retain(|gid, _| all.contains(gid));
        for gid in &all {
            self.managers.beacons.entry(*gid).or_insert(now);
        }

        let silent = |gid: &u64| self.managers.beacons.get(gid).is_some_and(|t| now.since(*t) > grace);
        let dead: Vec<u64> = all.iter().copied().filter(|g| *g != active && silent(g)).collect();
        let active_is_dead = active != 0 && silent(&active);
        for gid in dead {
            self.drop_standby(gid);
        }

        if active_is_dead {
            let old = self.peek().active_name.clone();
            self.drop_active(v, osd);
            let text = match self.promote_standby(v) {
                Some(new) => {
                    format!("Manager daemon {old} is unresponsive, replacing it with standby daemon {new}")
                }
                None => format!("Manager daemon {old} is unresponsive.  No standby daemons available."),
            };
            v.clog(LogPrio::INFO, text);
        } else if active == 0 {
            self.promote_standby(v);
        }
    }

    /// `mgr fail`: the named manager (the active one by default) loses its entry in the map. What there is to
    /// say about it.
    pub(crate) fn fail(
        &mut self,
        v: &View,
        osd: &mut osd::Pending<'_>,
        who: Option<&str>,
    ) -> Result<(), String> {
        let m = self.peek();
        let who = match who {
            Some(w) => w.to_owned(),
            None if self.is.map.active_gid == 0 => return Err("Currently no active mgr".to_owned()),
            None => self.is.map.active_name.clone(),
        };

        let number = who.parse::<u64>().ok();
        let is = |gid: u64, name: &str| number.map_or(name == who, |n| n == gid);
        if m.active_gid != 0 && is(m.active_gid, &m.active_name) {
            self.drop_active(v, osd);
            self.promote_standby(v);
            return Ok(());
        }

        match m.standbys.values().find(|s| is(s.gid, &s.name)).map(|s| s.gid) {
            Some(gid) => self.drop_standby(gid),
            None => return Err(format!("Daemon not found '{who}', already failed?")),
        }

        Ok(())
    }
}

/// True when a session may speak for this manager: a daemon speaks of itself only.
pub(crate) fn is_manager(s: &Session, name: Option<&str>, gid: u64) -> bool {
    let own = s.peer.entity.strip_prefix("mgr.");
    own.is_some_and(|n| name.is_none_or(|claimed| claimed == n)) && s.peer.global_id == gid
}

/// Tells a manager that takes itself for the active one that it is not: it starts anew.
fn null_map(s: &Session) -> Message {
    let map = MgrMap { epoch: Epoch(u32::MAX), ..MgrMap::default() };
    Message::new(&MMgrMap { map }, s.features())
}

/// How bad it is that there is no manager; nothing while the role is the monitors' own.
pub(crate) fn mgr_down(v: &View) -> Option<HealthStatus> {
    let mkfs = v.cfg.settings.secs("mon_mgr_mkfs_grace");
    if !v.mgr.external
        || v.mgr.map.active_gid != 0
        || v.osd.map.num_osds() == 0
        || v.now.since(v.monmap().created) <= mkfs
    {
        return None;
    }

    let grace = v.cfg.settings.secs("mon_mgr_inactive_grace");
    let long = v.now.since(v.mgr.map.active_change) > grace;
    Some(if long { HealthStatus::Err } else { HealthStatus::Warn })
}
