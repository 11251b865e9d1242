//! Sends and heeds the [`Claim`]s of routers and balancers.

use crate::netns::inside;
use crate::packet::broadcast_on;
use crate::program::{Failure, run};
use hostnet_core::claims::{self, ETHERTYPE};
use socket2::{Domain, Socket, Type};
use std::io;

pub use hostnet_core::claims::{Claim, INTERVAL, of_plan};

/// For whoever finds the frame in a capture.
const PAYLOAD: &[u8] = b"loligo: this address is served here";

/// From now on, another host's claim silences these interfaces, also when this process has ended.
///
/// # Errors
/// When `nft` fails.
pub fn heed(tag: &str, claims: &[Claim]) -> Result<(), Failure> {
    run("nft", &["-f", "-"], &claims::rules(tag, claims), false).map(drop)
}

/// # Errors
/// When the interface is not there, or is down.
pub fn send(claim: &Claim) -> io::Result<()> {
    inside(&claim.netns, || {
        let socket = Socket::new(Domain::PACKET, Type::DGRAM, None)?;
        let index = rustix::net::netdevice::name_to_index(&socket, &claim.inner)?;
        socket.send_to(PAYLOAD, &broadcast_on(index.cast_signed(), ETHERTYPE)?).map(drop)
    })
}
