//! [`SigningRequest`]: a new key, and the request that another CA shall certify it (PKCS #10).

use crate::pem;
use crate::x509::Fields;
use anyhow::{bail, ensure};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use tls_core::{Checked, Identity};

/// The seconds by which a CA's clock may be ahead of ours.
const CLOCK_SKEW: i64 = 60;

pub struct SigningRequest {
    pub der: Vec<u8>,
    names: Vec<String>,
    key: String,
}

impl SigningRequest {
    /// For these DNS names, with a key of ECDSA P-256.
    pub fn new(names: Vec<String>) -> anyhow::Result<SigningRequest> {
        let mut params = CertificateParams::new(names.clone())?;
        // rcgen's default has a common name, which a CA would take for one more name.
        params.distinguished_name = DistinguishedName::new();

        let key = KeyPair::generate()?;
        let der = params.serialize_request(&key)?.der().to_vec();
        Ok(SigningRequest { der, names, key: pem::encode("PRIVATE KEY", key.serialized_der()) })
    }

    /// Checks the CA's answer: it must be valid, for this key, and for all names.
    pub fn accept(self, chain: String, now: i64) -> anyhow::Result<Checked> {
        let Ok(leaf) = Fields::parse(&pem::certificates(&chain)?[0]) else { bail!("it is damaged") };
        let start = leaf.not_before.unix_timestamp();
        let checked = pem::check(&Identity { chain, key: self.key }, start.clamp(now, now + CLOCK_SKEW))?;

        for name in &self.names {
            let has_it = checked.validity.names.iter().any(|other| other.eq_ignore_ascii_case(name));
            ensure!(has_it, "it lacks the name {name}");
        }
        Ok(checked)
    }
}
