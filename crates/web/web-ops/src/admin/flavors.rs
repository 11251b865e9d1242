//! Flavors: the sizes that servers can have.

use super::common::{Outcome, below};
use cloud_api::compute::flavors::Flavor;
use cloud_client::FlavorSpec;
use http_core::Fault;
use std::collections::{BTreeMap, BTreeSet};
use web::cloud::flavors::{MAX_MEMORY, MAX_VCPUS, PCI_ALIAS, room};
use web::cloud::{Session, no_page, submit};
use web::{Action, Cell, Column, Field, Form, Live, Page, Row, Table, Visit};

pub const URL: &str = "/dashboard/admin/flavors";

/// Public and private ones, the smallest first.
async fn all(session: &Session) -> Result<Vec<Flavor>, Fault> {
    const PAGE: usize = 1000;

    let limit = PAGE.to_string();
    let mut all = Vec::<Flavor>::new();
    loop {
        let mut query = vec![("is_public", "none"), ("limit", limit.as_str())];
        query.extend(all.last().map(|last| ("marker", last.summary.id.as_str())));
        let page = session.api.list::<Flavor>(&query).await?;

        let is_last = page.len() < PAGE;
        all.extend(page);
        if is_last {
            all.sort_by_key(|flavor| (flavor.ram_mib, flavor.vcpus, flavor.disk_gib));
            return Ok(all);
        }
    }
}

async fn list(session: &Session, visit: &Visit) -> Outcome {
    const COLUMNS: [Column; 7] = [
        Column("Name", "name"),
        Column("vCPUs", "vcpus"),
        Column("Memory", "memory"),
        Column("Disk", "disk"),
        Column("Can grow to", ""),
        Column("PCI devices", ""),
        Column("Offered to", "access"),
    ];

    let rows = all(session).await?.into_iter().map(|flavor| {
        let id = flavor.summary.id.as_str();
        let cells = [
            Cell::text(&flavor.summary.name),
            Cell::number(flavor.vcpus.into()),
            Cell::bytes(flavor.ram_mib << 20),
            Cell::bytes(flavor.disk_gib << 30),
            Cell::text(room(&flavor).unwrap_or_default()),
            Cell::text(flavor.extra_specs.get(PCI_ALIAS).map_or("", String::as_str)),
            Cell::text(if flavor.is_public { "All projects" } else { "Some projects" }),
        ];
        Row::new(id, cells).action(Action::link("Delete", below(URL, id) + "/delete").danger())
    });

    let table =
        Table::new("flavors", &COLUMNS, rows).empty("No flavors yet. A server needs one for its size.");
    let create = Action::link("Create flavor", format!("{URL}/new")).primary();
    Ok(Page::new("Flavors").live(Live::OnChange).action(create).with(table.paged(visit)).into())
}

/// The aliases of the PCI devices that are offered. A cloud whose upgrade is not finalized has none.
async fn pci_aliases(session: &Session) -> BTreeSet<String> {
    let devices = session.api.pci_devices().await.map(|all| all.devices).unwrap_or_default();
    devices.into_iter().filter_map(|device| device.alias).collect()
}

fn extra_specs(form: &Form) -> Result<BTreeMap<&'static str, String>, Fault> {
    let mut specs = BTreeMap::new();
    for (key, limit, size, most) in
        [(MAX_VCPUS, "max_vcpus", "vcpus", 255), (MAX_MEMORY, "max_ram", "ram", 524_288)]
    {
        let Some(given) = form.number(limit) else { continue };
        if given > most || Some(given) < form.number(size) {
            return Err(Fault::bad_request(format!(
                "{key} must be between the flavor's own size and {most}."
            )));
        }
        specs.insert(key, given.to_string());
    }

    if let Some(alias) = form.given("alias") {
        specs.insert(PCI_ALIAS, format!("{alias}:{}", form.number("devices").unwrap_or(1)));
    }
    Ok(specs)
}

async fn create(session: &Session, visit: &Visit) -> Outcome {
    let growth =
        "Between flavors with the same two limits and the same disk, a server grows without a reboot.";
    let mut fields = vec![
        Field::text("name", "Name"),
        Field::number("vcpus", "vCPUs", 1).value(2),
        Field::number("ram", "Memory (MiB)", 1).value(4096),
        Field::number("disk", "Disk (GiB)", 0).value(20).hint("With 0, servers must start from a volume."),
        Field::number("max_vcpus", "Can grow to (vCPUs)", 1).optional().about(&[MAX_VCPUS]),
        Field::number("max_ram", "Can grow to (MiB)", 1).optional().about(&[MAX_MEMORY]).hint(growth),
    ];

    let aliases = pci_aliases(session).await;
    if !aliases.is_empty() {
        let choices = aliases.iter().map(|alias| (alias, alias));
        let hint = "Every project can take this flavor, and so the device.";
        fields.push(Field::select("alias", "PCI device", choices).optional().hint(hint));
        fields.push(Field::number("devices", "Number of such devices", 1).value(1));
    }

    let form = Form::new(visit, "Create flavor", fields).cancel(URL);
    submit(Page::new("Create flavor").under("Flavors", URL), form, async |form| {
        let number = |name| form.number(name).unwrap_or(0).unsigned_abs();
        let flavor = FlavorSpec {
            id: "auto",
            name: form.get("name"),
            vcpus: number("vcpus").try_into().map_err(|_| Fault::bad_request("These are too many vCPUs."))?,
            ram_mib: number("ram"),
            disk_gib: number("disk"),
        };
        let specs = extra_specs(form)?;

        let id = session.api.create_flavor(flavor).await?;
        if !specs.is_empty()
            && let Err(refusal) = session.api.add_extra_specs(&id, &specs).await
        {
            // Without its specs it would be another flavor than its name says.
            session.api.delete(&id).await?;
            return Err(refusal.into());
        }
        Ok(URL.to_owned())
    })
    .await
}

async fn delete(session: &Session, visit: &Visit, id: &str) -> Outcome {
    let flavor = session.api.show::<Flavor>(&id.into()).await?;
    let question = "Delete this flavor? Servers that have it keep their size.";
    let form = Form::new(visit, "Delete", []).confirm(question, vec![Cell::text(&flavor.summary.name)]);
    submit(Page::new("Delete flavor").under("Flavors", URL), form.danger().cancel(URL), async |_| {
        session.api.delete(&flavor.summary.id).await?;
        Ok(URL.to_owned())
    })
    .await
}

pub async fn route(session: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    match path {
        [] => list(session, visit).await,
        ["new"] => create(session, visit).await,
        [id, "delete"] => delete(session, visit, id).await,
        _ => Err(no_page()),
    }
}
