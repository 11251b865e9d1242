//! [`Cloud`]: the agent's requests to the cloud, at whichever member answers.
//!
//! The cloud names its members with each answer, and the agent keeps them in its folder. It stays with one
//! address until that fails, and then takes the first that answers. A member of a superseded cloud counts as
//! failed.

use crate::state_file::StateFile;
use crate::superseded::SupersededClouds;
use crate::trust::Trust;
use anyhow::{Context, anyhow, bail, ensure};
use bytes::Bytes;
use futures_util::future::select_ok;
use host_state::incarnation::{INCARNATION_HEADER, Incarnation};
use host_state::sync::SyncRequest;
use host_state::{AgentReport, MEMBERS_HEADER, PostedPassword};
use http::Client;
use http_core::Answer;
use levels::{CloudLevel, Level};
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

/// The cloud holds a request for 15 seconds at most, when it has nothing to say.
const TIMEOUT: Duration = Duration::from_secs(45);
/// The search for a member that answers outlasts an election.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
/// A member whose answer to a report takes longer is asked whether it still works.
const REPORT_DELAY: Duration = Duration::from_secs(1);
/// It has so long to say so. The kernel of a frozen member would keep the connections open.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// The addresses of the cloud.
#[derive(Debug)]
struct Link {
    /// The URLs of `--cloud`.
    given: Vec<String>,
    /// The value of [`MEMBERS_HEADER`] that came last.
    members: StateFile,
    /// The URL in use, with its client.
    current: (String, Client),
    superseded: SupersededClouds,
}

impl Link {
    fn client(url: &str) -> anyhow::Result<Client> {
        // `Trust` adds TLS.
        let client =
            Client::new(&url.replacen("https://", "http://", 1), TIMEOUT).map(Client::detecting_dead_peers);
        client.with_context(|| format!("--cloud {url}: the form is http[s]://HOST:PORT/compute"))
    }

    /// The given URLs, and those of all members.
    fn urls(&self) -> Vec<String> {
        let scheme = self.given[0].split_once("://").map_or("http", |(scheme, _)| scheme);
        let members =
            self.members.text().split(',').filter_map(|address| address.trim().parse::<SocketAddr>().ok());
        let members = members.map(|address| format!("{scheme}://{address}/compute"));
        self.given.iter().cloned().chain(members.filter(|url| !self.given.contains(url))).collect()
    }

    /// The incarnation that has sent a response, unless that is superseded. Below format level 3 there is
    /// none.
    fn sender(&self, url: &str, answer: &Answer) -> anyhow::Result<Option<Incarnation>> {
        let Some(header) = answer.header(INCARNATION_HEADER) else { return Ok(None) };
        let sender = Incarnation::parse(header).with_context(|| format!("{url} names no incarnation"))?;
        ensure!(
            !self.superseded.contains(&sender),
            "{url} is not obeyed: a restored or recovered cloud has superseded it"
        );
        Ok(Some(sender))
    }
}

/// The cloud, as one host's agent reaches it. Clones share the member in use.
#[derive(Clone, Debug)]
pub struct Cloud {
    link: Arc<Mutex<Link>>,
    host: String,
    trust: Arc<Trust>,
    /// Ends the requests that wait at a member which the agent has left.
    abandoned: Arc<Notify>,
}

impl Cloud {
    /// `urls` has commas between them. `file` keeps the members' addresses, and one beside it the superseded
    /// clouds.
    pub fn new(urls: &str, file: PathBuf, host: &str, trust: Trust) -> anyhow::Result<Cloud> {
        let given: Vec<String> = urls.split(',').map(|url| url.trim_end_matches('/').to_owned()).collect();
        let mut clients = given.iter().map(|url| Link::client(url)).collect::<anyhow::Result<Vec<_>>>()?;
        let superseded = SupersededClouds::load(file.with_file_name("superseded-clouds"));
        let members = StateFile::load(file);
        let link = Link { current: (given[0].clone(), clients.swap_remove(0)), given, members, superseded };
        let link = Arc::new(Mutex::new(link));
        Ok(Cloud { link, host: host.to_owned(), trust: Arc::new(trust), abandoned: Arc::default() })
    }

