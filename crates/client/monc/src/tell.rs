//! [`TellClient`]: commands for daemons that are named: a monitor, the manager, an OSD, a PG's primary.

use crate::{Answer, Commander, CommanderError, Login, Request};
use bytes::Bytes;
use cephx::Env;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use types::mgrmap::MgrMap;
use types::monmap::MonMap;
use types::{AddrVec, EntityType, Errno, Fsid, OsdId, PgId};

/// A daemon that breaks its sessions is asked so often.
const TRIES_MAX: u32 = 100;
/// Between two tries.
const PAUSE: Duration = Duration::from_millis(200);
/// Stock's `client_mount_timeout` is 300 s; without an own limit, that is how long we wait for the monitors.
const DIRECT_TIMEOUT: Duration = Duration::from_secs(30);
/// A monitor that is named and refuses so often is not there (`mon_client_directed_command_retry`).
const DIRECT_ATTEMPTS: u32 = 3;

/// Sends commands to named daemons, as `ceph tell` does. Must live inside a `LocalSet`.
pub struct TellClient {
    /// With the monitors.
    pub monitors: Commander,
    login: Login,
    env: Rc<dyn Env>,
    /// With monitors that were named.
    direct: RefCell<BTreeMap<String, Rc<Commander>>>,
    fsid: RefCell<Option<Fsid>>,
}

/// The answer that is only an errno.
pub fn failed(errno: Errno) -> Answer {
    Answer { code: errno.negated(), outs: String::new(), outbl: Bytes::new() }
}

impl TellClient {
    /// Logs in.
    pub async fn login(login: Login, env: Rc<dyn Env>) -> Result<TellClient, CommanderError> {
        let monitors = Commander::login(login.clone(), env.clone()).await?;
        Ok(TellClient { monitors, login, env, direct: RefCell::default(), fsid: RefCell::default() })
    }

    async fn monmap(&self) -> Rc<MonMap> {
        self.monitors.map("monmap", |m| m.mon.clone()).await
    }

    /// The cluster's id.
    pub async fn fsid(&self) -> Fsid {
        let known = *self.fsid.borrow();
        match known {
            Some(fsid) => fsid,
            None => {
                let fsid = self.monmap().await.fsid;
                *self.fsid.borrow_mut() = Some(fsid);
                fsid
            }
        }
    }

    /// To the monitors as a service.
    pub async fn mon(&self, text: String, input: Bytes) -> Answer {
        self.monitors.send(Request::mon(self.fsid().await, text, input)).await
    }

    /// A session with the monitor of this name; an errno when there is none, or none that answers.
    async fn direct(&self, name: &str) -> Result<Rc<Commander>, Errno> {
        if let Some(c) = self.direct.borrow().get(name) {
            return Ok(c.clone());
        }

        let map = self.monmap().await;
        let info = map.mons.get(name).ok_or(Errno::ENOENT)?;
        let login = Login {
            mons: vec![info.public_addrs.clone()],
            timeout: DIRECT_TIMEOUT,
            attempts_max: Some(DIRECT_ATTEMPTS),
            ..self.login.clone()
        };

        let commander = Commander::login(login, self.env.clone()).await.map_err(|_| Errno::ENXIO)?;
        let commander = Rc::new(commander);
        self.direct.borrow_mut().insert(name.to_owned(), commander.clone());
        Ok(commander)
    }

    /// To the monitor of this name.
    pub async fn monitor(&self, name: &str, text: String, input: Bytes) -> Answer {
        let fsid = self.fsid().await;
        match self.direct(name).await {
            Ok(c) => c.send(Request::tell(fsid, text, input)).await,
            Err(e) => failed(e),
        }
    }

    /// The name of the monitor with this rank.
    pub async fn monitor_of_rank(&self, rank: usize) -> Option<String> {
        self.monmap().await.ranks.get(rank).cloned()
    }

    /// The monitor's answer to a ping.
    pub async fn ping(&self, name: &str) -> Result<String, Errno> {
        Ok(self.direct(name).await?.send(Request::Ping).await.outs)
    }

