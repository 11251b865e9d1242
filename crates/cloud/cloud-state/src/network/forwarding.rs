//! [`PortForwarding`]: one TCP or UDP port of a floating address that leads to a guest.

use crate::feed::{Generations, Topic};
use crate::index::{Entries, IndexKey};
use crate::table::Row;
use core::net::SocketAddrV4;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct PortForwarding {
    pub id: String,
    /// The id of the floating address.
    pub floating: String,
    /// UDP, or TCP.
    pub is_udp: bool,
    pub external: SocketAddrV4,
    /// The port that has the internal address.
    pub port: String,
    pub internal: SocketAddrV4,
    /// The same for all of one floating address.
    pub router: String,
    pub description: String,
}

impl Row for PortForwarding {
    const PREFIX: &'static str = "network/forwarding/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<PortForwarding>) {
        entries.add(ForwardingsBy::Floating(&self.floating));
        entries.add(ForwardingsBy::Port(&self.port));
        entries.add(ForwardingsBy::Router(&self.router));
    }

    fn topics(&self, generations: &mut Generations) {
        generations.add(Topic::Router(&self.router), &(&self.id, self.is_udp, self.external, self.internal));
    }
}

/// The indexes of [`PortForwarding`].
#[derive(Hash)]
pub enum ForwardingsBy<'a> {
    Floating(&'a str),
    Port(&'a str),
    Router(&'a str),
}

impl IndexKey<PortForwarding> for ForwardingsBy<'_> {}
