//! Asks monitors from which address they see this host's connections come.
//!
//! Ceph's librbd names itself by that address, so behind NAT the blocklist must have it. A monitor tells it
//! in the first bytes of either protocol, before any login.

use anyhow::{Context, anyhow};
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use msgr::OutBuf;
use msgr::frame::FrameLimits;
use msgr::v2::{BANNER_PREFIX, V2};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use types::{AddrType, EntityAddr, EntityType};

/// After the first answer, the other monitors get so long. A dead one must not hold up a failover.
const GRACE: Duration = Duration::from_millis(200);

/// In protocol 1, the server sends this, its own address, and the client's.
const V1_BANNER: &[u8; 9] = b"ceph v027";
const V1_ADDRESS_BYTES: usize = 136;

async fn read_v1(stream: &mut TcpStream) -> anyhow::Result<EntityAddr> {
    let mut addresses = [0; 2 * V1_ADDRESS_BYTES];
    stream.read_exact(&mut addresses).await?;
    Ok(denc::from_bytes(&Bytes::copy_from_slice(&addresses[V1_ADDRESS_BYTES..]))?)
}

/// Goes on to the server's hello. `first` is what has been read already.
async fn read_v2(stream: &mut TcpStream, first: &[u8]) -> anyhow::Result<EntityAddr> {
    let target = EntityAddr::new(AddrType::Msgr2, stream.peer_addr()?, 0);
    let limits = FrameLimits { ready: false, front_bytes_max: 0, data_bytes_max: 0 };
    let mut output = OutBuf::default();
    let mut transport = V2::client(EntityType::CLIENT, EntityType::MON, target, limits, &mut output);

    let mut input = BytesMut::from(first);
    while transport.handle(&mut input, &mut output)?.is_none() {
        stream.write_all(&output.take_all()).await?;
        anyhow::ensure!(stream.read_buf(&mut input).await? > 0, "it has closed the connection");
    }
    Ok(transport.addr_seen_by_peer)
}

async fn ask(host: &str, port: u16) -> anyhow::Result<IpAddr> {
    let mut stream = TcpStream::connect((host.trim_matches(['[', ']']), port)).await?;
    let mut banner = [0; V1_BANNER.len()];
    stream.read_exact(&mut banner).await?;

    let address = if banner.starts_with(BANNER_PREFIX) {
        read_v2(&mut stream, &banner).await?
    } else {
        anyhow::ensure!(banner == *V1_BANNER, "it is not a monitor");
        read_v1(&mut stream).await?
    };
    Ok(address.sock.context("it names no address")?.ip())
}

/// The addresses that the living monitors of one cluster see. Fails if none answers.
pub async fn ask_all(monitors: &[(String, u16)]) -> anyhow::Result<BTreeSet<IpAddr>> {
    let ask_one = async |(host, port): &(String, u16)| {
        ask(host, *port).await.with_context(|| format!("the monitor {host}:{port} does not answer"))
    };
    let mut answers: FuturesUnordered<_> = monitors.iter().map(ask_one).collect();

    let mut first = Err(anyhow!("its cluster has no monitor"));
    while first.is_err()
        && let Some(answer) = answers.next().await
    {
        first = answer;
    }

    let mut seen = BTreeSet::from([first?]);
    while let Ok(Some(answer)) = timeout(GRACE, answers.next()).await {
        seen.extend(answer.ok());
    }
    Ok(seen)
}

#[cfg(test)]
mod tests {
    use super::*;
    use msgr::v1::V1;
    use std::net::SocketAddr;
    use tokio::net::TcpListener;

    const LIMITS: FrameLimits = FrameLimits { ready: false, front_bytes_max: 0, data_bytes_max: 0 };

    /// Plays a monitor that sees its client at `from`.
    async fn serve(listener: TcpListener, kind: AddrType, from: SocketAddr) {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut output = OutBuf::default();

        if kind == AddrType::Legacy {
            let own = EntityAddr::new(kind, listener.local_addr().unwrap(), 0);
            V1::server(EntityType::MON, own, from, LIMITS, &mut output);
            return stream.write_all(&output.take_all()).await.unwrap();
        }

        let mut transport = V2::server(EntityType::MON, EntityAddr::new(kind, from, 0), LIMITS, &mut output);
        let mut input = BytesMut::new();
        while stream.write_all(&output.take_all()).await.is_ok()
            && stream.read_buf(&mut input).await.is_ok_and(|count| count > 0)
        {
            transport.handle(&mut input, &mut output).unwrap();
        }
    }

    #[tokio::test]
    async fn both_protocols_tell_the_address_although_a_monitor_is_silent() {
        let from: SocketAddr = "192.0.2.7:4000".parse().unwrap();
        let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let name = |listener: &TcpListener| ("127.0.0.1".to_owned(), listener.local_addr().unwrap().port());

        for kind in [AddrType::Legacy, AddrType::Msgr2] {
            let silent = bind().await;
            let living = bind().await;
            let monitors = [name(&silent), name(&living)];

            let (seen, ()) = tokio::join!(ask_all(&monitors), serve(living, kind, from));
            assert_eq!(seen.unwrap(), BTreeSet::from([from.ip()]));
        }
    }
}
