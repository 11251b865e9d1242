//! Messages of daemons: they introduce themselves, report, and leave.
//!
//! All of it is hostile input. Names come from the proven [`Sender`]; sizes are bounded (`bounds.rs`); a
//! report that cannot be read ends the session, and the daemon starts anew.

use crate::alerts::alerts;
use crate::counters::{Counters, PRIORITY};
use crate::services::Registrant;
use crate::{Cluster, Manager, ManagerEffects, Sender, Texts};
use bytes::Bytes;
use denc::{Decoder, DencError, Features};
use messages::loads::Metrics;
use messages::{MMgrClose, MMgrConfigure, MMgrOpen, MMgrReport, MPgStats, MPgStatsAck, Message, kinds};
use std::collections::BTreeMap;
use types::bounds::exceeds_metadata_limits;
use types::osdstat::OsdStat;
use types::pgstat::pg_state;
use types::servicemap::DaemonHealthMetric;
use types::{EntityType, OsdId};

/// Bytes of what a daemon says of its options.
const CONFIG_MAX: usize = 256 << 10;
/// How often daemons report.
const PERIOD_SECS: u32 = 5;
/// A threshold above the priority of every counter.
const NO_COUNTERS: u32 = 11;

/// Options of a daemon that are not at their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DaemonConfig {
    /// By option: the value of each source (`CONF_*` of stock), the highest in force.
    pub values: BTreeMap<String, BTreeMap<i32, String>>,
    /// Options that it cannot take from the central configuration.
    pub ignored: Texts,
}

impl DaemonConfig {
    /// Reads the field of [`MMgrOpen`] and [`MMgrReport`]; nothing when nothing changed, or when it does not
    /// decode.
    pub fn read(bytes: &Bytes) -> Option<DaemonConfig> {
        let mut d = Decoder::new(bytes);
        let values = d.get().ok()?;
        // Our own OSDs of an earlier release say nothing of these.
        let ignored = d.get().unwrap_or_default();
        Some(DaemonConfig { values, ignored })
    }

    /// Stock's name for a source.
    pub fn source(level: i32) -> &'static str {
        const NAMES: [&str; 7] = ["default", "mon", "file", "env", "cmdline", "override", "final"];
        usize::try_from(level).ok().and_then(|i| NAMES.get(i)).copied().unwrap_or("???")
    }
}

/// A daemon that has a session with the manager.
#[derive(Clone, Debug, Default)]
pub(crate) struct Daemon {
    /// `osd.0`, or `rbd-mirror.x` for a service daemon.
    pub name: String,
    /// The service and the daemon's name there, for one that registered as such (`service_daemon_register`).
    pub service: Option<(String, String)>,
    pub gid: u64,
    /// Its number, for an OSD.
    pub osd: Option<OsdId>,
    /// Features that it can decode.
    pub features: Features,
    /// Its options, as it reported them last.
    pub config: DaemonConfig,
    pub slow: SlowOps,
    pub counters: Counters,
}

/// Requests of a daemon that have been waiting for long, as last reported.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SlowOps {
    /// It tells of slow requests at all.
    pub is_reported: bool,
    pub number: u64,
    /// Seconds that the oldest has been waiting.
    pub oldest_secs: u64,
}

impl SlowOps {
    fn take(&mut self, metrics: &[DaemonHealthMetric]) {
        const SLOW_OPS: u8 = 0;
        self.number = 0;
        for m in metrics.iter().filter(|m| m.kind == SLOW_OPS) {
            // Two halves: the number (the lower one), and the age of the oldest.
            *self = SlowOps { is_reported: true, number: m.value & 0xffff_ffff, oldest_secs: m.value >> 32 };
        }
    }
}

impl Sender<'_> {
    fn osd(&self) -> Option<OsdId> {
        let number = self.entity.strip_prefix("osd.").filter(|_| self.kind == EntityType::OSD)?;
        number.parse().ok().map(OsdId)
    }
}

