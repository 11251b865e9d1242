//! The other Ceph clusters in which the cloud has volumes. The steward opens their pools with the cloud's own
//! logins, so it needs no setting and no right of its own there.

use crate::cloud;
use crate::cluster::{self, Cluster, TIMEOUT_OPTION};
use anyhow::{Context, anyhow, ensure};
use backup_api::PoolLogin;
use backup_core::Key;
use rados::{Conf, Local, Pool, Rados};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// For so long a login that has failed is not repeated, so that not each disk of a run waits for it.
const FAILURE_KEPT: Duration = Duration::from_secs(60);

/// Where an RBD image is. It shows as `POOL/IMAGE`, with the cluster if that is another.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Location<'a> {
    /// The FSID of another cluster than our own.
    pub cluster: Option<&'a str>,
    pub pool: &'a str,
    pub image: &'a str,
}

impl<'a> From<&'a cloud::Disk> for Location<'a> {
    fn from(disk: &'a cloud::Disk) -> Location<'a> {
        Location { cluster: disk.cluster.as_deref(), pool: &disk.pool, image: &disk.image }
    }
}

impl<'a> From<&'a backup_core::Disk> for Location<'a> {
    fn from(disk: &'a backup_core::Disk) -> Location<'a> {
        Location { cluster: disk.cluster.as_deref(), pool: &disk.pool, image: &disk.image }
    }
}

impl fmt::Display for Location<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.pool, self.image)?;
        self.cluster.iter().try_for_each(|fsid| write!(f, " of cluster {fsid}"))
    }
}

enum Session {
    Open(Local),
    Failed { why: String, at: Instant },
}

/// By FSID and pool.
#[derive(Default)]
pub struct Sessions(Mutex<BTreeMap<(String, String), Session>>);

impl Sessions {
    /// None while a login is under way.
    pub fn open(&self) -> Vec<Local> {
        let Ok(sessions) = self.0.try_lock() else { return Vec::new() };
        let if_open = |session: &Session| match session {
            Session::Open(rados) => Some(rados.clone()),
            Session::Failed { .. } => None,
        };
        sessions.values().filter_map(if_open).collect()
    }
}

fn is_blocklisted(rados: &Local) -> bool {
    rados.addrs().0.iter().any(|address| rados.map().is_blocklisted(address))
}

impl Cluster {
    async fn pool_logins(&self) -> anyhow::Result<Vec<PoolLogin>> {
        let link = self.settings().await?.0.cloud.context("no cloud is joined that knows its login")?;
        let sealed = cloud::log_in(Some(&link)).await?.pool_logins().await?;

        let opened = Key::derive(link.records_key.as_bytes()).open(&sealed);
        let opened =
            opened.context("the steward's key does not open the cloud's logins: join the cloud again")?;
        serde_json::from_slice(&opened).context("a node of the cloud still runs an older release")
    }

    async fn log_in_at(&self, fsid: &str, pool: &str) -> anyhow::Result<Local> {
        let logins = self.pool_logins().await?;
        let login = logins.iter().find(|login| login.cluster == fsid && login.pool == pool);
        let login = login.with_context(|| format!("the cloud has no backend with its pool {pool}"))?;

        let conf = Conf::new(&format!("client.{}", login.user), "ceph")?;
        for (name, value) in &login.options {
            conf.set(name, value).with_context(|| format!("its option {name}"))?;
        }
        cluster::prepare_for_disks(&conf)?;
        if let Some(patience) = self.conf.config().timeout(TIMEOUT_OPTION) {
            conf.set(TIMEOUT_OPTION, &patience.as_secs().to_string())?;
        }

        let rados = cluster::connect(&conf).await?;
        let found = rados.map().fsid.to_string();
        ensure!(found == fsid, "its monitors belong to cluster {found} now");
        Ok(rados)
    }

    /// A session that may use a pool of the cluster with this FSID, or without one of our own cluster.
    pub(crate) async fn session(&self, fsid: Option<&str>, pool: &str) -> anyhow::Result<Local> {
        let Some(fsid) = fsid else { return Ok(self.rados.clone()) };
        let key = (fsid.to_owned(), pool.to_owned());

        let mut sessions = self.others.0.lock().await;
        match sessions.get(&key) {
            Some(Session::Open(rados)) if !is_blocklisted(rados) => return Ok(rados.clone()),
            Some(Session::Failed { why, at }) if at.elapsed() < FAILURE_KEPT => {
                return Err(anyhow!(why.clone()));
            }
            _ => {}
        }

        let opened = Box::pin(self.log_in_at(fsid, pool)).await;
        let opened = opened.with_context(|| format!("cannot reach the cluster {fsid}"));
        let session = match &opened {
            Ok(rados) => Session::Open(rados.clone()),
            Err(error) => Session::Failed { why: format!("{error:#}"), at: Instant::now() },
        };
        sessions.insert(key, session);
        opened
    }

    /// Opens the pool of an image, in whichever cluster that is.
    pub(crate) async fn pool_of(&self, at: Location<'_>) -> anyhow::Result<Pool<Local>> {
        backup::disks::pool(&self.session(at.cluster, at.pool).await?, at.pool).await
    }
}
