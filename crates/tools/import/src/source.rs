//! [`Source`]: a session with another OpenStack. It asks again after failures, and follows pages.

use anyhow::{Context, anyhow, bail, ensure};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::Client;
use http_core::Answer;
use import_core::clouds::{self, Cloud};
use import_core::field;
use import_core::openstack::next_query;
use runtime::say::{self, Meter};
use serde_json::Value;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;
use url::Url;

/// A page of Nova's servers can take minutes.
const TIMEOUT: Duration = Duration::from_secs(300);
/// After a failure it waits so long, and twice as long after the next: two minutes in all.
const PAUSE: Duration = Duration::from_millis(250);
const TRIES: u32 = 10;
/// Requests at a time.
const AT_ONCE: usize = 8;

/// A service's types in the catalog, and the microversion to ask for.
#[derive(Clone, Copy)]
pub struct Service(pub &'static [&'static str], pub &'static str);

pub const IDENTITY: Service = Service(&["identity"], "");
pub const IMAGE: Service = Service(&["image"], "");
pub const NETWORK: Service = Service(&["network"], "");
pub const BALANCER: Service = Service(&["load-balancer"], "");
/// Queens has this one.
pub const VOLUME: Service = Service(&["volumev3", "block-storage"], "volume 3.50");
/// Train has this one.
pub const COMPUTE: Service = Service(&["compute"], "compute 2.79");
/// The first form, which has flavors' ids and all limits.
pub const OLD_COMPUTE: Service = Service(COMPUTE.0, "");
/// From 2025.1 on a server tells its image's properties.
pub const NEW_COMPUTE: Service = Service(COMPUTE.0, "compute 2.98");

/// Asks until there is an answer that is not "later".
pub async fn with_retries(
    what: &str,
    request: impl AsyncFn() -> anyhow::Result<Answer>,
) -> anyhow::Result<Answer> {
    let mut tries = 0;
    loop {
        let failure = match request().await {
            Ok(answer) if !matches!(answer.status, 408 | 429 | 500 | 502..) => return Ok(answer),
            Ok(answer) => refusal(&answer),
            Err(e) => e,
        };

        tries += 1;
        if tries == TRIES {
            return Err(failure.context(format!("{what}, after {TRIES} tries")));
        } else if tries == 3 {
            say::aside(&format!("{what}: {failure:#}; trying again"));
        }

        tokio::time::sleep(PAUSE * (1 << (tries - 1))).await;
    }
}

pub fn refusal(answer: &Answer) -> anyhow::Error {
    let text = String::from_utf8_lossy(&answer.body).replace(char::is_control, " ");
    anyhow!("status {}: {:.300}", answer.status, text.trim())
}

pub fn encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>().replace('+', "%20")
}

/// Does some work for each item, a few at a time, and keeps their order.
pub async fn each<I, T>(
    what: &str,
    items: impl IntoIterator<Item = I, IntoIter: ExactSizeIterator>,
    work: impl AsyncFn(I) -> anyhow::Result<T>,
) -> anyhow::Result<Vec<T>> {
    let items = items.into_iter();
    let meter = Meter::new(what, items.len());
    stream::iter(items).map(|item| work(item)).buffered(AT_ONCE).inspect(|_| meter.step()).try_collect().await
}

pub struct Source {
    cloud: Cloud,
    cas: Option<String>,
    token: RefCell<String>,
    /// By the services' types: a client, and the path before each request's.
    endpoints: BTreeMap<String, (Client, String)>,
    /// The one whose endpoints are used.
    pub region: Option<String>,
    /// The type and the region of each service that has endpoints there, none of which is used.
    pub unused_endpoints: BTreeSet<(String, String)>,
}

