//! The hosts' PCI devices, and which of them servers may get.

use super::common::{Outcome, below};
use crate::storage::servers::{host_link, server_link};
use cloud_api::compute::operator::{OfferPciDevice, PciDevice};
use cloud_api::compute::servers::Server;
use http_core::Fault;
use web::cloud::{Session, no_page, submit};
use web::{Action, Block, Cell, Column, Field, Form, Live, Page, Row, Table, Tone, Visit};

pub const URL: &str = "/dashboard/admin/devices";
const TITLE: &str = "PCI devices";

fn status(device: &PciDevice) -> Cell {
    match device.status.as_str() {
        "free" => Cell::badge("Free", Tone::Ok),
        "in_use" => Cell::badge("In use", Tone::Ok),
        "needs_cleaning" => Cell::badge("Needs cleaning", Tone::Warn),
        "missing" => Cell::badge("Missing", Tone::Bad),
        "unavailable" => Cell::badge("Host needs it", Tone::Idle),
        _ => Cell::badge("Not offered", Tone::Idle),
    }
}

/// Who has the device, or what stands in the way.
async fn user(session: &Session, device: &PciDevice) -> Option<Cell> {
    if let Some(id) = &device.server {
        let server = session.api.show::<Server>(&id.as_str().into()).await;
        return Some(server.map_or(Cell::code(id), |server| server_link(id, &server.name)));
    }

    let remark = match &device.obstacle {
        Some(why) => why.as_str(),
        None if device.status == "needs_cleaning" => "erase it on its host, and offer it again",
        None if device.has_data => "not blank",
        None => return None,
    };
    Some(Cell::text(remark))
}

fn functions(device: &PciDevice) -> Vec<Cell> {
    let lines = device.functions.iter().map(|function| {
        let serial = function.serial.as_deref().unwrap_or_default();
        Cell::code(format!("{} {}:{} {serial}", function.address, function.vendor_id, function.product_id))
    });
    lines.collect()
}

async fn list(session: &Session, visit: &Visit) -> Outcome {
    const COLUMNS: [Column; 4] = [
        Column("Device", "name"),
        Column("Host", "host"),
        Column("Alias", "alias"),
        Column("State", "state"),
    ];

    let mut rows = Vec::new();
    for device in session.api.pci_devices().await?.devices {
        let url = below(&below(URL, &device.host), &device.address);
        let cells = [
            Cell::list([Cell::text(&device.name)].into_iter().chain(functions(&device))),
            host_link(Some(&device.host)),
            Cell::text(device.alias.as_deref().unwrap_or_default()),
            Cell::list([status(&device)].into_iter().chain(user(session, &device).await)),
        ];

        let mut row = Row::new("", cells);
        if matches!(device.status.as_str(), "not_offered" | "needs_cleaning") {
            row = row.action(Action::link("Offer", format!("{url}/offer")));
        }
        if device.alias.is_some() && device.status != "in_use" {
            row = row.action(Action::link("Withdraw", format!("{url}/withdraw")));
        }
        rows.push(row);
    }

    let advice = "No host reports a device. Switch the IOMMU on, in the host's firmware and in its kernel.";
    let table = Table::new("devices", &COLUMNS, rows).empty(advice);
    let flavor = Action::link("Create flavor", format!("{}/new", super::flavors::URL));
    Ok(Page::new(TITLE).live(Live::OnChange).action(flavor).with(table.paged(visit)).into())
}

async fn find(session: &Session, host: &str, address: &str) -> Result<PciDevice, Fault> {
    let devices = session.api.pci_devices().await?.devices.into_iter();
    let found = devices.filter(|device| device.host == host && device.address == address);

    // A missing offer comes before the device that has taken its address.
    let found = found.min_by_key(|device| device.alias.is_none());
    found.ok_or_else(|| Fault::not_found(format!("Host {host} has no device at {address}.")))
}

async fn offer(session: &Session, visit: &Visit, device: &PciDevice) -> Outcome {
    let hint = "Flavors ask for a device by this name. Give devices of the same kind the same one.";
    let mut fields =
        vec![Field::text("alias", "Alias").value(device.alias.as_deref().unwrap_or_default()).hint(hint)];
    if device.status == "needs_cleaning" {
        let promise = [("yes", "I have erased it, or the next server may read what is left")];
        fields.push(Field::checks("cleaned", "Its former data", promise));
    }
    if device.has_data {
        let consent = [("yes", "Offer it with its data, which a server can then read and overwrite")];
        fields.push(Field::checks("data", "The drive is not blank", consent).about(&["blank"]));
    }

    let question = format!("Offer {} of {}? A server gets all of these functions:", device.name, device.host);
    let form = Form::new(visit, "Offer", fields).confirm(question, functions(device)).cancel(URL);
    submit(Page::new("Offer device").under(TITLE, URL), form, async |form| {
        let terms = OfferPciDevice {
            alias: form.get("alias").to_owned(),
            with_data: form.given("data").is_some(),
            cleaned: form.given("cleaned").is_some(),
            server: None,
        };
        session.api.offer_pci_device(&device.host, &device.address, &terms).await?;
        Ok(URL.to_owned())
    })
    .await
}

async fn withdraw(session: &Session, visit: &Visit, device: &PciDevice) -> Outcome {
    let mut page = Page::new("Withdraw device").under(TITLE, URL);
    if device.server.is_some() {
        let text = "Its server does not start until you offer it another device of this host.";
        page = page.with(Block::Notice(Tone::Warn, text.into()));
    }
    if device.status == "needs_cleaning" {
        let text = "It has a former server's data. Once it is withdrawn, the cloud no longer knows that.";
        page = page.with(Block::Notice(Tone::Warn, text.into()));
    }

    let question = format!("Withdraw this device of {}? No server gets it any more.", device.host);
    let form = Form::new(visit, "Withdraw", []).confirm(question, functions(device)).cancel(URL);
    submit(page, form, async |_| {
        session.api.withdraw_pci_device(&device.host, &device.address).await?;
        Ok(URL.to_owned())
    })
    .await
}

pub async fn route(session: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    match path {
        [] => list(session, visit).await,
        [host, address, "offer"] => offer(session, visit, &find(session, host, address).await?).await,
        [host, address, "withdraw"] => withdraw(session, visit, &find(session, host, address).await?).await,
        _ => Err(no_page()),
    }
}
