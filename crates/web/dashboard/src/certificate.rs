//! The page's certificate: the operator's, or one of a CA that the first start makes.

use anyhow::Context;
use runtime::write_secret;
use std::fs;
use std::net::IpAddr;
use std::path::Path;
use tls::{Acceptor, authority, pem};

/// The operator's chain and key, in the page's folder.
const OPERATORS: &str = "certificate.pem";
/// The own CA's certificate, for browsers.
const CA: &str = "ca.pem";
/// The same with its key.
const CA_KEY: &str = "ca-key.pem";

/// Serves a fresh certificate for an address, and the operator's for its names.
pub fn refresh(acceptor: &Acceptor, dir: &Path, address: IpAddr) -> anyhow::Result<()> {
    if !dir.join(CA_KEY).exists() {
        // Browsers import it, so it is of the sort that vouches for no web site.
        let ca = authority::create(tls::now())?.console;
        fs::write(dir.join(CA), &ca.chain).with_context(|| format!("cannot write into {}", dir.display()))?;
        write_secret(&dir.join(CA_KEY), &(ca.chain + &ca.key))?;
    }

    let read = |name: &str| {
        let checked = pem::read(&dir.join(name), None).and_then(|given| pem::check(&given, tls::now()));
        checked.map(|checked| checked.identity).with_context(|| dir.join(name).display().to_string())
    };
    let ca = pem::read(&dir.join(CA), Some(&dir.join(CA_KEY)))?;
    let own = authority::issue(&ca, &[address.to_string()], tls::now())?;
    let operators = dir.join(OPERATORS).exists().then(|| read(OPERATORS)).transpose();
    let operators = operators.inspect_err(|e| tracing::error!("{e:#}")).ok().flatten();
    acceptor.refuse_plain(true);
    acceptor.serve(&own, operators.as_ref())
}