impl Source {
    pub async fn open(path: &Path, name: Option<&str>) -> anyhow::Result<Source> {
        let beside = path.with_file_name("secure.yaml");
        let secure =
            beside.exists().then(|| crate::files::read(&beside, |text| Ok(text.to_owned()))).transpose()?;
        let cloud = crate::files::read(path, |text| clouds::parse(text, secure.as_deref(), name))?;
        let cas = cloud
            .cacert
            .as_ref()
            .map(|path| crate::files::read(path.as_ref(), |text| Ok(text.to_owned())))
            .transpose()?;

        let keystone = cloud.keystone().map_err(anyhow::Error::msg)?;
        let region = cloud.region_name.clone();
        let mut source = Source {
            cloud,
            cas,
            token: RefCell::default(),
            endpoints: BTreeMap::new(),
            region,
            unused_endpoints: BTreeSet::new(),
        };
        source.add("identity", &keystone)?;

        let about = source.log_in().await?;
        let is_admin = about["roles"].as_array().into_iter().flatten().any(|role| role["name"] == "admin");
        ensure!(is_admin, "the source's login lacks the role admin, so it would see only one project");

        let interface =
            source.cloud.interface.as_deref().unwrap_or("public").trim_end_matches("URL").to_owned();
        let mut regions = BTreeSet::new();
        for service in about["catalog"].as_array().into_iter().flatten().filter(|s| s["type"] != "identity") {
            for endpoint in
                service["endpoints"].as_array().into_iter().flatten().filter(|e| e["interface"] == *interface)
            {
                let region = endpoint["region_id"].as_str().or(endpoint["region"].as_str());
                if source.region.is_none() || source.region.as_deref() == region {
                    regions.extend(region);
                    source.add(field(service, "type"), field(endpoint, "url"))?;
                }
            }
        }

        ensure!(regions.len() < 2, "the source has the regions {regions:?}: give region_name");
        ensure!(
            source.endpoints.len() > 1,
            "the source's catalog has no {interface} endpoints in that region"
        );
        source.region = regions.pop_first().map(str::to_owned);
        source.note_unused(&about["catalog"]);
        Ok(source)
    }

    fn note_unused(&mut self, catalog: &Value) {
        for service in catalog.as_array().into_iter().flatten() {
            let kind = field(service, "type");
            for endpoint in service["endpoints"].as_array().into_iter().flatten() {
                let region = endpoint["region_id"].as_str().or(endpoint["region"].as_str());
                let is_used = region == self.region.as_deref() && self.endpoints.contains_key(kind);
                if !is_used && kind != "identity" {
                    self.unused_endpoints.insert((kind.to_owned(), region.unwrap_or_default().to_owned()));
                }
            }
        }
    }

    fn add(&mut self, kind: &str, url: &str) -> anyhow::Result<()> {
        let parsed =
            Url::parse(url).with_context(|| format!("the source's {kind} is at {url}, which is no URL"))?;
        let client =
            Client::foreign(&parsed, self.cas.as_deref(), TIMEOUT).with_context(|| url.to_owned())?;
        let path = parsed.path().trim_end_matches('/');

        // Some catalogs have the version that these services' paths begin with.
        let path = if matches!(kind, "image" | "network" | "load-balancer") {
            path.trim_end_matches(".0").trim_end_matches("/v2")
        } else {
            path
        };
        self.endpoints.insert(kind.to_owned(), (client.with_body_max(1 << 30), path.to_owned()));
        Ok(())
    }

    async fn log_in(&self) -> anyhow::Result<Value> {
        let (client, base) = &self.endpoints["identity"];
        let body = Bytes::from(self.cloud.login().map_err(anyhow::Error::msg)?.to_string());
        let path = format!("{base}/auth/tokens");
        let headers = [("content-type", "application/json")];

        let what = format!("the login at {}", client.authority());
        let answer =
            with_retries(&what, async || Ok(client.request("POST", &path, &headers, body.clone()).await?))
                .await?;
        let token = answer.header("x-subject-token").ok_or_else(|| refusal(&answer).context(what))?;
        token.clone_into(&mut self.token.borrow_mut());
        Ok(answer.value()["token"].take())
    }

