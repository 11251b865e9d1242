//! [`Store`]: one NFS cluster's objects, in its namespace of the pool `.nfs`.
//!
//! | Object | Holds |
//! |---|---|
//! | `conf-nfs.ID` | a line `%url` for each object that is in force. It exists as long as the cluster |
//! | `export-N` | an export's block, with its key |
//! | `userconf-nfs.ID` | the text of `cluster config set` |
//! | `loligo-lease` | a [`Record`] |
//! | `loligo-daemons` | in its omap, the id of each host's daemon |
//! | `nodeN_recov` | in its omap, Ganesha's list of the clients that may reclaim |
//!
//! The first three are stock's. The [`Endpoint`], which stock leaves to its orchestrator, is an xattr of the
//! first.

use crate::export::{Export, block_as_json};
use crate::failure::{Failure, Result, at, invalid};
use crate::lease::Record;
use crate::syntax;
use bytes::Bytes;
use core::net::Ipv4Addr;
use futures_util::future::join_all;
use messages::OsdFlags;
use rados_core::op::{self, Cmp};
use rados_core::pool::ALL_NAMESPACES;
use rados_core::{Op, Pool, Rados};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::Errno;

pub const POOL: &str = ".nfs";
pub const PORT: u16 = 2049;

const CONF: &str = "conf-nfs.";
const EXPORT: &str = "export-";
const LEASE: &str = "loligo-lease";
const DAEMONS: &str = "loligo-daemons";
const ENDPOINT_XATTR: &[u8] = b"loligo.endpoint";
/// The epoch of the lease's holder, which guards its writes.
const EPOCH_XATTR: &[u8] = b"epoch";
/// An OSD forgets a daemon that is silent for so long.
pub const WATCH_TIMEOUT: Duration = Duration::from_secs(10);
/// For the daemons' answer to a change.
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(20);

/// Where clients reach a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// Without one, a daemon serves at an address of its host.
    pub virtual_ip: Option<Ipv4Addr>,
    pub port: u16,
}

impl Default for Endpoint {
    fn default() -> Endpoint {
        Endpoint { virtual_ip: None, port: PORT }
    }
}

/// The object `conf-nfs.ID`.
pub struct Index {
    /// It changes with each change of the cluster.
    pub version: u64,
    pub endpoint: Endpoint,
    text: String,
}

/// An export with the key of its user.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyedExport {
    pub export: Export,
    pub key: String,
}

/// The objects `export-N`.
#[derive(Default)]
pub struct Stored {
    /// In the order of their ids.
    pub exports: Vec<Export>,
    /// The names of the other objects, each with a sentence about it.
    pub malformed: BTreeMap<String, String>,
}

impl Stored {
    /// What is wrong with the malformed ones. Empty without any.
    pub(crate) fn warning(&self) -> String {
        Vec::from_iter(self.malformed.values().map(String::as_str)).join("\n")
    }
}

/// All that a daemon gives to Ganesha.
pub struct Desired {
    pub version: u64,
    pub endpoint: Endpoint,
    pub user_conf: String,
    pub exports: Vec<KeyedExport>,
    /// Why other exports are left out.
    pub problems: Vec<String>,
}

/// The Ceph user of a cluster's daemons, without `client.`.
pub fn daemon_user(cluster: &str) -> String {
    format!("nfs-server.{cluster}")
}

pub(crate) fn export_object(id: u16) -> String {
    format!("{EXPORT}{id}")
}

/// The reverse of [`export_object`].
pub(crate) fn export_id(object: &str) -> Option<u16> {
    object.strip_prefix(EXPORT)?.parse::<u16>().ok().filter(|id| export_object(*id) == object)
}

fn client_list(node: u32) -> String {
    format!("node{node}_recov")
}

fn json_bytes(value: &impl Serialize) -> Bytes {
    json!(value).to_string().into()
}

async fn open_pool<R: Rados>(rados: &R) -> Result<Option<Pool<R>>> {
    match Pool::open(rados.clone(), POOL).await {
        Err(Errno::ENOENT) => Ok(None),
        pool => pool.map(Some).map_err(|errno| (errno, format!("the pool {POOL}: {errno}"))),
    }
}

