//! The server of a restore as a new one, with the volumes that were made for it.

use super::audit::{ANY_FIELD, Audit, Counterparts, Successor};
use super::hold::Hold;
use super::leftovers::unless_gone;
use super::new::NewOptions;
use super::new_ports::NewPorts;
use super::observer::{Declined, Observer};
use super::{machine, obstacles};
use crate::cloud::{await_status, items, text};
use crate::contents::is_generated;
use crate::key_pair;
use crate::saved::{self, SERVER_VERSION};
use anyhow::{anyhow, bail, ensure};
use backup::Files;
use backup_api::saved::{Card, Drive, DriveSource, Machine, Medium, Sealed};
use cloud_api::IdOf;
use cloud_api::compute::flavors::Flavor;
use cloud_api::compute::hardware::CDS_MAX;
use cloud_api::compute::operator::{CheckRestore, PlannedServer, ServerKey};
use cloud_api::compute::servers::Server;
use cloud_client::{Api, Error, Nic, ServerDisks, ServerSpec, VolumeMapping};
use http_core::Fault;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use steward_core::differences::Relation;
use steward_core::restores::{Created, free_name};
use tokio::time::{sleep, timeout};

const HOSTNAME: &str = "OS-EXT-SRV-ATTR:hostname";
/// For a server that has found no host, and so has nothing to clean up.
const DELETION_WAIT: Duration = Duration::from_secs(60);

pub struct ServerPlan<'a> {
    user: &'a Api,
    admin: &'a Api,
    files: &'a Files,
    pub name: String,
    pub flavor: Flavor,
    /// As in [`NewOptions`].
    network: Option<&'a str>,
    key_pair: Option<ServerKey>,
    relation: Relation,
    /// The saved one, unless another server has it.
    hostname: Option<&'a str>,
    /// The cloud can create a stopped server, and one with any key.
    pub is_level_4: bool,
}

/// What a new server can do without.
#[derive(Clone, Copy, PartialEq)]
struct Wishes<'a> {
    hostname: Option<&'a str>,
    zone: Option<&'a str>,
    group: Option<&'a str>,
}

impl<'a> Wishes<'a> {
    /// All, and then fewer.
    fn choices(self) -> Vec<Wishes<'a>> {
        let unplaced = Wishes { zone: None, group: None, ..self };
        let mut choices = Vec::new();
        for choice in [
            self,
            Wishes { group: None, ..self },
            Wishes { zone: None, ..self },
            unplaced,
            Wishes { hostname: None, ..unplaced },
        ] {
            if !choices.contains(&choice) {
                choices.push(choice);
            }
        }
        choices
    }
}

async fn find_flavor(api: &Api, saved_server: &Value) -> anyhow::Result<Flavor> {
    let wanted = text(&saved_server["flavor"]["original_name"]);

    // An administrator may use the private flavors of other projects, but must ask to see them.
    let flavors = api.list::<Flavor>(&[("is_public", "None")]).await?;
    let Some(flavor) = flavors.into_iter().find(|flavor| flavor.summary.name == wanted) else {
        bail!(Declined::because(format!(
            "this login sees no flavor {wanted:?}. If it is private, as those of imported guests are, run \
             `openstack flavor set --project {} {wanted}` as administrator. If it is deleted, make it anew",
            api.project
        )));
    };
    Ok(flavor)
}

fn empty_drives(machine: &Machine) -> impl Iterator<Item = &Drive> {
    machine.disks.iter().filter(|drive| drive.medium == Some(Medium::Empty)).take(CDS_MAX)
}

fn non_empty(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.is_empty())
}

impl<'a> ServerPlan<'a> {
    /// Makes the checks that need no new resource. It changes nothing.
    pub async fn of(
        files: &'a Files,
        options: &NewOptions<'a>,
        admin: &'a Api,
    ) -> anyhow::Result<ServerPlan<'a>> {
        let user = options.api;
        let settings = &files.manifest.settings;
        let saved = &settings["server"];

        let root = text(&settings["devices"][0]);
        if !files.nodes.contains_key(root) {
            bail!(Declined::because(format!(
                "it lacks the root disk {root}, which was in another cluster or project: restore its \
                 disks one by one"
            )));
        }

        let is_level_4 = Hold::is_offered(admin).await?;
        ensure!(is_level_4 || !options.is_stopped, "--stopped needs a cloud whose upgrade is finalized");

