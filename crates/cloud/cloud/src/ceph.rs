//! [`Ceph`]: the cluster below the cloud, loligo's or stock's. It is reached at the first need, and again
//! when that failed.
//!
//! Pools and users are those that deployments of OpenStack have: `client.glance` writes the pool `images`,
//! `client.cinder` all others, and neither needs more rights than that.
//!
//! A cloud that was killed leaves watches and locks on images, and writes may still be on their way. So each
//! client notes its address in the cloud's folder, and the next one shuts it out before it does anything.

use crate::disks::Fail;
use bytes::Bytes;
use cloud_core::Ceph as Facts;
use rados::{Cluster, Conf, Local};
use rados_core::{Rados, monitors};
use serde_json::Value;
use std::cell::Cell;
use std::future::Future;
use std::path::PathBuf;
use tokio::sync::Mutex;

/// The user that hosts, too, open disks as.
const VOLUMES: &str = "client.cinder";
const IMAGES: &str = "client.glance";

/// Whose rights some work needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum User {
    /// The user that may write volumes and backups, and read images.
    Volumes,
    /// The user that may write images.
    Images,
}

impl User {
    pub fn name(self) -> &'static str {
        match self {
            User::Volumes => VOLUMES,
            User::Images => IMAGES,
        }
    }
}

/// A connection to the cluster.
#[derive(Clone)]
pub struct Client {
    pub cluster: Cluster,
    /// Its address, as the blocklist takes it.
    pub address: String,
    /// The address of the folder's last client of the same user, which is blocklisted.
    pub predecessor: Option<String>,
    generation: u64,
}

impl Client {
    /// Does some work on the client's thread.
    pub async fn run<T, F>(&self, work: impl FnOnce(Local) -> F + Send + 'static) -> Result<T, Fail>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Fail>> + 'static,
    {
        let done = self.cluster.run(work).await;
        done.unwrap_or_else(|| Err(Fail::later("the connection to the Ceph cluster ended")))
    }
}

/// See the module's documentation.
pub struct Ceph {
    /// The cloud's folder. No other process runs in it.
    dir: PathBuf,
    conf: Option<PathBuf>,
    volumes: Mutex<Option<Client>>,
    images: Mutex<Option<Client>>,
    /// Clients of an earlier one get no new work.
    generation: Cell<u64>,
}

impl Ceph {
    /// The cluster of a ceph.conf. Without a file there is none, and every order that needs one fails with
    /// the reason.
    pub fn new(dir: PathBuf, conf: Option<PathBuf>) -> Ceph {
        Ceph { dir, conf, volumes: Mutex::default(), images: Mutex::default(), generation: Cell::new(0) }
    }
    /// New work gets new clients.
    pub fn replace_clients(&self) {
        self.generation.set(self.generation.get() + 1);
    }

    fn conf(&self, user: &str) -> Result<Conf, Fail> {
        let Some(path) = &self.conf else {
            return Err(Fail::later("no Ceph cluster is configured (--ceph-conf)"));
        };
        let said = |e: &dyn std::fmt::Display| {
            Fail::later(format!("the Ceph cluster of {} as {user}: {e}", path.display()))
        };
        let conf = Conf::new(user, "ceph").map_err(|e| said(&e))?;
        conf.read_file(Some(&path.display().to_string())).map_err(|e| said(&e))?;
        Ok(conf)
    }
    async fn connect(&self, user: &str) -> Result<Cluster, Fail> {
        Cluster::connect(self.conf(user)?)
            .await
            .map_err(|e| Fail::later(format!("the Ceph cluster, as {user}: {e}")))
    }
    /// The client of a user.
    pub async fn client(&self, user: User) -> Result<Client, Fail> {
        let mut place = if user == User::Volumes { &self.volumes } else { &self.images }.lock().await;
        let (name, generation) = (user.name(), self.generation.get());
        // (A host that took us for dead has shut us out. A new client has a new address.)
        let is_let_in = |c: &Cluster| !c.addrs().0.iter().any(|a| c.map().is_blocklisted(a));
        if let Some(client) = place.as_ref().filter(|c| c.generation == generation && is_let_in(&c.cluster)) {
            return Ok(client.clone());
        }
        let cluster = match self.connect(name).await {
            // (Where there is no such user, the other one may have its rights.)
            Err(e) if user == User::Images && !matches!(self.conf(name)?.key(), Ok(Some(_))) => {
                self.connect(VOLUMES).await.map_err(|_| e)?
            }
            done => done?,
        };
        let address = cluster.addrs().0.first().map(rbd_core::blocklist_name).unwrap_or_default();
        let predecessor = self.succeed(name, &cluster, &address).await?;
        Ok(place.insert(Client { cluster, address, predecessor, generation }).clone())
    }
    /// Shuts the last client of a user out, and notes the new one. Gives the one that was shut out.
    async fn succeed(&self, user: &str, cluster: &Cluster, own: &str) -> Result<Option<String>, Fail> {
        let path = self.dir.join(format!("{user}.address"));
        let mut last = std::fs::read_to_string(&path).ok().filter(|last| !last.is_empty());
        if let Some(address) = &last
            && let Err(e) = rbd_core::shut_out(cluster, address, 0).await
        {
            tracing::warn!(
                "{user} cannot shut its last client out ({e}); it needs mon 'profile rbd' for that"
            );
            last = None;
        }
        std::fs::write(&path, own).map_err(|e| Fail::later(format!("{}: {e}", path.display())))?;
        Ok(last)
    }

