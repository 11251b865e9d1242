//! [`Audit`]: reads back what a restore has made, and names each difference from the backup.
//!
//! The steps of a restore only do what they can, and tell the audit why they could not do more. So what the
//! result says never depends on a step's own account of its work.

use super::observer::Observer;
use crate::cloud::{items, text};
use crate::saved::{self, VOLUME_SETTINGS, volume_label};
use backup_api::saved::{Card, Drive, DriveSource, Machine};
use cloud_api::IdOf;
use cloud_api::compute::servers::Server;
use cloud_client::{Api, Call, Error};
use http_core::Fault;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::BTreeMap;
use steward_core::differences::{self, Relation, Rules};

/// As a field: whichever has no cause of its own.
pub const ANY_FIELD: &str = "";

/// The inner error is the cloud's refusal of this very request, which a restore can do without.
pub async fn attempt<T>(call: Call<'_, T>) -> Result<Result<T, Fault>, Error> {
    match call.await {
        Err(error) if matches!(error.status(), Some(400 | 403 | 404 | 409 | 501)) => Ok(Err(error.into())),
        other => other.map(Ok),
    }
}

/// A record that takes the place of a saved one.
pub struct Successor {
    pub id: String,
    pub relation: Relation,
}

/// A server, and which of its parts stand for the saved ones.
pub struct Counterparts {
    pub server: Successor,
    /// By the saved devices. A disk that is left out has none.
    pub drives: BTreeMap<String, DriveSource>,
    /// By the saved ports' ids.
    pub ports: BTreeMap<String, Successor>,
}

pub struct Audit<'a> {
    /// The steward's session, which has also read the saved records.
    admin: &'a Api,
    observer: &'a dyn Observer,
    /// By the saved record's id, and the field.
    causes: RefCell<BTreeMap<(String, String), String>>,
}

fn comparable_volume(volume: &Value) -> Value {
    let settings = saved::volume_settings(volume);
    let mut volume = volume.clone();
    volume["metadata"] = json!(settings.metadata);
    volume["readonly"] = json!(settings.readonly);
    volume[VOLUME_SETTINGS] = Value::Null;
    volume
}

fn comparable_server(server: &Value) -> Value {
    let mut server = server.clone();
    server["image"] = server["image"]["id"].clone();
    server
}

/// An address pair with the port's own MAC address follows that address.
pub fn comparable_port(port: &Value) -> Value {
    let pair = |pair: &Value| match pair["mac_address"] == port["mac_address"] {
        true => json!({"ip_address": pair["ip_address"]}),
        false => pair.clone(),
    };

    let mut comparable = port.clone();
    comparable["allowed_address_pairs"] = items(&port["allowed_address_pairs"]).iter().map(pair).collect();
    comparable
}

/// A secret is sealed anew when the cloud's own is replaced, and keeps its digest.
pub fn comparable_machine(machine: &Machine) -> Value {
    let mut comparable = json!(machine);
    for value in comparable.as_object_mut().into_iter().flat_map(|fields| fields.values_mut()) {
        if let Some(digest) = value.get("digest").cloned() {
            *value = digest;
        }
    }
    comparable
}

pub fn port_label(port: &Value) -> String {
    format!("port {}", text(&port["id"]))
}

