//! [`AcmeLeader`]: orders the certificates that are due, one at a time, beside the steward's rounds.

use super::Round;
use super::delivery::{Delivery, Desired};
use super::order::{self, Orderer};
use super::settings::has_unreadable_settings;
use super::transport::Transport;
use crate::cluster::{Changes, to_json};
use anyhow::ensure;
use runtime::spawn_local;
use std::collections::{BTreeMap, BTreeSet};
use steward_core::acme::Acme;
use steward_core::certificates::{
    ACCOUNTS, CHALLENGES, CertificateRecord, EXPIRING, FAILED, Issued, PREFIX, REPORTS, REQUESTS,
    StewardReport,
};
use steward_core::{Check, Entry, Settings};
use tls_core::acme::{S3_CONFIG_KEY, Service};
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// The tries to store an order's result. CAs issue only a few certificates for the same names in a week.
const STORE_TRIES: u32 = 12;
const INTERRUPTED: &str = "the steward has ended during the order";

type Stored = BTreeMap<String, String>;
type Task = JoinHandle<(Delivery, anyhow::Result<Option<Outcome>>)>;
type Wanted = BTreeMap<Service, BTreeSet<String>>;

/// Dropping it ends its order.
#[derive(Default)]
pub struct AcmeLeader {
    task: Option<Task>,
    /// The task has it while it runs.
    delivery: Delivery,
    /// ACME is off, and nothing of it is left.
    is_idle: bool,
    pub checks: Vec<Check>,
}

struct Outcome {
    checks: Vec<Check>,
    is_idle: bool,
}

impl Drop for AcmeLeader {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

impl AcmeLeader {
    /// Until its first task ends, what the last leader found holds.
    pub fn resume(checks: &[Check]) -> AcmeLeader {
        let own = checks.iter().filter(|check| [FAILED, EXPIRING].contains(&check.code.as_str()));
        AcmeLeader {
            task: None,
            delivery: Delivery::default(),
            is_idle: false,
            checks: own.cloned().collect(),
        }
    }

    /// Takes in the result of a task that has ended.
    pub async fn collect(&mut self) {
        let Some(task) = self.task.take_if(|task| task.is_finished()) else { return };
        let (delivery, outcome) = task.await.unwrap_or_else(|e| (Delivery::default(), Err(e.into())));
        self.delivery = delivery;

        match outcome {
            Ok(None) => {}
            Ok(Some(outcome)) => {
                self.checks = outcome.checks;
                self.is_idle = outcome.is_idle;
            }
            Err(e) => tracing::warn!("ACME: {e:#}"),
        }
    }

