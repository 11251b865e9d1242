//! The source's side of a migration: requests, and all that the guest takes along.

use super::wire::Wire;
use super::{Party, Shared};
use crate::host;
use anyhow::Context;
use host_state::migration::{Migration, PeerRequest, PeerResponse, PeerStep};
use host_state::peer::{CONNECTIONS_MAX, Message};
use std::rc::Rc;
use std::time::Duration;
use tokio::net::UnixListener;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Longer than the target's own limit for a command.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(150);
const FINISH_TIMEOUT: Duration = Duration::from_secs(30);
/// The memory waits so long for the connections and the console.
const STATE_TIMEOUT: Duration = Duration::from_secs(30);
/// Reading the connections waits so long for the end of the pause, from which it would take processor time.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(1);
const UNKNOWN: &str = "the target does not know the migration";

pub async fn request(
    party: Option<&Party>,
    migration: &Migration,
    request: PeerRequest,
) -> anyhow::Result<PeerResponse> {
    let is_finish = matches!(request.step, PeerStep::Finish { .. });
    let exchange = async {
        let wire = match party.and_then(|party| party.idle.take()) {
            None => Wire::open(migration, false).await?,
            idle => idle,
        };
        let Some(mut wire) = wire else { return Ok(PeerResponse::Unknown) };
        let response = wire.call(&Message::Request(request)).await?;

        if let Some(party) = party {
            party.idle.set(Some(wire));
            if is_finish {
                party.finished.notify_one();
            }
        }

        Ok(response)
    };

    timeout(if is_finish { FINISH_TIMEOUT } else { PREPARE_TIMEOUT }, exchange)
        .await
        .context("it does not answer")?
}

/// The guest's connections and console.
async fn export(shared: &Shared, party: &Party) -> anyhow::Result<Vec<Message>> {
    let tag = shared.tag.clone();
    let taps = party.taps.clone();
    let connections = spawn_blocking(move || hostnet::connections::export(&tag, &taps)).await??;
    let chunks = connections.chunks(CONNECTIONS_MAX).map(|chunk| Message::Connections(chunk.to_vec()));
    Ok(chunks.chain([Message::Console(host::console(&shared.folder, party.server)?)]).collect())
}

/// The guest can do without these messages, so a failure is only logged.
async fn send_state(party: &Party, wire: &mut Wire, messages: anyhow::Result<Vec<Message>>) {
    let sent = async {
        for message in messages? {
            wire.call::<()>(&message).await?;
        }
        anyhow::Ok(())
    };

    if let Err(e) = timeout(STATE_TIMEOUT, sent).await.unwrap_or_else(|late| Err(late.into())) {
        tracing::warn!("server {} may lose connections or console text: {e:#}", party.server);
    }
}

/// Serves one Perform. `succeeded` is dropped if that fails.
///
/// The connections go twice. The first time they are there before the guest. The second time brings those
/// that it has opened during the copy, and the guest does not wait for it.
pub async fn send(
    shared: Rc<Shared>,
    party: Rc<Party>,
    listener: UnixListener,
    succeeded: oneshot::Receiver<()>,
) -> anyhow::Result<()> {
    let migration = party.migration.borrow().clone();
    let mut wire = Wire::open(&migration, false).await?.context(UNKNOWN)?;
    send_state(&party, &mut wire, export(&shared, &party).await).await;

    let memory = async move {
        let (qemu, _) = listener.accept().await?;
        Wire::open(&migration, true).await?.context(UNKNOWN)?.relay(qemu).await;
        Ok(())
    };

    let state = async {
        succeeded.await.context("libvirt has given up")?;
        let exporting = shared.exporting.read().await;
        let _ = timeout(PAUSE_TIMEOUT, party.finished.notified()).await;
        let messages = export(&shared, &party).await;
        drop(exporting);
        send_state(&party, &mut wire, messages).await;
        anyhow::Ok(())
    };
    tokio::try_join!(memory, state).map(drop)
}