        let present = user.list::<Server>(&[]).in_microversion(SERVER_VERSION).undecoded().await?;
        let present = items(&present);
        let name = match options.name {
            Some(chosen) => chosen.to_owned(),
            None => {
                let taken = present.iter().map(|server| text(&server["name"]).to_owned()).collect();
                free_name(text(&saved["name"]), &taken)
            }
        };

        let original = unless_gone(admin.show::<Server>(&text(&saved["id"]).into()).await)?;
        let relation = if original.is_some() { Relation::Copy } else { Relation::Replacement };
        let is_free = original.is_none() && present.iter().all(|server| server[HOSTNAME] != saved[HOSTNAME]);

        Ok(ServerPlan {
            user,
            admin,
            files,
            name,
            flavor: find_flavor(user, saved).await?,
            network: options.network,
            key_pair: key_pair::find(settings, user, is_level_4.then_some(admin)).await?,
            relation,
            hostname: non_empty(&saved[HOSTNAME]).filter(|_| is_free),
            is_level_4,
        })
    }

    fn saved(&self) -> &'a Value {
        let files: &'a Files = self.files;
        &files.manifest.settings["server"]
    }

    /// Each card with its saved port.
    fn cards<'m>(&self, machine: &'m Machine) -> Vec<(&'m Card, &'a Value)> {
        let files: &'a Files = self.files;
        let ports = items(&files.manifest.settings["ports"]);
        let with_port = |card: &'m Card| Some((card, ports.iter().find(|port| port["id"] == card.port)?));
        machine.cards.iter().filter_map(with_port).collect()
    }

    fn ports<'p>(&'p self, audit: &'p Audit<'p>, observer: &'p dyn Observer) -> NewPorts<'p> {
        let ServerPlan { user, admin, relation, network, .. } = *self;
        NewPorts { user, admin, audit, observer, relation, other_network: network }
    }

    /// Refuses a server that would lack one of its cards.
    pub async fn check_networks(
        &self,
        machine: &Machine,
        audit: &Audit<'_>,
        observer: &dyn Observer,
    ) -> anyhow::Result<()> {
        let ports = self.ports(audit, observer);
        for (card, saved) in self.cards(machine) {
            if ports.relation_of(card).await? != Relation::Same {
                ports.choose_network(saved).await?;
            }
        }
        Ok(())
    }

    fn wishes(&self) -> Wishes<'a> {
        let saved = self.saved();
        let group = match self.relation {
            Relation::Replacement => saved["server_groups"][0].as_str(),
            _ => None,
        };
        Wishes { hostname: self.hostname, zone: non_empty(&saved["pinned_availability_zone"]), group }
    }

    fn no_parts(&self) -> CheckRestore {
        CheckRestore { project_id: self.user.project.to_string(), ..CheckRestore::default() }
    }

    /// For a dry run: names the wishes that [`ServerPlan::place`] would drop, and fails if no host fits.
    async fn foresee_placement(&self, network_ids: &[String], observer: &dyn Observer) -> anyhow::Result<()> {
        let wishes = Wishes { hostname: None, ..self.wishes() };
        let mut cause = String::new();

        for Wishes { zone, group, .. } in wishes.choices() {
            let server = PlannedServer {
                flavor_id: self.flavor.summary.id.to_string(),
                user_id: self.user.user.to_string(),
                availability_zone: zone.map(str::to_owned),
                group_id: group.map(str::to_owned),
                network_ids: network_ids.to_vec(),
            };
            let parts = CheckRestore { server: Some(server), ..self.no_parts() };
            if let Some(obstacle) = obstacles::find(self.admin, observer, &parts).await? {
                cause = obstacle;
                continue;
            }

            if zone != wishes.zone {
                observer.leave_out("the pinned_availability_zone of the server", &cause);
            }
            if group != wishes.group {
                observer.leave_out("the server_groups of the server", &cause);
            }
            return Ok(());
        }
        bail!(Declined::because(format!("no host would take the server: {cause}")))
    }

    /// For a dry run: names what the new server would lack, and fails if it could not be made.
    pub async fn foresee_losses(
        &self,
        machine: &Machine,
        audit: &Audit<'_>,
        observer: &dyn Observer,
    ) -> anyhow::Result<()> {
        let saved = self.saved();
        let lose =
            |field: &str, reason: &str| observer.leave_out(&format!("the {field} of the server"), reason);

        let is_hostname_taken = self.hostname.is_none() && non_empty(&saved[HOSTNAME]).is_some();
        if self.relation == Relation::Replacement && is_hostname_taken {
            lose(HOSTNAME, "another server has it");
        }
        if saved["key_name"].is_string() && self.key_pair.is_none() {
            lose("key_name", "the key pair is gone");
        }

        let Flavor { vcpus, ram_mib, disk_gib, extra_specs, .. } = &self.flavor;
        let present = json!({"vcpus": vcpus, "ram": ram_mib, "disk": disk_gib, "extra_specs": extra_specs});
        for field in ["vcpus", "ram", "disk", "extra_specs"] {
            if saved["flavor"].get(field).is_some_and(|value| *value != present[field]) {
                lose(&format!("flavor.{field}"), "the flavor of that name has changed");
            }
        }

        let data = |secret: &Option<Sealed>| secret.as_ref().map(|sealed| sealed.data.clone());
        let tpm = CheckRestore { tpm_state: data(&machine.tpm_state), ..self.no_parts() };
        let uefi = CheckRestore { uefi_variables: data(&machine.uefi_variables), ..self.no_parts() };
        for (field, parts) in [("tpm_state", tpm), ("uefi_variables", uefi)] {
            if (parts.tpm_state.is_some() || parts.uefi_variables.is_some())
                && let Some(obstacle) = obstacles::find(self.admin, observer, &parts).await?
            {
                lose(field, &obstacle);
            }
        }

        let ports = self.ports(audit, observer);
        let mut network_ids = Vec::new();
        for (card, port) in self.cards(machine) {
            network_ids.push(ports.foresee_losses(port, card).await?);
        }
        self.foresee_placement(&network_ids, observer).await
    }

    /// Where each saved disk is now. The cloud makes some anew, under their former names.
    fn drives(&self, machine: &Machine, created: &Created) -> BTreeMap<String, DriveSource> {
        let mut drives = BTreeMap::new();
        for (number, drive) in empty_drives(machine).enumerate() {
            drives.insert(drive.device.clone(), DriveSource::Local(format!("_disk.cd{number}")));
        }

        for drive in &machine.disks {
            if let Some(volume) = created.volumes.iter().find(|volume| volume.device == drive.device) {
                drives.insert(drive.device.clone(), DriveSource::Volume(volume.id.clone()));
            } else if self.files.manifest.disks.get(&drive.device).is_some_and(is_generated) {
                drives.insert(drive.device.clone(), drive.source.clone());
            }
        }
        drives
    }

    async fn remove_failed(&self, id: &IdOf<Server>) -> anyhow::Result<()> {
        self.admin.delete(id).await?;
        let gone = async {
            while unless_gone(self.admin.show(id).await)?.is_some() {
                sleep(Duration::from_millis(100)).await;
            }
            Ok::<(), Error>(())
        };
        Ok(timeout(DELETION_WAIT, gone).await??)
    }

    /// Creates the server with as many of the wishes as the cloud grants.
    async fn place(
        &self,
        mut spec: ServerSpec<'a>,
        audit: &Audit<'_>,
        observer: &dyn Observer,
        created: &mut Created,
    ) -> anyhow::Result<IdOf<Server>> {
        let saved = self.saved();

        let mut choices = self.wishes().choices().into_iter().peekable();
        while let Some(Wishes { hostname, zone, group }) = choices.next() {
            let is_last = choices.peek().is_none();
            spec.hostname = hostname;
            spec.availability_zone = zone;
            spec.group = group;

            let cause = match self.user.create_server(&spec).await {
                Err(error) if !is_last && matches!(error.status(), Some(400 | 403)) => {
                    Fault::from(error).message
                }
                Err(error) => return Err(error.into()),
                Ok(id) => {
                    created.server = Some(id.to_string());
                    observer.created(created).await?;

                    // The scheduler decides before the response. A later failure has other causes.
                    let shown = self.admin.show(&id).await?;
                    let has_wish = zone.is_some() || group.is_some();
                    let Some(fault) = shown.fault.filter(|_| has_wish && shown.host_id.is_empty()) else {
                        return Ok(id);
                    };

                    self.remove_failed(&id).await?;
                    created.server = None;
                    fault.message
                }
            };

            for field in ["server_groups", "pinned_availability_zone"] {
                audit.explain(text(&saved["id"]), field, &cause);
            }
        }
        Err(anyhow!("no host takes the server"))
    }

    fn spec(
        &'a self,
        machine: &Machine,
        now: &Counterparts,
        metadata: &'a BTreeMap<String, String>,
    ) -> ServerSpec<'a> {
        let saved = self.saved();
        let mappings = machine.disks.iter().filter_map(|drive| match now.drives.get(&drive.device)? {
            DriveSource::Local(_) => None,
            DriveSource::Volume(id) => Some(VolumeMapping {
                volume: id.into(),
                bus: drive.bus.clone(),
                is_cdrom: drive.is_cdrom,
                is_bootable: drive.is_bootable,
                delete_on_termination: drive.delete_on_termination,
            }),
        });
        let ports = machine.cards.iter().filter_map(|card| now.ports.get(&card.port));

        ServerSpec {
            nics: ports.map(|port| Nic::Port(port.id.as_str().into())).collect(),
            key_pair: self.key_pair.as_ref().filter(|_| self.is_level_4),
            key_name: self.key_pair.as_ref().filter(|_| !self.is_level_4).map(|key| key.name.as_str()),
            is_stopped: self.is_level_4,
            user_data: saved["OS-EXT-SRV-ATTR:user_data"].as_str(),
            config_drive: saved["config_drive"] == "True",
            description: saved["description"].as_str(),
            metadata: metadata.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect(),
            tags: items(&saved["tags"]).iter().map(text).collect(),
            access_v4: non_empty(&saved["accessIPv4"]),
            access_v6: non_empty(&saved["accessIPv6"]),
            disk_config: saved["OS-DCF:diskConfig"].as_str(),
            skips_ephemeral_disk: saved["flavor"]["ephemeral"].as_u64() > Some(0),
            cds: empty_drives(machine).map(|_| None).collect(),
            ..ServerSpec::new(
                &self.name,
                self.flavor.summary.id.clone(),
                ServerDisks::Volumes(mappings.collect()),
            )
        }
    }

    async fn await_built(&self, id: &IdOf<Server>) -> anyhow::Result<()> {
        let expected = if self.is_level_4 { "shutoff" } else { "active" };
        let Err(error) = await_status(self.admin, id, |server| server.status.as_str(), expected).await else {
            return Ok(());
        };

        match self.user.show(id).await.ok().and_then(|server| server.fault) {
            Some(fault) => bail!(Declined::because(format!("the new server is in error: {}", fault.message))),
            None => Err(error),
        }
    }

    /// Creates the server with its ports, and names in what they differ from the saved ones. From format
    /// level 4 on it is stopped, so that it has all of its machine before its guest first runs.
    pub async fn create(
        &self,
        machine: &Machine,
        audit: &Audit<'_>,
        observer: &dyn Observer,
        created: &mut Created,
    ) -> anyhow::Result<()> {
        let settings = &self.files.manifest.settings;
        let saved_id = text(&self.saved()["id"]);
        let ports = self.ports(audit, observer);
        let mut now = Counterparts {
            server: Successor { id: String::new(), relation: self.relation },
            drives: self.drives(machine, created),
            ports: BTreeMap::new(),
        };

        for (card, saved) in self.cards(machine) {
            now.ports.insert(card.port.clone(), ports.restore(saved, card, created).await?);
        }

        let metadata = saved::texts(&self.saved()["metadata"]);
        let id = self.place(self.spec(machine, &now, &metadata), audit, observer, created).await?;
        self.await_built(&id).await?;
        now.server.id = id.to_string();

        if saved::machine(settings)?.is_none() {
            observer.note(
                "the backup is of release 0.5 or earlier: the order of the cards and the buses of the disks \
                 are guessed, and a TPM and the UEFI variables begin empty",
            );

            // The cloud has put the swap disk before all volumes.
            if let Some(present) = saved::read_machine(self.admin, &id).await?.filter(|_| self.is_level_4) {
                let ordered = machine::with_layout(present, &machine::translate(machine, &now));
                if let Err(refusal) = machine::set(self.admin, &id, &ordered).await? {
                    observer.leave_out("the order of the server's disks", &refusal.message);
                }
            }
        } else if self.is_level_4 {
            let outcome = machine::set(self.admin, &id, &machine::translate(machine, &now)).await?;
            machine::explain(audit, saved_id, outcome);
        } else {
            audit.explain(saved_id, ANY_FIELD, "the cloud's upgrade is not finalized");
        }

        if self.hostname.is_none() {
            audit.explain(saved_id, HOSTNAME, "another server has it");
        }
        audit.explain(saved_id, "key_name", "the key pair is gone");
        audit.explain(saved_id, "image", "its root disk is a volume now");
        audit.server(settings, machine, &now).await
    }
}
