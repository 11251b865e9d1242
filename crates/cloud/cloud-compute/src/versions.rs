//! The documents at the roots: which versions there are.

use cloud_state::{Ctx, Reply, State};
use http_core::{Answer, Microversion, Microversions};
use serde_json::{Value, json};

/// Zed has 2.1 to 2.93. The news until 2.96 are small, and all clients of today know it.
pub const VERSIONS: Microversions = Microversions {
    service: "compute",
    old_header: Some("x-openstack-nova-api-version"),
    min: Microversion(2, 1),
    max: Microversion(2, 96),
};

fn current(ctx: &Ctx<'_>) -> Value {
    json!({
        "id": "v2.1", "status": "CURRENT", "version": VERSIONS.max.to_string(),
        "min_version": VERSIONS.min.to_string(), "updated": "2013-07-23T11:33:21Z",
        "links": [{"rel": "self", "href": format!("{}/v2.1/", ctx.root)}],
    })
}
/// `GET /`.
pub fn list(ctx: &Ctx<'_>, _: &State) -> Reply {
    Ok(Answer::json(200, &json!({"versions": [current(ctx)]})))
}
/// `GET /v2.1`.
pub fn show(ctx: &Ctx<'_>, _: &State) -> Reply {
    let mut one = current(ctx);
    if let Some(links) = one["links"].as_array_mut() {
        links.push(json!({"rel": "describedby", "type": "text/html", "href": "http://docs.openstack.org/"}));
    }
    let kind = "application/vnd.openstack.compute+json;version=2.1";
    one["media-types"] = json!([{"base": "application/json", "type": kind}]);
    Ok(Answer::json(200, &json!({"version": one})))
}

/// Names of what older clients look for before they use it. All of it has been part of the API since 2.1.
const EXTENSIONS: &[(&str, &str)] = &[
    ("Multinic", "NMN"),
    ("DiskConfig", "OS-DCF"),
    ("ExtendedAvailabilityZone", "OS-EXT-AZ"),
    ("ExtendedServerAttributes", "OS-EXT-SRV-ATTR"),
    ("ExtendedStatus", "OS-EXT-STS"),
    ("FlavorDisabled", "OS-FLV-DISABLED"),
    ("FlavorExtraData", "OS-FLV-EXT-DATA"),
    ("SchedulerHints", "OS-SCH-HNT"),
    ("ServerUsage", "OS-SRV-USG"),
    ("Aggregates", "os-aggregates"),
    ("AvailabilityZone", "os-availability-zone"),
    ("BlockDeviceMappingV2Boot", "os-block-device-mapping-v2-boot"),
    ("ConfigDrive", "os-config-drive"),
    ("ConsoleOutput", "os-console-output"),
    ("FlavorAccess", "os-flavor-access"),
    ("FlavorExtraSpecs", "os-flavor-extra-specs"),
    ("FlavorManage", "os-flavor-manage"),
    ("Hypervisors", "os-hypervisors"),
    ("InstanceActions", "os-instance-actions"),
    ("Keypairs", "os-keypairs"),
    ("QuotaSets", "os-quota-sets"),
    ("Rescue", "os-rescue"),
    ("ServerGroups", "os-server-groups"),
    ("Services", "os-services"),
    ("Shelve", "os-shelve"),
    ("SimpleTenantUsage", "os-simple-tenant-usage"),
    ("UserData", "os-user-data"),
    ("Volumes", "os-volumes"),
];
/// `GET /v2.1/extensions`.
pub fn extensions(_: &Ctx<'_>, _: &State) -> Reply {
    let one = |(name, alias): &(&str, &str)| {
        json!({
            "name": name, "alias": alias, "description": format!("{name}."), "links": [],
            "namespace": "http://docs.openstack.org/compute/ext/fake_xml", "updated": "2014-12-03T00:00:00Z",
        })
    };
    Ok(Answer::json(200, &json!({"extensions": EXTENSIONS.iter().map(one).collect::<Value>()})))
}
