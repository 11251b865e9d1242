//! The form that clones a server.

use super::item::Item;
use super::resource::{Outcome, name_field, submit};
use super::server_disks::{local_name, volume_of};
use super::servers::{SERVERS, check_name};
use super::session::Session;
use crate::{Cell, Field, Visit};
use cloud_api::compute::clones::NewClone;
use cloud_api::compute::hardware::{DiskKind, ServerDisk};
use cloud_api::compute::servers::Server;
use cloud_api::network::ports::Port;

const ABOUT: &str = "The clone gets the disks as they are now, new MAC and IP addresses, and no floating IP. \
                     Its guest still has what is written in its disks, such as its name and a static \
                     address.";
const UNFILTERED: &str =
    "A card of this server has no filter, so the clone's guest could take the source's address.";

async fn label(s: &Session, disk: &ServerDisk) -> String {
    let name =
        volume_of(s, disk).await.map_or_else(|| local_name(disk.kind).to_owned(), |volume| volume.name());
    format!("{name} ({})", disk.device)
}

pub async fn form(s: &Session, visit: &Visit, server: &Server) -> Outcome {
    let hardware = s.api.server_hardware(&server.id).await?;
    let is_optional = |disk: &&ServerDisk| matches!(disk.kind, DiskKind::Volume | DiskKind::Ephemeral);
    let further = Vec::from_iter(hardware.disks.iter().skip(1).filter(is_optional));

    let mut choices = Vec::new();
    for disk in &further {
        choices.push((disk.device.as_str(), label(s, disk).await));
    }
    let disks = Field::checks("disks", "Further disks to copy", choices).about(&["exclude"]);
    let disks = further.iter().map(|disk| &disk.device).fold(disks, Field::value);

    let options = [("cards", "Connect it to the same networks"), ("start", "Start it")];
    let tpms = [("new", "A new TPM"), ("copy", "A copy, with the same keys and identity")];
    let mut fields = vec![name_field().value(format!("{:.240}-clone", server.name())).about(&["this name"])];
    fields.extend((!further.is_empty()).then_some(disks));
    fields.extend(hardware.has_tpm.then(|| {
        Field::select("tpm", "TPM", tpms).hint("With a new one, BitLocker asks for its recovery key.")
    }));
    let options = Field::checks("options", "Options", options);
    let ports = s.api.list::<Port>(&[("device_id", server.key())]).await?;
    let is_filtered = ports.iter().all(|port| port.port_security_enabled);
    fields.push(if is_filtered { options.value("cards") } else { options.hint(UNFILTERED) });

    let (page, form) = SERVERS.item_form(visit, server, "Clone", fields);
    submit(page, form.confirm(ABOUT, vec![Cell::text(server.name())]), async |f| {
        let is_ticked = |option: &str| f.all("options").iter().any(|ticked| ticked == option);
        let devices = further.iter().map(|disk| disk.device.clone());
        let new = NewClone {
            name: f.get("name").to_owned(),
            start: is_ticked("start"),
            exclude: devices.filter(|device| !f.all("disks").contains(device)).collect(),
            without_networks: !is_ticked("cards"),
            copy_tpm: f.get("tpm") == "copy",
        };

        check_name(s, &new.name).await?;
        Ok(SERVERS.url_of(&s.api.clone_server(&server.id, &new).await?))
    })
    .await
}
