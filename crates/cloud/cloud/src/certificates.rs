//! [`Certificates`]: makes this member's listeners and the clients' files follow the cloud's TLS settings.

use cloud_core::Cloud;
use cloud_core::compute::TlsSettings;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use tls::{Acceptor, INTERNAL_NAME, authority, client_files, pem};
use tls_core::acme::Service;
use tls_core::api::Roots;
use tls_core::{Identity, Mode, is_server_name};

/// The log warns daily of an operator's certificate that has fewer seconds left.
const WARN_BEFORE: i64 = 14 * 86_400;

/// What the certificate in use was made from.
struct Served {
    settings: TlsSettings,
    roots: Roots,
    acme: Option<Identity>,
    names: BTreeSet<String>,
    since: i64,
}

/// This member's own key and certificate exist only in memory.
pub struct Certificates {
    acceptor: Acceptor,
    dir: PathBuf,
    listen: IpAddr,
    served: RefCell<Option<Served>>,
}

impl Certificates {
    pub fn new(acceptor: Acceptor, dir: PathBuf, listen: IpAddr) -> Certificates {
        Certificates { acceptor, dir, listen, served: RefCell::default() }
    }

    /// All that a client may call this member.
    fn names(&self, cloud: &Cloud, settings: &TlsSettings) -> BTreeSet<String> {
        let mut addresses = vec![self.listen];
        if self.listen.is_unspecified() {
            let own = if_addrs::get_if_addrs().unwrap_or_default().into_iter();
            addresses = own.filter(|own| !own.is_link_local()).map(|own| own.ip()).collect();
        }

        let localhost = addresses.iter().any(IpAddr::is_loopback).then(|| "localhost".to_owned());
        let membership = cloud.membership();
        let recorded = membership.members.iter().find(|m| m.name == cloud.view().own.name).map(|m| m.api);
        addresses.extend(recorded.into_iter().chain(membership.shared_address).map(|address| address.ip()));

        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let names = [INTERNAL_NAME.to_owned(), host, runtime::short_host()].into_iter().chain(localhost);
        let names =
            names.chain(addresses.iter().map(IpAddr::to_string)).chain(settings.names.iter().cloned());
        names.filter(|name| is_server_name(name)).collect()
    }

    /// Takes a new certificate if the settings or the names have changed, and once a day.
    pub fn refresh(&self, cloud: &Cloud, now: i64) -> anyhow::Result<()> {
        let Some((settings, roots)) = cloud.state().tls().zip(cloud.state().tls_roots()) else {
            return Ok(());
        };
        self.acceptor.refuse_plain(settings.mode == Mode::Required);

        let names = self.names(cloud, settings);
        let acme = cloud.state().acme_certificate(&Service::Cloud).map(|checked| &checked.identity);
        let is_current = |served: &Served| {
            let is_fresh = (now - served.since).abs() < authority::RENEW_AFTER;
            let has_settings = served.settings == *settings && served.acme.as_ref() == acme;
            is_fresh && has_settings && served.roots == roots && served.names == names
        };
        if self.served.borrow().as_ref().is_some_and(is_current) {
            return Ok(());
        }

        let list: Vec<String> = names.iter().cloned().collect();
        let operators = settings.certificate.as_ref();
        let own = authority::issue(&settings.cas.api, &list, now)?;
        self.acceptor.serve_several(&own, &[operators.map(|c| &c.identity), acme])?;
        tracing::info!("TLS is {:?}; this member's certificate names {}", settings.mode, list.join(", "));

        if let Some(ending) = operators.filter(|c| c.validity.not_after - now < WARN_BEFORE) {
            let day = pem::expiry(&ending.validity);
            tracing::warn!(
                "your certificate is valid only until {day}: renew it by `loligo tls certificate`"
            );
        }

        self.served.replace(Some(Served {
            settings: settings.clone(),
            roots: roots.clone(),
            acme: acme.cloned(),
            names,
            since: now,
        }));
        client_files::secure(&self.dir.join("openrc"), &roots)
    }
}
