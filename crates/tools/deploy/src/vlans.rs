//! Makes the cloud's segment ranges equal to `[vlan_ranges]`. Those that somebody made by the API stay.

use anyhow::Context;
use cloud_client::{Api, Method, Openrc};
use deploy_core::vlans::VlanRanges;
use deploy_core::{Failure, files};
use serde_json::{Value, json};
use std::path::Path;

const RANGES: &str = "/network/v2.0/network_segment_ranges";
/// The name of each range that comes from the file.
const NAME: &str = "cluster.toml";

async fn replace(api: &Api, desired: &VlanRanges) -> anyhow::Result<()> {
    let present = api.get_untyped(&format!("{RANGES}?name={NAME}")).await?;
    let present = present["network_segment_ranges"].as_array().context("the list has no ranges")?;
    let is = |old: &Value, (physical, first, last): (&str, u16, u16)| {
        old["physical_network"] == physical && old["minimum"] == first && old["maximum"] == last
    };
    for old in present.iter().filter(|old| !desired.iter().any(|range| is(old, range))) {
        let id = old["id"].as_str().context("a range has no id")?;
        api.send_untyped(Method::Delete, &format!("{RANGES}/{id}"), json!({})).await?;
    }

    for (physical, first, last) in desired.iter().filter(|range| !present.iter().any(|old| is(old, *range))) {
        let range = json!({
            "name": NAME, "shared": true, "network_type": "vlan", "physical_network": physical,
            "minimum": first, "maximum": last,
        });
        api.send_untyped(Method::Post, RANGES, json!({"network_segment_range": range})).await?;
    }

    Ok(())
}

/// Does so with the working folder's login.
pub(crate) fn apply(desired: &VlanRanges) -> anyhow::Result<()> {
    let work = async { replace(&Openrc::read(Path::new(files::OPENRC))?.open().await?, desired).await };
    let rt = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    tokio::task::LocalSet::new().block_on(&rt, work).map_err(|e| {
        let next = "mend that and apply again, or take [vlan_ranges] out; the hosts are ready";
        Failure::new(format!("cannot set the VLAN ranges: {e:#}"), next).into()
    })
}
