//! A source's lists become the cloud's records: without what only serves stock's own machinery, with their
//! hashes, and with the locations of their data.

use crate::{Finding, Plan, Pools, default_domain, derived_id, field, hashes};
use cloud_api::import::Kind;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The query of the page after this one. A link's host may be one that only the service itself can reach.
pub fn next_query(page: &Value, key: &str) -> Option<String> {
    let links = page[format!("{key}_links")].as_array().into_iter().flatten();
    let link = links.filter(|link| link["rel"] == "next").map(|link| &link["href"]).chain([&page["next"]]);
    link.filter_map(Value::as_str).next()?.split_once('?').map(|(_, query)| query.to_owned())
}

/// The fields of a quota that differ from the defaults, without those that name its project.
pub fn own_limits(limits: &Value, defaults: &Value) -> Value {
    let mut own = limits.as_object().cloned().unwrap_or_default();
    own.retain(|name, limit| {
        let is_owner = matches!(name.as_str(), "id" | "project_id" | "tenant_id");
        !is_owner && !limit.is_null() && defaults[name] != *limit
    });
    own.into()
}

/// True if the template for new security groups is Neutron's own: all may leave, and the members of a default
/// group reach each other.
pub fn are_usual_default_rules(rules: &[Value]) -> bool {
    let is_usual = |rule: &Value| {
        let limits = ["protocol", "port_range_min", "remote_ip_prefix", "remote_address_group_id"];
        let remote = if rule["direction"] == "ingress" { "PARENT" } else { "" };
        let is_in_all_groups = rule["used_in_non_default_sg"] == true;
        limits.iter().all(|key| rule[key].is_null())
            && field(rule, "remote_group_id") == remote
            && rule["used_in_default_sg"] == true
            && is_in_all_groups == remote.is_empty()
    };

    // Each direction has one for IPv4 and one for IPv6.
    rules.len() == 4 && rules.iter().all(is_usual)
}

/// Disables the ports that firewall groups guard, and their routers: the groups' rules do not come.
pub fn close_firewalled(plan: &mut Plan, groups: &[Value]) {
    let mut guarded = BTreeSet::new();
    for group in groups {
        let ports = Vec::from_iter(group["ports"].as_array().into_iter().flatten().filter_map(Value::as_str));
        if !ports.is_empty() {
            let message = format!(
                "Its ports come disabled, and so do their routers: {}. Use security groups, and then enable \
                 them. Those that have come before stay as they are, and a note names each open one.",
                ports.join(", ")
            );
            plan.findings.push(Finding::new(true, "firewall group", group, message));
        }

        guarded.extend(ports);
    }

    let mut devices = BTreeSet::new();
    for port in plan.of_mut(Kind::Port).iter_mut().filter(|port| guarded.contains(field(port, "id"))) {
        port["admin_state_up"] = false.into();
        devices.insert(field(port, "device_id").to_owned());
    }
    for router in plan.of_mut(Kind::Router).iter_mut().filter(|router| devices.contains(field(router, "id")))
    {
        router["admin_state_up"] = false.into();
    }
}

/// Gives the volumes of a shelved server their attachments to it. Nova leaves those reserved, and Cinder
/// shows only the ones that are complete. `devices` is Nova's list of them.
pub fn attach_reserved(plan: &mut Plan, server: &Value, devices: &[Value]) {
    let server_id = field(server, "id");
    let listed = server["os-extended-volumes:volumes_attached"].as_array().into_iter().flatten();
    let own: BTreeSet<&str> = listed.map(|volume| field(volume, "id")).collect();

    for volume in plan.of_mut(Kind::Volume).iter_mut().filter(|volume| own.contains(field(volume, "id"))) {
        let mut attachments = volume["attachments"].as_array().cloned().unwrap_or_default();
        if attachments.iter().any(|attachment| attachment["server_id"] == server_id) {
            continue;
        }

        // Without an image, a server starts from its only volume.
        let is_root = own.len() == 1 && field(&server["image"], "id").is_empty();
        let root = server["OS-EXT-SRV-ATTR:root_device_name"].as_str().unwrap_or("/dev/vda");
        let known = devices.iter().find(|device| device["volumeId"] == volume["id"]);
        let device = known.and_then(|known| known["device"].as_str()).or(is_root.then_some(root));

        let id = derived_id(server_id, field(volume, "id"));
        attachments.push(json!({"attachment_id": id, "server_id": server_id, "device": device}));
        volume["attachments"] = attachments.into();
    }
}

