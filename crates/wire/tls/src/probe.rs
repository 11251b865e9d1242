//! TLS for monitoring. It asks whether a server answers, and sends no secret, so it takes any certificate, as
//! Octavia does.

use crate::Stream;
use crate::provider::PROVIDER;
use crate::x509::Fields;
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use std::io;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Shakes hands with whoever answers. `name` is sent as the server's.
pub async fn probe(tcp: TcpStream, name: Option<&str>) -> io::Result<Box<dyn Stream>> {
    Ok(Box::new(shake_hands(tcp, name).await?))
}

/// When the first of a server's certificates ends, in seconds since 1970.
pub async fn expiry(tcp: TcpStream) -> io::Result<i64> {
    let stream = shake_hands(tcp, None).await?;
    let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
    let ends = chain.iter().filter_map(|der| Some(Fields::parse(der).ok()?.not_after.unix_timestamp()));
    ends.min().ok_or_else(|| io::Error::other("its certificate cannot be read"))
}

async fn shake_hands(tcp: TcpStream, name: Option<&str>) -> io::Result<TlsStream<TcpStream>> {
    let config = ClientConfig::builder_with_provider(PROVIDER.clone()).with_safe_default_protocol_versions();
    let config = config.map_err(io::Error::other)?.dangerous();
    let mut config = config.with_custom_certificate_verifier(Arc::new(AnyCertificate)).with_no_client_auth();
    config.resumption = Resumption::disabled();

    let name = name.and_then(|name| ServerName::try_from(name.to_owned()).ok());
    let name = name.unwrap_or(tcp.peer_addr()?.ip().into());
    TlsConnector::from(Arc::new(config)).connect(name, tcp).await
}

#[derive(Debug)]
struct AnyCertificate;

type Signed = Result<HandshakeSignatureValid, Error>;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(&self, _: &[u8], _: &CertificateDer<'_>, _: &DigitallySignedStruct) -> Signed {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(&self, _: &[u8], _: &CertificateDer<'_>, _: &DigitallySignedStruct) -> Signed {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        PROVIDER.signature_verification_algorithms.supported_schemes()
    }
}
