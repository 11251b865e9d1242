//! The quotas of a restore as new. The cloud would refuse its server only after all data is read.

use super::observer::Declined;
use anyhow::bail;
use cloud_api::compute::flavors::Flavor;
use cloud_client::{Api, QuotaService, ServerNeeds, Shortfall};
use std::collections::BTreeMap;

/// Refuses new volumes, and a server of this flavor, for which the session's project has no room.
/// `volume_gib` has the volumes' sizes by the names of their types.
pub async fn check(
    user: &Api,
    flavor: Option<&Flavor>,
    volume_gib: BTreeMap<String, Vec<u64>>,
) -> anyhow::Result<()> {
    let compute = user.compute_limits().await?;
    let storage = user.quotas(QuotaService::Volume, &user.project).await?;

    let all = ServerNeeds {
        vcpus: flavor.map_or(0, |flavor| flavor.vcpus),
        ram_mib: flavor.map_or(0, |flavor| flavor.ram_mib),
        volume_gib: volume_gib.values().flatten().copied().collect(),
        volume_type: String::new(),
    };
    let mut shortfalls = all.shortfalls(&compute, &storage);
    shortfalls.retain(|shortfall| flavor.is_some() || shortfall.quota != "instances");

    for (volume_type, volume_gib) in volume_gib {
        let of_type =
            ServerNeeds { vcpus: 0, ram_mib: 0, volume_gib, volume_type }.shortfalls(&compute, &storage);
        shortfalls.extend(of_type.into_iter().filter(|shortfall| shortfall.volume_type.is_some()));
    }

    if let Some(shortfall @ Shortfall { total, .. }) = shortfalls.first() {
        bail!(Declined::because(format!(
            "the project's {}, and the restore needs {total}",
            shortfall.describe()
        )));
    }
    Ok(())
}
