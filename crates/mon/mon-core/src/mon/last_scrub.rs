//! The result of a scrub, in the cluster log and in health.

use crate::state::View;
use replica::ScrubReport;
use types::logentry::LogPrio;
use types::servicemap::{HealthCheckMap, HealthStatus};

/// The last scrub that this monitor has led.
#[derive(Default)]
pub(crate) struct LastScrub(ScrubReport);

impl LastScrub {
    pub(crate) fn ended(&mut self, v: &View, report: ScrubReport) {
        v.clog(if report.faulty.is_empty() { LogPrio::INFO } else { LogPrio::ERROR }, report.line());
        self.0 = report;
    }

    /// Faulty stores that the monitors cannot replace by themselves.
    pub(crate) fn checks(&self, v: &View, b: &mut HealthCheckMap) {
        let faulty = self.0.faulty.iter().filter(|(name, _)| v.monmap().mons.contains_key(*name));
        let detail = Vec::from_iter(faulty.map(|(name, why)| format!("mon.{name}: {why}")));
        if self.0.has_majority || detail.is_empty() {
            return;
        }

        let summary = format!("{} monitor store(s) failed a scrub, and cannot be repaired", detail.len());
        b.add("MON_STORE_DAMAGED", HealthStatus::Err, summary, detail.len(), detail);
    }
}
