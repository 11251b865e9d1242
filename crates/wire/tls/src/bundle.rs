//! [`convert`]: from what a user has stored for a load balancer to the PEM that HAProxy reads.
//!
//! HAProxy does not start if one file is unfit. So this refuses what OpenSSL refuses at its security level 2,
//! which is Debian's. Signatures are left to the peers, which alone know their roots.

use crate::pem::{self, encode, encode_key, signing_key, tidy};
use anyhow::{Context, anyhow, bail, ensure};
use p12_keystore::error::Error as Pkcs12Error;
use p12_keystore::{Pkcs12Archive, Pkcs12Limits};
use rustls::SignatureAlgorithm as KeyAlgorithm;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use tls_core::Validity;
use tls_core::bundle::{Bundle, Converted};
use x509_parser::prelude::{ASN1Time, CertificateRevocationList, FromDer, GeneralName, X509Certificate};
use x509_parser::public_key::PublicKey;
use x509_parser::signature_algorithm::SignatureAlgorithm;

/// Rounds of key derivation in a whole archive. OpenSSL's have about 6,000, and Java's up to 250,000.
const KDF_ROUNDS_MAX: u64 = 400_000;
/// A CA's clock may be so far ahead of ours, in seconds.
const CLOCK_SKEW: i64 = 300;
/// Certificates that come with a key.
const CHAIN_MAX: usize = 10;

/// SHA-256, SHA-384 and SHA-512: each with RSA, with ECDSA, and alone as PSS names it. Then Ed25519 and
/// Ed448.
const STRONG_SIGNATURES: [&str; 11] = [
    "1.2.840.113549.1.1.11",
    "1.2.840.113549.1.1.12",
    "1.2.840.113549.1.1.13",
    "1.2.840.10045.4.3.2",
    "1.2.840.10045.4.3.3",
    "1.2.840.10045.4.3.4",
    "2.16.840.1.101.3.4.2.1",
    "2.16.840.1.101.3.4.2.2",
    "2.16.840.1.101.3.4.2.3",
    "1.3.101.112",
    "1.3.101.113",
];

/// Checks a bundle at `now`, in seconds since 1970. An error is worded for its user, and quotes no key.
pub fn convert(bundle: &Bundle, now: i64) -> anyhow::Result<Converted> {
    match bundle {
        Bundle::Pkcs12(bytes) => archive(bytes, now),
        Bundle::Pem(given) => {
            let key = pem::private_key(&tidy(given.key.as_bytes()))?;
            identity(&key, &pem::certificates(&tidy(given.chain.as_bytes()))?, now)
        }
        Bundle::Authorities(text) => authorities(&tidy(text), now),
        Bundle::Revocations(text) => revocations(&tidy(text), now),
    }
}

fn archive(bytes: &[u8], now: i64) -> anyhow::Result<Converted> {
    let limits = Pkcs12Limits::default().max_kdf_cost(KDF_ROUNDS_MAX).allow_scrypt(false);
    let archive =
        Pkcs12Archive::from_pkcs12_with_limits(bytes, "", &limits).map_err(|error| match error {
            Pkcs12Error::InvalidParameters => {
                anyhow!("its PKCS#12 needs scrypt, or more than {KDF_ROUNDS_MAX} iterations in all")
            }
            Pkcs12Error::MacError(_) | Pkcs12Error::UnpadError | Pkcs12Error::Pkcs5Error(_) => {
                anyhow!("its PKCS#12 has a password, or is damaged; export it with `-passout pass:`")
            }
            _ => anyhow!(
                "it is no PKCS#12 that can be read; `openssl pkcs12 -export -passout pass:` makes one"
            ),
        })?;

    let [bag] = &archive.keys[..] else { bail!("its PKCS#12 has {} keys, not one", archive.keys.len()) };
    let key = PrivatePkcs8KeyDer::from(bag.key.as_der().to_vec()).into();
    let certificates: Vec<_> = archive.certs.iter().map(|bag| bag.cert.as_der().into()).collect();
    identity(&key, &certificates, now)
}

