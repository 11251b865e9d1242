//! Everything that is wrong, from all services, and what the cluster's log is told of it.

use super::state::Pending;
use crate::state::View;
use crate::volatile::VolatileState;
use crate::{mds, mgr, mon, osd};
use types::logentry::LogPrio;
use types::servicemap::{HealthCheck, HealthCheckMap, HealthStatus};

/// Everything that is wrong now, muted or not.
pub(crate) fn checks(v: &View, volatile: &VolatileState) -> HealthCheckMap {
    let mut b = HealthCheckMap::default();
    mon::checks(v, &mut b);
    volatile.probes.checks(v, &mut b);
    volatile.last_scrub.checks(v, &mut b);
    osd::health::checks(v, &volatile.manager.pgmap, &mut b);
    volatile.stalls.checks(v, &mut b);
    volatile.silences.checks(v, &mut b);
    volatile.limping.checks(v, &mut b);
    volatile.periodic.checks(&mut b);
    slow_ops(v, volatile, &mut b);
    mds::checks(v, &mut b);

    if let Some(severity) = mgr::mgr_down(v) {
        b.add("MGR_DOWN", severity, "no active mgr".to_owned(), 0, Vec::new());
    }

    let bad = &v.auth.bad_caps;
    if !bad.is_empty() {
        let detail = bad.iter().flat_map(|(n, l)| l.iter().map(move |t| format!("{n} {t}"))).collect();
        let text = format!("{} auth entities have invalid capabilities", bad.len());
        b.add("AUTH_BAD_CAPS", HealthStatus::Err, text, bad.len(), detail);
    }

    // The manager tells of what it sees in reports, whoever it is.
    match v.mgr.report() {
        Some(report) => mgr::checks(report, &mut b),
        None if !v.mgr.external => v.with_cluster(|c| volatile.manager.checks(c, &mut b)),
        None => {}
    }

    b
}

/// The overall status without muted checks.
pub(crate) fn overall(v: &View, checks: &HealthCheckMap) -> HealthStatus {
    checks
        .iter()
        .filter(|(code, _)| v.health.mutes.get(code).is_none())
        .map(|(_, c)| c.severity)
        .min()
        .unwrap_or(HealthStatus::Ok)
}

/// Requests that have been slow for long: of daemons, and changes that wait for the quorum.
fn slow_ops(v: &View, volatile: &VolatileState, b: &mut HealthCheckMap) {
    const NAMED: usize = 10;
    let mut slow = volatile.manager.slow_ops();
    if let Some((since, changes)) = volatile.unproposed
        && v.now.since(since) >= v.cfg.settings.secs("mon_op_complaint_time")
    {
        slow.push((format!("mon.{}", v.cfg.name), changes, v.now.since(since).as_secs()));
    }

    if slow.is_empty() {
        return;
    }

    slow.sort();
    let ops: u64 = slow.iter().map(|s| s.1).sum();
    let oldest = slow.iter().map(|s| s.2).max().unwrap_or(0);
    let names: Vec<&str> = slow.iter().map(|s| s.0.as_str()).collect();
    let who = match names.len() {
        1 => format!("{} has slow ops", names[0]),
        n => {
            let more = if n > NAMED { "..." } else { "" };
            format!("daemons [{}]{more} have slow ops.", names[..n.min(NAMED)].join(","))
        }
    };

    let text = format!("{ops} slow ops, oldest one blocked for {oldest} sec, {who}");
    b.add("SLOW_OPS", HealthStatus::Warn, text, 1, Vec::new());
}

impl Pending<'_> {
    /// Logs what changed, and ends mutes that are over.
    pub(crate) fn tick(&mut self, v: &View, checks: &HealthCheckMap) {
        let mut over = Vec::new();
        for (code, m) in v.health.mutes.iter() {
            let ended = !m.until.is_zero() && m.until <= v.now;
            let cleared = !m.sticky && !checks.contains_key(code);
            let worse = !m.sticky && checks.get(code).is_some_and(|c| c.count > m.count);
            if ended || cleared || worse {
                over.push(code.clone());
            }
        }

        for code in over {
            self.mutes.remove(&code);
        }

        let logged = checks.iter().map(|(code, c)| {
            let severity = c.severity;
            let summary = c.summary.clone();
            (code.clone(), HealthCheck { severity, summary, detail: Vec::new(), count: c.count })
        });
        let Some(last) = self.logged.replace(HealthCheckMap(logged.collect())) else { return };

        for (code, c) in checks.iter() {
            let (verb, changed) = match last.get(code) {
                None => ("failed", true),
                Some(o) => ("update", o.summary != c.summary || o.severity != c.severity),
            };
            if changed {
                let prio = if c.severity == HealthStatus::Err { LogPrio::ERROR } else { LogPrio::WARN };
                v.clog(prio, format!("Health check {verb}: {} ({code})", c.summary));
            }
        }

        for (code, c) in last.iter() {
            if !checks.contains_key(code) {
                v.clog(LogPrio::INFO, format!("Health check cleared: {code} (was: {})", c.summary));
            }
        }

        if !last.is_empty() && checks.is_empty() {
            v.clog(LogPrio::INFO, "Cluster is now healthy");
        }
    }
}