    /// The types in its catalog.
    pub fn services(&self) -> impl Iterator<Item = &str> {
        self.endpoints.keys().map(String::as_str)
    }

    /// `None` if the source lacks the service, or that lacks the path or the microversion. Null is no body.
    pub async fn request(
        &self,
        service: Service,
        method: &str,
        path: &str,
        body: &Value,
    ) -> anyhow::Result<Option<Value>> {
        let Some((client, base)) = service.0.iter().find_map(|kind| self.endpoints.get(*kind)) else {
            return Ok(None);
        };

        let what = format!("{method} {path} at the source's {}", service.0[0]);
        let path = format!("{base}{path}");
        let body = if body.is_null() { Bytes::new() } else { body.to_string().into() };
        let once = async || {
            let token = self.token.borrow().clone();
            let headers = [
                ("x-auth-token", &*token),
                ("accept", "application/json"),
                ("content-type", "application/json"),
                ("openstack-api-version", service.1),
            ];

            let answer = client
                .request(method, &path, &headers[..3 + usize::from(!service.1.is_empty())], body.clone())
                .await?;

            // A proxy's page, or a list that broke off, must not pass for an empty list.
            ensure!(answer.status != 200 || answer.value().is_object(), "the answer is no JSON");
            Ok(answer)
        };

        let mut answer = with_retries(&what, once).await?;
        if answer.status == 401 {
            self.log_in().await?;
            answer = with_retries(&what, once).await?;
        }

        match answer.status {
            200..300 => Ok(Some(answer.value())),
            404 | 406 | 501 => Ok(None),
            _ => Err(refusal(&answer).context(what)),
        }
    }

    /// The value under a key; null if there is none.
    pub async fn get(&self, service: Service, path: &str, key: &str) -> anyhow::Result<Value> {
        Ok(self
            .request(service, "GET", path, &Value::Null)
            .await?
            .map_or(Value::Null, |mut body| body[key].take()))
    }

    /// All pages of a list. `None` as for [`Source::request`].
    pub async fn pages(
        &self,
        service: Service,
        first: &str,
        key: &str,
    ) -> anyhow::Result<Option<Vec<Value>>> {
        let mut all = Vec::new();
        let mut path = first.to_owned();
        let mut visited = BTreeSet::new();
        loop {
            let Some(mut page) = self.request(service, "GET", &path, &Value::Null).await? else {
                ensure!(visited.is_empty(), "the source has lost its place in {first}: run the import again");
                return Ok(None);
            };
            ensure!(page["truncated"] != true, "Keystone cuts {first} short: remove its list_limit");

            let Value::Array(items) = page[key].take() else {
                bail!("the source's answer to {path} has no {key}")
            };
            let next = next_query(&page, key).filter(|_| !items.is_empty());
            all.extend(items);

            let Some(query) = next else { return Ok(Some(all)) };
            path = format!("{}?{query}", first.split('?').next().unwrap_or(first));
            ensure!(visited.insert(query), "the source's pages of {first} go in a circle");
        }
    }

    /// The same. What the source lacks is empty.
    pub async fn list(&self, service: Service, path: &str, key: &str) -> anyhow::Result<Vec<Value>> {
        Ok(self.pages(service, path, key).await?.unwrap_or_default())
    }

    /// For a list that each such service has: a wrong endpoint must not pass for an empty cloud.
    pub async fn main_list(&self, service: Service, path: &str, key: &str) -> anyhow::Result<Vec<Value>> {
        let is_offered = service.0.iter().any(|kind| self.endpoints.contains_key(*kind));
        let found = self.pages(service, path, key).await?.or_else(|| (!is_offered).then(Vec::new));
        found.with_context(|| {
            format!("the source's {} does not know {path}: is it older than Train?", service.0[0])
        })
    }
}
