//! Talking to a gateway, and fencing one that does not answer.
//!
//! Each [`Instance`] watches an object of its own, so a dead one delays no notify to the others. A notify
//! holds the name of an export whose logins have changed, or nothing to ask whether the gateway lives.

use crate::records::{Instance, Iqn};
use crate::store::{Change, Store, key};
use bytes::Bytes;
use rados_core::fence::{self, DAEMON_TERM, FenceError};
use rados_core::{Host, Rados};
use std::time::Duration;
use types::Errno;

/// A gateway that is silent for so long is dead. Initiators give a login 15 seconds.
const SILENCE: Duration = Duration::from_secs(5);
/// Between two notifies while a gateway has no watch: it may be making a new one.
const RETRY: Duration = Duration::from_millis(500);

/// A gateway's reply: it has done what the notify asked.
pub(crate) const DONE: &[u8] = b"done";
/// A gateway's reply: it lives, but a removed login still has I/O under way.
pub(crate) const BUSY: &[u8] = b"busy";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Done,
    Busy,
    Silent,
}

/// The object that a gateway watches.
pub(crate) fn mailbox(gateway: &Instance) -> String {
    format!("iscsi_gateway.{}", gateway.client)
}

/// True for any entry, however short and whoever has set it.
pub(crate) fn is_blocklisted(rados: &impl Rados, gateway: &Instance) -> bool {
    rados.map().is_blocklisted(&gateway.addr)
}

pub(crate) async fn notify<R: Rados>(
    store: &Store<R>,
    gateway: &Instance,
    changed: Option<&Iqn>,
) -> Result<Reply, Errno> {
    let rados = &store.pool.rados;
    let payload = changed.map_or_else(Bytes::new, |iqn| iqn.to_string().into());
    for _ in 0..SILENCE.as_millis() / RETRY.as_millis() {
        if is_blocklisted(rados, gateway) {
            break;
        }

        let (result, replies) = store.pool.notify(mailbox(gateway), payload.clone(), SILENCE).await;
        let reply = replies.replies.iter().find(|((client, _), _)| *client == gateway.client);
        match (reply, result) {
            (Some((_, reply)), _) => return Ok(if reply == DONE { Reply::Done } else { Reply::Busy }),
            (None, Err(Errno::ENOENT)) => break,
            // Only the OSD's answer counts: a timeout of our own says nothing about the gateway.
            (None, Err(Errno::ETIMEDOUT)) if !replies.missing.is_empty() => break,
            (None, Err(e)) => return Err(e),
            (None, Ok(())) => rados.sleep(RETRY).await,
        }
    }

    Ok(Reply::Silent)
}

/// Fences a gateway. The exports that name it as their owner are free then. EAGAIN while a listed gateway has
/// a shorter entry that the monitors cannot prolong.
pub(crate) async fn fence<R: Rados>(store: &Store<R>, gateway: &Instance) -> Result<(), Errno> {
    match fence::raise(&store.pool.rados, &fence::entry_name(&gateway.addr), DAEMON_TERM).await {
        Ok(()) => unregister(store, gateway).await,
        Err(FenceError::Refused(errno)) => Err(errno),
        Err(error @ FenceError::EndsEarly(_)) => {
            // Whoever took it off the list has fenced it, and this is the rest of that term.
            let listed = store.get::<Instance>(key::gateway(gateway.portal)).await?;
            if listed.is_none_or(|listed| listed.value != *gateway) {
                return Ok(());
            }

            tracing::warn!("the gateway at {} cannot be fenced yet: {error}", gateway.portal);
            Err(Errno::EAGAIN)
        }
    }
}

/// The same for a gateway's successor, which stays to renew such an entry.
pub(crate) async fn fence_predecessor<R: Host>(store: &Store<R>, gateway: &Instance) -> Result<(), Errno> {
    fence::raise_or_renew(&store.pool.rados, &fence::entry_name(&gateway.addr), DAEMON_TERM).await?;
    unregister(store, gateway).await
}

/// Takes a gateway off the list, unless a successor has its portal by now.
pub(crate) async fn unregister<R: Rados>(store: &Store<R>, gateway: &Instance) -> Result<(), Errno> {
    let remove = rados_core::Op::write().remove().with_flags(messages::OsdFlags::FULL_TRY);
    match store.pool.operate(mailbox(gateway), remove).await {
        Ok(_) | Err(Errno::ENOENT) => {}
        Err(e) => return Err(e),
    }

    let key = key::gateway(gateway.portal);
    if let Some(listed) = store.get::<Instance>(key.clone()).await?.filter(|g| g.value == *gateway) {
        store.commit(Change::new().expect(&key, &listed.bytes).remove(key)).await?;
    }

    Ok(())
}
