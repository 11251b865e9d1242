//! The bits of a packet's mark by which the filters ([`crate::rules`]), connection tracking
//! ([`crate::flows`]) and the guard ([`crate::guard`]) inform each other.
//!
//! Only packets from or to a guest have them, and only within one hook of the bridge.

/// Set on each packet of a known guest.
pub const GUEST: u32 = 1;
/// The agent of release adac8ea, which may serve another cloud on the same host, sets any of these bits in
/// place of [`GUEST`]. It also uses the next one.
pub const ANY_GUEST: u32 = 0x00ff_ffff;

/// The hooks of a bridge that packets of guests pass: to each other, to the host, from the host.
pub const HOOKS: [&str; 3] = ["forward", "input", "output"];

/// The sending or the receiving port of a packet. Each is filtered and tracked on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Side {
    /// Its label in the names of chains.
    pub name: &'static str,
    /// The expression for its device.
    pub device: &'static str,
    /// The hook in which packets have no device on this side.
    pub absent_in: &'static str,
    /// The port's filter has not seen the packet yet.
    pub unfiltered: u32,
    /// The packet is a reply in one of the port's connections.
    pub reply: u32,
    /// Only a rule of the port's security groups can have accepted the packet.
    pub by_rule: u32,
}

/// The port that sends.
pub const FROM: Side = Side {
    name: "from",
    device: "iifname",
    absent_in: "output",
    unfiltered: 1 << 25,
    reply: 1 << 26,
    by_rule: 1 << 27,
};
/// The port that receives.
pub const TO: Side = Side {
    name: "to",
    device: "oifname",
    absent_in: "input",
    unfiltered: 1 << 28,
    reply: 1 << 29,
    by_rule: 1 << 30,
};

/// The sides that packets have in a hook.
pub fn sides(hook: &str) -> impl Iterator<Item = Side> {
    [FROM, TO].into_iter().filter(move |side| side.absent_in != hook)
}

/// The statement that sets these bits.
pub fn set(bits: u32) -> String {
    format!("meta mark set meta mark | {bits:#010x}")
}

/// The match for packets with any of these bits.
pub fn any(bits: u32) -> String {
    format!("meta mark & {bits:#010x} != 0")
}

/// The match for packets with none of these bits.
pub fn none(bits: u32) -> String {
    format!("meta mark & {bits:#010x} == 0")
}