impl<'a> Audit<'a> {
    pub fn new(admin: &'a Api, observer: &'a dyn Observer) -> Audit<'a> {
        Audit { admin, observer, causes: RefCell::default() }
    }

    /// Says why a field of the saved record with this id may differ. The first cause counts.
    pub fn explain(&self, id: &str, field: &str, cause: &str) {
        let cause = cause.trim_end_matches('.').to_owned();
        self.causes.borrow_mut().entry((id.to_owned(), field.to_owned())).or_insert(cause);
    }

    fn tell(&self, subject: &str, change: &str, is_loss: bool) {
        if is_loss {
            self.observer.leave_out(subject, &format!("it {change}"));
        } else {
            self.observer.note(&format!("{subject} {change}"));
        }
    }

    fn compare(
        &self,
        rules: Rules,
        id: &str,
        label: &str,
        [saved, present]: [&Value; 2],
        relation: Relation,
    ) {
        let causes = self.causes.borrow();
        let cause_of = |field: &str| causes.get(&(id.to_owned(), field.to_owned()));

        for found in differences::compare(rules, saved, present, relation) {
            let cause = cause_of(&found.field).or_else(|| cause_of(ANY_FIELD).filter(|_| found.is_loss));
            let change = match (cause, relation) {
                (Some(cause), _) => format!("{} ({cause})", found.change),
                (None, Relation::Same) if !found.is_loss => format!("{}, which it stays", found.change),
                (None, _) => found.change,
            };
            self.tell(&format!("the {} of {label}", found.path), &change, found.is_loss);
        }
    }

    /// `name` is the one that a new volume gets when it is filled.
    pub async fn volume(&self, saved: &Value, now: &Successor, name: Option<&str>) -> anyhow::Result<()> {
        let mut present = saved::read_volume(self.admin, &now.id.as_str().into()).await?;
        if now.relation != Relation::Same {
            present["name"] = name.into();

            // Each cloud has its own id for a type, also for the default one.
            if present["volume_type"] == saved["volume_type"] && saved.get("volume_type_id").is_some() {
                present["volume_type_id"] = saved["volume_type_id"].clone();
            }
        }

        let records = [&comparable_volume(saved), &comparable_volume(&present)];
        self.compare(differences::VOLUME, text(&saved["id"]), &volume_label(saved), records, now.relation);
        Ok(())
    }

    /// `machine` is the saved one, or what an older backup tells of it.
    pub async fn server(
        &self,
        settings: &Value,
        machine: &Machine,
        now: &Counterparts,
    ) -> anyhow::Result<()> {
        let id = IdOf::<Server>::from(&now.server.id);
        let saved = &settings["server"];
        let saved_id = text(&saved["id"]);
        let relation = now.server.relation;

        let present = saved::read_server(self.admin, &id).await?;
        let records = [&comparable_server(saved), &comparable_server(&present)];
        self.compare(differences::SERVER, saved_id, "the server", records, relation);

        let present_ports = saved::read_ports(self.admin, &id).await?;
        let present_machine = saved::read_machine(self.admin, &id).await?;
        self.ports(settings, &present_ports, now);

        let is_saved = saved::machine(settings)?.is_some();
        match present_machine {
            Some(present) if is_saved => {
                let records = [&comparable_machine(machine), &comparable_machine(&present)];
                self.compare(differences::MACHINE, saved_id, "the server", records, relation);
                self.drives(settings, &machine.disks, &present.disks, now);
                self.cards(&machine.cards, &present.cards, now);
            }
            None if is_saved => {
                self.observer.leave_out("the server's hardware", "the cloud still runs an older release");
            }
            _ => {}
        }
        Ok(())
    }

    fn ports(&self, settings: &Value, present: &[Value], now: &Counterparts) {
        for saved in items(&settings["ports"]) {
            let id = text(&saved["id"]);
            let Some(successor) = now.ports.get(id) else { continue };
            let Some(port) = present.iter().find(|port| port["id"] == successor.id) else {
                let is_loss = now.server.relation != Relation::Same;
                self.tell(
                    &format!("the {}", port_label(saved)),
                    "is no longer attached to the server",
                    is_loss,
                );
                continue;
            };

            // An administrator has attached another project's port, whose settings the user may not know.
            if successor.relation == Relation::Same && port["project_id"] != settings["server"]["tenant_id"] {
                continue;
            }
            let records = [&comparable_port(saved), &comparable_port(port)];
            self.compare(differences::PORT, id, &port_label(saved), records, successor.relation);
        }
    }

    /// `places` has the present place of each saved part, in the saved order.
    fn order(&self, parts: &str, places: &[usize], relation: Relation) {
        if !places.is_sorted() {
            let subject = format!("the order of the server's {parts}");
            self.tell(&subject, "is not the saved one", relation != Relation::Same);
        }
    }

    fn drives(&self, settings: &Value, saved: &[Drive], present: &[Drive], now: &Counterparts) {
        let saved_id = text(&settings["server"]["id"]);
        let relation = now.server.relation;
        let mut places = Vec::new();

        for drive in saved {
            let Some(source) = now.drives.get(&drive.device) else { continue };
            let label = format!("the disk {}", drive.device);
            let Some(place) = present.iter().position(|other| other.source == *source) else {
                self.observer.note(&format!("the server no longer has {label}"));
                continue;
            };

            places.push(place);
            self.compare(
                differences::DRIVE,
                saved_id,
                &label,
                [&json!(drive), &json!(present[place])],
                relation,
            );
        }
        self.order("disks", &places, relation);

        // A disk that the user may not see is in both, and has no counterpart.
        let is_new = |drive: &&Drive| {
            now.drives.values().all(|source| *source != drive.source)
                && saved.iter().all(|other| other.source != drive.source)
        };
        for drive in present.iter().filter(is_new) {
            self.observer.note(&format!("the server has the disk {}, which the backup lacks", drive.device));
        }
    }

    fn cards(&self, saved: &[Card], present: &[Card], now: &Counterparts) {
        let mut places = Vec::new();
        for card in saved {
            let Some(successor) = now.ports.get(&card.port) else { continue };
            let Some(place) = present.iter().position(|other| other.port == successor.id) else { continue };

            places.push(place);
            let records = [&json!(card), &json!(present[place])];
            let label = format!("port {}", card.port);
            self.compare(differences::CARD, &card.port, &label, records, successor.relation);
        }
        self.order("cards", &places, now.server.relation);

        for (_, card) in present.iter().enumerate().filter(|(place, _)| !places.contains(place)) {
            self.observer.note(&format!("the server has the port {}, which the backup lacks", card.port));
        }
    }
}
