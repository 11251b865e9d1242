//! Ganesha's sessions with CephFS, one for each export: which there are, and their fencing.

use anyhow::Context;
use futures_util::future::try_join_all;
use rados::fence::{self, DAEMON_TERM};
use rados::{Local, Rados};
use serde_json::Value;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::time::timeout;

const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Session {
    /// Without `client.`.
    pub user: String,
    /// As `osd blocklist add` takes it.
    pub address: String,
}

/// `None` for a client that is none of CephFS.
async fn status(socket: &Path) -> io::Result<Option<Session>> {
    let mut stream = UnixStream::connect(socket).await?;
    stream.write_all(b"{\"prefix\": \"status\"}\0").await?;

    let mut answer = Vec::new();
    let length = stream.read_u32().await?;
    stream.take(length.into()).read_to_end(&mut answer).await?;

    let status: Value = serde_json::from_slice(&answer).unwrap_or_default();
    let found = status["metadata"]["entity_id"].as_str().zip(status["addr_str"].as_str());
    let session = found.map(|(user, address)| Session {
        user: user.to_owned(),
        address: address.trim_start_matches("v1:").trim_start_matches("v2:").to_owned(),
    });

    // A client that is still logging in has no address that the blocklist would take.
    Ok(session.filter(|session| fence::parse_entry(&session.address).is_some()))
}

/// Asks each admin socket in a folder.
pub async fn list(sockets: &Path) -> anyhow::Result<Vec<Session>> {
    // The path of a socket is limited to 108 bytes.
    let folder = File::open(sockets)?;
    let mut sessions = Vec::new();
    for entry in fs::read_dir(format!("/proc/self/fd/{}", folder.as_raw_fd()))? {
        let answer = timeout(STATUS_TIMEOUT, status(&entry?.path())).await;
        // A client that is being closed breaks the connection.
        sessions.extend(answer.context("a client of Ganesha hangs")?.ok().flatten());
    }
    Ok(sessions)
}

pub fn is_fenced(rados: &Local, address: &str) -> bool {
    fence::parse_entry(address).is_some_and(|addr| rados.map().is_blocklisted(&addr))
}

/// Fences the sessions of a Ganesha that may only be frozen. The MDS ends them, and their caps go to others.
pub async fn fence(rados: &Local, addresses: &[String]) -> anyhow::Result<()> {
    let fences = addresses.iter().map(|address| fence::raise_or_renew(rados, address, DAEMON_TERM));
    try_join_all(fences).await.context("cannot blocklist the former sessions")?;
    Ok(())
}

/// The same for a Ganesha that has ended. Its entries are short, so that restarts do not fill the map.
pub async fn evict(rados: &Local, addresses: &[String]) -> anyhow::Result<()> {
    let entries = addresses.iter().map(|address| fence::blocklist(rados, address, None));
    try_join_all(entries).await.context("cannot blocklist Ganesha's sessions")?;
    Ok(())
}
