//! [`TrustedProxies`]: whose word about a request's client and its TLS the gateway takes.

use crate::error::{Error, Result};
use crate::request::Request;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use ipnet::IpNet;

/// Stands for a client whose address a proxy does not tell. It is in no site's network.
const UNKNOWN: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// The networks of the operator's proxies.
#[derive(Clone, Default)]
pub struct TrustedProxies(pub Vec<IpNet>);

/// The items of a header that is a list, across all its lines.
fn items<'a>(request: &'a Request, name: &'a str) -> impl DoubleEndedIterator<Item = &'a str> {
    let lines = request.headers.iter().filter(move |(known, _)| known == name);
    lines.flat_map(|(_, line)| line.split(',')).map(str::trim)
}

/// Some proxies add the port.
fn parse_hop(text: &str) -> Option<IpAddr> {
    let address = text.parse().or_else(|_| text.parse().map(|with_port: SocketAddr| with_port.ip()));
    address.ok().map(|address| address.to_canonical())
}

impl TrustedProxies {
    fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(&address))
    }

    /// Gives a proxy's request the address and the scheme of the proxy's client.
    pub(crate) fn resolve(&self, mut request: Request) -> Request {
        if !self.contains(request.client) {
            return request;
        }

        // Each proxy appends its peer. Whatever stands before the last stranger is that stranger's claim.
        let mut client = request.client;
        for hop in items(&request, "x-forwarded-for").rev().map(parse_hop) {
            client = hop.unwrap_or(UNKNOWN);
            if hop.is_none() || !self.contains(client) {
                break;
            }
        }
        request.client = client;

        if request.header("x-forwarded-proto").is_some() {
            let is_tls =
                items(&request, "x-forwarded-proto").all(|scheme| scheme.eq_ignore_ascii_case("https"));
            request.is_tls = is_tls;
        }
        request
    }

    /// Refuses a key of SSE-C that has crossed a network in the clear, as S3 does. A gateway that knows no
    /// proxies cannot tell, since any peer may have ended TLS for it.
    pub(crate) fn check_customer_key(&self, request: &Request) -> Result<()> {
        let is_exposed = !self.0.is_empty() && !request.is_tls && !request.client.is_loopback();
        let is_key = |name: &str| name.ends_with("-server-side-encryption-customer-key");
        if is_exposed && request.headers.iter().any(|(name, _)| is_key(name)) {
            return Err(Error::bad_request("A key of SSE-C must be sent over TLS."));
        }
        Ok(())
    }
}
