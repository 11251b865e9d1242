//! Reads all that an OpenStack has. Nothing but `GET` is sent to it.

use crate::left_behind;
use crate::source::{
    BALANCER, COMPUTE, IDENTITY, IMAGE, NETWORK, NEW_COMPUTE, OLD_COMPUTE, Service, Source, VOLUME, each,
    encoded,
};
use crate::target::Target;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use cloud_api::import::Kind;
use import_core::openstack::{attach_reserved, backup_image, complete, locate_backup, own_limits};
use import_core::{Plan, field};
use runtime::say::Progress;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Lists that come as they are, each with its path and key. True: each such service has it.
const LISTS: &[(Kind, Service, &str, &str, bool)] = &[
    (Kind::Domain, IDENTITY, "/domains", "domains", true),
    (Kind::Project, IDENTITY, "/projects", "projects", true),
    (Kind::Role, IDENTITY, "/roles", "roles", true),
    (Kind::Assignment, IDENTITY, "/role_assignments", "role_assignments", true),
    (Kind::Credential, IDENTITY, "/credentials", "credentials", false),
    (Kind::Flavor, COMPUTE, "/flavors/detail?is_public=None", "flavors", true),
    (Kind::Aggregate, COMPUTE, "/os-aggregates", "aggregates", true),
    (Kind::Image, IMAGE, "/v2/images?visibility=all&limit=500", "images", true),
    (Kind::Image, IMAGE, "/v2/images?visibility=all&limit=500&os_hidden=true", "images", true),
    (Kind::QosPolicy, NETWORK, "/v2.0/qos/policies?limit=500", "policies", false),
    (Kind::AddressScope, NETWORK, "/v2.0/address-scopes?limit=500", "address_scopes", false),
    (Kind::SubnetPool, NETWORK, "/v2.0/subnetpools?limit=500", "subnetpools", false),
    (Kind::Network, NETWORK, "/v2.0/networks?limit=500", "networks", true),
    (Kind::Subnet, NETWORK, "/v2.0/subnets?limit=500", "subnets", true),
    (Kind::SecurityGroup, NETWORK, "/v2.0/security-groups?limit=500", "security_groups", false),
    (Kind::SecurityGroupRule, NETWORK, "/v2.0/security-group-rules?limit=500", "security_group_rules", false),
    (Kind::RbacPolicy, NETWORK, "/v2.0/rbac-policies?limit=500", "rbac_policies", true),
    (Kind::Port, NETWORK, "/v2.0/ports?limit=500", "ports", true),
    (Kind::Trunk, NETWORK, "/v2.0/trunks?limit=500", "trunks", false),
    (Kind::Router, NETWORK, "/v2.0/routers?limit=500", "routers", false),
    (Kind::FloatingIp, NETWORK, "/v2.0/floatingips?limit=500", "floatingips", false),
    (Kind::Balancer, BALANCER, "/v2/lbaas/loadbalancers", "loadbalancers", true),
    (Kind::BalancerPool, BALANCER, "/v2/lbaas/pools", "pools", true),
    (Kind::Listener, BALANCER, "/v2/lbaas/listeners", "listeners", true),
    (Kind::Monitor, BALANCER, "/v2/lbaas/healthmonitors", "healthmonitors", true),
    (Kind::L7Policy, BALANCER, "/v2/lbaas/l7policies", "l7policies", true),
    (Kind::QosSpecs, VOLUME, "/qos-specs", "qos_specs", true),
    (Kind::VolumeType, VOLUME, "/types?is_public=None", "volume_types", true),
    (Kind::Volume, VOLUME, "/volumes/detail?all_tenants=1&limit=500", "volumes", true),
    (Kind::Snapshot, VOLUME, "/snapshots/detail?all_tenants=1&limit=500", "snapshots", true),
    (Kind::Backup, VOLUME, "/backups/detail?all_tenants=1&limit=500", "backups", true),
];

