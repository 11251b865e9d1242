//! The formats: [`open`] reads an image's headers, and the [`Layout`] then tells where its disk is.

mod descriptor;
mod layout;
mod qcow2;
mod vdi;
mod vhd;
mod vhdx;
mod vmdk;

use crate::pieces::{Pieces, Stop};
use crate::{Format, Refusal};
use layout::Flat;
pub(crate) use layout::{Layout, Run, Scope};

/// Reads the headers of an image and checks them.
pub(crate) fn open(format: Format, scope: Scope, file: &mut Pieces) -> Result<Box<dyn Layout>, Stop> {
    Ok(match format {
        Format::Raw | Format::Gpt | Format::Iso | Format::Luks => Box::new(Flat(file.length()?)),
        Format::Qcow2 => Box::new(qcow2::Qcow2::open(file)?),
        Format::Vmdk => Box::new(vmdk::Vmdk::open(file, scope)?),
        Format::Vhd => vhd::open(file)?,
        Format::Vhdx => Box::new(vhdx::Vhdx::open(file)?),
        Format::Vdi => Box::new(vdi::Vdi::open(file)?),
        Format::Qed | Format::Parallels | Format::Bochs | Format::Cloop => {
            return Err(Refusal::Foreign(format).into());
        }
    })
}
