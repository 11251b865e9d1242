//! [`VirtualIp`]: an IPv4 address that moves between machines.
//!
//! The address has a short lifetime in the kernel, and its holder renews it. So it goes away by itself when
//! the holder is killed or stands still.

use crate::packet::broadcast_on;
use crate::program::{Failure, run};
use ipnet::Ipv4Net;
use serde_json::Value;
use socket2::{Domain, Socket, Type};
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::spawn_blocking;

const ETHERTYPE_ARP: u16 = 0x0806;

/// The reason why this machine cannot hold an address.
#[derive(Debug, thiserror::Error)]
pub enum VirtualIpError {
    /// `ip` failed.
    #[error(transparent)]
    Program(#[from] Failure),
    /// It does not fit the machine's networks.
    #[error("no Ethernet interface of this machine is in a subnet with {0}")]
    NoInterface(Ipv4Addr),
    /// Somebody has configured it for good.
    #[error("{0} is a permanent address of this machine")]
    Permanent(Ipv4Addr),
    /// The neighbours cannot be told.
    #[error("cannot send ARP (that needs CAP_NET_RAW): {0}")]
    Arp(#[from] io::Error),
    /// The kernel does not take the address.
    #[error("that needs CAP_NET_ADMIN: {0}")]
    NotAdded(Box<VirtualIpError>),
    /// The thread that runs `ip` has failed.
    #[error(transparent)]
    Thread(#[from] tokio::task::JoinError),
}

#[derive(Debug, PartialEq, Eq)]
pub struct Interface {
    pub name: String,
    pub index: i32,
    pub mac: [u8; 6],
}

/// An address, with the interface whose subnet has it.
#[derive(Debug)]
pub struct VirtualIp {
    ip: Ipv4Addr,
    interface: Interface,
    arp: Socket,
}

/// Finds the interface in the output of `ip -json address`.
pub fn interface_of(ip: Ipv4Addr, links: &[Value]) -> Result<Interface, VirtualIpError> {
    let addresses = |link: &Value| link["addr_info"].as_array().cloned().unwrap_or_default();
    let subnet = |a: &Value| {
        Ipv4Net::new(a["local"].as_str()?.parse().ok()?, a["prefixlen"].as_u64()?.try_into().ok()?).ok()
    };
    let is_permanent = |a: Value| a["dynamic"] != true && subnet(&a).is_some_and(|net| net.addr() == ip);
    if links.iter().flat_map(addresses).any(is_permanent) {
        return Err(VirtualIpError::Permanent(ip));
    }

    let fitting = |link: &Value| {
        let has_host = |net: &Ipv4Net| net.network() < ip && ip < net.broadcast();
        addresses(link).iter().filter_map(subnet).find(has_host)?;
        let bytes = link["address"].as_str()?.split(':').map(|byte| u8::from_str_radix(byte, 16).ok());
        Some(Interface {
            name: link["ifname"].as_str()?.to_owned(),
            index: link["ifindex"].as_i64()?.try_into().ok()?,
            mac: bytes.collect::<Option<Vec<u8>>>()?.try_into().ok()?,
        })
    };

    links
        .iter()
        .filter(|link| link["link_type"] == "ether")
        .find_map(fitting)
        .ok_or(VirtualIpError::NoInterface(ip))
}

/// An ARP announcement (RFC 5227, 2.3): a request whose sender and target are the address itself.
fn announcement(ip: Ipv4Addr, mac: [u8; 6]) -> Vec<u8> {
    const REQUEST_FOR_IPV4_ON_ETHERNET: [u8; 8] = [0, 1, 8, 0, 6, 4, 0, 1];
    [&REQUEST_FOR_IPV4_ON_ETHERNET[..], &mac, &ip.octets(), &[0; 6], &ip.octets()].concat()
}

impl VirtualIp {
    /// The kernel removes the address when it is not renewed for so long.
    pub const LIFETIME: Duration = Duration::from_secs(2);

    /// Finds the address's interface, and changes nothing.
    pub fn new(ip: Ipv4Addr) -> Result<VirtualIp, VirtualIpError> {
        let links: Vec<Value> =
            serde_json::from_str(&run("ip", &["-json", "address"], "", false)?).unwrap_or_default();
        let interface = interface_of(ip, &links)?;
        Ok(VirtualIp { ip, interface, arp: Socket::new(Domain::PACKET, Type::DGRAM, None)? })
    }

    /// A prefix of 32 bits keeps the kernel from taking it as the source of the machine's own connections.
    fn change(&self, verb: &str, options: &[&str]) -> Result<(), VirtualIpError> {
        let address = format!("{}/32", self.ip);
        run("ip", &[&["address", verb, &address, "dev", &self.interface.name], options].concat(), "", false)?;
        Ok(())
    }

    /// Adds the address, or renews it.
    pub fn renew(&self) -> Result<(), VirtualIpError> {
        let seconds = Self::LIFETIME.as_secs().to_string();
        self.change("replace", &["valid_lft", &seconds, "preferred_lft", &seconds])
    }

    /// Tells neighbours and switches that the address is here.
    pub fn announce(&self) -> Result<(), VirtualIpError> {
        let everybody = broadcast_on(self.interface.index, ETHERTYPE_ARP)?;
        self.arp.send_to(&announcement(self.ip, self.interface.mac), &everybody)?;
        Ok(())
    }

    /// Removes the address.
    pub fn remove(&self) -> Result<(), VirtualIpError> {
        self.change("delete", &[])
    }

    fn has_carrier(&self) -> Result<bool, VirtualIpError> {
        let link = run("ip", &["-json", "link", "show", "dev", &self.interface.name], "", false)?;
        Ok(link.contains("\"LOWER_UP\""))
    }
}

/// A virtual IP that this machine takes with its first renewal. Dropping it removes the address.
pub struct HeldIp {
    ip: Arc<VirtualIp>,
    since: Option<Instant>,
    announced: Option<Instant>,
}

impl HeldIp {
    /// For so long each renewal is announced: a killed holder answers ARP until its IP expires.
    const ANNOUNCE_OFTEN: Duration = VirtualIp::LIFETIME.saturating_mul(2);
    /// Later it is announced at this interval.
    const ANNOUNCE: Duration = Duration::from_secs(10);

    /// Changes nothing yet.
    pub fn new(ip: VirtualIp) -> HeldIp {
        HeldIp { ip: Arc::new(ip), since: None, announced: None }
    }

    /// Adds the address or renews it, and tells the neighbours when that is due.
    pub async fn renew(&mut self) -> Result<(), VirtualIpError> {
        let since = *self.since.get_or_insert_with(Instant::now);
        let ip = self.ip.clone();
        spawn_blocking(move || ip.renew()).await?.map_err(|e| VirtualIpError::NotAdded(e.into()))?;

        let is_due = self.announced.is_none_or(|at| at.elapsed() > Self::ANNOUNCE);
        if is_due || since.elapsed() < Self::ANNOUNCE_OFTEN {
            self.ip.announce()?;
            self.announced = Some(Instant::now());
        }
        Ok(())
    }

    /// False while the address's interface is down, or has no link.
    pub async fn has_carrier(&self) -> Result<bool, VirtualIpError> {
        let ip = self.ip.clone();
        spawn_blocking(move || ip.has_carrier()).await?
    }
}

impl Drop for HeldIp {
    fn drop(&mut self) {
        if self.since.is_some()
            && let Err(e) = self.ip.remove()
        {
            tracing::debug!("the virtual IP is left to expire: {e}");
        }
    }
}
