//! In what a restored record differs from the saved one.
//!
//! A restore ends by reading its result as a backup would, and by comparing the two. So it names each
//! difference, whether or not anybody has thought of the field. The tables here only say how grave that is.
//! A field that they lack counts as [`Rule::Kept`], and a test fails until it has a rule.

use serde_json::Value;
use std::collections::BTreeSet;

/// What is expected of a field after a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Each record has its own, such as its id, its times and its host.
    Own,
    /// It repeats a field of another record, and is compared there.
    Derived,
    /// It may differ without a loss.
    Noted,
    /// Only one record can have it, so it stays with an original that still exists.
    Exclusive,
    /// A new record gets it. One that is restored in place keeps its present value.
    Kept,
    /// The disks' content relies on it, so it comes back in place, too.
    Vital,
}

use Rule::{Derived, Exclusive, Kept, Noted, Own, Vital};

/// How a restored record is related to the saved one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// It is the same record.
    Same,
    /// It is new, and the saved one is gone.
    Replacement,
    /// It is new, and the saved one still exists.
    Copy,
}

pub type Rules = &'static [(Rule, &'static [&'static str])];

/// Nova's response.
pub const SERVER: Rules = &[
    (Own, &["id", "links", "created", "updated", "status", "progress", "fault", "hostId", "host_status"]),
    (Own, &["OS-SRV-USG:launched_at", "OS-SRV-USG:terminated_at"]),
    (Own, &["OS-EXT-STS:task_state", "OS-EXT-STS:vm_state", "OS-EXT-STS:power_state"]),
    (Own, &["OS-EXT-SRV-ATTR:host", "OS-EXT-SRV-ATTR:hypervisor_hostname", "OS-EXT-SRV-ATTR:instance_name"]),
    (Own, &["OS-EXT-SRV-ATTR:reservation_id", "OS-EXT-SRV-ATTR:launch_index"]),
    (Derived, &["addresses", "security_groups", "os-extended-volumes:volumes_attached"]),
    (Derived, &["OS-EXT-SRV-ATTR:root_device_name"]),
    (Noted, &["name", "tenant_id", "user_id", "image", "locked", "locked_reason"]),
    (Noted, &["OS-EXT-AZ:availability_zone"]),
    (Exclusive, &["OS-EXT-SRV-ATTR:hostname", "server_groups"]),
    (Kept, &["flavor", "description", "metadata", "tags", "key_name", "config_drive", "OS-DCF:diskConfig"]),
    (Kept, &["accessIPv4", "accessIPv6", "pinned_availability_zone", "trusted_image_certificates"]),
    (Kept, &["OS-EXT-SRV-ATTR:user_data", "OS-EXT-SRV-ATTR:kernel_id", "OS-EXT-SRV-ATTR:ramdisk_id"]),
];

/// Neutron's response.
pub const PORT: Rules = &[
    (Own, &["id", "created_at", "updated_at", "revision_number", "status", "status_reason"]),
    (Own, &["device_id", "device_owner", "binding:host_id", "binding:vif_type", "binding:vif_details"]),
    (Derived, &["tenant_id", "dns_assignment", "qos_network_policy_id", "resource_request"]),
    (Noted, &["project_id"]),
    (Exclusive, &["mac_address", "fixed_ips", "dns_name", "trunk_details"]),
    (Kept, &["network_id", "name", "description", "tags", "admin_state_up", "port_security_enabled"]),
    (Kept, &["security_groups", "allowed_address_pairs", "extra_dhcp_opts", "qos_policy_id"]),
    (Kept, &["propagate_uplink_status", "binding:vnic_type", "binding:profile"]),
];

/// Cinder's response, with the flag `readonly` taken out of its metadata.
pub const VOLUME: Rules = &[
    (Own, &["id", "links", "created_at", "updated_at", "status", "attachments", "consumes_quota"]),
    (Own, &["migration_status", "os-vol-mig-status-attr:migstat", "os-vol-mig-status-attr:name_id"]),
    (Own, &["os-vol-host-attr:host", "provider_id", "service_uuid", "cluster_name", "shared_targets"]),
    (Noted, &["name", "user_id", "os-vol-tenant-attr:tenant_id", "snapshot_id", "source_volid"]),
    (Noted, &["volume_type"]),
    (Exclusive, &["group_id", "consistencygroup_id"]),
    (Kept, &["size", "description", "metadata", "readonly", "bootable", "volume_image_metadata"]),
    (Kept, &["volume_type_id", "availability_zone", "multiattach", "replication_status"]),
    (Vital, &["encrypted", "encryption_key_id"]),
];

/// [`backup_api::saved::Machine`].
pub const MACHINE: Rules = &[
    (Derived, &["disks", "cards", "image"]),
    (Noted, &["admin_password"]),
    (Kept, &["profile", "posted_password"]),
    (Vital, &["hardware", "tpm_state", "uefi_variables"]),
];

/// [`backup_api::saved::Drive`].
pub const DRIVE: Rules = &[
    (Own, &["source", "medium"]),
    (Kept, &["device", "bus", "is_cdrom", "is_bootable", "tag", "delete_on_termination"]),
];

/// [`backup_api::saved::Card`].
pub const CARD: Rules = &[
    (Own, &["port"]),
    (Derived, &["is_named_after_server"]),
    (Exclusive, &["floating_ips", "port_forwardings"]),
    (Kept, &["tag", "goes_with_server"]),
];

/// The cloud leaves these out while they are empty. Another field that a saved record lacks is newer than it.
const OMITTED_IF_EMPTY: [&str; 3] = ["volume_image_metadata", "trunk_details", "propagate_uplink_status"];

/// No text shows their values. They are secrets, or only for administrators.
const HIDDEN: [&str; 6] = [
    "OS-EXT-SRV-ATTR:user_data",
    "binding:profile",
    "admin_password",
    "posted_password",
    "tpm_state",
    "uefi_variables",
];

const VALUE_CHARS_MAX: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The record's own field.
    pub field: String,
    /// The same, with the keys below it, as in `flavor.ram`.
    pub path: String,
    /// Such as `was 512, and is 1024`.
    pub change: String,
    /// Something that was saved has not come back.
    pub is_loss: bool,
}

