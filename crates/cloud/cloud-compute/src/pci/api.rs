//! The routes by which administrators see and offer PCI devices. Nova has none: it takes files on each host.

use super::offers::{self, PciCommand, PciListing, PciTerms};
use cloud_api::compute::operator::{OfferPciDevice, PciDevice, PciDevices, PciFunction};
use cloud_api::{NoContent, Success};
use cloud_state::{Ctx, Halt, State};
use host_state::pci::PciAddress;
use http_core::Fault;

fn view(PciListing { host, device, status, alias, server }: PciListing) -> PciDevice {
    let function = |function: host_state::pci::PciFunction| PciFunction {
        address: function.address.to_string(),
        vendor_id: format!("{:04x}", function.vendor_id),
        product_id: format!("{:04x}", function.product_id),
        serial: function.serial,
    };

    PciDevice {
        host,
        address: device.address.to_string(),
        name: device.name,
        functions: device.functions.into_iter().map(function).collect(),
        status: status.word().to_owned(),
        obstacle: device.obstacle,
        has_data: device.has_data,
        alias,
        server,
    }
}

fn place(ctx: &Ctx<'_>) -> Result<(String, PciAddress), Fault> {
    let address = ctx.param("address").parse().map_err(|why: String| Fault::not_found(why))?;
    Ok((ctx.param("host").to_owned(), address))
}

/// `GET /pci-devices`.
pub fn list(_: &Ctx<'_>, state: &State) -> Result<Success<PciDevices>, Halt> {
    let devices = offers::list(state)?.into_iter().map(view).collect();
    Ok(Success::new(PciDevices { devices }))
}

/// `PUT /hosts/{host}/pci-offers/{address}`.
pub fn offer(ctx: &Ctx<'_>, state: &mut State, body: OfferPciDevice) -> Result<NoContent, Halt> {
    let (host, address) = place(ctx)?;
    let OfferPciDevice { alias, with_data, cleaned, server } = body;
    let terms = PciTerms { alias, allows_data: with_data, is_cleaned: cleaned, server };
    PciCommand::Offer { host, address, terms }.apply(state)?;
    Ok(NoContent::EMPTY)
}

/// `DELETE /hosts/{host}/pci-offers/{address}`.
pub fn withdraw(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let (host, address) = place(ctx)?;
    PciCommand::Withdraw { host, address }.apply(state)?;
    Ok(NoContent::EMPTY)
}
