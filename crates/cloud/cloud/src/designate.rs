//! Runs a [`DnsJob`] by Designate's API.
//!
//! A record set that the cloud makes names its floating IP in its description. Only one that still has that
//! description and the value that it got is ever deleted, and none is ever updated. So a job can run twice,
//! and what users have made or changed stays.

use crate::random::random;
use crate::requests::Requests;
use anyhow::{Context, ensure};
use cloud_core::identity::admin_token;
use cloud_core::jobs::JobOutcome;
use cloud_core::network::external_dns::{DesignateOptions, DnsJob, ExternalName, NO_ZONE};
use runtime::System;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::sync::Semaphore;
use url::Url;

const TIMEOUT: Duration = Duration::from_secs(30);
const BODY_MAX: usize = 1 << 20;
/// A member that lacks `[designate]` looks again after so long.
const UNCONFIGURED: Duration = Duration::from_secs(60);
/// The floating IP's id follows.
const DESCRIPTION: &str = "Published by loligo for floating IP ";

/// All names are published at once when Designate is first configured.
static JOBS: Semaphore = Semaphore::const_new(4);

enum Failure {
    /// Designate does not work, or does not let the cloud in.
    Outage(String),
    /// A zone, a record or a quota stands in the way.
    Refusal(String),
}

#[derive(Deserialize)]
struct Zone {
    id: String,
    name: String,
    project_id: String,
}

#[derive(Deserialize)]
struct RecordSet {
    id: String,
    name: String,
    description: Option<String>,
    records: Vec<String>,
}

/// One of the two records of a name.
struct Record<'a> {
    /// The project that must own the zone. `None` is that of the cloud's own token.
    project: Option<&'a str>,
    zone: String,
    name: String,
    record_type: &'static str,
    value: String,
    description: String,
}

impl Record<'_> {
    fn forward(name: &ExternalName) -> Record<'_> {
        Record {
            project: Some(&name.project),
            zone: name.zone.clone(),
            name: name.fqdn.clone(),
            record_type: "A",
            value: name.address.to_string(),
            description: format!("{DESCRIPTION}{}", name.floating),
        }
    }

    fn reverse(name: &ExternalName) -> Record<'_> {
        let [a, b, c, d] = name.address.octets();
        let zone = format!("{c}.{b}.{a}.in-addr.arpa.");
        Record {
            project: None,
            name: format!("{d}.{zone}"),
            zone,
            record_type: "PTR",
            value: name.fqdn.clone(),
            ..Record::forward(name)
        }
    }

    fn is_value_of(&self, set: &RecordSet) -> bool {
        set.records == [self.value.as_str()]
    }

    fn has_made(&self, set: &RecordSet) -> bool {
        self.is_value_of(set) && set.description.as_ref() == Some(&self.description)
    }
}

