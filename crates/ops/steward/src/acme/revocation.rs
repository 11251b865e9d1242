//! The revocation of a certificate whose key may have leaked.

use super::order::{StoredAccount, account_key, describe, is_problem};
use super::transport::Transport;
use crate::cluster::{Cluster, read};
use anyhow::{Context, ensure};
use instant_acme::{Account, RevocationReason, RevocationRequest};
use steward_core::acme::Acme;
use steward_core::certificates::CertificateRecord;
use tls_core::acme::Service;

/// Asks the CA to revoke a service's present certificate. It may be repeated.
pub async fn revoke(cluster: &Cluster, acme: &Acme, service: &Service) -> anyhow::Result<()> {
    let key = CertificateRecord::key(service);
    let record: CertificateRecord = read(&cluster.keys(&key).await?, &key).unwrap_or_default();
    let issued = record.issued.with_context(|| format!("{service} has no certificate"))?;
    ensure!(issued.directory == acme.directory, "the certificate is from another CA, {}", issued.directory);

    let key = account_key(acme);
    let stored: StoredAccount =
        read(&cluster.keys(&key).await?, &key).context("there is no account at the CA")?;
    let builder = Account::builder_with_http(Box::new(Transport::new(acme.ca.clone())));
    let account = builder.from_credentials(stored.credentials).await.map_err(describe)?;

    let chain = tls::pem::certificates(&issued.certificate.identity.chain)?;
    let request = RevocationRequest { certificate: &chain[0], reason: Some(RevocationReason::KeyCompromise) };
    match account.revoke(&request).await {
        Err(error) if is_problem(&error, "alreadyRevoked") => Ok(()),
        revoked => revoked.map_err(describe),
    }
}
