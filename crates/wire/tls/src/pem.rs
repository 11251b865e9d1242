//! PEM files, and the checks that an operator's certificate passes before it is served.

use crate::provider::PROVIDER;
use crate::x509::Fields;
use anyhow::{Context, anyhow, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SigningKey};
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use tls_core::{Checked, Identity, Validity};

/// Bytes of a file. A chain of four RSA certificates has 8 KiB.
const FILE_BYTES_MAX: usize = 48 << 10;

/// Reads an operator's files, unchecked. Without a file of its own, the key lies beside the certificates.
pub fn read(chain: &Path, key: Option<&Path>) -> anyhow::Result<Identity> {
    let read = |path: &Path| {
        let mut bytes = Vec::new();
        let read = File::open(path).and_then(|f| f.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
        read.with_context(|| format!("cannot read {}", path.display()))?;
        ensure!(bytes.len() <= FILE_BYTES_MAX, "{} has more than {FILE_BYTES_MAX} bytes", path.display());
        Ok(tidy(&bytes))
    };
    Ok(Identity { chain: read(chain)?, key: read(key.unwrap_or(chain))? })
}

/// PEM is ASCII. So dropping all else undoes byte order marks, UTF-16 and the blanks of a word processor.
pub(crate) fn tidy(bytes: &[u8]) -> String {
    let is_kept = |b: &&u8| b.is_ascii_graphic() || b.is_ascii_whitespace();
    let text: String = bytes.iter().filter(is_kept).map(|b| char::from(*b)).collect();
    // `cat` joins two blocks in one line when the first file lacks its last newline.
    let text = text.replace("-----BEGIN", "\n-----BEGIN");
    text.split(['\r', '\n']).map(str::trim).filter(|line| !line.is_empty()).flat_map(|l| [l, "\n"]).collect()
}

pub(crate) fn encode(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(48).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

pub(crate) fn encode_key(key: &PrivateKeyDer<'_>) -> String {
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    encode(label, key.secret_der())
}

/// All certificates of a text; at least one.
pub fn certificates(text: &str) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    // The parser's own message could quote a key.
    let mut all = all.map_err(|_| anyhow!("the certificate's PEM is cut short or damaged"))?;
    all.extend(crate::pkcs7::certificates(text)?);

    let hint = "`openssl x509 -inform der` and `openssl pkcs12 -nodes` convert other forms";
    ensure!(!all.is_empty(), "there is no block BEGIN CERTIFICATE; {hint}");
    Ok(all)
}

pub fn private_key(text: &str) -> anyhow::Result<PrivateKeyDer<'static>> {
    let is_encrypted =
        text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED");
    ensure!(!is_encrypted, "the key has a passphrase; `openssl pkey` removes it");
    ensure!(text.contains("PRIVATE KEY-----"), "there is no block BEGIN PRIVATE KEY");
    PrivateKeyDer::from_pem_slice(text.as_bytes())
        .map_err(|_| anyhow!("the key's PEM is cut short or damaged"))
}

pub(crate) fn signing_key(key: PrivateKeyDer<'static>) -> anyhow::Result<Arc<dyn SigningKey>> {
    let kinds = "RSA of 2048 to 8192 bits, ECDSA P-256, P-384 or P-521, Ed25519";
    PROVIDER.key_provider.load_private_key(key).map_err(|_| anyhow!("the key is none of these: {kinds}"))
}

/// An identity as `rustls` serves it.
pub(crate) fn certified_key(identity: &Identity) -> anyhow::Result<Arc<CertifiedKey>> {
    let key = signing_key(private_key(&identity.key)?)?;
    Ok(Arc::new(CertifiedKey::new(certificates(&identity.chain)?, key)))
}

/// Checks a certificate at `now`, in seconds since 1970, and puts its chain in order. Signatures are left to
/// the clients, which alone know their roots.
pub fn check(given: &Identity, now: i64) -> anyhow::Result<Checked> {
    let mut rest = Vec::new();
    for (n, der) in certificates(&tidy(given.chain.as_bytes()))?.into_iter().enumerate() {
        let fields = Fields::parse(&der).map_err(|_| anyhow!("certificate {} is damaged", n + 1))?;
        if rest.iter().all(|(other, _)| *other != der) {
            rest.push((der, fields));
        }
    }

    let key = private_key(&tidy(given.key.as_bytes()))?;
    let signer = signing_key(key.clone_key())?;
    let public_key = signer.public_key().context("the key has no public part")?;
    let first = rest.iter().position(|(_, c)| c.public_key == public_key.as_ref());
    let mut chain = vec![rest.remove(first.context("the key does not belong to the certificate")?)];
    while let Some(next) = rest.iter().position(|(_, c)| c.subject == chain[chain.len() - 1].1.issuer) {
        chain.push(rest.remove(next));
    }

    if let Some((_, stray)) = rest.first() {
        bail!("the certificate {:?} is no part of the key's chain", stray.common_name);
    }

    for (_, Fields { common_name: name, not_before, not_after, .. }) in &chain {
        ensure!(
            now <= not_after.unix_timestamp(),
            "the certificate {name:?} expired on {}",
            not_after.date()
        );
        let is_early = now < not_before.unix_timestamp();
        ensure!(!is_early, "the certificate {name:?} is not valid before {not_before}");
    }

    let (der, leaf) = &chain[0];
    ensure!(
        !leaf.names.is_empty(),
        "the certificate has no subjectAltName, and clients ignore a common name"
    );
    ensure!(leaf.is_for_servers, "the certificate is not for servers: its extendedKeyUsage lacks serverAuth");
    ParsedCertificate::try_from(der).context("the certificate cannot be served")?;

    let identity = Identity {
        chain: chain.iter().map(|(der, _)| encode("CERTIFICATE", der)).collect(),
        key: encode_key(&key),
    };
    let not_after = chain.iter().fold(leaf.not_after, |end, (_, c)| end.min(c.not_after)).unix_timestamp();
    Ok(Checked { identity, validity: Validity { names: leaf.names.clone(), not_after } })
}

/// The day on which a chain expires, as `2027-01-31`.
pub fn expiry(validity: &Validity) -> String {
    let time = time::OffsetDateTime::from_unix_timestamp(validity.not_after);
    time.map_or_else(|_| validity.not_after.to_string(), |time| time.date().to_string())
}
