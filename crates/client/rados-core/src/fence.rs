//! Fencing: keeping a client away from the OSDs, by an entry in the OSDMap's blocklist.
//!
//! Each function waits for the map that has the entry. The caller's later requests carry that epoch, so an
//! OSD that has served one of them refuses the fenced client.
//!
//! No monitor shortens an entry. Ours prolong one, but Ceph's answer "done" and keep the earlier end, so only
//! the map tells how long a fence lasts. An entry is never removed to be set anew: that would let the client
//! in, for good if the caller died in between.

use crate::access::{Host, Note, Rados};
use crate::monitors;
use bytes::Bytes;
use std::fmt;
use std::time::Duration;
use types::osdmap::OsdMap;
use types::{AddrType, EntityAddr, Errno, Utime};

/// For a daemon that has lost its role. If it is only frozen, it must still find its fence when it thaws.
pub const DAEMON_TERM: Duration = Duration::from_secs(30 * 86_400);
/// For a guest that has lost its disk.
pub const GUEST_TERM: Duration = Duration::from_secs(365 * 86_400);
/// Between two attempts to follow an entry whose time is over.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// Why a client is not fenced for the whole term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FenceError {
    /// The monitors have not taken the entry.
    Refused(Errno),
    /// The monitors keep an earlier entry, which ends at this time.
    EndsEarly(Utime),
}

impl fmt::Display for FenceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FenceError::Refused(errno) => errno.fmt(f),
            FenceError::EndsEarly(end) => {
                write!(f, "its blocklist entry ends at {end}, and these monitors cannot prolong one")
            }
        }
    }
}

impl std::error::Error for FenceError {}

/// An address as the monitors take it: `10.0.0.1:0/123`. With the nonce 0 it stands for a whole host.
pub fn entry_name(addr: &EntityAddr) -> String {
    addr.sock.map_or_else(String::new, |sock| format!("{sock}/{}", addr.nonce))
}

/// Reads an [`entry_name`].
pub fn parse_entry(name: &str) -> Option<EntityAddr> {
    let (sock, nonce) = name.split_once('/')?;
    Some(EntityAddr::new(AddrType::Any, sock.parse().ok()?, nonce.parse().ok()?))
}

/// The end of exactly this entry. One for the client's host or network does not count: it is somebody else's,
/// who may lift it at any time.
pub fn end(map: &OsdMap, name: &str) -> Option<Utime> {
    let addr = parse_entry(name)?;
    let end_as = |kind| map.blocklist.get(&EntityAddr { kind, ..addr }).copied();
    [AddrType::Any, AddrType::Msgr2, AddrType::Legacy].into_iter().filter_map(end_as).max()
}

/// Blocklists a client without checking for how long. Without a term the monitors choose, by default an hour.
///
/// That is what librbd does before it breaks a lock, and is enough for a process that is known to have ended.
pub async fn blocklist(rados: &impl Rados, name: &str, term: Option<Duration>) -> Result<(), Errno> {
    let expire = term.map_or_else(String::new, |term| format!(r#","expire":{}.0"#, term.as_secs()));
    let add_to = async |list: &str| {
        let command = format!(r#"{{"prefix":"osd {list}","{list}op":"add","addr":"{name}"{expire}}}"#);
        monitors::command(rados, &command, Bytes::new()).await.code
    };

    let mut code = add_to("blocklist").await;
    if code == Errno::EINVAL.negated() {
        // Releases before 16 know only the older command.
        code = add_to("blacklist").await;
    }
    if code < 0 {
        return Err(Errno::new(-code));
    }

    rados.await_map(None).await;
    Ok(())
}

/// Fences a client that may still live, and checks that the fence lasts for the term.
///
/// Nine tenths of it suffice, so that a repeated call needs no new map.
pub async fn raise(rados: &impl Rados, name: &str, term: Duration) -> Result<(), FenceError> {
    let required = term - term / 10;

    // An older map may show an entry that has been removed since.
    rados.await_map(None).await;
    let map = rados.map();
    if end(&map, name).is_some_and(|end| end >= rados.now().max(map.modified) + required) {
        return Ok(());
    }

    blocklist(rados, name, Some(term)).await.map_err(FenceError::Refused)?;

    // Both times are by the monitors' clock.
    let map = rados.map();
    match end(&map, name) {
        Some(end) if end >= map.modified + required => Ok(()),
        Some(end) => Err(FenceError::EndsEarly(end)),
        None => Err(FenceError::Refused(Errno::EAGAIN)),
    }
}

/// [`raise`] for a daemon that cannot wait for the end of an entry which the monitors do not prolong. It goes
/// on under that entry, and a task sets the long one as soon as the monitors take it.
pub async fn raise_or_renew(rados: &impl Host, name: &str, term: Duration) -> Result<(), Errno> {
    match raise(rados, name, term).await {
        Ok(()) => Ok(()),
        Err(FenceError::Refused(errno)) => Err(errno),
        Err(error @ FenceError::EndsEarly(end)) => {
            rados.note(Note::Error, || format!("{name}: {error}; this process will fence it again then"));
            rados.spawn(renew(rados.clone(), name.to_owned(), term, end));
            Ok(())
        }
    }
}

async fn renew(rados: impl Host, name: String, term: Duration, mut end: Utime) {
    loop {
        rados.sleep(end.since(rados.now()).max(RENEWAL_INTERVAL)).await;
        match raise(&rados, &name, term).await {
            Ok(()) => return,
            Err(FenceError::EndsEarly(next)) => end = next,
            Err(FenceError::Refused(Errno::EAGAIN | Errno::ETIMEDOUT)) => {}
            Err(error) => return rados.note(Note::Error, || format!("{name} is no longer fenced: {error}")),
        }
    }
}