    /// Does work that any member may do. Jobs go through `fencing`.
    pub async fn run<T, F>(
        &self,
        user: User,
        work: impl FnOnce(Local) -> F + Send + 'static,
    ) -> Result<T, Fail>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Fail>> + 'static,
    {
        self.client(user).await?.run(work).await
    }

    /// Facts of it for hosts and administrators, as they are now.
    pub async fn facts(&self) -> Result<Facts, Fail> {
        self.run(User::Volumes, |local| async move {
            let monitors = ask(&local, "mon dump").await?;
            // (Where the user may not see it, only the room is unknown.)
            let room = ask(&local, "df").await.unwrap_or_default();
            Ok(facts(&local.map().fsid.to_string(), &monitors, &room))
        })
        .await
    }
}

async fn ask(local: &Local, prefix: &str) -> Result<Value, Fail> {
    let command = serde_json::json!({"prefix": prefix, "format": "json"}).to_string();
    let answer = monitors::command(local, &command, Bytes::new()).await;
    let value = serde_json::from_slice(&answer.output).ok().filter(|_| answer.code == 0);
    value.ok_or_else(|| Fail::later(format!("ceph {prefix}: {} ({})", answer.text, answer.code)))
}

fn facts(fsid: &str, monitors: &Value, room: &Value) -> Facts {
    let address = |m: &Value| {
        let all = m["public_addrs"]["addrvec"].as_array()?;
        // (QEMU's librbd of the older releases knows the first protocol only, and newer ones still speak it.)
        let old = all.iter().find(|a| a["type"] == "v1").or(all.first())?;
        let (host, port) = old["addr"].as_str()?.rsplit_once(':')?;
        Some((host.to_owned(), port.to_owned()))
    };
    let monitors = monitors["mons"].as_array().into_iter().flatten().filter_map(address).collect();
    let mut pools = room["pools"].as_array().into_iter().flatten();
    let volumes = pools.find(|p| p["name"] == "volumes").map_or(&Value::Null, |p| &p["stats"]);
    let free_bytes = volumes["max_avail"].as_u64().unwrap_or(0);
    let used = volumes["stored"].as_u64().unwrap_or(0);
    let user = VOLUMES.trim_start_matches("client.").to_owned();
    Facts { fsid: fsid.to_owned(), monitors, user, total_bytes: free_bytes + used, free_bytes }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn monitors_are_told_as_qemu_wants_them() {
        let mon = |port: u16| {
            json!({"public_addrs": {"addrvec": [
                {"type": "v2", "addr": "[::1]:3300", "nonce": 0}, {"type": "v1", "addr": format!("[::1]:{port}"), "nonce": 0},
            ]}})
        };
        let room = json!({"pools": [{"name": "volumes", "stats": {"max_avail": 70, "stored": 30}}]});
        let f = facts("f", &json!({"mons": [mon(6789), {}, mon(6790)]}), &room);
        assert_eq!(f.monitors, [("[::1]".into(), "6789".into()), ("[::1]".into(), "6790".into())]);
        assert_eq!((f.total_bytes, f.free_bytes, f.user.as_str()), (100, 70, "cinder"));
        assert_eq!(facts("f", &Value::Null, &Value::Null).free_bytes, 0);
    }
}
