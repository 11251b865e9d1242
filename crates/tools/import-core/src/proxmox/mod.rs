//! A guest's configuration file of Proxmox VE (`qm.conf`), as the records of a server.
//!
//! Its disks become volumes that keep their images' names. Each id derives from the guest's SMBIOS id, so a
//! second run finds the records of the first. The cloud compares those by a digest: a change to the form of
//! a record makes all guests that are not committed yet look changed.
//!
//! - `file`: the syntax. It hands out keys and options, and names those that nobody took.
//! - `devices`, `machine`: take what concerns them. `firewall`: the rules in the guest's `.fw` file.

mod devices;
mod file;
mod firewall;
mod machine;
#[cfg(test)]
mod tests;

pub use devices::{Card, Disk};
pub use firewall::{Firewall, FirewallFile};

use crate::{Finding, Plan, derived_id};
use cloud_api::import::Kind;
use file::{Fields, File};
use firewall::Filter;
use machine::Machine;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// The keys that need not come.
const HARMLESS: &[&str] = &[
    // They are Proxmox's own bookkeeping.
    "meta digest parent vmgenid",
    // Each server has these.
    "onboot hotplug tablet rng0 serial0=socket vga=std acpi=1 kvm=1",
    // The console's client chooses the layout.
    "keyboard",
    // These features are off.
    "balloon=0 numa=0",
];

/// A server's description has at most so many characters.
const DESCRIPTION_MAX: usize = 255;

/// What the cloud has for a guest.
#[derive(Default)]
pub struct CloudResources {
    /// The id of the project that owns it.
    pub project: String,
    /// The id of the user that owns it.
    pub user: String,
    /// For each disk: its backend, and its bytes.
    pub disks: Vec<(String, u64)>,
    /// For each card: its network's id, and its `fixed_ips`.
    pub cards: Vec<(String, Value)>,
    /// The operator says that cards with `firewall=1` need no filter.
    pub is_unfiltered: bool,
    /// Now, as the APIs write it.
    pub now: String,
}

/// The present state of a guest, without its snapshots and its pending changes.
pub struct Guest {
    /// The server's.
    pub id: String,
    /// The server's.
    pub name: String,
    description: String,
    tags: Vec<String>,
    machine: Machine,
    /// The one that it boots from is first.
    pub disks: Vec<Disk>,
    /// The storage and the image of each disk that it has, but does not use.
    unused: Vec<(String, String)>,
    /// In their order.
    pub cards: Vec<Card>,
    notes: Vec<String>,
}

fn smbios_id(keys: &mut Fields, notes: &mut Vec<String>) -> Result<String, String> {
    let mut smbios = keys.options("smbios1", "uuid")?;
    let Some(text) = smbios.take("uuid") else {
        return Err(
            "it has no `smbios1: uuid=...`, which every guest of QEMU has; containers cannot come".to_owned()
        );
    };
    let id =
        uuid::Uuid::parse_str(&text).map_err(|_| format!("uuid of smbios1 is `{text}`, which is no UUID"))?;

    // It only says how the other options are written.
    smbios.finish(&["base64"], notes);
    Ok(id.to_string())
}

/// The backend of a storage: the one that the operator has named, or else the only one that has the
/// storage's name, or whose pool has it.
fn backend_of<'b>(
    storage: &str,
    named: &[(String, String)],
    backends: &'b BTreeMap<String, String>,
) -> Result<&'b String, String> {
    let all = || Vec::from_iter(backends.keys().map(String::as_str)).join(", ");

    if let Some((_, name)) = named.iter().find(|(from, _)| from == storage) {
        let unknown = || format!("--storage {storage}={name}: this cloud's backends are {}", all());
        return backends.keys().find(|backend| *backend == name).ok_or_else(unknown);
    }

    let alike = backends.iter().filter(|(name, pool)| *name == storage || *pool == storage);
    match Vec::from_iter(alike)[..] {
        [(name, _)] => Ok(name),
        _ => Err(format!(
            "give --storage {storage}=BACKEND if that storage is the pool of one of this cloud's backends ({}); \
             if it is not on Ceph, move its disks there first",
            all()
        )),
    }
}

