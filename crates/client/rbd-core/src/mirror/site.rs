//! What the monitors keep of mirroring, under stock's keys: the site's name, and the logins at peers.

use super::pool::{self, PeerChange};
use crate::error::{Error, refuse};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use rados_core::{Pool, Rados, monitors};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::Errno;
use types::rbd::mirror::{Direction, PoolMode};

const SITE_NAME: &str = "rbd/mirror/site_name";
const PEER_USER: &str = "rbd/mirror/peer_client_id";
const DEFAULT_USER: &str = "rbd-mirror-peer";

/// A peer's attributes: `mon_host` and `key`.
pub type Attributes = BTreeMap<String, String>;

async fn command(rados: &impl Rados, command: Value, input: Bytes) -> Result<Bytes, Errno> {
    let answer = monitors::command(rados, &command.to_string(), input).await;
    if answer.code < 0 { Err(Errno::new(-answer.code)) } else { Ok(answer.output) }
}

async fn get(rados: &impl Rados, key: &str) -> Result<Option<String>, Errno> {
    match command(rados, json!({"prefix": "config-key get", "key": key}), Bytes::new()).await {
        Ok(value) => String::from_utf8(value.into()).map(Some).map_err(|_| Errno::EINVAL),
        Err(Errno::ENOENT) => Ok(None),
        Err(e) => Err(e),
    }
}

/// The value goes as input, so that no key reaches the audit log. An empty one removes the entry.
async fn set(rados: &impl Rados, key: &str, value: String) -> Result<(), Errno> {
    let prefix = if value.is_empty() { "config-key rm" } else { "config-key set" };
    command(rados, json!({"prefix": prefix, "key": key}), value.into()).await.map(drop)
}

/// The site's name; the cluster's id unless one was set.
pub async fn name(rados: &impl Rados) -> Result<String, Errno> {
    let name = get(rados, SITE_NAME).await?.filter(|name| !name.is_empty());
    Ok(name.unwrap_or_else(|| rados.map().fsid.to_string()))
}

/// An empty name gives it the cluster's id again.
pub async fn set_name(rados: &impl Rados, name: &str) -> Result<(), Errno> {
    set(rados, SITE_NAME, name.trim().to_owned()).await
}

fn peer_key<R>(pool: &Pool<R>, uuid: &str) -> String {
    format!("rbd/mirror/peer/{}/{uuid}", pool.id.0)
}

/// A peer's attributes. ENOENT without any.
pub async fn attributes<R: Rados>(pool: &Pool<R>, uuid: &str) -> Result<Attributes, Errno> {
    let text = get(&pool.rados, &peer_key(pool, uuid)).await?.ok_or(Errno::ENOENT)?;
    serde_json::from_str(&text).map_err(|_| Errno::EINVAL)
}

/// Replaces them. ENOENT without the peer.
pub async fn set_attributes<R: Rados>(pool: &Pool<R>, uuid: &str, new: &Attributes) -> Result<(), Errno> {
    pool::peers(pool).await?.iter().find(|peer| peer.uuid == uuid).ok_or(Errno::ENOENT)?;
    set(&pool.rados, &peer_key(pool, uuid), json!(new).to_string()).await
}

/// Removes a peer. Each image lets the peer's snapshots go when it takes its next one.
pub async fn remove_peer<R: Rados>(pool: &Pool<R>, uuid: &str) -> Result<(), Errno> {
    set(&pool.rados, &peer_key(pool, uuid), String::new()).await?;
    pool::remove_peer(pool, uuid).await
}

/// A login at a site, as `rbd mirror pool peer bootstrap create` prints it.
#[derive(Clone, Serialize, Deserialize)]
pub struct Token {
    /// The cluster's id.
    pub fsid: String,
    /// The user, without `client.`.
    pub client_id: String,
    /// That user's secret key.
    pub key: String,
    /// The monitors' addresses.
    pub mon_host: String,
}

impl Token {
    /// From a file's text. Line ends and a byte order mark do not count.
    pub fn read(text: &str) -> Result<Token, Error> {
        let bare: String = text.chars().filter(|c| !c.is_whitespace() && *c != '\u{feff}').collect();
        let token = STANDARD.decode(bare).ok().and_then(|json| serde_json::from_slice(&json).ok());
        token.map_or_else(|| refuse(Errno::EINVAL, "this is no token of `peer bootstrap create`"), Ok)
    }

