//! [`Target`]: this cloud, as an import uses it. Each of its calls can be repeated.

use crate::source::{encoded, patiently, refusal};
use anyhow::{Context, anyhow, ensure};
use cloud_api::import::Kind;
use cloud_client::{Api, Login};
use import_core::{Finding, Plan, Pools, batches, field};
use runtime::System;
use runtime::say::{self, Meter};
use serde_json::{Value, json};
use std::path::Path;

/// See the module's documentation.
pub struct Target {
    pub api: Api,
}

/// The items of a list in a response.
pub fn items<'v>(body: &'v Value, key: &str) -> impl Iterator<Item = &'v Value> + use<'v> {
    body[key].as_array().into_iter().flatten()
}

/// The findings in a response, about these records.
pub fn findings(outcome: &Value, kind: &str, records: &[Value]) -> Vec<Finding> {
    let finding = |found: &Value| {
        let record = records.iter().find(|record| record["id"] == found["id"]).unwrap_or(found);
        Finding::new(
            found["severity"] == "refused",
            record["kind"].as_str().unwrap_or(kind),
            record,
            field(found, "message"),
        )
    };
    items(outcome, "findings").map(finding).collect()
}

/// Prints them, the worst last. Refusals make it fail.
pub fn report(mut findings: Vec<Finding>) -> anyhow::Result<()> {
    findings.sort_by_key(|finding| finding.is_refusal);
    findings.iter().try_for_each(|finding| say::line(&finding.to_string()))?;
    let refused = findings.iter().filter(|finding| finding.is_refusal).count();
    ensure!(refused == 0, "{refused} cannot come as they are. Mend them, and run this again");
    Ok(())
}

impl Target {
    pub async fn open(openrc: &Path) -> anyhow::Result<Target> {
        Ok(Target { api: Login::read(openrc).context("--openrc")?.open().await? })
    }

    /// A call below `/import`.
    pub async fn ask(&self, method: &str, path: &str, body: Value) -> anyhow::Result<Value> {
        let (path, headers) = (format!("/import{path}"), [("content-type", "application/json")]);
        let body = bytes::Bytes::from(if body.is_null() { String::new() } else { body.to_string() });
        let what = format!("{method} {path} at this cloud");
        let answer =
            patiently(&what, async || self.api.request(method, &path, &headers, body.clone()).await).await?;
        match (answer.status, answer.value()["error"]["message"].as_str()) {
            (200..300, _) => Ok(answer.value()),
            (404, Some(message)) if message.starts_with("No service") => {
                Err(anyhow!("this cloud runs a release before 0.4: upgrade it"))
            }
            (_, Some(message)) => Err(anyhow!("{}", message.replace(char::is_control, "?"))),
            _ => Err(refusal(&answer).context(what)),
        }
    }

    pub async fn pools(&self) -> anyhow::Result<Pools> {
        let mut pools = Pools::new();
        for role in self.ask("GET", "/status", Value::Null).await?["pools"]
            .as_object()
            .into_iter()
            .flat_map(|p| p.keys())
        {
            let found = self.ask("GET", &format!("/pools/{}", encoded(role)), Value::Null).await?;
            pools.insert(
                role.clone(),
                items(&found, "images").map(|image| field(image, "name").to_owned()).collect(),
            );
        }
        Ok(pools)
    }

    /// Its `bytes` and `snapshots`; null if the pool lacks it.
    pub async fn image(&self, pool: &str, name: &str) -> anyhow::Result<Value> {
        let path = format!("/pools/{}?image={}", encoded(pool), encoded(name));
        Ok(items(&self.ask("GET", &path, Value::Null).await?, "images").next().cloned().unwrap_or_default())
    }

    /// Sends a plan, or only tries it, and prints what became of it.
    pub async fn import(&self, mut plan: Plan, is_dry: bool) -> anyhow::Result<()> {
        let dry_run = format!("/dry-runs/{:x}", System::random_u64());
        let mut path = if is_dry { format!("{dry_run}?first=true") } else { "/records".to_owned() };
        let (mut all, mut counts) = (std::mem::take(&mut plan.findings), Vec::new());
        for kind in Kind::ALL.iter().filter(|kind| !plan.of(**kind).is_empty()) {
            let (word, records, before) = (kind.as_str(), plan.of(*kind), all.len());
            let (meter, mut new) = (Meter::new(format!("sending each {word}"), records.len()), 0);
            for batch in batches(records) {
                let batch = match batch {
                    Ok(batch) => batch,
                    Err(large) => {
                        all.push(Finding::new(
                            true,
                            word,
                            large,
                            "Its record has over 110 KiB. Make it smaller.",
                        ));
                        continue;
                    }
                };
                let outcome = self.ask("POST", &path, json!({"kind": word, "records": batch})).await?;
                path.truncate(path.find('?').unwrap_or(path.len()));
                new += outcome["new"].as_u64().unwrap_or(0);
                all.extend(findings(&outcome, word, batch));
                batch.iter().for_each(|_| meter.step());
            }
            let refused = all[before..].iter().filter(|finding| finding.is_refusal).count();
            counts.push(format!("{word:<24}{:>8}{new:>8}{refused:>8}", records.len()));
        }
        if is_dry {
            self.ask("DELETE", &dry_run, Value::Null).await?;
        }
        say::line(&format!(
            "{:<24}{:>8}{:>8}{:>8}",
            if is_dry { "dry run" } else { "" },
            "found",
            "new",
            "refused"
        ))?;
        counts.iter().try_for_each(|line| say::line(line))?;
        report(all)
    }
}
