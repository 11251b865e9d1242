//! TLS in HAProxy's configuration, and the files that it names.
//!
//! A file is written as the word `file:NAME`. Only the host knows its path, and puts that in with
//! [`with_paths`]. A name follows from the content, so a new certificate changes the configuration.

use super::settings::{
    Alpn, ClientAuthentication, Hsts, ListenerTls, Pool, Protocol, SecretRef, Tls, TlsVersion,
};
use super::{Balancer, Item};
use std::collections::BTreeMap;
use std::fmt::Write;

const FILE: &str = "file:";

/// The ciphers of TLS 1.3.
const SUITES: [&str; 3] =
    ["TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256", "TLS_AES_128_GCM_SHA256"];
/// The default ciphers of TLS 1.2: all have forward secrecy, and authenticate what they encrypt.
const MODERN_CIPHERS: [&str; 6] = [
    "ECDHE-ECDSA-AES128-GCM-SHA256",
    "ECDHE-RSA-AES128-GCM-SHA256",
    "ECDHE-ECDSA-AES256-GCM-SHA384",
    "ECDHE-RSA-AES256-GCM-SHA384",
    "ECDHE-ECDSA-CHACHA20-POLY1305",
    "ECDHE-RSA-CHACHA20-POLY1305",
];
/// Those that a user may name besides. HAProxy does not start with a list of which OpenSSL knows none.
const OLDER_CIPHERS: &str = "ECDHE-ECDSA-AES128-SHA256 ECDHE-RSA-AES128-SHA256 ECDHE-ECDSA-AES256-SHA384 \
    ECDHE-RSA-AES256-SHA384 ECDHE-ECDSA-AES128-SHA ECDHE-RSA-AES128-SHA ECDHE-ECDSA-AES256-SHA \
    ECDHE-RSA-AES256-SHA DHE-RSA-AES128-GCM-SHA256 DHE-RSA-AES256-GCM-SHA384 DHE-RSA-CHACHA20-POLY1305 \
    DHE-RSA-AES128-SHA256 DHE-RSA-AES256-SHA256 DHE-RSA-AES128-SHA DHE-RSA-AES256-SHA AES128-GCM-SHA256 \
    AES256-GCM-SHA384 AES128-SHA256 AES256-SHA256 AES128-SHA AES256-SHA";

/// The lines of the section `global`. Without the second, the ciphers of DHE would never be chosen.
pub(super) const GLOBAL: &str = "ssl-load-extra-files none\ntune.ssl.default-dh-param 2048\n";

/// True for a cipher of TLS 1.3.
pub fn is_suite(name: &str) -> bool {
    SUITES.contains(&name)
}

/// True for a name that a list of ciphers may have.
pub fn is_cipher(name: &str) -> bool {
    is_suite(name) || MODERN_CIPHERS.contains(&name) || OLDER_CIPHERS.split(' ').any(|known| known == name)
}

/// The settings with their defaults.
impl Tls {
    pub fn versions_in_use(&self) -> Vec<TlsVersion> {
        self.versions.clone().unwrap_or_else(|| vec![TlsVersion::V12, TlsVersion::V13])
    }

    pub fn ciphers_in_use(&self) -> String {
        self.ciphers.clone().unwrap_or_else(|| [&SUITES[..], &MODERN_CIPHERS[..]].concat().join(":"))
    }

    /// `protocol` is that of its listener or pool. One that is not HTTP offers none by itself.
    pub fn alpn_in_use(&self, protocol: Protocol) -> Vec<Alpn> {
        match &self.alpn {
            Some(chosen) => chosen.clone(),
            None if protocol.is_http() => vec![Alpn::Http2, Alpn::Http11, Alpn::Http10],
            None => Vec::new(),
        }
    }
}

/// The options that are the same for `bind` and `server`.
fn negotiation(tls: &Tls, alpn: &[Alpn]) -> String {
    let versions = tls.versions_in_use();
    let mut options = String::new();
    for (option, version) in [("ssl-min-ver", versions.iter().min()), ("ssl-max-ver", versions.iter().max())]
    {
        options.extend(version.map(|version| format!(" {option} {}", version.word())));
    }

    let all = tls.ciphers_in_use();
    let (suites, ciphers): (Vec<&str>, Vec<&str>) = all.split(':').partition(|name| is_suite(name));
    let alpn: Vec<&str> = alpn.iter().map(|protocol| protocol.word()).collect();
    let lists =
        [("ciphers", ciphers.join(":")), ("ciphersuites", suites.join(":")), ("alpn", alpn.join(","))];
    for (option, list) in lists.iter().filter(|(_, list)| !list.is_empty()) {
        let _ = write!(options, " {option} {list}");
    }

    options
}

fn file_option(option: &str, secret: Option<&SecretRef>) -> String {
    secret.map(|secret| format!(" {option} {FILE}{}", secret.file)).unwrap_or_default()
}

