//! The page's certificate: the operator's, one from ACME, or one of a CA that the first start makes.

use anyhow::Context;
use runtime::write_secret;
use std::fs;
use std::net::IpAddr;
use std::path::Path;
use std::time::SystemTime;
use tls::{Acceptor, authority, pem};

/// The operator's chain and key, in the page's folder.
const OPERATORS: &str = "certificate.pem";
/// The own CA's certificate, for browsers.
const CA: &str = "ca.pem";
/// The same with its key.
const CA_KEY: &str = "ca-key.pem";

/// Serves a fresh certificate for an address, and for their names the operator's and that in the file `acme`.
pub fn refresh(acceptor: &Acceptor, dir: &Path, address: IpAddr, acme: Option<&Path>) -> anyhow::Result<()> {
    if !dir.join(CA_KEY).exists() {
        // Browsers import it, so it is of the sort that vouches for no web site.
        let ca = authority::create(tls::now())?.console;
        fs::write(dir.join(CA), &ca.chain).with_context(|| format!("cannot write into {}", dir.display()))?;
        write_secret(&dir.join(CA_KEY), &(ca.chain + &ca.key))?;
    }

    let read = |path: &Path| {
        if !path.exists() {
            return None;
        }
        let checked = pem::read(path, None).and_then(|given| pem::check(&given, tls::now()));
        let checked = checked.inspect_err(|e| tracing::error!("{}: {e:#}", path.display()));
        checked.ok().map(|checked| checked.identity)
    };
    let operators = read(&dir.join(OPERATORS));
    let acme = acme.and_then(read);

    let ca = pem::read(&dir.join(CA), Some(&dir.join(CA_KEY)))?;
    let own = authority::issue(&ca, &[address.to_string()], tls::now())?;
    acceptor.refuse_plain(true);
    acceptor.serve_several(&own, &[operators.as_ref(), acme.as_ref()])
}

/// It changes when the steward writes or removes the file.
pub fn modified(file: Option<&Path>) -> Option<SystemTime> {
    fs::metadata(file?).ok()?.modified().ok()
}
