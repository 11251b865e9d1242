//! [`Fields`]: the parts of a certificate that are checked before it is served. `rustls` shows none of them.

use std::net::IpAddr;
use time::OffsetDateTime;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate, X509Error};

/// Fields of an X.509 certificate (RFC 5280, 4.1). Names and the key are left in DER.
#[derive(Debug)]
pub struct Fields {
    pub issuer: Vec<u8>,
    pub subject: Vec<u8>,
    /// The subject's common name; empty if it has none.
    pub common_name: String,
    pub not_before: OffsetDateTime,
    pub not_after: OffsetDateTime,
    pub public_key: Vec<u8>,
    /// DNS names and IP addresses among the alternative names.
    pub names: Vec<String>,
    /// False if its extended key usage leaves servers out.
    pub is_for_servers: bool,
}

impl Fields {
    pub fn parse(der: &[u8]) -> Result<Fields, X509Error> {
        let (rest, certificate) = X509Certificate::from_der(der)?;
        if !rest.is_empty() {
            return Err(X509Error::InvalidCertificate);
        }

        let mut names = Vec::new();
        if let Some(extension) = certificate.subject_alternative_name()? {
            names.extend(extension.value.general_names.iter().filter_map(host_name));
        }

        let common_name = certificate.subject().iter_common_name().next();
        let common_name = common_name.map(|name| String::from_utf8_lossy(name.as_slice()).into_owned());
        let usage = certificate.extended_key_usage()?;

        Ok(Fields {
            issuer: certificate.issuer().as_raw().to_vec(),
            subject: certificate.subject().as_raw().to_vec(),
            common_name: common_name.unwrap_or_default(),
            not_before: certificate.validity().not_before.to_datetime(),
            not_after: certificate.validity().not_after.to_datetime(),
            public_key: certificate.public_key().raw.to_vec(),
            names,
            is_for_servers: usage.is_none_or(|usage| usage.value.server_auth),
        })
    }
}

fn host_name(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) if name.bytes().all(|b| b.is_ascii_graphic()) => Some(name.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()?;
            Some(address.to_string())
        }
        _ => None,
    }
}

/// The fuzz target: no certificate makes the reader panic.
pub fn fuzz_certificate(der: &[u8]) {
    drop(Fields::parse(der));
}