impl Manager {
    /// The daemons that report a value for an option, each with that of each source.
    pub fn reported_values<'a>(
        &'a self,
        option: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a BTreeMap<i32, String>)> {
        self.daemons.values().filter_map(move |d| Some((d.name.as_str(), d.config.values.get(option)?)))
    }

    /// `mgr_open`, `mgr_report`, `mgr_close` or `pg_stats`; gives the answer.
    pub fn message(
        &mut self,
        c: &Cluster<'_>,
        from: &Sender<'_>,
        msg: &Message,
        out: &mut ManagerEffects,
    ) -> Result<Option<Message>, DencError> {
        let refused = match msg.header.kind {
            kinds::MGR_OPEN => match self.open(c, from, msg.decode()?) {
                Ok(configure) => return Ok(Some(Message::new(&configure, from.features))),
                Err(reason) => reason,
            },
            kinds::MGR_REPORT => match self.report(c, from, msg.decode()?) {
                Ok(()) => return Ok(None),
                Err(reason) => reason,
            },
            kinds::MGR_CLOSE => {
                // It waits for the same message as an answer.
                let bye: MMgrClose = msg.decode()?;
                self.leave_service(c, from.session, None);
                self.closed(from.session);
                return Ok(Some(Message::new(&bye, from.features)));
            }
            kinds::PG_STATS => {
                let ack = self.pg_stats(c, from, msg.decode()?, out);
                return Ok(ack.map(|a| Message::new(&a, from.features).with_tid(msg.header.tid)));
            }
            _ => return Ok(None),
        };
        out.close.push((from.session, refused));
        Ok(None)
    }

    /// A session ended.
    pub fn closed(&mut self, session: u64) {
        self.daemons.remove(&session);
    }

    /// A daemon introduces itself, and is told what to report. Fails with the reason why it is refused.
    fn open(&mut self, c: &Cluster<'_>, from: &Sender<'_>, m: MMgrOpen) -> Result<MMgrConfigure, String> {
        let is_service = m.service_daemon.filter(|_| !m.service_name.is_empty());
        let service = is_service.is_some().then_some((m.service_name, m.daemon_name));
        self.leave_service(c, from.session, service.as_ref());

        if let (Some(name), Some((metadata, status))) = (&service, is_service) {
            let live = self.daemons.keys().copied().collect();
            let who =
                Registrant { session: from.session, entity: from.entity, gid: from.gid, addr: from.addr };
            if !self.services.register(name, &who, metadata, status, &live, c.now) {
                return Err(format!("{} may not register as the service daemon {name:.200?}", from.entity));
            }
        }

        if m.config.len() > CONFIG_MAX {
            return Err(too_many_options(from));
        }

        // A daemon speaks for itself; a service's name is its own choice, but no daemon's.
        let name = match &service {
            Some((service, daemon)) => format!("{service}.{daemon}"),
            None => from.entity.to_owned(),
        };

        // Clients that are no service may count as they like: it is shown nowhere.
        let counts = from.kind != EntityType::CLIENT || service.is_some();
        let config = DaemonConfig::read(&m.config).unwrap_or_default();
        let d = Daemon {
            name,
            service,
            gid: from.gid,
            osd: from.osd(),
            features: from.features,
            config,
            ..Daemon::default()
        };

        self.daemons.insert(from.session, d);
        let load_queries = from.osd().map(|_| self.rbd.load_queries()).unwrap_or_default();
        Ok(MMgrConfigure { load_queries, ..self.configure(counts) })
    }

    /// How often daemons report, and which counters.
    pub(crate) fn configure(&self, counts: bool) -> MMgrConfigure {
        let stats_threshold = if counts { PRIORITY } else { NO_COUNTERS };
        MMgrConfigure { stats_period_secs: PERIOD_SECS, stats_threshold, ..MMgrConfigure::default() }
    }

    /// A session is no longer the service daemon that it was, unless it is `still`.
    fn leave_service(&mut self, c: &Cluster<'_>, session: u64, still: Option<&(String, String)>) {
        let was = self.daemons.get(&session).and_then(|d| d.service.clone());
        if let Some(name) = was.filter(|n| Some(n) != still) {
            self.services.remove(&name, session, c.now);
        }
    }

    /// A report on options, counters and slow requests. Fails with the reason why the session has to end.
    fn report(&mut self, c: &Cluster<'_>, from: &Sender<'_>, m: MMgrReport) -> Result<(), String> {
        let Some(d) = self.daemons.get_mut(&from.session) else { return Ok(()) };
        if (from.kind != EntityType::CLIENT || d.service.is_some())
            && let Err(e) = d.counters.take(&mut self.known, &m, c.now)
        {
            return Err(format!("the counters of {} cannot be read: {e}", d.name));
        }

        let status = m.daemon_status.filter(|s| !exceeds_metadata_limits(s));
        if let Some(name) = &d.service
            && !self.services.report(name, from.session, status, c.now)
        {
            return Err(format!("{} is not registered any more", d.name));
        }
        if m.config.len() > CONFIG_MAX {
            return Err(too_many_options(from));
        }

        if let Some(config) = DaemonConfig::read(&m.config) {
            d.config = config;
        }

        // Only OSDs have requests that can be slow, as with stock.
        if let Some(osd) = d.osd {
            self.slow_disks.take(osd, &d.counters, c.now);
            d.slow.take(&m.daemon_health_metrics);
            match &m.metrics {
                Metrics::Osd(answers) => self.rbd.take_loads(answers),
                _ => self.rbd.take_loads(&m.load_reports),
            }
        }

        Ok(())
    }

    /// An OSD's report on its space and on the PGs whose primary it is.
    fn pg_stats(
        &mut self,
        c: &Cluster<'_>,
        from: &Sender<'_>,
        m: MPgStats,
        out: &mut ManagerEffects,
    ) -> Option<MPgStatsAck> {
        let osd = from.osd()?;
        if m.fsid != c.fsid || !c.osdmap.is_up(osd) {
            return None;
        }

        for pool in c.osdmap.pools.keys().filter(|p| !m.pool_stat.contains_key(*p)) {
            self.pgmap.pool_statfs.remove(&(*pool, osd));
        }

        for (pool, s) in m.pool_stat {
            if c.osdmap.pool(pool).is_some() {
                self.pgmap.pool_statfs.insert((pool, osd), s);
            }
        }

        let os_alerts = alerts(m.osd_stat.os_alerts);
        self.pgmap.apply_osd(osd, OsdStat { os_alerts, ..m.osd_stat }, c.now);
        let mut ack = MPgStatsAck::default();
        for (pg, stat) in m.pg_stat {
            ack.pg_stat.insert(pg, (stat.reported_seq, stat.reported_epoch));
            // A PG that someone serves has been created, however the report came about.
            if stat.state & pg_state::CREATING == 0 {
                out.created.push(pg);
            }
            self.pgmap.apply_pg(pg, stat, c.now);
        }

        Some(ack)
    }
}

