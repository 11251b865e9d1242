//! [`Target`]: this cloud, as an import uses it. Each of its calls can be repeated.

use crate::report::{Count, Report};
use crate::source::{refusal, with_retries};
use anyhow::{Context, anyhow};
use cloud_api::import::{Kind, Outcome, PoolImage, Selection, Severity};
use cloud_client::{Api, Call, Error, Openrc, Request, refusal_message};
use http_core::Answer;
use import_core::{Finding, Plan, Pools, batches};
use runtime::System;
use runtime::say::Meter;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

const DRY_RUN_TRIES: u64 = 20;

pub struct Target {
    pub api: Api,
    pub report: Rc<Report>,
}

/// The findings in a response, about these records.
pub fn findings(outcome: Outcome, kind: &str, records: &[Value]) -> Vec<Finding> {
    let finding = |found: cloud_api::import::Finding| {
        let unknown = json!({"id": found.id});
        let record = records.iter().find(|record| record["id"] == found.id).unwrap_or(&unknown);
        let kind = record["kind"].as_str().unwrap_or(kind);
        Finding::new(found.severity == Severity::Refused, kind, record, found.message)
    };
    outcome.findings.into_iter().map(finding).collect()
}

/// The error of a call, in the cloud's own words where it has some.
pub fn explain(error: Error) -> anyhow::Error {
    let Error::Refused { request, response } = error else { return error.into() };
    match refusal_message(&response) {
        Some(message) if response.status == 404 && message.starts_with("No service") => {
            anyhow!("this cloud runs a release before 0.4: upgrade it")
        }
        Some(message) => anyhow!("{}", message.replace(char::is_control, "?")),
        None => refusal(&response).context(format!("{request} at this cloud")),
    }
}

/// What the cloud has said to a plan's records.
struct Sent {
    is_dry: bool,
    counts: Vec<Count>,
    findings: Vec<Finding>,
}

impl Sent {
    fn print(self, plan: Plan, report: &Report) -> anyhow::Result<()> {
        report.counts(self.counts, self.is_dry)?;
        report.findings(plan.findings.into_iter().chain(self.findings).collect())
    }
}

impl Target {
    pub async fn open(openrc: &Path, report: Rc<Report>) -> anyhow::Result<Target> {
        let login = Openrc::read(openrc).context("name this cloud by --dir or --openrc")?;
        Ok(Target { api: login.open().await?, report })
    }

    async fn send_patiently(&self, request: &Request) -> anyhow::Result<Answer> {
        let what = format!("{request} at this cloud");
        with_retries(&what, async || Ok(self.api.send(request.clone()).await?)).await
    }

    /// Makes a call, and repeats it while the cloud is busy or silent.
    pub async fn call<T>(&self, call: Call<'_, T>) -> anyhow::Result<T> {
        let response = self.send_patiently(call.request()).await?;
        call.read(response).map_err(explain)
    }

    /// What would become of a handover. A cloud of release 0.4 cannot tell.
    pub async fn try_hand_over(&self, selection: &Selection) -> anyhow::Result<Option<Outcome>> {
        let call = self.api.try_hand_over(selection);
        let response = self.send_patiently(call.request()).await?;
        if response.status == 404 { Ok(None) } else { call.read(response).map(Some).map_err(explain) }
    }

    /// The name of the pool for each role: `images`, `disks`, `backups` and `backend:NAME`.
    pub async fn pool_names(&self) -> anyhow::Result<BTreeMap<String, String>> {
        Ok(self.call(self.api.import_status()).await?.pools)
    }

    pub async fn pools(&self) -> anyhow::Result<Pools> {
        let mut pools = Pools::new();
        for role in self.pool_names().await?.into_keys() {
            let found = self.call(self.api.pool_images(&role, None)).await?;
            pools.insert(role, found.images.into_iter().map(|image| image.name).collect());
        }
        Ok(pools)
    }

    /// `None` if the pool lacks it.
    pub async fn image(&self, pool: &str, name: &str) -> anyhow::Result<Option<PoolImage>> {
        Ok(self.call(self.api.pool_images(pool, Some(name))).await?.images.into_iter().next())
    }

    /// Sends a plan's records, or only tries them.
    async fn send(&self, plan: &Plan, is_dry: bool) -> anyhow::Result<Sent> {
        let dry_run = System::random_u64();
        let mut is_first = true;

        let mut sent = Sent { is_dry, counts: Vec::new(), findings: Vec::new() };
        for kind in Kind::ALL.iter().filter(|kind| !plan.of(**kind).is_empty()) {
            let name = kind.as_str();
            let records = plan.of(*kind);
            let meter = Meter::new(format!("sending each {name}"), records.len());
            let mut found = Vec::new();
            let mut new = 0;

            for batch in batches(records) {
                let batch = match batch {
                    Ok(batch) => batch,
                    Err(large) => {
                        found.push(Finding::new(
                            true,
                            name,
                            large,
                            "Its record has over 110 KiB. Make it smaller.",
                        ));
                        continue;
                    }
                };
                let call = match is_dry {
                    true => self.api.try_records(dry_run, is_first, *kind, batch),
                    false => self.api.import_records(*kind, batch),
                };
                let outcome = self.call(call).await?;
                is_first = false;

                new += outcome.new;
                found.extend(findings(outcome, name, batch));
                batch.iter().for_each(|_| meter.step());
            }

            let refused = found.iter().filter(|finding| finding.is_refusal).count();
            sent.counts.push(Count { kind: name, found: records.len(), new, refused });
            sent.findings.extend(found);
        }

        if is_dry {
            self.call(self.api.end_dry_run(dry_run)).await?;
        }
        Ok(sent)
    }

    /// Sends a plan, or only tries it, and prints what became of it. Each record comes if it can.
    pub async fn import(&self, plan: Plan, is_dry: bool) -> anyhow::Result<()> {
        self.send(&plan, is_dry).await?.print(plan, &self.report)
    }

    /// The same, but nothing comes if a record would be refused. A guest's volumes must not come without it.
    pub async fn import_whole(&self, plan: Plan, is_dry: bool) -> anyhow::Result<()> {
        // The cloud holds one dry run at a time, so imports that run side by side take turns.
        let mut tries = 1;
        let trial = loop {
            match self.send(&plan, true).await {
                Err(e) if tries < DRY_RUN_TRIES && e.to_string().starts_with("Another dry run") => tries += 1,
                result => break result?,
            }
            tokio::time::sleep(Duration::from_millis(System::random_u64() % (200 * tries))).await;
        };

        if is_dry {
            trial.print(plan, &self.report)
        } else if trial.findings.iter().any(|finding| finding.is_refusal) {
            trial.print(plan, &self.report).context("nothing was imported")
        } else {
            self.import(plan, false).await
        }
    }
}