/// Removes what stock needs for itself: amphorae, the networks of HA routers, and their ports.
fn drop_machinery(plan: &mut Plan, amphorae: &[Value]) {
    let guests: BTreeSet<&str> = amphorae.iter().map(|amphora| field(amphora, "compute_id")).collect();
    let their_ports: BTreeSet<&str> = amphorae.iter().map(|amphora| field(amphora, "vrrp_port_id")).collect();
    plan.of_mut(Kind::Server).retain(|server| !guests.contains(field(server, "id")));

    let is_for_ha = |network: &&Value| {
        field(network, "project_id").is_empty() && field(network, "name").starts_with("HA network")
    };
    let networks: BTreeSet<String> =
        plan.of(Kind::Network).iter().filter(is_for_ha).map(|n| field(n, "id").to_owned()).collect();
    plan.of_mut(Kind::Network).retain(|network| !networks.contains(field(network, "id")));
    plan.of_mut(Kind::Subnet).retain(|subnet| !networks.contains(field(subnet, "network_id")));

    plan.of_mut(Kind::Port).retain(|port| {
        let is_of_amphora =
            field(port, "device_owner").starts_with("compute:") && guests.contains(field(port, "device_id"));
        !is_of_amphora
            && !their_ports.contains(field(port, "id"))
            && !networks.contains(field(port, "network_id"))
    });

    for group in plan.of_mut(Kind::SecurityGroup) {
        group["security_group_rules"].take();
    }
}

/// Before Ussuri, address scopes and subnet pools had no RBAC policies, and `shared` meant all projects.
fn add_implied_policies(plan: &mut Plan) {
    let with_policy: BTreeSet<&str> =
        plan.of(Kind::RbacPolicy).iter().map(|policy| field(policy, "object_id")).collect();

    let mut implied = Vec::new();
    for (kind, object_type) in [(Kind::AddressScope, "address_scope"), (Kind::SubnetPool, "subnetpool")] {
        for object in plan.of(kind) {
            let id = field(object, "id");
            if object["shared"] == true && !with_policy.contains(id) {
                implied.push(json!({
                    "id": derived_id(id, "shared"),
                    "project_id": object["project_id"],
                    "object_type": object_type,
                    "object_id": id,
                    "action": "access_as_shared",
                    "target_tenant": "*",
                }));
            }
        }
    }
    plan.of_mut(Kind::RbacPolicy).extend(implied);
}

/// A project's parent comes before it, and numbers are kept only while they rise.
fn sort_records(plan: &mut Plan) {
    let pair = |project: &Value| (field(project, "id").to_owned(), field(project, "parent_id").to_owned());
    let parents: BTreeMap<String, String> = plan.of(Kind::Project).iter().map(pair).collect();
    plan.of_mut(Kind::Project).sort_by_cached_key(|project| {
        std::iter::successors(parents.get(field(project, "id")), |id| parents.get(*id))
            .take(parents.len())
            .count()
    });

    plan.of_mut(Kind::Server)
        .sort_by_cached_key(|server| field(server, "OS-EXT-SRV-ATTR:instance_name").to_owned());
    plan.of_mut(Kind::Aggregate).sort_by_key(|aggregate| aggregate["number"].as_u64());
    plan.of_mut(Kind::L7Policy).sort_by_key(|policy| policy["position"].as_u64());
    for kind in [Kind::Backup, Kind::KeyPair] {
        plan.of_mut(kind).sort_by_cached_key(|record| field(record, "created_at").to_owned());
    }
}

fn add_hashes(plan: &mut Plan, hashes: &BTreeMap<String, String>) {
    for kind in [Kind::User, Kind::ApplicationCredential] {
        let mut notes = Vec::new();
        for record in plan.of_mut(kind) {
            match hashes.get(field(record, "id")) {
                Some(hash) if hashes::SCHEMES.iter().any(|scheme| hash.starts_with(scheme)) => {
                    record["hash"] = json!(hash)
                }
                Some(_) => notes.push(Finding::new(
                    false,
                    kind.as_str(),
                    record,
                    "Its hash is of an unknown scheme.",
                )),
                None => {}
            }
        }

        plan.findings.extend(notes);
    }
}

/// The image of the pool of backups that has a backup, by its exported record.
pub fn backup_image(backup: &Value) -> String {
    let metadata =
        serde_json::from_str::<Value>(field(&backup["exported"], "service_metadata")).unwrap_or_default();
    // Before Train all backups of a volume were in one image.
    metadata["base"]
        .as_str()
        .map_or_else(|| format!("volume-{}.backup.base", field(backup, "volume_id")), str::to_owned)
}

/// Says where a backup is, if one of these snapshots of its image is its own.
pub fn locate_backup(backup: &mut Value, snapshots: &[String]) {
    let own = format!("backup.{}.snap.", field(backup, "id"));
    if let Some(snapshot) = snapshots.iter().find(|name| name.starts_with(&own)) {
        backup["rbd"] = json!({"image": backup_image(backup), "snapshot": snapshot});
    }
}