    /// The token encoded as text.
    pub fn text(&self) -> String {
        STANDARD.encode(json!(self).to_string())
    }

    /// The token of this site. It makes the user, unless that is there.
    pub async fn create<R: Rados>(pool: &Pool<R>) -> Result<Token, Error> {
        if !pool::is_enabled(pool).await? {
            return refuse(Errno::EINVAL, "mirroring is not enabled on the pool");
        }

        let rados = &pool.rados;
        let run = async |what: Value| {
            let answer = command(rados, what, Bytes::new()).await?;
            serde_json::from_slice::<Value>(&answer).map_err(|_| Errno::EIO)
        };

        let known = get(rados, PEER_USER).await?;
        let client_id = known.clone().unwrap_or_else(|| DEFAULT_USER.to_owned());
        let entity = format!("client.{client_id}");
        let caps = ["mon", "profile rbd-mirror-peer", "osd", "profile rbd"];
        let user =
            run(json!({"prefix": "auth get-or-create", "entity": entity, "caps": caps, "format": "json"}));
        let key = user.await?[0]["key"].as_str().ok_or(Errno::EIO)?.to_owned();

        if known.is_none() {
            set(rados, PEER_USER, client_id.clone()).await?;
        }

        let map = run(json!({"prefix": "mon dump", "format": "json"})).await?;
        let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let addresses = |monitor: Value| {
            let all = list(&monitor["public_addrs"]["addrvec"]);
            let all = all.iter().map(|a| format!("{}:{}/{}", text(&a["type"]), text(&a["addr"]), a["nonce"]));
            format!("[{}]", Vec::from_iter(all).join(","))
        };

        let mon_host = Vec::from_iter(list(&map["mons"]).into_iter().map(addresses)).join(",");
        Ok(Token { fsid: rados.map().fsid.to_string(), client_id, key, mon_host })
    }

    /// Makes the site of this token a peer of `pool`, or renews what the pool knows of it.
    async fn enter<R: Rados>(&self, pool: &Pool<R>, site: &str, direction: Direction) -> Result<(), Error> {
        let client = format!("client.{}", self.client_id);
        let peers = pool::peers(pool).await?;
        let uuid = match peers.into_iter().find(|peer| peer.site == site || peer.site == self.fsid) {
            None => pool::add_peer(pool, site, &client, direction).await?,
            Some(peer) => {
                let both = (!peer.is_source()).then_some(PeerChange::Direction(Direction::RxTx));
                for change in
                    [PeerChange::Site(site.into()), PeerChange::Client(client)].into_iter().chain(both)
                {
                    pool::change_peer(pool, &peer.uuid, change).await?;
                }
                peer.uuid
            }
        };

        let login = [("mon_host".into(), self.mon_host.clone()), ("key".into(), self.key.clone())];
        Ok(set_attributes(pool, &uuid, &login.into()).await?)
    }

    /// Makes two pools each other's peers. `remote` is reached with this token.
    pub async fn import<R: Rados>(
        &self,
        local: &Pool<R>,
        remote: &Pool<R>,
        direction: Direction,
    ) -> Result<(), Error> {
        let local_name = name(&local.rados).await?;
        let remote_name = name(&remote.rados).await?;
        if direction == Direction::Tx {
            return refuse(Errno::EINVAL, "the direction must be rx-only or rx-tx");
        } else if self.fsid == local.rados.map().fsid.to_string() {
            return refuse(Errno::EINVAL, "this token is of the same cluster: import it at the other site");
        } else if local_name == remote_name {
            return refuse(Errno::EINVAL, "both sites have the same name");
        } else if !pool::is_enabled(remote).await? {
            return refuse(Errno::ENOSYS, "mirroring is not enabled on the other site's pool");
        }

        if !pool::is_enabled(local).await? {
            pool::set_mode(local, PoolMode::Image).await?;
        }

        if direction == Direction::RxTx {
            Token::create(local).await?.enter(remote, &local_name, direction).await?;
        }

        self.enter(local, &remote_name, direction).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_as_editors_and_mailers_leave_it() {
        let token = Token { fsid: "f".into(), client_id: "c".into(), key: "k".into(), mon_host: "m".into() };
        let text = token.text();
        let read = Token::read(&format!("\u{feff} {}\r\n{}\r\n", &text[..9], &text[9..])).unwrap();
        assert_eq!(read.text(), text);
        assert!(["", "e30=", "no token"].iter().all(|bad| Token::read(bad).is_err()));
    }
}