/// Lists below each record of a kind: their kind, that one, the field for its id, and the list.
const CHILDREN: &[(Kind, Kind, &str, Service, &str, &str)] = &[
    (Kind::Role, Kind::Domain, "domain_id", IDENTITY, "/roles?domain_id={}", "roles"),
    (Kind::User, Kind::Domain, "domain_id", IDENTITY, "/users?domain_id={}", "users"),
    (Kind::Group, Kind::Domain, "domain_id", IDENTITY, "/groups?domain_id={}", "groups"),
    (Kind::Membership, Kind::Group, "group_id", IDENTITY, "/groups/{}/users", "users"),
    (
        Kind::ApplicationCredential,
        Kind::User,
        "user_id",
        IDENTITY,
        "/users/{}/application_credentials",
        "application_credentials",
    ),
    (Kind::KeyPair, Kind::User, "user_id", COMPUTE, "/os-keypairs?user_id={}", "keypairs"),
    (Kind::Member, Kind::BalancerPool, "pool_id", BALANCER, "/v2/lbaas/pools/{}/members", "members"),
    (Kind::L7Rule, Kind::L7Policy, "l7policy_id", BALANCER, "/v2/lbaas/l7policies/{}/rules", "rules"),
];

async fn lists(source: &Source, plan: &mut Plan) -> anyhow::Result<()> {
    let read = async |&(kind, service, path, key, is_main): &(Kind, Service, &str, &str, bool)| {
        Ok((
            kind,
            if is_main {
                source.main_list(service, path, key).await?
            } else {
                source.list(service, path, key).await?
            },
        ))
    };

    for (kind, records) in each("reading lists", LISTS, read).await? {
        plan.of_mut(kind).extend(records);
    }

    for &(kind, parent, link, service, path, key) in CHILDREN {
        let read = async |id: String| {
            let mut records = source.list(service, &path.replace("{}", &encoded(&id)), key).await?;
            records.iter_mut().for_each(|record| record[link] = json!(id));
            Ok(records)
        };
        let found =
            each(&format!("reading each {}'s {key}", parent.as_str()), plan.ids(parent), read).await?;
        plan.of_mut(kind).extend(found.into_iter().flatten());
    }

    Ok(())
}

/// Keystone shows a user's links to identity providers only when it is asked for that one user.
async fn federated_links(source: &Source, plan: &mut Plan) -> anyhow::Result<()> {
    if source.list(IDENTITY, "/OS-FEDERATION/identity_providers", "identity_providers").await?.is_empty() {
        return Ok(());
    }

    amend(plan, Kind::User, async |user| {
        let mut shown =
            source.get(IDENTITY, &format!("/users/{}", encoded(field(user, "id"))), "user").await?;
        if shown["federated"].is_array() {
            user["federated"] = shown["federated"].take();
        }
        Ok(())
    })
    .await
}

/// Gives ids to what has none in stock's APIs.
async fn identity(source: &Source, plan: &mut Plan) -> anyhow::Result<()> {
    federated_links(source, plan).await?;
    plan.of_mut(Kind::Region).extend(source.region.iter().map(|id| json!({"id": id})));
    for rule in source.list(IDENTITY, "/role_inferences", "role_inferences").await? {
        for implied in rule["implies"].as_array().into_iter().flatten() {
            let prior = field(&rule["prior_role"], "id");
            let implied = field(implied, "id");
            plan.of_mut(Kind::ImpliedRole)
                .push(json!({"id": format!("{prior}/{implied}"), "prior": prior, "implied": implied}));
        }
    }

    for member in plan.of_mut(Kind::Membership) {
        let user = field(member, "id");
        let group = field(member, "group_id");
        *member = json!({"id": format!("{user}/{group}"), "user_id": user, "group_id": group});
    }

    for a in plan.of_mut(Kind::Assignment) {
        let scope = &a["scope"];
        let parts = [
            &a["user"]["id"],
            &a["group"]["id"],
            &scope["project"]["id"],
            &scope["domain"]["id"],
            &a["role"]["id"],
        ];
        let parts = parts.into_iter().chain([&scope["OS-INHERIT:inherited_to"]]).filter_map(Value::as_str);
        a["id"] = parts.collect::<Vec<_>>().join("/").into();
    }

    for listed in plan.of_mut(Kind::KeyPair) {
        let mut key = listed["keypair"].take();
        key["user_id"] = listed["user_id"].take();
        key["id"] = format!("{}/{}", field(&key, "user_id"), field(&key, "name")).into();
        *listed = key;
    }

    Ok(())
}

