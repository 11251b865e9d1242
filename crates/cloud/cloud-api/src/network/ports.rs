//! The typed parts of ports.

use crate::{Between, Defaulted, List, Text, request};

/// The field `extra_dhcp_opts`.
pub type ExtraDhcpOptions = Defaulted<List<ExtraDhcpOption, 64>>;

request! {
    /// An option by dnsmasq's name, or by its number. Without a value it is removed.
    pub struct ExtraDhcpOption: Closed {
        opt_name: Text<1, 64>,
        opt_value: Option<Text<0, 255>>,
        ip_version: Option<Between<4, 6>>,
    }
}