/// The ids of all clusters.
pub async fn clusters<R: Rados>(rados: &R) -> Result<Vec<String>> {
    let Some(pool) = open_pool(rados).await? else { return Ok(Vec::new()) };
    let listed = pool.in_namespace(ALL_NAMESPACES).list_all().await.map_err(at("the listing"))?;
    let ids = listed.iter().filter_map(|object| {
        let id = str::from_utf8(&object.name).ok()?.strip_prefix(CONF)?;
        (object.nspace == id.as_bytes()).then(|| id.to_owned())
    });
    Ok(BTreeSet::from_iter(ids).into_iter().collect())
}

#[derive(Clone)]
pub struct Store<R> {
    pub pool: Pool<R>,
    pub id: String,
}

impl<R: Rados> Store<R> {
    /// `None` without the pool. The cluster need not exist.
    pub async fn open(rados: &R, id: &str) -> Result<Option<Store<R>>> {
        let pool = open_pool(rados).await?;
        Ok(pool.map(|pool| Store { pool: pool.in_namespace(id.to_owned()), id: id.to_owned() }))
    }

    pub fn index_object(&self) -> String {
        format!("{CONF}{}", self.id)
    }

    pub(crate) fn user_conf_object(&self) -> String {
        format!("user{CONF}{}", self.id)
    }

    fn url(&self, object: &str) -> String {
        format!("%url \"rados://{POOL}/{}/{object}\"\n\n", self.id)
    }

    pub(crate) async fn read_text(&self, object: &str) -> Result<Option<String>> {
        match self.pool.read(object.to_owned(), 0, 0).await {
            Err(Errno::ENOENT) => Ok(None),
            read => Ok(Some(String::from_utf8_lossy(&read.map_err(at(object))?).into_owned())),
        }
    }

    /// Access must end, and a lease go on, also while the cluster is full.
    async fn change(&self, object: &str, op: Op) -> Result<()> {
        let op = op.with_flags(OsdFlags::FULL_TRY);
        self.pool.operate(object.to_owned(), op).await.map(drop).map_err(at(object))
    }

    pub(crate) async fn write_text(&self, object: &str, text: String) -> Result<()> {
        self.change(object, Op::write().write_full(text.into())).await
    }

    pub(crate) async fn remove(&self, object: &str) -> Result<()> {
        match self.change(object, Op::write().remove()).await {
            Err((Errno::ENOENT, _)) => Ok(()),
            removed => removed,
        }
    }

    pub(crate) async fn objects(&self) -> Result<Vec<String>> {
        let listed = self.pool.list_all().await.map_err(at("the listing"))?;
        Ok(listed.iter().map(|object| String::from_utf8_lossy(&object.name).into_owned()).collect())
    }

    /// `None` if the cluster does not exist.
    pub async fn index(&self) -> Result<Option<Index>> {
        let object = self.index_object();
        let answer = match self.pool.operate(object.clone(), Op::read().read_at(0, 0).get_xattrs()).await {
            Err(Errno::ENOENT) => return Ok(None),
            answer => answer.map_err(at(&object))?,
        };

        let xattrs = op::pairs(&answer.output(1)).map_err(at(&object))?;
        let endpoint = xattrs.get(ENDPOINT_XATTR).map(|bytes| serde_json::from_slice(bytes)).transpose();
        Ok(Some(Index {
            version: answer.user_version,
            endpoint: endpoint.map_err(|_| at(&object)(Errno::EIO))?.unwrap_or_default(),
            text: String::from_utf8_lossy(&answer.output(0)).into_owned(),
        }))
    }

    /// Makes the cluster, or changes its endpoint.
    pub(crate) async fn create(&self, endpoint: Endpoint) -> Result<()> {
        self.change(LEASE, Op::write().create(false)).await?;
        self.change(DAEMONS, Op::write().create(false)).await?;

        let op = Op::write().create(false).set_xattr(ENDPOINT_XATTR, &json_bytes(&endpoint));
        self.change(&self.index_object(), op).await
    }

    async fn edit_index(&self, edit: impl Fn(&str) -> String) -> Result<()> {
        let object = self.index_object();
        loop {
            let index = self.index().await?.ok_or_else(|| at(&object)(Errno::ENOENT))?;
            let op = Op::write().assert_exists().assert_version(index.version);
            match self.change(&object, op.write_full(edit(&index.text).into())).await {
                Err((Errno::ERANGE | Errno::EOVERFLOW, _)) => {}
                written => return written,
            }
        }
    }