pub fn rule(rules: Rules, field: &str) -> Option<Rule> {
    rules.iter().find(|(_, fields)| fields.contains(&field)).map(|(rule, _)| *rule)
}

fn shown(value: &Value) -> String {
    let text = match value {
        Value::Null => return "unset".to_owned(),
        other => other.to_string(),
    };
    match text.char_indices().nth(VALUE_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

fn keys(value: &Value) -> impl Iterator<Item = &str> {
    value.as_object().into_iter().flat_map(|fields| fields.keys()).map(String::as_str)
}

/// Adds the path and the change of each value that differs.
fn collect_changes(path: &str, saved: &Value, present: &Value, changes: &mut Vec<(String, String)>) {
    if saved == present {
        return;
    }
    if !saved.is_object() || !present.is_object() {
        return changes.push((path.to_owned(), format!("was {}, and is {}", shown(saved), shown(present))));
    }

    for key in BTreeSet::from_iter(keys(saved).chain(keys(present))) {
        collect_changes(&format!("{path}.{key}"), &saved[key], &present[key], changes);
    }
}

pub fn compare(rules: Rules, saved: &Value, present: &Value, relation: Relation) -> Vec<Difference> {
    let mut differences = Vec::new();

    for field in BTreeSet::from_iter(keys(saved).chain(OMITTED_IF_EMPTY)) {
        let is_loss = match rule(rules, field).unwrap_or(Kept) {
            Own | Derived => continue,
            Noted => false,
            // A new port may get a DNS name where the saved one had none.
            Exclusive => relation == Relation::Replacement && saved[field] != "",
            Kept => relation != Relation::Same,
            Vital => true,
        };

        let mut changes = Vec::new();
        if !HIDDEN.contains(&field) {
            collect_changes(field, &saved[field], &present[field], &mut changes);
        } else if saved[field] != present[field] {
            changes.push((field.to_owned(), "is not the saved one".to_owned()));
        }

        let difference = |(path, change)| Difference { field: field.to_owned(), path, change, is_loss };
        differences.extend(changes.into_iter().map(difference));
    }

    differences
}

#[cfg(test)]
mod tests {
    use super::*;
    use backup_api::saved::{Card, Drive, DriveSource, Machine, Medium, Sealed};
    use cloud_api::Wire;
    use cloud_api::compute::servers::Server;
    use cloud_api::network::ports::Port;
    use cloud_api::volume::volumes::Volume;
    use serde_json::json;

    #[test]
    fn each_field_has_a_rule_and_each_rule_a_field() {
        let sealed = Some(Sealed { digest: String::new(), data: String::new() });
        let machine = Machine {
            admin_password: sealed.clone(),
            tpm_state: sealed.clone(),
            uefi_variables: sealed,
            ..Machine::default()
        };
        let drive = Drive {
            source: DriveSource::Local(String::new()),
            device: String::new(),
            bus: None,
            is_cdrom: false,
            is_bootable: false,
            tag: None,
            delete_on_termination: false,
            medium: Some(Medium::Empty),
        };
        let newest = u16::MAX;
        let mut volume = Volume::schema(newest)["properties"].clone();
        volume["readonly"] = Value::Null;

        for (rules, record) in [
            (SERVER, Server::schema(newest)["properties"].clone()),
            (PORT, Port::schema(newest)["properties"].clone()),
            (VOLUME, volume),
            (MACHINE, json!(machine)),
            (DRIVE, json!(drive)),
            (CARD, json!(Card::default())),
        ] {
            let mut ruled = Vec::from_iter(rules.iter().flat_map(|(_, fields)| fields.iter().copied()));
            ruled.sort_unstable();
            assert_eq!(ruled, Vec::from_iter(BTreeSet::from_iter(keys(&record))));
        }
    }

    fn verdicts(saved: Value, present: Value, relation: Relation) -> Vec<(String, bool)> {
        compare(PORT, &saved, &present, relation)
            .into_iter()
            .map(|found| (found.path, found.is_loss))
            .collect()
    }

    #[test]
    fn a_field_without_a_rule_is_a_loss_unless_it_is_newer_than_the_backup() {
        let with = json!({"id": 1, "novel": {"a": 1, "b": 2}});
        let changed = json!({"id": 2, "novel": {"b": 2}});

        assert_eq!(verdicts(with.clone(), changed, Relation::Copy), [("novel.a".to_owned(), true)]);
        assert_eq!(verdicts(json!({"id": 2}), with, Relation::Copy), []);
    }

    #[test]
    fn an_address_is_lost_only_if_its_original_is_gone() {
        for (relation, is_loss) in
            [(Relation::Same, false), (Relation::Copy, false), (Relation::Replacement, true)]
        {
            let found = verdicts(json!({"mac_address": "a"}), json!({"mac_address": "b"}), relation);
            assert_eq!(found, [("mac_address".to_owned(), is_loss)]);
        }
    }

    #[test]
    fn no_text_has_a_secret() {
        let saved = json!({"tpm_state": "secret"});
        let [found] = &compare(MACHINE, &saved, &json!({}), Relation::Same)[..] else { panic!() };

        assert!(found.is_loss);
        assert!(!found.change.contains("secret"));
    }
}