fn parse_all<'a>(all: &'a [CertificateDer<'_>]) -> anyhow::Result<Vec<X509Certificate<'a>>> {
    let mut parsed = Vec::<X509Certificate<'a>>::new();
    for (n, der) in all.iter().enumerate() {
        let Ok(([], certificate)) = X509Certificate::from_der(der) else {
            bail!("certificate {} is damaged", n + 1);
        };
        if parsed.iter().all(|other| other.as_raw() != certificate.as_raw()) {
            parsed.push(certificate);
        }
    }
    Ok(parsed)
}

fn encode_all(all: &[X509Certificate<'_>]) -> String {
    all.iter().map(|certificate| encode("CERTIFICATE", certificate.as_raw())).collect()
}

fn day(time: ASN1Time) -> time::Date {
    time.to_datetime().date()
}

fn common_name<'a>(certificate: &'a X509Certificate<'_>) -> Option<&'a str> {
    certificate.subject().iter_common_name().next()?.as_str().ok()
}

/// The names by which HAProxy chooses a certificate.
fn names(leaf: &X509Certificate<'_>) -> anyhow::Result<Vec<String>> {
    let extension = leaf.subject_alternative_name().ok().context("its subjectAltName is damaged")?;
    let alternatives = extension.iter().flat_map(|extension| &extension.value.general_names);
    let mut names: Vec<String> = alternatives
        .filter_map(|name| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            _ => None,
        })
        .collect();

    if names.is_empty() {
        names.extend(common_name(leaf).map(str::to_owned));
    }
    Ok(names)
}

fn has_strong_signature(certificate: &X509Certificate<'_>) -> bool {
    let oid = match SignatureAlgorithm::try_from(&certificate.signature_algorithm) {
        Ok(SignatureAlgorithm::RSASSA_PSS(parameters)) => parameters.hash_algorithm_oid().to_id_string(),
        _ => certificate.signature_algorithm.algorithm.to_id_string(),
    };
    STRONG_SIGNATURES.contains(&oid.as_str())
}

fn has_strong_key(certificate: &X509Certificate<'_>) -> bool {
    match certificate.public_key().parsed() {
        Ok(PublicKey::RSA(key)) => key.key_size() >= 2048,
        Ok(PublicKey::EC(point)) => point.key_size() >= 224,
        // Those of EdDSA are unknown to the parser.
        Ok(PublicKey::Unknown(_)) => true,
        _ => false,
    }
}

fn check_served(certificate: &X509Certificate<'_>, now: i64) -> anyhow::Result<()> {
    let name = common_name(certificate).unwrap_or_default();
    let end = certificate.validity().not_after;
    ensure!(now <= end.timestamp(), "the certificate {name:?} expired on {}", day(end));

    let start = certificate.validity().not_before;
    ensure!(
        start.timestamp() <= now + CLOCK_SKEW,
        "the certificate {name:?} is valid only from {}",
        day(start)
    );

    ensure!(has_strong_signature(certificate), "the signature of {name:?} is weaker than SHA-256");
    ensure!(has_strong_key(certificate), "the key of {name:?} is weaker than RSA of 2048 bits");
    Ok(())
}

/// The key's certificate, then its issuers in their order, then the key.
fn identity(key: &PrivateKeyDer<'_>, all: &[CertificateDer<'_>], now: i64) -> anyhow::Result<Converted> {
    ensure!(all.len() <= CHAIN_MAX, "it has more than {CHAIN_MAX} certificates");
    let signer = signing_key(key.clone_key()).ok();
    let signer =
        signer.filter(|signer| matches!(signer.algorithm(), KeyAlgorithm::RSA | KeyAlgorithm::ECDSA));
    let signer =
        signer.context("the key is neither RSA of 2048 to 8192 bits, nor ECDSA P-256, P-384 or P-521")?;
    let public_key = signer.public_key().context("the key has no public part")?;

    let mut rest = parse_all(all)?;
    let leaf = rest.iter().position(|certificate| certificate.public_key().raw == public_key.as_ref());
    let mut chain = vec![rest.remove(leaf.context("the key does not belong to the certificate")?)];

    // A peer has the root or does not trust it, so it is not sent. Old roots have weak signatures.
    rest.retain(|certificate| certificate.subject().as_raw() != certificate.issuer().as_raw());
    while let Some(next) = rest.iter().position(|c| c.subject() == chain[chain.len() - 1].issuer()) {
        chain.push(rest.remove(next));
    }
    // Further ones may lead to another root.
    chain.append(&mut rest);
    chain.iter().try_for_each(|certificate| check_served(certificate, now))?;

    let not_after = chain.iter().map(|c| c.validity().not_after.timestamp()).fold(i64::MAX, i64::min);
    let validity = Validity { names: names(&chain[0])?, not_after };
    Ok(Converted { pem: encode_all(&chain) + &encode_key(key), validity })
}

/// A list of CAs is of use until the last one ends.
fn authorities(text: &str, now: i64) -> anyhow::Result<Converted> {
    let all = pem::certificates(text)?;
    let all = parse_all(&all)?;
    let end = all.iter().map(|ca| ca.validity().not_after).max().context("it has no certificate")?;
    ensure!(now <= end.timestamp(), "its last certificate expired on {}", day(end));

    let validity = Validity { names: Vec::new(), not_after: end.timestamp() };
    Ok(Converted { pem: encode_all(&all), validity })
}

/// OpenSSL refuses all certificates of a CA whose list is overdue.
fn revocations(text: &str, now: i64) -> anyhow::Result<Converted> {
    let mut pem = String::new();
    let mut not_after = i64::MAX;
    for der in CertificateRevocationListDer::pem_slice_iter(text.as_bytes()) {
        let der = der.ok().context("the CRL's PEM is cut short or damaged")?;
        let Ok(([], list)) = CertificateRevocationList::from_der(&der) else { bail!("the CRL is damaged") };
        if let Some(end) = list.next_update() {
            ensure!(now <= end.timestamp(), "the CRL expired on {}", day(end));
            not_after = not_after.min(end.timestamp());
        }
        pem += &encode("X509 CRL", &der);
    }

    ensure!(!pem.is_empty(), "there is no block BEGIN X509 CRL; `openssl crl -inform der` converts DER");
    Ok(Converted { pem, validity: Validity { names: Vec::new(), not_after } })
}
