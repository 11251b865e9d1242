//! [`Connector`]: the client's side of TLS. It knows the cloud's CA by its fingerprint, and others' by their
//! certificates.

use crate::acceptor::Stream;
use crate::provider::PROVIDER;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use std::io;
use std::sync::Arc;
use tls_core::{Fingerprint, Pins};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// Each member's certificate has this name, and our own clients ask for it. So they depend neither on the
/// address at which they reach a member, nor on the operator's certificate.
pub const INTERNAL_NAME: &str = "cloud.loligo.internal";

/// The CAs that Debian trusts.
const SYSTEM_CAS: &str = "/etc/ssl/certs/ca-certificates.crt";

/// Makes TLS connections to the servers of one name. Its clones share their sessions.
#[derive(Clone, Debug)]
pub struct Connector(Arc<ClientConfig>, String);

fn read_cas(file: &str) -> io::Result<String> {
    std::fs::read_to_string(file).map_err(|e| io::Error::other(format!("cannot read {file}: {e}")))
}

/// The CAs that this machine trusts, in PEM.
pub fn system_cas() -> io::Result<String> {
    read_cas(SYSTEM_CAS)
}

impl Connector {
    /// For the members of the cloud that has this CA. It speaks only TLS 1.3.
    pub fn new(ca: Pins) -> Connector {
        let config = ClientConfig::builder_with_provider(PROVIDER.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("the provider has TLS 1.3");
        let config = config.dangerous().with_custom_certificate_verifier(Arc::new(PinnedCa(ca)));
        Connector(Arc::new(config.with_no_client_auth()), INTERNAL_NAME.to_owned())
    }

    /// For a server that is not ours. Its certificate must be for `host`, and come from one of the CAs in the
    /// PEM text.
    pub fn foreign(host: &str, cas: &str) -> io::Result<Connector> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(cas.as_bytes()).flatten());
        let config = ClientConfig::builder_with_provider(PROVIDER.clone())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?;
        Ok(Connector(Arc::new(config.with_root_certificates(roots).with_no_client_auth()), host.to_owned()))
    }

    /// Shakes hands.
    pub async fn connect(&self, tcp: TcpStream) -> io::Result<Box<dyn Stream>> {
        let name = ServerName::try_from(self.1.clone()).map_err(io::Error::other)?;
        Ok(Box::new(TlsConnector::from(self.0.clone()).connect(name, tcp).await?))
    }
}

/// Shakes hands as [`Connector::foreign`] does, with the CAs in a file.
pub async fn connect_foreign(tcp: TcpStream, host: &str, ca_file: &str) -> io::Result<Box<dyn Stream>> {
    Connector::foreign(host, &read_cas(ca_file)?)?.connect(tcp).await
}

/// Finds the root in the server's chain by its fingerprint, and then verifies as usual.
#[derive(Debug)]
struct PinnedCa(Pins);

impl ServerCertVerifier for PinnedCa {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(ca) = chain.iter().find(|c| self.0.has(&Fingerprint::of(c))) else {
            return Err(Error::General(format!("the server does not have the pinned CA {}", self.0)));
        };
        let mut roots = RootCertStore::empty();
        roots.add(ca.clone())?;
        let (leaf, algorithms) =
            (ParsedCertificate::try_from(leaf)?, PROVIDER.signature_verification_algorithms);
        verify_server_cert_signed_by_trust_anchor(&leaf, &roots, &[], now, algorithms.all)?;
        verify_server_name(&leaf, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, leaf, signature, &PROVIDER.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, leaf, signature, &PROVIDER.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        PROVIDER.signature_verification_algorithms.supported_schemes()
    }
}
