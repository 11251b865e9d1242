//! [`Report`]: what the active external manager reports: sums over PGs and space, health, services, progress.
//! Replicated, so that another leader knows it at once.
//!
//! Mirrors stock's `MgrStatMonitor`. Nothing of it counts while the role is the monitors' own.

use super::state::Pending;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use messages::MMonMgrReport;
use std::collections::BTreeMap;
use std::rc::Rc;
use types::pgdigest::{PgMapDigest, ProgressEvent};
use types::servicemap::{HealthCheckMap, ServiceMap};

/// Largest report that is kept.
pub(crate) const REPORT_MAX: usize = 8 << 20;
/// Lines of detail kept of one health check; and progress events.
const DETAIL_MAX: usize = 1000;
const EVENTS_MAX: usize = 1000;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// Sums.
    pub digest: Rc<PgMapDigest>,
    /// What the manager and its modules find wrong.
    pub health: HealthCheckMap,
    /// Service daemons that are registered with it.
    pub services: ServiceMap,
    /// What goes on, by id.
    pub progress: BTreeMap<String, ProgressEvent>,
}

impl Encode for Report {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&*self.digest);
            e.put(&self.health);
            e.put(&self.services);
            e.put(&self.progress);
        });
    }
}

impl Decode for Report {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("manager's report", 1)?;
        Ok(Report { digest: Rc::new(d.get()?), health: d.get()?, services: d.get()?, progress: d.get()? })
    }
}

impl Pending<'_> {
    /// Takes a report of the active manager. The caller has found that it comes from there.
    pub(crate) fn reported(&mut self, m: MMonMgrReport) -> Result<(), DencError> {
        let digest: PgMapDigest = Decoder::new(&m.digest).get()?;
        let services = match m.service_map.is_empty() {
            true => self.last_report().map(|r| r.services.clone()).unwrap_or_default(),
            false => Decoder::new(&m.service_map).get()?,
        };

        let progress = m.progress_events.into_iter().take(EVENTS_MAX);
        let progress = progress.map(|(id, e)| Ok((id, e.decode()?))).collect::<Result<_, DencError>>()?;
        let mut health = m.health_checks;
        health.values_mut().for_each(|c| c.detail.truncate(DETAIL_MAX));
        self.set_report(Some(Report { digest: Rc::new(digest), health, services, progress }));
        Ok(())
    }
}

/// Adds what the external manager finds wrong to what the monitors do.
pub(crate) fn checks(report: &Report, checks: &mut HealthCheckMap) {
    for (code, c) in report.health.iter() {
        match checks.get_mut(code) {
            None => drop(checks.insert(code.clone(), c.clone())),
            Some(own) => {
                own.severity = own.severity.min(c.severity);
                own.detail.extend(c.detail.iter().cloned());
                own.count = own.count.saturating_add(c.count);
            }
        }
    }
}
