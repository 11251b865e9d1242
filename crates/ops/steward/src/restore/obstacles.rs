//! What the cloud would refuse of a restore as new. Only a dry run asks.

use super::observer::Observer;
use cloud_api::compute::operator::CheckRestore;
use cloud_client::Api;

/// Why the cloud would not take these parts.
pub async fn find(
    admin: &Api,
    observer: &dyn Observer,
    parts: &CheckRestore,
) -> anyhow::Result<Option<String>> {
    match admin.check_restore(parts).await {
        Ok(check) => Ok(check.obstacle.map(|text| text.trim_end_matches('.').to_owned())),
        Err(error) if matches!(error.status(), Some(404 | 501)) => {
            observer.note("the cloud still runs an older release, so room, zones and keys are not checked");
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
}