    /// The map with an active manager, waiting for one. `None` when it must have another name.
    pub async fn active_manager(&self, name: Option<&str>) -> Option<Rc<MgrMap>> {
        loop {
            let map = self.monitors.map("mgrmap", |m| m.mgr.clone()).await;
            if name.is_some_and(|n| !n.is_empty() && n != map.active_name) {
                return None;
            }
            if map.active_gid != 0 && !map.active_addrs.0.is_empty() {
                return Some(map);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// To the active manager, waiting for one. With a name it must be this one, and is told as a daemon.
    pub async fn manager(&self, name: Option<&str>, text: String, input: Bytes) -> Answer {
        let fsid = self.fsid().await;
        let request =
            if name.is_some() { Request::tell(fsid, text, input) } else { Request::mgr(fsid, text, input) };
        for _ in 0..TRIES_MAX {
            let map = self.active_manager(name).await;
            let Some(map) = map else { return failed(Errno::ENXIO) };
            if let Some(a) = self.daemon(EntityType::MGR, &map.active_addrs, &request).await {
                return a;
            }
        }

        failed(Errno::ENXIO)
    }

    /// To an OSD.
    pub async fn osd(&self, osd: OsdId, text: String, input: Bytes) -> Answer {
        let request = Request::tell(self.fsid().await, text, input);
        for _ in 0..TRIES_MAX {
            let map = self.monitors.map("osdmap", |m| m.osd.clone()).await;
            if !map.exists(osd) {
                return failed(Errno::ENOENT);
            }
            let addrs = map.addrs(osd).filter(|_| map.is_up(osd));
            let Some(addrs) = addrs else { return failed(Errno::ENXIO) };
            if let Some(a) = self.daemon(EntityType::OSD, addrs, &request).await {
                return a;
            }
        }

        failed(Errno::ENXIO)
    }

    /// To the OSD that leads a PG.
    pub async fn pg(&self, pg: PgId, text: String, input: Bytes) -> Answer {
        let request = Request::tell(self.fsid().await, text, input);
        for _ in 0..TRIES_MAX {
            let map = self.monitors.map("osdmap", |m| m.osd.clone()).await;
            if map.pool(pg.pool).is_none() {
                return failed(Errno::ENOENT);
            }
            let addrs = map.acting_primary(pg).and_then(|osd| map.addrs(osd).filter(|_| map.is_up(osd)));
            let Some(addrs) = addrs else { return failed(Errno::ENXIO) };
            if let Some(a) = self.daemon(EntityType::OSD, addrs, &request).await {
                return a;
            }
        }

        failed(Errno::ENXIO)
    }

    /// To an MDS: by name, global id, rank, or `file-system:rank`.
    pub async fn mds(&self, id: &str, text: String, input: Bytes) -> Answer {
        let request = Request::tell(self.fsid().await, text, input);
        for _ in 0..TRIES_MAX {
            let map = self.monitors.map("fsmap", |m| m.fs.clone()).await;
            let (fs, rank) = id.split_once(':').map_or((None, id), |(fs, rank)| (Some(fs), rank));
            let of_rank = |rank: i32| {
                let of = match fs {
                    Some(name) => map.fs_by_name(name)?,
                    None => map.filesystems.get(&map.legacy_client_fscid)?,
                };
                of.mds_map.mds_info.values().find(|i| i.rank == rank)
            };

            let info = map
                .by_name(id)
                .or_else(|| rank.parse().ok().and_then(of_rank))
                .or_else(|| id.parse().ok().and_then(|gid| map.info(gid)));
            let Some(info) = info else { return failed(Errno::ENOENT) };
            if let Some(a) = self.daemon(EntityType::MDS, &info.addrs, &request).await {
                return a;
            }
        }

        failed(Errno::ENXIO)
    }

    /// `None` after a pause when the session broke.
    async fn daemon(&self, kind: EntityType, addrs: &AddrVec, request: &Request) -> Option<Answer> {
        let answer = self.monitors.call_daemon(kind, addrs, request.clone()).await;
        if answer.is_none() {
            tokio::time::sleep(PAUSE).await;
        }
        answer
    }
}
