//! TLS settings for `ldap3`, which makes its own connections. They trust what `tls::verify_foreign` trusts.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use std::sync::Arc;

#[derive(Debug)]
struct Verifier {
    host: String,
    cas: String,
    algorithms: WebPkiSupportedAlgorithms,
}

/// For a server whose certificate is for `host`, and is or comes from one of these in PEM.
pub fn client_config(host: &str, cas: String) -> Result<Arc<ClientConfig>, Error> {
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    let verifier =
        Verifier { host: host.to_owned(), cas, algorithms: provider.signature_verification_algorithms };
    let builder =
        ClientConfig::builder_with_provider(provider.into()).with_safe_default_protocol_versions()?;
    Ok(Arc::new(
        builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth(),
    ))
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let chain = Vec::from_iter([leaf].into_iter().chain(intermediates).map(|der| der.to_vec()));
        match tls::verify_foreign(&chain, &self.host, &self.cas) {
            Ok(()) => Ok(ServerCertVerified::assertion()),
            Err(e) => Err(e.downcast().unwrap_or_else(|other| Error::General(other.to_string()))),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, leaf, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, leaf, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