    /// Puts an object in force. The index gets a new version even if it has the object already.
    pub(crate) async fn link(&self, object: &str) -> Result<()> {
        let url = self.url(object);
        self.edit_index(|text| if text.contains(&url) { text.into() } else { format!("{text}{url}") }).await
    }

    pub(crate) async fn unlink(&self, object: &str) -> Result<()> {
        self.edit_index(|text| text.replace(&self.url(object), "")).await
    }

    pub(crate) async fn unlink_exports(&self) -> Result<()> {
        let url = self.url(&self.user_conf_object());
        self.edit_index(|text| if text.contains(&url) { url.clone() } else { String::new() }).await
    }

    /// Waits until the daemons follow the stored state, and gives the problems that the active one has.
    pub(crate) async fn announce(&self) -> Result<Vec<String>> {
        // A daemon that has died lets the first attempt run out. Its watch is gone by then.
        for _ in 0..2 {
            match self.pool.notify(self.index_object(), Bytes::new(), NOTIFY_TIMEOUT).await {
                (Ok(()), replies) => {
                    let problems = |reply: &Bytes| serde_json::from_slice::<Vec<String>>(reply).ok();
                    return Ok(replies.replies.values().filter_map(problems).flatten().collect());
                }
                (Err(Errno::ETIMEDOUT), _) => {}
                (Err(errno), _) => return Err(at(&self.index_object())(errno)),
            }
        }

        let why = "the change is stored, but the NFS server has not confirmed it: repeat the command";
        Err((Errno::ETIMEDOUT, why.into()))
    }

    async fn export(&self, object: &str) -> Result<Option<Result<KeyedExport>>> {
        let parse = |text: String| {
            let [block] = &syntax::parse(&text)?[..] else { return invalid("it must have one block") };
            let export = Export { cluster_id: self.id.clone(), ..Export::from_json(block_as_json(block)?)? };
            if export_object(export.export_id) != object {
                return invalid(format!("it has the export_id {}", export.export_id));
            }

            let key = block.blocks.iter().find_map(|inner| inner.get("secret_access_key")?.first());
            Ok(KeyedExport { export, key: key.map(|key| key.as_str().to_owned()).unwrap_or_default() })
        };

        let malformed = |(_, why): Failure| {
            let advice = format!("`ceph nfs export rm {} {object}` removes it", self.id);
            (Errno::EIO, format!("{object} is malformed: {why}; {advice}"))
        };
        Ok(self.read_text(object).await?.map(|text| parse(text).map_err(malformed)))
    }

    /// All exports, also those whose creation or removal was cut off.
    pub async fn exports(&self) -> Result<Stored> {
        let mut objects = self.objects().await?;
        objects.retain(|name| name.starts_with(EXPORT));
        let reads = join_all(objects.iter().map(|name| self.export(name))).await;

        let mut stored = Stored::default();
        for (object, read) in objects.into_iter().zip(reads) {
            match read? {
                Some(Ok(keyed)) => stored.exports.push(keyed.export),
                Some(Err((_, why))) => _ = stored.malformed.insert(object, why),
                None => {}
            }
        }
        stored.exports.sort_by_key(|export| export.export_id);
        Ok(stored)
    }

    /// What is in force; `None` if the cluster does not exist. One bad export does not hold up the others.
    pub async fn desired(&self) -> Result<Option<Desired>> {
        let Some(Index { version, endpoint, text }) = self.index().await? else { return Ok(None) };
        let linked = text.lines().filter_map(|line| line.trim().trim_end_matches('"').rsplit('/').next());
        let linked = BTreeSet::from_iter(linked);

        let user_conf = match linked.get(self.user_conf_object().as_str()) {
            Some(object) => self.read_text(object).await?.unwrap_or_default(),
            None => String::new(),
        };

        let mut desired = Desired { version, endpoint, user_conf, exports: Vec::new(), problems: Vec::new() };
        let reads = linked.iter().filter(|name| name.starts_with(EXPORT)).map(|name| self.export(name));
        for read in join_all(reads).await {
            match read? {
                Some(Ok(keyed)) => match keyed.export.check() {
                    Ok(()) => desired.exports.push(keyed),
                    Err((_, why)) => desired.problems.push(not_served(&keyed.export, &why)),
                },
                Some(Err((_, why))) => desired.problems.push(why),
                None => {}
            }
        }

        desired.problems.extend(remove_nested(&mut desired.exports));
        Ok(Some(desired))
    }