fn root(options: &DesignateOptions) -> anyhow::Result<Url> {
    let url = Url::parse(&options.url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.context("it needs a url that begins with http:// or https://")?;
    ensure!(url.username().is_empty() && url.query().is_none(), "its url cannot have a login or a query");
    Ok(url)
}

/// Refuses options with which no job could work.
pub fn check(options: &DesignateOptions) -> anyhow::Result<()> {
    root(options)?;

    // The zone is shared by all projects, so its contact must not come from one of their names.
    let has_contact = !options.allow_reverse_dns_lookup || options.ptr_zone_email.is_some();
    ensure!(has_contact, "allow_reverse_dns_lookup needs ptr_zone_email");
    Ok(())
}

struct Designate {
    client: http::Client,
    /// The path before `/v2`.
    prefix: String,
    token: String,
    options: DesignateOptions,
}

impl Designate {
    fn open(options: DesignateOptions, token: Option<String>) -> anyhow::Result<Designate> {
        let DesignateOptions { username, project_name, .. } = &options;
        let token =
            token.with_context(|| format!("no user {username} is admin in the project {project_name}"))?;

        let url = root(&options)?;
        let client = http::Client::foreign(&url, None, TIMEOUT)?.with_body_max(BODY_MAX);
        Ok(Designate { client, prefix: url.path().trim_end_matches('/').to_owned(), token, options })
    }

    /// A request in the name of the record's project.
    async fn request(
        &self,
        of: &Record<'_>,
        method: &str,
        path: &str,
        body: Option<Value>,
    ) -> Result<Value, Failure> {
        let mut headers = vec![("accept", "application/json"), ("x-auth-token", &self.token)];
        headers.extend(of.project.map(|project| ("x-auth-sudo-project-id", project)));
        headers.extend(body.is_some().then_some(("content-type", "application/json")));

        let path = format!("{}/v2/{path}", self.prefix);
        let body = body.map(|body| body.to_string()).unwrap_or_default();
        let answer = self.client.request(method, &path, &headers, body.into()).await;
        let answer =
            answer.map_err(|e| Failure::Outage(format!("{} does not answer: {e}", self.options.url)))?;

        // The rest of an error differs from try to try, and would be stored each time.
        let value = answer.value();
        let why = || {
            format!("Designate answers {} {:.60}", answer.status, value["type"].as_str().unwrap_or_default())
        };
        match answer.status {
            200..=299 => Ok(value),
            400 | 409 | 413 => Err(Failure::Refusal(why())),
            _ => Err(Failure::Outage(why().trim_end().to_owned())),
        }
    }

    async fn list<T: DeserializeOwned>(
        &self,
        of: &Record<'_>,
        path: &str,
        key: &str,
    ) -> Result<Vec<T>, Failure> {
        let mut listing = self.request(of, "GET", path, None).await?;
        let items = listing.get_mut(key).map(Value::take).unwrap_or_default();
        serde_json::from_value(items)
            .map_err(|e| Failure::Outage(format!("its list of {key} is malformed: {e}")))
    }

    /// The path of the record sets of the record's zone, if its project has that zone.
    async fn find_zone(&self, record: &Record<'_>) -> Result<Option<String>, Failure> {
        let zones: Vec<Zone> = self.list(record, &format!("zones?name={}", record.zone), "zones").await?;
        let is_right = |zone: &Zone| {
            zone.name.eq_ignore_ascii_case(&record.zone)
                && record.project.is_none_or(|id| id == zone.project_id)
        };
        Ok(zones.into_iter().find(is_right).map(|zone| format!("zones/{}/recordsets", zone.id)))
    }

    async fn find_set(&self, record: &Record<'_>, sets: &str) -> Result<Option<RecordSet>, Failure> {
        let path = format!("{sets}?name={}&type={}", record.name, record.record_type);
        let found: Vec<RecordSet> = self.list(record, &path, "recordsets").await?;
        Ok(found.into_iter().find(|set| set.name.eq_ignore_ascii_case(&record.name)))
    }

    async fn create(&self, record: &Record<'_>) -> Result<(), Failure> {
        let Record { name, record_type, value, description, .. } = record;
        let sets = self.find_zone(record).await?.ok_or_else(|| Failure::Refusal(NO_ZONE.into()))?;
        let Some(set) = self.find_set(record, &sets).await? else {
            let body =
                json!({"name": name, "type": record_type, "records": [value], "description": description});
            return self.request(record, "POST", &sets, Some(body)).await.map(drop);
        };

        // Somebody else's equal record will do, such as Neutron's before an import. That of a former floating
        // IP will not: it is about to be withdrawn.
        let is_published = set.description.as_ref().is_some_and(|text| text.starts_with(DESCRIPTION));
        if record.has_made(&set) || record.is_value_of(&set) && !is_published {
            return Ok(());
        }
        Err(Failure::Refusal(format!("{name} already has another {record_type} record")))
    }

    async fn delete(&self, record: &Record<'_>) -> Result<(), Failure> {
        let Some(sets) = self.find_zone(record).await? else { return Ok(()) };
        if let Some(set) = self.find_set(record, &sets).await?.filter(|set| record.has_made(set)) {
            self.request(record, "DELETE", &format!("{sets}/{}", set.id), None).await?;
        }

        Ok(())
    }

    async fn create_reverse(&self, record: &Record<'_>) -> Result<(), Failure> {
        if self.find_zone(record).await?.is_none() {
            let zone = json!({"name": record.zone, "email": self.options.ptr_zone_email});

            // No project can mend that, so it is the operator's concern.
            if let Err(Failure::Refusal(why) | Failure::Outage(why)) =
                self.request(record, "POST", "zones", Some(zone)).await
            {
                return Err(Failure::Outage(format!("cannot create the zone {}: {why}", record.zone)));
            }
        }

        self.create(record).await
    }

    async fn run(&self, job: &DnsJob) -> Result<(), Failure> {
        match job {
            DnsJob::Publish { name, has_ptr } => {
                self.create(&Record::forward(name)).await?;

                let reverse = Record::reverse(name);
                if *has_ptr { self.create_reverse(&reverse).await } else { self.delete(&reverse).await }
            }
            DnsJob::Withdraw(name) => {
                self.delete(&Record::reverse(name)).await?;
                self.delete(&Record::forward(name)).await
            }
        }
    }
}

/// A failure is not logged: it stands in the cloud's health until the job succeeds.
pub async fn run(requests: &Requests, job: &DnsJob) -> JobOutcome {
    let _turn = JOBS.acquire().await;
    let opened = {
        let machine = requests.raft_group.machine();
        let Some(options) = machine.local().options.designate.clone() else {
            return JobOutcome::Later(UNCONFIGURED);
        };

        let identity = &machine.state().identity;
        let token = admin_token(identity, &options.username, &options.project_name, System::now(), random());
        Designate::open(options, token)
    };

    let result = match opened {
        Ok(designate) => designate.run(job).await,
        Err(e) => Err(Failure::Outage(format!("{e:#}"))),
    };
    match result {
        Ok(()) => JobOutcome::Done,
        Err(Failure::Outage(why)) => JobOutcome::Failed { why, again: true },
        Err(Failure::Refusal(why)) => JobOutcome::Failed { why, again: false },
    }
}
