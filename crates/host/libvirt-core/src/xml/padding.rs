//! Memory of an odd size, with which QEMU before 9.0 misses no write of an emulated guest in a migration.
//!
//! That QEMU forgets the pages in its TLB when it collects dirty pages 64 at a time. It takes them singly if
//! the memory's size is no multiple of that. libvirt rounds sizes to MiB, so QEMU gets arguments of ours,
//! which override libvirt's.

use super::Element;

/// Migrations and saved memory name the memory by this id, so it must never change.
const BACKEND: &str = "padded-ram";
/// QEMU rounds sizes to this.
const PADDING_KIB: u64 = 8;

const COMMAND_LINE: &str = "qemu:commandline";

/// libvirt logs a domain with this element as tainted (`custom-argv`).
pub(super) fn command_line() -> Element {
    Element::new(COMMAND_LINE).with("xmlns:qemu", "http://libvirt.org/schemas/domain/qemu/1.0")
}

fn choice_of_backend() -> String {
    format!("memory-backend={BACKEND}")
}

/// Adds two pages to a domain's memory.
pub(crate) fn pad(domain: &mut Element) {
    let Some(kib) = domain.child("memory").and_then(|memory| memory.text.parse::<u64>().ok()) else { return };
    let size = format!("size={}k", kib.saturating_add(PADDING_KIB));
    let backend = format!("memory-backend-ram,id={BACKEND},{size}");
    let words = ["--m", &size, "--object", &backend, "--machine", &choice_of_backend()];
    let arguments = words.map(|word| Element::new("qemu:arg").with("value", word));

    match domain.children.iter_mut().find(|child| child.name == COMMAND_LINE) {
        Some(line) => drop(line.children.splice(..0, arguments)),
        None => domain.children.push(command_line().holding(arguments)),
    }
}

pub(crate) fn is_padded(domain: &Element) -> bool {
    let mut words = domain.child(COMMAND_LINE).into_iter().flat_map(|line| &line.children);
    words.any(|word| word.attribute("value") == Some(&choice_of_backend()))
}
