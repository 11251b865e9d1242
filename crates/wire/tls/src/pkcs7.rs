//! Certificates in a block `PKCS7` (RFC 2315, 9.1), as some CAs deliver a chain.

use anyhow::{Context, anyhow};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::CertificateDer;
use yasna::{ASN1Result, BERReader, Tag};

/// Those of all such blocks in a text.
pub fn certificates(text: &str) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let mut all = Vec::new();
    for block in text.split("-----BEGIN PKCS7-----").skip(1) {
        let (body, _) = block.split_once("-----END PKCS7-----").context("the PKCS#7 is cut short")?;
        let bytes = STANDARD.decode(body.split_whitespace().collect::<String>()).ok();
        let found = bytes.and_then(|bytes| yasna::parse_ber(&bytes, content_info).ok());
        let found = found.ok_or_else(|| anyhow!("the PKCS#7 is damaged, or has no certificates"))?;
        all.extend(found.into_iter().map(CertificateDer::from));
    }

    Ok(all)
}

fn content_info(reader: BERReader<'_, '_>) -> ASN1Result<Vec<Vec<u8>>> {
    reader.read_sequence(|fields| {
        fields.next().read_oid()?;
        fields.next().read_tagged(Tag::context(0), signed_data)
    })
}

fn signed_data(reader: BERReader<'_, '_>) -> ASN1Result<Vec<Vec<u8>>> {
    reader.read_sequence(|fields| {
        // The version, the digests and the content.
        for _ in 0..3 {
            fields.next().read_der()?;
        }

        let all = |set: BERReader<'_, '_>| set.collect_set_of(|certificate| certificate.read_der());
        let certificates = fields.next().read_tagged_implicit(Tag::context(0), all)?;

        // Revocation lists and signers.
        while fields.read_optional(|rest| rest.read_der())?.is_some() {}
        Ok(certificates)
    })
}