    /// The CA by which the cloud is known.
    pub fn trust(&self) -> &Trust {
        &self.trust
    }

    fn link(&self) -> MutexGuard<'_, Link> {
        self.link.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Succeeds if a member answers. Only one with a majority does.
    async fn probe(&self, url: String) -> anyhow::Result<(String, Client)> {
        let client = Link::client(&url)?;
        let answer = self.trust.secured(&client).request("GET", "/", &[], Bytes::new()).await?;
        self.link().sender(&url, &answer)?;
        match answer.status {
            // A member refuses plain HTTP when it has switched to TLS meanwhile.
            200 | 400 => Ok((url, client)),
            status => bail!("{url} answers {status}"),
        }
    }

    /// Leaves the member in use if it is frozen.
    async fn leave_if_frozen(&self) {
        let url = self.link().current.0.clone();
        if timeout(CHECK_TIMEOUT, self.probe(url.clone())).await.is_err() {
            self.fail_over(&url).await;
        }
    }

    /// The storage names its owner, whose predecessors are obeyed no more.
    pub fn learn_owner(&self, owner: &Incarnation) {
        self.link().superseded.learn(owner);
    }

    /// Turns from a URL that has failed to the first that answers.
    async fn fail_over(&self, failed: &str) {
        let urls = self.link().urls();
        if urls == [failed] || self.link().current.0 != failed {
            return;
        }

        let probes = urls.into_iter().map(|url| Box::pin(self.probe(url)));
        let Ok(Ok((found, _))) = timeout(SEARCH_TIMEOUT, select_ok(probes)).await else { return };
        let mut link = self.link();
        if link.current.0 == failed && found.0 != failed {
            tracing::info!("{failed} has failed; the agent turns to {}", found.0);
            link.current = found;
            self.abandoned.notify_waiters();
        }
    }

    /// `HOST:PORT` of each member.
    pub fn member_addresses(&self) -> Vec<String> {
        let link = self.link();
        let members: Vec<&str> =
            link.members.text().split(',').map(str::trim).filter(|m| !m.is_empty()).collect();
        if !members.is_empty() {
            return members.into_iter().map(str::to_owned).collect();
        }

        let authority = |url: &String| Some(url.split('/').nth(2)?.to_owned());
        link.given.iter().filter_map(authority).collect()
    }

    /// The address by which this host reaches the cloud. Other hosts reach it there.
    pub async fn own_address(&self) -> anyhow::Result<IpAddr> {
        let (url, client) = self.link().current.clone();
        let address = client.own_address().await;
        if address.is_err() {
            self.fail_over(&url).await;
        }
        address.context("the cloud does not answer")
    }

    /// Asks once, and gives status and body. After a failure the next request goes to a member that answers.
    async fn send(&self, method: &str, path: &str, body: Bytes) -> anyhow::Result<(u16, Bytes)> {
        let reads = CloudLevel::NEWEST.to_string();
        let headers = [("content-type", "application/json"), (levels::HEADER, &reads)];
        let (url, client) = self.link().current.clone();
        let path = format!("/agents/{}{path}", self.host);
        let answer = tokio::select! {
            answer = self.trust.request(&client, method, &path, &headers, body) => answer,
            () = self.abandoned.notified() => Err(anyhow!("{url} has failed")),
        };
        let answer = answer.and_then(|answer| Ok((self.link().sender(&url, &answer)?, answer)));
        if !answer.as_ref().is_ok_and(|(_, answer)| answer.status < 500) {
            self.fail_over(&url).await;
        }

        let (sender, answer) = answer?;

        // Only a cloud that knows this host is believed.
        if let Some(sender) = sender.filter(|_| answer.status < 400) {
            self.link().superseded.learn(&sender);
        }

        if let Some(members) = answer.header(MEMBERS_HEADER) {
            self.link().members.save(members);
        }

        Ok((answer.status, answer.body))
    }