async fn quotas(source: &Source, plan: &mut Plan) -> anyhow::Result<()> {
    let projects = plan.ids(Kind::Project);
    for (kind, service) in [(Kind::ComputeQuota, OLD_COMPUTE), (Kind::VolumeQuota, VOLUME)] {
        let Some(any) = projects.first() else { break };
        let defaults =
            source.get(service, &format!("/os-quota-sets/{}/defaults", encoded(any)), "quota_set").await?;
        let read = async |id: &String| {
            let limits = source.get(service, &format!("/os-quota-sets/{}", encoded(id)), "quota_set").await?;
            Ok(json!({"id": id, "project_id": id, "limits": own_limits(&limits, &defaults)}))
        };
        let own = each(&format!("reading each {}", kind.as_str()), &projects, read).await?;
        let all =
            [json!({"id": "defaults", "limits": own_limits(&defaults, &Value::Null)})].into_iter().chain(own);
        plan.of_mut(kind).extend(all.filter(|quota| quota["limits"] != json!({})));
    }

    for (kind, service, path) in
        [(Kind::NetworkQuota, NETWORK, "/v2.0/quotas"), (Kind::BalancerQuota, BALANCER, "/v2/lbaas/quotas")]
    {
        let read = async |id: &String| {
            let limits = source.get(service, &format!("{path}/{}", encoded(id)), "quota").await?;
            Ok((!limits.is_null()).then(|| json!({"id": id, "limits": own_limits(&limits, &Value::Null)})))
        };
        plan.of_mut(kind).extend(
            each(&format!("reading each {}", kind.as_str()), &projects, read).await?.into_iter().flatten(),
        );
    }

    Ok(())
}

/// Adds to each record of a kind what its list does not tell.
async fn amend(
    plan: &mut Plan,
    kind: Kind,
    add: impl AsyncFn(&mut Value) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    each(&format!("reading each {}", kind.as_str()), plan.of_mut(kind), add).await.map(drop)
}

async fn compute(source: &Source, plan: &mut Plan) -> anyhow::Result<()> {
    const SERVERS: &str = "/servers/detail?all_tenants=1&limit=500";
    let old = source.main_list(OLD_COMPUTE, SERVERS, "servers").await?.into_iter();
    let flavors: BTreeMap<String, Value> =
        old.map(|mut s| (field(&s, "id").to_owned(), s["flavor"]["id"].take())).collect();

    let mut servers = match source.pages(NEW_COMPUTE, SERVERS, "servers").await? {
        Some(servers) => servers,
        None => source.main_list(COMPUTE, SERVERS, "servers").await?,
    };
    for server in servers.iter_mut().filter(|server| server["flavor"].is_object()) {
        server["flavor"]["id"] = flavors.get(field(server, "id")).cloned().into();
    }
    *plan.of_mut(Kind::Server) = servers;

    // This list has no links, and ends at Nova's largest page.
    loop {
        let path = format!("/os-server-groups?all_projects=True&offset={}", plan.of(Kind::ServerGroup).len());
        let page = source.list(COMPUTE, &path, "server_groups").await?;
        if page.first().is_none_or(|first| plan.of(Kind::ServerGroup).contains(first)) {
            break;
        }
        plan.of_mut(Kind::ServerGroup).extend(page);
    }

    for aggregate in plan.of_mut(Kind::Aggregate) {
        (aggregate["number"], aggregate["id"]) = (aggregate["id"].take(), aggregate["uuid"].take());
    }

    amend(plan, Kind::Flavor, async |flavor| {
        if flavor["os-flavor-access:is_public"] == false {
            let path = format!("/flavors/{}/os-flavor-access", encoded(field(flavor, "id")));
            flavor["projects"] = source
                .list(COMPUTE, &path, "flavor_access")
                .await?
                .iter()
                .map(|a| a["tenant_id"].clone())
                .collect();
        }

        Ok(())
    })
    .await
}

async fn shelved_servers(source: &Source, plan: &mut Plan) -> anyhow::Result<()> {
    let shelved = plan.of(Kind::Server).iter().filter(|server| server["status"] == "SHELVED_OFFLOADED");
    let shelved: Vec<Value> = shelved.cloned().collect();

    let read = async |server: &Value| {
        let path = format!("/servers/{}/os-volume_attachments", encoded(field(server, "id")));
        source.list(COMPUTE, &path, "volumeAttachments").await
    };
    let devices = each("reading each shelved server's volumes", &shelved, read).await?;
    for (server, devices) in shelved.iter().zip(devices) {
        attach_reserved(plan, server, &devices);
    }
    Ok(())
}

