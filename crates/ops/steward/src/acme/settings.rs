//! Guards against settings that would take good certificates away.

use crate::Cluster;
use steward_core::acme::Acme;
use steward_core::certificates::{CertificateRecord, PREFIX};
use steward_core::{Entry, Settings};

/// Refuses settings that a cluster cannot take, or that would replace trusted certificates with test ones.
pub async fn check_settings(cluster: &Cluster, acme: &Acme) -> anyhow::Result<()> {
    cluster.check_level(acme).await?;

    for (service, record) in CertificateRecord::read_all(&cluster.keys(PREFIX).await?) {
        let is_trusted = record.issued.is_some_and(|issued| !is_staging(&issued.directory));
        anyhow::ensure!(
            !is_trusted || !is_staging(&acme.directory),
            "a staging directory would replace the certificate of {service} with one that no browser trusts. To \
             do that, remove ACME's settings first"
        );
    }
    Ok(())
}

/// Let's Encrypt has this word in the URL of its directory for tests.
fn is_staging(directory: &str) -> bool {
    directory.contains("staging")
}

/// Settings that cannot be read raise `STEWARD_SETTINGS`. They must not count as removed, which would
/// withdraw the certificates.
pub fn has_unreadable_settings(settings: &Settings) -> bool {
    settings.refused.contains_key(&Acme::key(Acme::NAME))
}