fn too_many_options(from: &Sender<'_>) -> String {
    format!("{} says more than {CONFIG_MAX} bytes of its options", from.entity)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{CLEAN, POOL, World};
    use types::PgId;
    use types::pgstat::PgStat;

    fn open(daemon: &str) -> MMgrOpen {
        MMgrOpen { daemon_name: daemon.to_owned(), ..MMgrOpen::default() }
    }

    fn slow(n: u64, oldest: u64) -> MMgrReport {
        let metric = DaemonHealthMetric { kind: 0, value: n | oldest << 32 };
        MMgrReport { daemon_health_metrics: vec![metric], ..MMgrReport::default() }
    }

    #[test]
    fn slow_requests_are_an_osds_as_long_as_its_session() {
        let mut w = World::new(2, 1);
        for (session, entity) in [(1, "osd.0"), (2, "mds.a")] {
            assert!(w.send(session, entity, &open("x")).0.is_some());
            w.send(session, entity, &slow(2, 45));
        }

        assert_eq!(w.mgr.slow_ops(), [("osd.0".to_owned(), 2, 45)]);
        w.mgr.closed(1);
        assert!(w.mgr.slow_ops().is_empty());
    }

    #[test]
    fn a_report_that_cannot_be_read_ends_the_session() {
        let mut w = World::new(1, 1);
        w.send(1, "osd.0", &open("0"));
        let packed = Bytes::from_static(&[1, 1, 1, 0, 0, 0, 9]);
        let declare_types = vec![messages::mgr::PerfCounterType { path: "a".into(), ..Default::default() }];
        let (_, out) = w.send(1, "osd.0", &MMgrReport { packed, declare_types, ..MMgrReport::default() });
        assert_eq!(out.close.len(), 1);
        assert!(out.close[0].1.starts_with("the counters of osd.0 cannot be read"), "{:?}", out.close);
    }

    #[test]
    fn a_service_daemon_registers_reports_and_leaves() {
        let mut w = World::new(1, 1);
        let service = |name: &str| MMgrOpen {
            service_name: name.to_owned(),
            service_daemon: Some((Texts::new(), Texts::new())),
            ..open("4117")
        };

        let (answer, out) = w.send(1, "client.x", &service("osd"));
        assert!(answer.is_none() && out.close.len() == 1, "no service has the name of our own daemons");
        w.send(1, "client.x", &service("rbd-mirror"));
        assert!(w.mgr.service_map().services.contains_key("rbd-mirror"));

        let bye = MMgrClose { daemon_name: "4117".into(), service_name: "rbd-mirror".into() };
        assert!(w.send(1, "client.x", &bye).0.is_some(), "it waits for this");
        assert!(w.mgr.service_map().services.is_empty());
    }

    #[test]
    fn pgs_that_are_served_have_been_created() {
        let mut w = World::new(3, 2);
        let stat = |state| PgStat { state, reported_seq: 1, ..PgStat::default() };
        let pg = |seed| PgId { pool: POOL, seed };
        let pg_stat = [(pg(0), stat(CLEAN)), (pg(1), stat(pg_state::CREATING))].into();
        let stats = MPgStats { pg_stat, ..MPgStats::default() };
        let (ack, out) = w.send(1, "osd.0", &stats);
        assert_eq!(ack.unwrap().decode::<MPgStatsAck>().unwrap().pg_stat.len(), 2);
        assert_eq!(out.created, [pg(0)]);
        assert!(w.send(1, "client.osd.0", &stats).0.is_none(), "only OSDs have PGs");
    }
}
