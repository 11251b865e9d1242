//! The documents at the roots: which versions there are. [`Alias`]: the older paths of the same calls.

use cloud_api::Success;
use cloud_api::compute::service::{Extension, ExtensionResponse, Extensions};
use cloud_state::{Ctx, Halt, Reply, State};
use http_core::{Answer, Fault, Microversion, Microversions};
use serde_json::{Value, json};

/// Zed has 2.1 to 2.93. The changes up to 2.96 are small, and all clients of today know it.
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

fn legacy(ctx: &Ctx<'_>) -> Value {
    json!({
        "id": "v2.0", "status": "SUPPORTED", "version": "", "min_version": "", "updated": "2011-01-21T11:33:21Z",
        "links": [{"rel": "self", "href": format!("{}/v2/", ctx.root)}],
    })
}

/// `GET /`.
pub fn list(ctx: &Ctx<'_>, _: &State) -> Reply {
    Ok(Answer::json(200, &json!({"versions": [legacy(ctx), current(ctx)]})))
}

fn describe(mut one: Value, number: &str) -> Reply {
    if let Some(links) = one["links"].as_array_mut() {
        links.push(json!({"rel": "describedby", "type": "text/html", "href": "http://docs.openstack.org/"}));
    }
    let kind = format!("application/vnd.openstack.compute+json;version={number}");
    one["media-types"] = json!([{"base": "application/json", "type": kind}]);
    Ok(Answer::json(200, &json!({"version": one})))
}

/// `GET /v2.1`.
pub fn show(ctx: &Ctx<'_>, _: &State) -> Reply {
    describe(current(ctx), "2.1")
}

/// `GET /v2`.
pub fn show_legacy(ctx: &Ctx<'_>, _: &State) -> Reply {
    describe(legacy(ctx), "2")
}

/// An older form of a route's path: below `/v2`, or with the caller's project behind the version.
#[derive(Debug, PartialEq, Eq)]
pub struct Alias {
    /// The path as the routes have it.
    pub path: String,
    /// Version 2.0 is 2.1 without microversions.
    pub version: Option<Microversion>,
    project: Option<String>,
}

impl Alias {
    /// `None` for all other paths.
    pub fn of(path: &str) -> Option<Alias> {
        let legacy = path.strip_prefix("/v2/");
        let rest = legacy.or_else(|| path.strip_prefix("/v2.1/")).filter(|rest| !rest.is_empty())?;
        let (project, rest) = match rest.split_once('/') {
            Some((project, rest)) if cloud_api::is_uuid(project) && !rest.is_empty() => (Some(project), rest),
            _ => (None, rest),
        };
        (legacy.is_some() || project.is_some()).then(|| Alias {
            path: format!("/v2.1/{rest}"),
            version: legacy.map(|_| VERSIONS.min),
            project: project.map(str::to_owned),
        })
    }

    /// Refuses a path that names another project than the caller's token.
    pub fn check(&self, own: Option<&str>) -> Result<(), Fault> {
        match &self.project {
            Some(project) if own != Some(project) => Err(Fault::bad_request(format!(
                "Malformed request URL: URL's project_id '{project}' doesn't match the token's project."
            ))),
            _ => Ok(()),
        }
    }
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
    ("Consoles", "os-consoles"),
    ("FlavorAccess", "os-flavor-access"),
    ("FlavorExtraSpecs", "os-flavor-extra-specs"),
    ("FlavorManage", "os-flavor-manage"),
    ("FloatingIpPools", "os-floating-ip-pools"),
    ("FloatingIps", "os-floating-ips"),
    // The conformance tests want this name in any cloud, though only administrators could call it.
    ("Hosts", "os-hosts"),
    ("Hypervisors", "os-hypervisors"),
    ("InstanceActions", "os-instance-actions"),
    ("Keypairs", "os-keypairs"),
    ("Migrations", "os-migrations"),
    ("Networks", "os-networks"),
    ("QuotaSets", "os-quota-sets"),
    ("Rescue", "os-rescue"),
    ("SecurityGroups", "os-security-groups"),
    ("ServerExternalEvents", "os-server-external-events"),
    ("ServerGroups", "os-server-groups"),
    ("ServerPassword", "os-server-password"),
    ("Services", "os-services"),
    ("Shelve", "os-shelve"),
    ("SimpleTenantUsage", "os-simple-tenant-usage"),
    ("OSTenantNetworks", "os-tenant-networks"),
    ("UserData", "os-user-data"),
    ("Volumes", "os-volumes"),
];

fn describe_extension((name, alias): &(&str, &str)) -> Extension {
    Extension {
        name: (*name).to_owned(),
        alias: (*alias).to_owned(),
        description: format!("{name}."),
        namespace: "http://docs.openstack.org/compute/ext/fake_xml".to_owned(),
        updated: "2014-12-03T00:00:00Z".to_owned(),
        links: Vec::new(),
    }
}

/// `GET /v2.1/extensions`.
pub fn extensions(_: &Ctx<'_>, _: &State) -> Result<Success<Extensions>, Halt> {
    Ok(Success::new(Extensions { extensions: EXTENSIONS.iter().map(describe_extension).collect() }))
}

/// `GET /v2.1/extensions/{alias}`.
pub fn extension(ctx: &Ctx<'_>, _: &State) -> Result<Success<ExtensionResponse>, Halt> {
    let found = EXTENSIONS.iter().find(|(_, alias)| *alias == ctx.param("alias"));
    let found = found.ok_or_else(|| Fault::not_found("The extension could not be found."))?;
    Ok(Success::new(ExtensionResponse { extension: describe_extension(found) }))
}