fn locate(plan: &mut Plan, pools: &Pools) {
    let none = BTreeSet::new();
    let [images, disks] = ["images", "disks"].map(|role| pools.get(role).unwrap_or(&none));
    for image in plan.of_mut(Kind::Image) {
        image["rbd"] = images.contains(field(image, "id")).into();
    }

    for server in plan.of_mut(Kind::Server) {
        let prefix = format!("{}_disk", field(server, "id"));
        server["rbd"] =
            disks.range(prefix.clone()..).take_while(|name| name.starts_with(&prefix)).cloned().collect();
    }

    for volume in plan.of_mut(Kind::Volume) {
        // A volume that has migrated keeps the name of its temporary copy.
        let image = format!(
            "volume-{}",
            volume["os-vol-mig-status-attr:name_id"].as_str().unwrap_or(field(volume, "id"))
        );

        let section = field(volume, "os-vol-host-attr:host").split(['@', '#']).nth(1);
        let holders = pools.iter().filter(|(_, names)| names.contains(&image));
        let backends = holders.filter_map(|(role, _)| role.strip_prefix("backend:"));
        if let Some(backend) = backends.min_by_key(|name| Some(*name) != section) {
            volume["rbd"] = json!({"backend": backend, "image": image});
        }
    }
}

/// Completes the records that a source has listed.
pub fn complete(plan: &mut Plan, amphorae: &[Value], hashes: &BTreeMap<String, String>, pools: &Pools) {
    drop_machinery(plan, amphorae);
    default_domain::close_if_disabled(plan);
    add_implied_policies(plan);
    sort_records(plan);
    add_hashes(plan, hashes);
    locate(plan, pools);

    let mut groups = BTreeMap::new();
    for group in plan.of_mut(Kind::ServerGroup) {
        let members = group["members"].take();
        let ids = members.as_array().into_iter().flatten().filter_map(Value::as_str);
        groups.extend(ids.map(|server| (server.to_owned(), group["id"].clone())));
    }

    for server in plan.of_mut(Kind::Server) {
        server["server_group"] = groups.remove(field(server, "id")).into();
    }

    for kind in Kind::ALL {
        // These name the host that was asked, or repeat other records.
        for record in plan.of_mut(*kind).iter_mut().filter_map(Value::as_object_mut) {
            record.retain(|key, _| !matches!(key.as_str(), "links" | "fault"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_page_is_asked_of_the_same_host() {
        let nova = json!({"servers_links": [{"rel": "previous", "href": "?x"}, {"rel": "next", "href": "http://inner/s?marker=7"}]});
        assert_eq!(next_query(&nova, "servers").unwrap(), "marker=7");
        assert_eq!(next_query(&json!({"next": "/v2/images?marker=8"}), "images").unwrap(), "marker=8");
        assert_eq!(next_query(&json!({"links": {"next": null}}), "users"), None);
    }

    #[test]
    fn any_change_of_the_default_rules_is_seen() {
        let egress =
            json!({"direction": "egress", "used_in_default_sg": true, "used_in_non_default_sg": true});
        let ingress =
            json!({"direction": "ingress", "used_in_default_sg": true, "remote_group_id": "PARENT"});
        let mut rules = [egress.clone(), egress, ingress.clone(), ingress];
        assert!(are_usual_default_rules(&rules));
        assert!(!are_usual_default_rules(&rules[2..]));

        rules[0]["protocol"] = "tcp".into();
        assert!(!are_usual_default_rules(&rules));
    }

    fn completed(records: &[(Kind, Value)]) -> Plan {
        let mut plan = Plan::default();
        for (kind, list) in records {
            plan.of_mut(*kind).clone_from(list.as_array().unwrap());
        }
        complete(&mut plan, &[], &BTreeMap::new(), &Pools::new());
        plan
    }

    fn with_default_domain(is_enabled: bool) -> Plan {
        let owned = |prefix: &str| {
            let names = [("admin", "default"), ("ann", "default"), ("bob", "other")];
            let record =
                |(name, domain)| json!({"id": format!("{prefix}{name}"), "name": name, "domain_id": domain});
            Value::from_iter(names.map(record))
        };

        let assignments = json!([
            {"id": "own", "user": {"id": "admin"}, "scope": {"project": {"id": "p-admin"}}},
            {"id": "on-admin", "user": {"id": "bob"}, "scope": {"project": {"id": "p-admin"}}},
            {"id": "on-domain", "group": {"id": "all"}, "scope": {"domain": {"id": "default"}}},
            {"id": "on-disabled", "user": {"id": "bob"}, "scope": {"project": {"id": "p-ann"}}},
        ]);

        let credentials = json!([{"id": "admins", "user_id": "admin"}, {"id": "anns", "user_id": "ann"}]);
        completed(&[
            (
                Kind::Domain,
                json!([{"id": "default", "enabled": is_enabled}, {"id": "other", "enabled": true}]),
            ),
            (Kind::Project, owned("p-")),
            (Kind::User, owned("")),
            (Kind::Assignment, assignments),
            (Kind::ApplicationCredential, credentials.clone()),
            (Kind::Credential, credentials),
        ])
    }

    fn disabled(plan: &Plan, kind: Kind) -> Vec<&str> {
        let records = plan.of(kind).iter().filter(|record| record["enabled"] == false);
        records.map(|record| field(record, "id")).collect()
    }

    #[test]
    fn users_and_projects_of_a_disabled_default_domain_come_disabled() {
        let plan = with_default_domain(false);
        assert_eq!(disabled(&plan, Kind::User), ["ann"]);
        assert_eq!(disabled(&plan, Kind::Project), ["p-ann"]);
        assert!(disabled(&plan, Kind::Domain).is_empty());
        assert!(plan.findings[0].to_string().starts_with("note: domain default"), "{:?}", plan.findings);

        let plan = with_default_domain(true);
        assert!(disabled(&plan, Kind::User).is_empty());
        assert_eq!(plan.findings, []);
    }

    #[test]
    fn nothing_of_a_disabled_default_domain_works_through_admin() {
        let plan = with_default_domain(false);
        assert_eq!(plan.ids(Kind::Assignment), ["own", "on-disabled"]);
        assert_eq!(plan.ids(Kind::ApplicationCredential), ["anns"]);
        assert_eq!(plan.ids(Kind::Credential), ["anns"]);
        assert_eq!(plan.findings.iter().filter(|finding| finding.is_refusal).count(), 4);
    }

    #[test]
    fn what_train_shares_without_a_policy_gets_one() {
        // From Ussuri on, `shared` is also true for what is shared only with the project that asks.
        let pools = json!([
            {"id": "train", "project_id": "p", "shared": true},
            {"id": "private", "project_id": "p", "shared": false},
            {"id": "ussuri", "project_id": "p", "shared": true},
        ]);
        let records = [
            (Kind::SubnetPool, pools),
            (Kind::AddressScope, json!([{"id": "scope", "project_id": "q", "shared": true}])),
            (Kind::RbacPolicy, json!([{"id": "own", "object_id": "ussuri", "target_tenant": "admin"}])),
        ];
        let plan = completed(&records);

        let keys = ["object_type", "object_id", "project_id", "action", "target_tenant"];
        let added =
            plan.of(Kind::RbacPolicy)[1..].iter().map(|policy| keys.map(|key| field(policy, key)).join(" "));
        assert_eq!(
            Vec::from_iter(added),
            ["address_scope scope q access_as_shared *", "subnetpool train p access_as_shared *"]
        );
        assert_eq!(plan.ids(Kind::RbacPolicy), completed(&records).ids(Kind::RbacPolicy));
    }

    #[test]
    fn records_find_their_data_and_stocks_machinery_is_left_out() {
        let mut plan = Plan::default();
        *plan.of_mut(Kind::Server) = vec![json!({"id": "s"}), json!({"id": "amphora"})];
        *plan.of_mut(Kind::Port) =
            vec![json!({"id": "p", "device_id": "amphora", "device_owner": "compute:nova"})];
        *plan.of_mut(Kind::Project) =
            vec![json!({"id": "b", "parent_id": "a"}), json!({"id": "a", "parent_id": "d"})];
        *plan.of_mut(Kind::Volume) =
            vec![json!({"id": "v", "os-vol-mig-status-attr:name_id": "w", "os-vol-host-attr:host": "h@b#x"})];

        let pools =
            [("disks", "s_disk s_disk.swap t_disk"), ("backend:a", "volume-w"), ("backend:b", "volume-w")];
        let pools =
            pools.map(|(role, names)| (role.to_owned(), names.split(' ').map(str::to_owned).collect()));
        complete(&mut plan, &[json!({"compute_id": "amphora"})], &BTreeMap::new(), &pools.into());
        assert_eq!(
            [Kind::Server, Kind::Port, Kind::Project].map(|kind| plan.ids(kind).join(" ")),
            ["s", "", "a b"]
        );
        assert_eq!(plan.of(Kind::Server)[0]["rbd"], json!(["s_disk", "s_disk.swap"]));
        assert_eq!(plan.of(Kind::Volume)[0]["rbd"], json!({"backend": "b", "image": "volume-w"}));
    }
}
