//! The VNC console of a domain: where QEMU shall serve it ([`Listen`]), and where it does ([`Vnc`]).

use super::Element;

/// Where QEMU shall take VNC clients. It asks them for no password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Listen {
    /// This address of the host, as with Nova. libvirt chooses the port, and every user of the host reaches
    /// it.
    Address(String),
    /// A socket in the domain's folder below `/var/lib/libvirt`, which only root and QEMU may enter.
    Socket,
}

impl Listen {
    pub(super) fn element(&self) -> Element {
        let graphics = Element::new("graphics").with("type", "vnc");
        match self {
            Listen::Address(host) => graphics.with("autoport", "yes").with("listen", host),
            Listen::Socket => graphics.holding([Element::new("listen").with("type", "socket")]),
        }
    }
}

/// The VNC console of a domain that runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Vnc {
    Port(String, u16),
    /// A socket's path, as libvirt's daemon sees it.
    Socket(String),
}

impl Vnc {
    pub(super) fn of(device: &Element) -> Option<Vnc> {
        if device.name != "graphics" || device.attribute("type") != Some("vnc") {
            return None;
        }
        if let Some(path) = device.attribute("socket") {
            return Some(Vnc::Socket(path.to_owned()));
        }

        // (It is -1 while the domain does not run.)
        let port = device.attribute("port")?.parse().ok()?;
        Some(Vnc::Port(device.attribute("listen").unwrap_or("127.0.0.1").to_owned(), port))
    }
}
