//! The values on which the cloud, its agents and its tools agree about TLS.
//!
//! Ring 2. Keys, certificates and handshakes are made in `tls`.

pub mod acme;
pub mod api;
pub mod bundle;
pub mod token;
pub mod work;

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::fmt;
use std::str::FromStr;

/// A server with TLS names its CA's [`Fingerprint`] in this header of each plain response. Over TLS, the
/// cloud and an agent tell each other their [`Pins`] by it.
pub const OFFER_HEADER: &str = "x-loligo-ca-sha256";

/// The protocols that a port serves.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// Plain HTTP only.
    #[default]
    Off,
    /// TLS and plain HTTP.
    Optional,
    /// TLS only.
    Required,
}

/// A certificate chain and the private key of its first certificate, both as PEM.
#[derive(Serialize, Deserialize, Clone, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The certificates.
    pub chain: String,
    /// The private key.
    pub key: String,
}

impl Identity {
    /// Tells two chains apart, by their texts.
    pub fn digest(&self) -> Fingerprint {
        Fingerprint::of(self.chain.as_bytes())
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Identity")
    }
}

/// The cloud's two CAs. A compute host gets certificates only from the second, so it cannot pose as the API.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Authorities {
    /// Signs the members' certificates.
    pub api: Identity,
    /// Of the certificate of `api`.
    pub fingerprint: Fingerprint,
    /// Signs the certificates of consoles.
    pub console: Identity,
}

/// An operator's certificate that has passed the checks.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Checked {
    /// Its chain, in order, and its key.
    pub identity: Identity,
    /// What it is valid for.
    pub validity: Validity,
}

/// The names and the time for which a chain is valid.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Validity {
    /// DNS names and IP addresses.
    pub names: Vec<String>,
    /// When its first certificate expires, in seconds since 1970.
    pub not_after: i64,
}

/// The SHA-256 of a certificate, in hex. Our own clients pin the cloud's CA by it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(try_from = "String")]
pub struct Fingerprint(String);

impl Fingerprint {
    /// Of a certificate in DER.
    pub fn of(certificate: &[u8]) -> Fingerprint {
        Fingerprint(HEXLOWER.encode(&Sha256::digest(certificate)))
    }
}

impl FromStr for Fingerprint {
    type Err = String;

    /// Also takes the form that `openssl x509 -fingerprint` prints: upper case, with colons.
    fn from_str(text: &str) -> Result<Fingerprint, String> {
        let hex = text.trim().replace(':', "").to_ascii_lowercase();
        let is_valid = hex.len() == 64 && hex.bytes().all(|b| b.is_ascii_hexdigit());
        is_valid.then_some(Fingerprint(hex)).ok_or_else(|| "a CA's fingerprint has 64 hex digits".to_owned())
    }
}

impl TryFrom<String> for Fingerprint {
    type Error = String;

    fn try_from(text: String) -> Result<Fingerprint, String> {
        text.parse()
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The CAs that a client accepts: the one in use, and another while it replaces that, or is replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pins(pub Fingerprint, pub Option<Fingerprint>);

impl Pins {
    /// True for each of them.
    pub fn has(&self, ca: &Fingerprint) -> bool {
        self.0 == *ca || self.1.as_ref() == Some(ca)
    }
}

impl From<Fingerprint> for Pins {
    fn from(ca: Fingerprint) -> Pins {
        Pins(ca, None)
    }
}

impl FromStr for Pins {
    type Err = String;

    fn from_str(text: &str) -> Result<Pins, String> {
        match text.split_once(',') {
            Some((used, other)) => Ok(Pins(used.parse()?, Some(other.parse()?))),
            None => Ok(Pins(text.parse()?, None)),
        }
    }
}

impl fmt::Display for Pins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f).and_then(|()| self.1.iter().try_for_each(|other| write!(f, ",{other}")))
    }
}

/// True for an IP address, and for a DNS name without a wildcard.
pub fn is_server_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
            && !label.starts_with('-')
            && !label.ends_with('-')
    };

    let ends_in_number = name.rsplit('.').next().is_some_and(|l| l.bytes().all(|b| b.is_ascii_digit()));
    name.parse::<core::net::IpAddr>().is_ok()
        || (name.len() <= 253 && name.split('.').all(is_label) && !ends_in_number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_is_read_as_openssl_prints_it() {
        let abc = Fingerprint::of(b"abc");
        assert_eq!(abc.to_string(), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
        let printed = format!("BA:78:{}\r\n", abc.to_string()[4..].to_uppercase());
        assert_eq!(printed.parse(), Ok(abc));
        assert!("ba78".parse::<Fingerprint>().is_err() && "g".repeat(64).parse::<Fingerprint>().is_err());
    }

    #[test]
    fn a_server_name_is_an_address_or_a_dns_name() {
        for name in ["cloud", "a-1.example.org", "192.0.2.1", "2001:db8::1"] {
            assert!(is_server_name(name), "{name}");
        }

        for name in ["", "a..b", "a.", "-a", "*.example.org", "a b", "a:5000", "192.0.2", "[::1]", "bücher"]
        {
            assert!(!is_server_name(name), "{name}");
        }
    }
}
