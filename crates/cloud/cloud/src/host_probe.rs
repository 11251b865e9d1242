//! Gathers the signs of life of a host that is about to be fenced. [`HostProbe::objection`] judges them.

use crate::disks::fence::client_lives;
use crate::disks::{At, Fail};
use crate::fencing::Leadership;
use bytes::Bytes;
use cloud_core::compute::{HostProbe, HostSigns, RecordSign, WatchSign};
use cloud_core::storage::Location;
use futures_util::future::join_all;
use host_state::record::{self, AgentState, HostRecord};
use hostnet::probe;
use rados::Local;
use rados_core::{Pool, Rados};
use std::time::Duration;
use tokio::time::timeout;
use types::host_identity::HostIdentity;
use types::{EntityAddr, EntityName, Errno};

/// A record has lapsed if it misses two renewals, with a second for their way.
const RECORD_WINDOW: Duration = Duration::from_secs(2 * record::RENEWAL_INTERVAL.as_secs() + 1);
/// A guest has so long to answer a notify.
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(4);
/// The storage has so long for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for a whole sign, with the login to its cluster.
const SIGN_TIMEOUT: Duration = Duration::from_secs(8);
/// The leader writes this xattr beside the record.
const PROBE_XATTR: &[u8] = b"leader";

/// Gives the signs of a host that has failed. Fails for good if the host must be spared.
pub async fn check_failed(leader: &Leadership, host: &HostProbe) -> Result<HostSigns, Fail> {
    let probes = host.addresses.iter().map(|address| probe::answers((*address, probe::PORT)));
    let machine_answers = join_all(probes).await.contains(&true);

    let mut signs = HostSigns { machine_answers, record: RecordSign::Unknown, watches: Vec::new() };
    if host.needs_storage(machine_answers) {
        let watches = host.disks.iter().map(|disk| watch_sign(leader, host, disk));
        let (record, watches) = tokio::join!(record_sign(leader, host), join_all(watches));
        signs.record = record;
        signs.watches = watches;
    }

    match host.objection(&signs) {
        Some(why) => Err(Fail::never(why)),
        None => Ok(signs),
    }
}

/// Reads a record after a write to its object. A PG that serves only reads would hold up the agent, too.
async fn sample(pool: &Pool<Local>, object: &str) -> Result<Option<Bytes>, Fail> {
    pool.set_xattr(object.to_owned(), PROBE_XATTR, b"1").await.at(object)?;
    match pool.get_xattr(object.to_owned(), record::XATTR).await {
        Err(Errno::ENODATA) => Ok(None),
        text => text.map(Some).at(object),
    }
}

async fn record_sign(leader: &Leadership, host: &HostProbe) -> RecordSign {
    let Some(Location { pool, image: object }) = host.record.clone() else { return RecordSign::Unknown };

    let watch = leader.run([&pool], async move |[pool]| {
        let pool = Pool { timeout: Some(REQUEST_TIMEOUT), ..pool.in_namespace(record::NAMESPACE) };
        let before = sample(&pool, &object).await?;
        pool.rados.sleep(RECORD_WINDOW).await;
        let after = sample(&pool, &object).await?;

        let record = after.as_ref().and_then(|text| serde_json::from_slice::<HostRecord>(text).ok());
        Ok(match record.map(|record| record.state) {
            Some(AgentState::Stopped) => RecordSign::Stopped,
            _ if after == before => RecordSign::Lapsed,
            Some(AgentState::CutOff) => RecordSign::CutOff,
            Some(AgentState::Running) | None => RecordSign::Renewed,
        })
    });

    match timeout(SIGN_TIMEOUT, watch).await {
        Ok(Ok(sign)) => sign,
        _ => RecordSign::Unknown,
    }
}

async fn watch_sign(leader: &Leadership, host: &HostProbe, disk: &Location) -> WatchSign {
    let image = disk.image.clone();
    let addresses = host.addresses.clone();
    let identity = host.target.identity.filter(|_| disk.cluster().is_none());
    let is_of_host = move |client: EntityName, addr: &EntityAddr| match identity {
        Some(identity) => HostIdentity::of_client(client) == Some(identity),
        None => addr.sock.is_some_and(|sock| addresses.contains(&sock.ip())),
    };

    let ask = leader.run([&disk.pool], async move |[pool]| {
        let pool = Pool { timeout: Some(REQUEST_TIMEOUT), ..pool };
        client_lives(&pool, &image, &is_of_host, NOTIFY_TIMEOUT).await.at(&image)
    });

    match timeout(SIGN_TIMEOUT, ask).await {
        Ok(Ok(true)) => WatchSign::Alive,
        Ok(Ok(false)) => WatchSign::Lapsed,
        _ => WatchSign::Unknown,
    }
}