    /// The lease with its version; `None` if the cluster has none.
    pub async fn lease(&self) -> Result<Option<(u64, Record)>> {
        let answer = match self.pool.operate(LEASE, Op::read().read_at(0, 0)).await {
            Err(Errno::ENOENT) => return Ok(None),
            answer => answer.map_err(at(LEASE))?,
        };

        let bytes = answer.output(0);
        let record = if bytes.is_empty() { Ok(Record::default()) } else { serde_json::from_slice(&bytes) };
        Ok(Some((answer.user_version, record.map_err(|_| at(LEASE)(Errno::EIO))?)))
    }

    /// False if the lease no longer has this version.
    pub async fn claim(&self, version: u64, record: &Record) -> Result<bool> {
        let op = Op::write().assert_exists().assert_version(version).write_full(json_bytes(record));
        match self.change(LEASE, op.set_xattr(EPOCH_XATTR, record.epoch.to_string().as_bytes())).await {
            Err((Errno::ERANGE | Errno::EOVERFLOW | Errno::ENOENT, _)) => Ok(false),
            claimed => claimed.map(|()| true),
        }
    }

    /// Renews the lease, or releases it by a record without a holder. It fails if another daemon has claimed
    /// it.
    pub async fn rewrite_lease(&self, record: &Record) -> Result<()> {
        let epoch = record.epoch.to_string();
        let op = Op::write().assert_exists().cmp_xattr(EPOCH_XATTR, Cmp::Eq, epoch.as_bytes());
        self.change(LEASE, op.write_full(json_bytes(record))).await
    }

    /// Gives the Ganesha with the node id `to` the list of clients of another.
    pub async fn copy_client_list(&self, from: u32, to: u32) -> Result<()> {
        let source = client_list(from);
        let clients = match self.pool.omap(source.clone(), b"").await {
            Err(Errno::ENOENT) => return Ok(()),
            clients => clients.map_err(at(&source))?,
        };
        self.change(&client_list(to), Op::write().create(true).omap_set(&clients)).await
    }

    pub async fn remove_client_list(&self, node: u32) -> Result<()> {
        self.remove(&client_list(node)).await
    }

    /// Says that this client is the daemon of a host.
    pub async fn register(&self, host: &str) -> Result<()> {
        let id = self.pool.rados.global_id().to_string();
        let entry = [(Bytes::from(host.to_owned()), Bytes::from(id))].into();
        self.change(DAEMONS, Op::write().assert_exists().omap_set(&entry)).await
    }

    /// The hosts whose daemons live, each with its daemon's id.
    pub(crate) async fn daemons(&self) -> Result<Vec<(String, u64)>> {
        let index = self.index_object();
        let watchers = self.pool.watchers(index.clone()).await.map_err(at(&index))?;
        let registered = match self.pool.omap(DAEMONS, b"").await {
            Err(Errno::ENOENT) => return Ok(Vec::new()),
            registered => registered.map_err(at(DAEMONS))?,
        };

        let live = registered.iter().filter_map(|(host, id)| {
            let id: u64 = str::from_utf8(id).ok()?.parse().ok()?;
            let is_watching = watchers.iter().any(|watcher| watcher.name.num as u64 == id);
            is_watching.then(|| (String::from_utf8_lossy(host).into_owned(), id))
        });
        Ok(live.collect())
    }
}

/// Keeps the outer one of nested exports, which stock's manager admits. Gives the problems of the others.
pub fn remove_nested(exports: &mut Vec<KeyedExport>) -> Vec<String> {
    // In this order, all that lies below a path follows it directly.
    exports.sort_by(|a, b| a.export.pseudo.split('/').cmp(b.export.pseudo.split('/')));

    let mut problems = Vec::new();
    for keyed in std::mem::take(exports) {
        match keyed.export.check_beside(exports.last().map(|served| &served.export)) {
            Ok(()) => exports.push(keyed),
            Err((_, why)) => problems.push(not_served(&keyed.export, &why)),
        }
    }
    problems
}

/// An entry of [`Record::problems`].
pub fn not_served(export: &Export, why: &str) -> String {
    format!("{} is not served: {why}", export.pseudo)
}