impl Guest {
    /// Reads the text of a configuration file, or of `qm config`.
    pub fn parse(text: &str) -> Result<Guest, String> {
        let File { mut keys, description, mut notes } = File::parse(text)?;
        let id = smbios_id(&mut keys, &mut notes)?;

        if let Some(lock) = keys.take("lock") {
            return Err(format!("it has `lock: {lock}`: only a guest that could start now can come"));
        }
        if keys.is_set("template")? {
            return Err("it has `template`: only a guest that could start now can come".to_owned());
        }
        if keys.is_set("protection")? {
            notes.push("It comes without protection. `openstack server lock` guards it here.".to_owned());
        }
        if description.chars().count() > DESCRIPTION_MAX {
            notes.push(format!("Its description is cut after {DESCRIPTION_MAX} characters."));
        }

        let disks = devices::disks(&mut keys, &mut notes)?;
        let unused = devices::unused(&mut keys, &mut notes)?;
        let cards = devices::cards(&mut keys, &mut notes)?;
        let machine = Machine::read(&mut keys, &disks, &cards, &mut notes)?;

        let name = keys.take("name").unwrap_or_else(|| id.clone());
        let tags = keys.take("tags").unwrap_or_default();
        let tags = tags.split([';', ',', ' ']).filter(|tag| !tag.is_empty()).map(str::to_owned).collect();

        keys.finish(HARMLESS, &mut notes);
        Ok(Guest { id, name, description, tags, machine, disks, unused, cards, notes })
    }

    /// The backend of each disk. `named` has the operator's pairs of storage and backend, and `backends` has
    /// the pool of each backend.
    ///
    /// That a backend has an image of the right name proves nothing. Proxmox numbers disks in each storage
    /// anew, and a disk that has moved leaves its old image behind.
    pub fn backends(
        &self,
        named: &[(String, String)],
        backends: &BTreeMap<String, String>,
    ) -> Result<Vec<String>, String> {
        let mut found = Vec::new();
        for disk in &self.disks {
            let backend =
                backend_of(&disk.storage, named, backends).map_err(|why| format!("{}: {why}", disk.key))?;
            let is_same_image = |(storage, image): &&(String, String)| {
                *image == disk.image && backend_of(storage, named, backends) == Ok(backend)
            };
            if let Some((storage, image)) = self.unused.iter().find(is_same_image) {
                return Err(format!(
                    "{} is on {}, but the backend {backend} has the unused {storage}:{image}: check --storage",
                    disk.key, disk.storage
                ));
            }

            found.push(backend.clone());
        }

        Ok(found)
    }

    /// The storages of its disks, also of the unused ones.
    pub fn storages(&self) -> Vec<&str> {
        let of_unused = self.unused.iter().map(|(storage, _)| storage.as_str());
        self.disks.iter().map(|disk| disk.storage.as_str()).chain(of_unused).collect()
    }

    /// Gives each card with `firewall=1` its rules.
    pub fn apply(&mut self, firewall: &Firewall) -> Result<(), String> {
        for card in self.cards.iter_mut().filter(|card| card.has_firewall) {
            card.filter = firewall.filter(&card.key, &mut self.notes)?;
        }
        if self.cards.iter().all(|card| !card.has_firewall) {
            self.notes
                .push("None of its cards has firewall=1, so its firewall's rules have no effect.".to_owned());
        }
        Ok(())
    }

    /// Adds a card's security group, and returns its id.
    fn plan_group(
        &self,
        card: &Card,
        rules: &[Value],
        resources: &CloudResources,
        plan: &mut Plan,
    ) -> String {
        let group = derived_id(&self.id, &format!("firewall of {}", card.key));
        for rule in rules {
            let mut record = rule.clone();
            record["id"] = derived_id(&group, &rule.to_string()).into();
            record["security_group_id"] = group.as_str().into();
            record["created_at"] = resources.now.as_str().into();
            plan.of_mut(Kind::SecurityGroupRule).push(record);
        }

        // By its version, a later run notices rules that are gone from the file.
        let version = derived_id(&group, &Value::from(rules).to_string());
        plan.of_mut(Kind::SecurityGroup).push(json!({
            "id": group, "name": format!("{}-{}", self.name, card.key), "project_id": resources.project,
            "description": format!("Its firewall at Proxmox, version {version:.8}"), "created_at": resources.now,
        }));
        group
    }

    /// Release 0.4 derived a volume's id from its image's name alone. So the first disk of each name keeps
    /// that id, and only the others add their storage.
    fn volume_id(&self, disk: &Disk) -> String {
        match self.disks.iter().find(|first| first.image == disk.image) {
            Some(first) if first.key != disk.key => {
                derived_id(&self.id, &format!("{}:{}", disk.storage, disk.image))
            }
            _ => derived_id(&self.id, &disk.image),
        }
    }

