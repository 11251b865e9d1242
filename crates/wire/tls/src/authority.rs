//! The cloud's own CAs, and the certificates that they issue. All keys are ECDSA P-256, which every client
//! knows. Times are seconds since 1970.

use crate::pem;
use crate::x509::Fields;
use anyhow::anyhow;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, GeneralSubtree,
    IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints,
};
use runtime::System;
use std::time::Duration;
use time::OffsetDateTime;
use tls_core::{Authorities, Fingerprint, Identity};

const DAY: Duration = Duration::from_secs(86_400);
const CA_DAYS: u32 = 20 * 365;
const SERVER_DAYS: u32 = 30;
/// A server takes a new certificate after so many seconds.
pub const RENEW_AFTER: i64 = 86_400;

/// Valid from a day ago, for clients whose clocks are behind.
pub(crate) fn params(
    names: &[String],
    common_name: &str,
    now: i64,
    days: u32,
) -> anyhow::Result<CertificateParams> {
    let now = OffsetDateTime::from_unix_timestamp(now)?;
    let mut params = CertificateParams::new(names)?;
    (params.not_before, params.not_after) = (now - DAY, now + DAY * days);
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    Ok(params)
}

pub(crate) fn identity(certificate: &rcgen::Certificate, key: &KeyPair) -> Identity {
    let key = pem::encode("PRIVATE KEY", key.serialized_der());
    Identity { chain: pem::encode("CERTIFICATE", certificate.der()), key }
}

/// Makes the CAs of a cloud.
pub fn create(now: i64) -> anyhow::Result<Authorities> {
    // Clients look a root up by its name, so no two clouds share one.
    let id = System::random_u64();
    let ca = |purpose: &str, name_constraints| {
        let mut params = params(&[], &format!("loligo {purpose} CA {id:016x}"), now, CA_DAYS)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.name_constraints = name_constraints;
        let key = KeyPair::generate()?;
        let certificate = params.self_signed(&key)?;
        anyhow::Ok((identity(&certificate, &key), Fingerprint::of(certificate.der())))
    };

    // Browsers import the consoles' CA. It vouches for IP addresses only, and so for no web site.
    let permitted_subtrees = vec![GeneralSubtree::DnsName("invalid".into())];
    let (console, _) =
        ca("console", Some(NameConstraints { permitted_subtrees, excluded_subtrees: vec![] }))?;
    let (api, fingerprint) = ca("API", None)?;
    Ok(Authorities { api, fingerprint, console })
}

/// Makes a server's key, and its certificate for these DNS names and IP addresses. The chain ends with the
/// CA, so that a client needs only its fingerprint.
pub fn issue(ca: &Identity, names: &[String], now: i64) -> anyhow::Result<Identity> {
    let fields = Fields::parse(&pem::certificates(&ca.chain)?[0]).map_err(|e| anyhow!("the CA: {e}"))?;
    let signer = KeyPair::try_from(&pem::private_key(&ca.key)?)?;
    let issuer = Issuer::new(params(&[], &fields.common_name, now, CA_DAYS)?, signer);
    let mut params = params(names, "loligo server", now, SERVER_DAYS)?;
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;

    let key = KeyPair::generate()?;
    let mut identity = identity(&params.signed_by(&key, &issuer)?, &key);
    identity.chain += &ca.chain;
    Ok(identity)
}
