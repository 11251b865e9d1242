//! Makes the cloud's segment ranges equal to `[vlan_ranges]`. Those that somebody made by the API stay.

use crate::blocking::block_on;
use cloud_api::network::segment_ranges::SegmentRange;
use cloud_client::{Api, Openrc};
use deploy_core::vlans::VlanRanges;
use deploy_core::{Failure, files};
use std::path::Path;

/// The name of each range that comes from the file.
const NAME: &str = "cluster.toml";

async fn replace(api: &Api, desired: &VlanRanges) -> anyhow::Result<()> {
    let present = api.list::<SegmentRange>(&[("name", NAME)]).await?;
    let is = |old: &SegmentRange, (physical, first, last): (&str, u16, u16)| {
        old.physical_network == physical && old.minimum == first && old.maximum == last
    };
    for old in present.iter().filter(|old| !desired.iter().any(|range| is(old, range))) {
        api.delete(&old.id).await?;
    }

    for (physical, first, last) in desired.iter().filter(|range| !present.iter().any(|old| is(old, *range))) {
        api.create_vlan_range(NAME, physical, first..=last).await?;
    }

    Ok(())
}

/// Does so with the working folder's login.
pub(crate) fn apply(desired: &VlanRanges) -> anyhow::Result<()> {
    let work = async { replace(&Openrc::read(Path::new(files::OPENRC))?.open().await?, desired).await };
    block_on(work).map_err(|e| {
        let next = "mend that and apply again, or take [vlan_ranges] out; the hosts are ready";
        Failure::new(format!("cannot set the VLAN ranges: {e:#}"), next).into()
    })
}