    /// The body of a success. `None`: there is nothing new.
    fn body((status, body): (u16, Bytes)) -> anyhow::Result<Option<Bytes>> {
        match status {
            200..=299 => Ok(Some(body)),
            304 => Ok(None),
            401 => bail!("the cloud does not know this host's secret"),
            status => bail!("the cloud answers {status}: {:.300}", String::from_utf8_lossy(&body)),
        }
    }

    pub async fn get(&self, path: &str) -> anyhow::Result<Option<Bytes>> {
        Cloud::body(self.send("GET", path, Bytes::new()).await?)
    }

    pub async fn post(&self, path: &str, body: &Value) -> anyhow::Result<Option<Bytes>> {
        Cloud::body(self.send("POST", path, body.to_string().into()).await?)
    }

    /// Sends a report or a heartbeat. The host would count as failed long before [`TIMEOUT`].
    pub async fn report(&self, report: &AgentReport) -> anyhow::Result<Option<Bytes>> {
        let body = serde_json::to_value(report)?;
        let watch_member = async {
            loop {
                sleep(REPORT_DELAY).await;
                self.leave_if_frozen().await;
            }
        };

        tokio::select! {
            response = self.post("/told", &body) => response,
            never = watch_member => never,
        }
    }

    /// As [`Cloud::post`], or `None` from a cloud that does not have this route.
    pub async fn sync(&self, request: &SyncRequest) -> anyhow::Result<Option<Option<Bytes>>> {
        match self.send("POST", "/sync", serde_json::to_vec(request)?.into()).await? {
            (404, _) => Ok(None),
            answer => Cloud::body(answer).map(Some),
        }
    }

    /// False if the cloud does not keep them: it is of release adac8ea, or at format level 1.
    pub async fn post_ceph_addresses(&self, addresses: &BTreeSet<IpAddr>) -> anyhow::Result<bool> {
        match self.send("POST", "/ceph-addresses", serde_json::to_vec(addresses)?.into()).await? {
            (404 | 409, _) => Ok(false),
            answer => Cloud::body(answer).map(|_| true),
        }
    }

    /// Sends a TPM's state or UEFI variables. One that is too large must not hold up the heartbeats.
    pub async fn post_guest_state(&self, path: &str, report: &Value) -> anyhow::Result<()> {
        match self.send("POST", path, report.to_string().into()).await? {
            (413, _) => {
                tracing::warn!("the cloud refuses {path} of server {} as too large", report["server"])
            }
            answer => drop(Cloud::body(answer)?),
        }
        Ok(())
    }