    /// Begins the next task, unless one runs.
    pub fn follow(&mut self, round: Round) {
        if round.settings.acme.is_some() {
            self.is_idle = false;
        }
        if self.task.is_some() || self.is_idle || has_unreadable_settings(&round.settings) {
            return;
        }

        let mut delivery = std::mem::take(&mut self.delivery);
        self.task = Some(spawn_local(async move {
            let outcome = work(&round, &mut delivery).await;
            (delivery, outcome)
        }));
    }
}

fn request_key(service: &Service) -> String {
    format!("{REQUESTS}{service}")
}

/// Writes a record and further keys, unless another leader has changed the record since it was `old`.
async fn store(
    round: &Round,
    service: &Service,
    old: Option<&str>,
    record: &CertificateRecord,
    mut changes: Changes,
) -> anyhow::Result<()> {
    let key = CertificateRecord::key(service);
    changes.insert(key.clone(), Some(to_json(record)));

    let mut swapped = round.cluster.swap(&key, old, &changes).await;
    for _ in 1..STORE_TRIES {
        if swapped.is_ok() {
            break;
        }
        sleep(round.interval).await;
        swapped = round.cluster.swap(&key, old, &changes).await;
    }

    ensure!(swapped?, "the record of {service} has changed meanwhile");
    Ok(())
}

/// Orders a certificate, and stores it or the failure.
async fn renew(
    round: &Round,
    acme: &Acme,
    service: &Service,
    names: &BTreeSet<String>,
    stored: &Stored,
) -> anyhow::Result<()> {
    let old = stored.get(&CertificateRecord::key(service)).map(String::as_str);
    let mut record: CertificateRecord =
        old.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    record.begin(acme, tls::now());
    store(round, service, old, &record, [(request_key(service), None)].into()).await?;
    let begun = to_json(&record);

    let orderer = Orderer { round, acme, transport: Transport::new(acme.ca.clone()) };
    let mut changes = Changes::new();
    let line = match orderer.order(names).await {
        Ok(certificate) => {
            let end = schedule::timestamp(certificate.validity.not_after);
            if *service == Service::S3 {
                changes.insert(S3_CONFIG_KEY.into(), Some(to_json(&certificate.identity)));
            }

            let directory = acme.directory.clone();
            let issued = Issued { certificate, names: names.clone(), directory, time: tls::now() };
            record = CertificateRecord { issued: Some(issued), attempts: None };
            format!("ACME: {service} has a new certificate, which ends at {end}")
        }
        Err(error) => {
            let cause = format!("{:.1000}", format!("{error:#}").replace(char::is_control, " "));
            record.fail(cause.clone(), orderer.transport.retry_after(), tls::now());
            format!("ACME: {service} has got no new certificate: {cause}")
        }
    };

    store(round, service, Some(&begun), &record, changes).await?;
    order::clean_up(round).await?;
    tracing::info!("{line}");
    round.cluster.log(&line).await
}

/// Ends an interrupted order, or makes the next one that is due. True if it has done either.
async fn order_next(round: &Round, acme: &Acme, wanted: &Wanted, stored: &Stored) -> anyhow::Result<bool> {
    let mut records = CertificateRecord::read_all(stored);
    let mut due = Vec::new();
    for (service, names) in wanted {
        let mut record = records.remove(service).unwrap_or_default();
        if record.is_running() {
            let old = stored.get(&CertificateRecord::key(service)).map(String::as_str);
            record.fail(INTERRUPTED.into(), 0, tls::now());
            return store(round, service, old, &record, Changes::new()).await.map(|()| true);
        }

        if stored.contains_key(&request_key(service)) || record.is_due(acme, names, tls::now()) {
            let turn = record.attempts.map(|attempts| attempts.next);
            due.push((turn, service, names));
        }
    }

    // Orders that fail slowly must not keep the others waiting for ever.
    let Some((_, service, names)) = due.into_iter().min() else { return Ok(false) };
    renew(round, acme, service, names, stored).await.map(|()| true)
}

fn desired_in_cloud(wanted: &Wanted, records: &BTreeMap<Service, CertificateRecord>) -> Desired {
    let mut desired = Desired::new();
    for (service, record) in records.iter().filter(|(service, _)| service.is_of_cloud()) {
        if !wanted.contains_key(service) {
            desired.insert(service.clone(), None);
        } else if let Some(issued) = &record.issued {
            desired.insert(service.clone(), Some(issued.certificate.identity.clone()));
        }
    }
    desired
}

/// The keys that are needed no more. Accounts stay, since a binding may be good for only one.
fn leftovers(round: &Round, wanted: &Wanted, stored: &Stored, delivery: &Delivery) -> Changes {
    let mut needed = BTreeSet::new();
    for service in wanted.keys() {
        needed.extend([CertificateRecord::key(service), request_key(service)]);
    }
    // A record outlasts the cloud's copy, so that a new leader goes on withdrawing that.
    needed.extend(delivery.errors.keys().map(CertificateRecord::key));
    if round.settings.acme.is_some() {
        needed.extend(round.stewards.iter().map(|steward| format!("{REPORTS}{steward}")));
    }

    let is_left_over = |key: &&String| !needed.contains(*key) && !key.starts_with(ACCOUNTS);
    let mut changes: Changes = stored.keys().filter(is_left_over).map(|key| (key.clone(), None)).collect();
    if changes.contains_key(&CertificateRecord::key(&Service::S3)) {
        changes.insert(S3_CONFIG_KEY.into(), None);
    }
    changes
}

/// `None` if the settings have changed since the round. A request among the keys may be about the new ones.
async fn read_keys(round: &Round) -> anyhow::Result<Option<Stored>> {
    let stored = round.cluster.keys(PREFIX).await?;
    let settings = Settings::read(&round.cluster.keys(&Acme::key(Acme::NAME)).await?);
    Ok((settings.acme == round.settings.acme).then_some(stored))
}

async fn work(round: &Round, delivery: &mut Delivery) -> anyhow::Result<Option<Outcome>> {
    let Some(mut stored) = read_keys(round).await? else { return Ok(None) };
    if stored.remove(CHALLENGES).is_some() {
        order::clean_up(round).await?;
    }

    let wanted = round.settings.acme.as_ref().map(Acme::certificates).unwrap_or_default();
    if let Some(acme) = &round.settings.acme
        && order_next(round, acme, &wanted, &stored).await?
    {
        let Some(changed) = read_keys(round).await? else { return Ok(None) };
        stored = changed;
    }

    let records = CertificateRecord::read_all(&stored);
    delivery.follow(round, desired_in_cloud(&wanted, &records)).await;

    let leftovers = leftovers(round, &wanted, &stored, delivery);
    if !leftovers.is_empty() {
        round.cluster.change(&leftovers).await?;
    }

    let mut checks = Vec::new();
    for (service, record) in records.iter().filter(|(service, _)| wanted.contains_key(service)) {
        checks.extend(record.checks(service, tls::now()));
    }
    for (service, cause) in &delivery.errors {
        checks.push(Check::warning(FAILED, format!("{service} is not updated in the cloud: {cause}")));
    }
    for (steward, report) in StewardReport::read_all(&stored) {
        if let Some(cause) = report.dashboard_error {
            checks.push(Check::warning(
                FAILED,
                format!("dashboard is not updated by the steward {steward}: {cause}"),
            ));
        }
    }

    let is_idle = wanted.is_empty() && stored.keys().all(|key| key.starts_with(ACCOUNTS));
    Ok(Some(Outcome { checks, is_idle }))
}