/// The options that check a peer's certificate. `mode` is `optional` or `required`.
fn verification(tls: &Tls, mode: &str) -> String {
    let ca = file_option("ca-file", tls.ca.as_ref());
    let crl = file_option("crl-file", tls.crl.as_ref());
    format!(" verify {mode}{ca}{crl}")
}

/// The name of the file that lists a listener's certificates: a line could not, since it has at most 64
/// words.
fn list_name(tls: &ListenerTls) -> String {
    tls.certificates().flat_map(|secret| ["+", secret.file.as_str()]).collect()
}

/// The rest of a listener's line `bind`.
pub(super) fn bind_options(tls: &ListenerTls) -> String {
    let clients = match tls.client_authentication {
        ClientAuthentication::None => String::new(),
        ClientAuthentication::Optional => verification(&tls.common, "optional"),
        ClientAuthentication::Mandatory => verification(&tls.common, "required"),
    };
    let negotiation = negotiation(&tls.common, &tls.common.alpn_in_use(Protocol::TerminatedHttps));
    format!(" ssl crt-list {FILE}{}{clients}{negotiation}", list_name(tls))
}

/// The lines of a listener's frontend.
pub(super) fn frontend_lines(tls: &ListenerTls) -> String {
    // A replaced process would close its idle connections, and fail the requests that are on their way.
    let mut lines = "option idle-close-on-response\n".to_owned();

    if let Hsts { max_age: Some(seconds), includes_subdomains, is_preloaded } = tls.hsts {
        let subdomains = if includes_subdomains { "; includeSubDomains" } else { "" };
        let preload = if is_preloaded { "; preload" } else { "" };
        let value = format!("max-age={seconds}{subdomains}{preload}");
        let _ = writeln!(lines, "http-after-response set-header Strict-Transport-Security \"{value}\"");
    }
    lines
}

fn member_options(tls: &Tls, alpn: &[Alpn]) -> String {
    let own = file_option("crt", tls.certificate.as_ref());
    let members = if tls.ca.is_some() { verification(tls, "required") } else { " verify none".to_owned() };
    format!(" ssl{own}{members}{}", negotiation(tls, alpn))
}

/// The rest of the line of each member. As in Octavia, a member gets the name that the client has asked for.
pub(super) fn server_options(pool: &Pool) -> String {
    let options = |tls: &Tls| member_options(tls, &tls.alpn_in_use(pool.protocol)) + " sni ssl_fc_sni";
    pool.tls_in_use().map(options).unwrap_or_default()
}

/// The same for probes, which speak only HTTP/1.
pub(super) fn probe_options(tls: &Tls, domain_name: Option<&str>) -> String {
    let name = domain_name.map(|name| format!(" sni str({name})")).unwrap_or_default();
    member_options(tls, &[]) + &name
}

/// Replaces the names of files by their paths.
pub fn with_paths(text: &str, paths: &BTreeMap<String, String>) -> String {
    let mut result = String::new();
    for piece in text.split_inclusive([' ', '\n']) {
        let word = piece.trim_end();
        let path = word.strip_prefix(FILE).and_then(|name| paths.get(name));
        result += path.map_or(word, String::as_str);
        result += &piece[word.len()..];
    }
    result
}

impl Balancer {
    /// The secrets that its proxy needs.
    pub fn secrets(&self) -> impl Iterator<Item = &SecretRef> {
        let listeners = self.listeners.iter().filter_map(|listener| listener.settings.tls.as_ref());
        let pools = self.pools.iter().filter_map(|pool| pool.settings.tls_in_use());
        listeners.flat_map(ListenerTls::secrets).chain(pools.flat_map(Tls::secrets))
    }

    /// True if one of its listeners or pools has TLS.
    pub fn has_tls(&self) -> bool {
        self.tls_settings().next().is_some()
    }

    fn tls_settings(&self) -> impl Iterator<Item = &Tls> {
        let listeners =
            self.listeners.iter().filter_map(|listener| Some(&listener.settings.tls.as_ref()?.common));
        listeners.chain(self.pools.iter().filter_map(|pool| pool.settings.tls_in_use()))
    }

    /// The name and the text of each file of its proxy. A text names only files before it.
    pub fn proxy_files(&self) -> Vec<(String, String)> {
        let list = |listener: &Item<super::Listener>| {
            let tls = listener.settings.tls.as_ref()?;
            let lines = tls.certificates().map(|secret| format!("{FILE}{}\n", secret.file)).collect();
            Some((list_name(tls), lines))
        };

        let copies = self.files.iter().map(|(name, pem)| (name.clone(), pem.0.clone()));
        copies.chain(self.listeners.iter().filter_map(list)).collect()
    }

    /// The part of [`Balancer::is_well_formed`] that is about TLS.
    pub(super) fn is_tls_well_formed(&self) -> bool {
        let is_present = |SecretRef { file, .. }: &SecretRef| {
            self.files.contains_key(file) && file.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        let has_known_ciphers = |tls: &Tls| tls.ciphers_in_use().split(':').all(is_cipher);
        self.secrets().all(is_present) && self.tls_settings().all(has_known_ciphers)
    }
}