    /// False if the server has a password already.
    pub async fn post_password(&self, posted: &PostedPassword) -> anyhow::Result<bool> {
        match self.send("POST", "/password", serde_json::to_vec(posted)?.into()).await? {
            (409, _) => Ok(false),
            answer => Cloud::body(answer).map(|_| true),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::{Handler, Limits, Server};
    use std::cell::Cell;
    use std::rc::Rc;
    use tokio::net::TcpListener;

    /// A member that answers each request with `name`, as the incarnation in the cell.
    async fn member(name: &'static str, incarnation: Rc<Cell<&'static str>>) -> (Server, String) {
        let handler: Handler = Rc::new(move |_, _| {
            let answer = Answer::json(200, &name.into()).with(INCARNATION_HEADER, incarnation.get());
            let answer = answer.with(MEMBERS_HEADER, name);
            Box::pin(async move { answer.into() })
        });

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let plain = tls::Acceptor::default();
        let server =
            Server::serve(listener, "compute", Limits::default(), |_| false, handler, &plain).unwrap();
        let url = format!("http://{}/compute", server.addr());
        (server, url)
    }

    #[tokio::test]
    async fn failed_writes_are_repeated_with_the_next_response() {
        let test = async {
            let dir = tempfile::tempdir().unwrap();
            let missing = dir.path().join("missing");
            let (_server, url) = member("new", Rc::new(Cell::new("b,a"))).await;
            let trust = Trust::open(dir.path(), "h", "secret", false).unwrap();
            let cloud = Cloud::new(&url, missing.join("members"), "h", trust).unwrap();
            cloud.get("/state").await.unwrap();

            std::fs::create_dir(&missing).unwrap();
            cloud.get("/state").await.unwrap();
            let read = |name| std::fs::read_to_string(missing.join(name)).unwrap_or_default();
            assert_eq!(["members", "superseded-clouds"].map(read), ["new", "a\n"]);
        };
        tokio::task::LocalSet::new().run_until(test).await;
    }

    #[tokio::test]
    async fn a_superseded_cloud_is_not_obeyed_and_its_successor_is_found() {
        let test = async {
            let dir = tempfile::tempdir().unwrap();
            let agent = |urls: &str| {
                let trust = Trust::open(dir.path(), "h", "secret", false).unwrap();
                Cloud::new(urls, dir.path().join("members"), "h", trust).unwrap()
            };
            let obeyed = async |cloud: &Cloud| cloud.get("/state").await.map(Option::unwrap);
            let at_old_address = Rc::new(Cell::new("a"));
            let (_old, old) = member("old", at_old_address.clone()).await;
            let (_new, new) = member("new", Rc::new(Cell::new("b,a"))).await;
            assert_eq!(obeyed(&agent(&old)).await.unwrap(), "\"old\"");
            assert_eq!(obeyed(&agent(&new)).await.unwrap(), "\"new\"");

            let restarted = agent(&format!("{old},{new}"));
            assert!(obeyed(&restarted).await.unwrap_err().to_string().contains("superseded"));
            assert_eq!(obeyed(&restarted).await.unwrap(), "\"new\"");

            // The same backup is restored again.
            at_old_address.set("c,a,b");
            assert_eq!(obeyed(&agent(&old)).await.unwrap(), "\"old\"");
            assert!(obeyed(&agent(&new)).await.is_err());
        };
        tokio::task::LocalSet::new().run_until(test).await;
    }

    #[tokio::test]
    async fn a_frozen_member_is_left_with_all_requests_that_wait_there() {
        let test = async {
            // Its kernel accepts connections, and nothing reads them.
            let frozen = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let (_server, working) = member("working", Rc::new(Cell::new("a"))).await;
            let urls = format!("http://{}/compute,{working}", frozen.local_addr().unwrap());

            let dir = tempfile::tempdir().unwrap();
            let trust = Trust::open(dir.path(), "h", "secret", false).unwrap();
            let cloud = Cloud::new(&urls, dir.path().join("members"), "h", trust).unwrap();

            let heartbeat = AgentReport::default();
            let (report, poll) = tokio::join!(cloud.report(&heartbeat), cloud.get("/state"));
            assert!(report.unwrap_err().to_string().ends_with("has failed"));
            assert!(poll.unwrap_err().to_string().ends_with("has failed"));
            assert_eq!(cloud.report(&heartbeat).await.unwrap().unwrap(), "\"working\"");
        };
        tokio::task::LocalSet::new().run_until(test).await;
    }

    #[tokio::test]
    async fn a_cloud_that_the_storage_calls_superseded_is_not_obeyed() {
        let test = async {
            let (_server, url) = member("old", Rc::new(Cell::new("a"))).await;
            let dir = tempfile::tempdir().unwrap();
            let trust = Trust::open(dir.path(), "h", "secret", false).unwrap();
            let cloud = Cloud::new(&url, dir.path().join("members"), "h", trust).unwrap();

            cloud.learn_owner(&Incarnation::parse("a").unwrap());
            assert!(cloud.get("/state").await.is_ok());

            cloud.learn_owner(&Incarnation::parse("b,a").unwrap());
            assert!(cloud.get("/state").await.unwrap_err().to_string().contains("superseded"));
        };
        tokio::task::LocalSet::new().run_until(test).await;
    }
}