    /// Adds its ports, and returns the notes about them.
    fn plan_ports(&self, resources: &CloudResources, plan: &mut Plan) -> Vec<String> {
        let mut notes = Vec::new();
        for (card, (network, fixed_ips)) in self.cards.iter().zip(&resources.cards) {
            // With port security and without a group, a port lets nothing pass.
            let is_filtered = card.has_firewall && !resources.is_unfiltered && card.filter != Filter::Off;
            let key = &card.key;
            match card.filter {
                Filter::Closed if is_filtered => notes.push(format!(
                    "The firewall rules of {key} do not come without --firewall, so its port comes closed. Give it \
                     an address and a security group, or disable its port security."
                )),
                Filter::Closed if card.has_firewall => {
                    notes.push(format!("The firewall of {key} does not come: its port is not filtered."));
                }
                Filter::Off => notes.push(format!("Its firewall is switched off, so {key} is not filtered.")),
                Filter::Rules(_) if card.addresses.is_empty() => {
                    notes.push(format!("The port of {key} is filtered, so nothing passes until it has the guest's address."));
                }
                _ => {}
            }

            let mut port = json!({
                "id": derived_id(&self.id, &card.key), "name": format!("{}-{}", self.name, card.key),
                "project_id": resources.project, "network_id": network, "mac_address": card.mac,
                "fixed_ips": fixed_ips, "port_security_enabled": is_filtered,
                "device_id": self.id, "device_owner": "compute:nova", "created_at": resources.now,
            });
            if let Filter::Rules(rules) = &card.filter {
                port["security_groups"] = json!([self.plan_group(card, rules, resources, plan)]);
            }
            if card.is_unplugged {
                port["admin_state_up"] = false.into();
            }
            plan.of_mut(Kind::Port).push(port);
        }

        notes
    }

    /// Adds its volumes, and returns the bus of each by its id.
    fn plan_volumes(&self, resources: &CloudResources, plan: &mut Plan) -> Map<String, Value> {
        let mut buses = Map::new();
        for (n, (disk, (backend, bytes))) in self.disks.iter().zip(&resources.disks).enumerate() {
            let id = self.volume_id(disk);
            buses.insert(id.clone(), self.machine.bus(disk).into());

            // The cloud names a disk for its bus. These names only keep the order.
            let attachment = json!({"attachment_id": derived_id(&self.id, &id), "server_id": self.id, "device": format!("disk{n}")});
            let properties = if n == 0 { self.machine.properties.clone() } else { Map::new() };
            let mut volume = json!({
                "id": id, "name": disk.image, "status": "in-use", "size": bytes.div_ceil(1 << 30).max(1),
                "created_at": resources.now, "os-vol-tenant-attr:tenant_id": resources.project, "user_id": resources.user,
                "volume_type": "__DEFAULT__", "bootable": n == 0, "volume_image_metadata": properties,
                "attachments": [attachment], "rbd": {"backend": backend, "image": disk.image},
            });
            if disk.is_read_only {
                volume["metadata"] = json!({"readonly": "True"});
            }
            plan.of_mut(Kind::Volume).push(volume);
        }

        buses
    }

    /// Its ports, volumes, flavor and server.
    pub fn plan(&self, resources: &CloudResources) -> Plan {
        let mut plan = Plan::default();
        let port_notes = self.plan_ports(resources, &mut plan);
        let buses = self.plan_volumes(resources, &mut plan);

        let Machine { vcpus, ram_mib, .. } = self.machine;
        let flavor_name = format!("proxmox-{vcpus}-{ram_mib}");
        let flavor = json!({
            "id": flavor_name, "name": flavor_name, "original_name": flavor_name, "vcpus": vcpus, "ram": ram_mib,
            "os-flavor-access:is_public": false,
        });

        let addresses =
            Vec::from_iter(self.cards.iter().map(|card| json!({"OS-EXT-IPS-MAC:mac_addr": card.mac})));
        let volumes = Vec::from_iter(buses.keys().map(|id| json!({"id": id})));
        let description: String = self.description.chars().take(DESCRIPTION_MAX).collect();
        let server = json!({
            "id": self.id, "name": self.name, "OS-EXT-SRV-ATTR:hostname": self.name, "status": "ACTIVE",
            "created": resources.now, "description": (!description.is_empty()).then_some(&description), "tags": self.tags,
            "tenant_id": resources.project, "user_id": resources.user, "flavor": flavor, "addresses": {"all": addresses},
            "OS-EXT-SRV-ATTR:root_device_name": "disk0", "drives": buses,
            "os-extended-volumes:volumes_attached": volumes,
        });

        let notes = self.notes.iter().chain(&port_notes);
        plan.findings.extend(notes.map(|note| Finding::new(false, "server", &server, note)));
        plan.of_mut(Kind::Flavor).push(flavor);
        plan.of_mut(Kind::Server).push(server);
        plan
    }
}