async fn details(source: &Source, target: &Target, plan: &mut Plan) -> anyhow::Result<()> {
    let shared = plan.of(Kind::Image).iter().filter(|image| image["visibility"] == "shared");
    let shared: Vec<String> = shared.map(|image| encoded(field(image, "id"))).collect();
    let members = async |id: String| source.list(IMAGE, &format!("/v2/images/{id}/members"), "members").await;
    for mut member in each("reading each image's members", shared, members).await?.into_iter().flatten() {
        member["id"] = format!("{}/{}", field(&member, "image_id"), field(&member, "member_id")).into();
        plan.of_mut(Kind::ImageMember).push(member);
    }

    amend(plan, Kind::FloatingIp, async |ip| {
        if ip["port_forwardings"].as_array().is_some_and(|some| !some.is_empty()) {
            let path = format!("/v2.0/floatingips/{}/port_forwardings", encoded(field(ip, "id")));
            ip["port_forwardings"] = source.list(NETWORK, &path, "port_forwardings").await?.into();
        }
        Ok(())
    })
    .await?;

    let default = source.get(VOLUME, "/types/default", "volume_type").await?;
    amend(plan, Kind::VolumeType, async |kind| {
        let path = format!("/types/{}", encoded(field(kind, "id")));
        kind["encrypted"] =
            source.get(VOLUME, &format!("{path}/encryption"), "provider").await?.is_string().into();
        kind["is_default"] = (kind["id"] == default["id"]).into();

        if kind["os-volume-type-access:is_public"] == false {
            let access =
                source.list(VOLUME, &format!("{path}/os-volume-type-access"), "volume_type_access").await?;
            kind["projects"] = access.iter().map(|a| a["project_id"].clone()).collect();
        }

        Ok(())
    })
    .await?;

    amend(plan, Kind::Backup, async |backup| {
        if backup["status"] == "available" {
            let path = format!("/backups/{}/export_record", encoded(field(backup, "id")));
            let record = source.get(VOLUME, &path, "backup-record").await?;
            let bytes =
                BASE64_STANDARD.decode(field(&record, "backup_url").split_whitespace().collect::<String>());
            let all: Value = serde_json::from_slice(&bytes.unwrap_or_default()).unwrap_or_default();
            let keys = ["project_id", "user_id", "parent_id", "service_metadata", "encryption_key_id"];
            backup["exported"] = keys.into_iter().map(|key| (key, all[key].clone())).collect();

            if let Some(image) = target.image("backups", &backup_image(backup)).await? {
                locate_backup(backup, &image.snapshots);
            }
        }

        Ok(())
    })
    .await
}

/// `loligo import openstack`. A dry run without hashes supposes that each user has one.
pub async fn import(
    source: &Source,
    target: &Target,
    hashes: Option<BTreeMap<String, String>>,
    is_dry: bool,
) -> anyhow::Result<()> {
    let mut plan = Plan::default();
    let progress = Progress::start();
    progress.step("reading the source");

    lists(source, &mut plan).await?;
    left_behind::name_all(source, &mut plan).await?;
    compute(source, &mut plan).await?;
    shelved_servers(source, &mut plan).await?;
    identity(source, &mut plan).await?;
    quotas(source, &mut plan).await?;
    details(source, target, &mut plan).await?;

    for kind in Kind::ALL {
        // A list whose order changes between its pages can have a record twice.
        let mut seen = BTreeSet::new();
        plan.of_mut(*kind).retain(|record| seen.insert(field(record, "id").to_owned()));
    }

    let supposed = || [Kind::User, Kind::ApplicationCredential].into_iter().flat_map(|kind| plan.ids(kind));
    let hashes = hashes.unwrap_or_else(|| supposed().map(|id| (id, "$2b$".to_owned())).collect());
    let amphorae = source.list(BALANCER, "/v2/octavia/amphorae", "amphorae").await?;
    progress.step("looking into the pools");
    complete(&mut plan, &amphorae, &hashes, &target.pools().await?);
    progress.step("sending the records");
    target.import(plan, is_dry).await
}
