//! A port's `extra_dhcp_opts`. A request adds to them, and the value null removes one.

use crate::input;
use cloud_api::network::ports as api;
use cloud_state::network::DhcpOption;
use hostnet_core::dhcp_options::encode;
use hostnet_core::plan::ExtraOption;
use http_core::Fault;

const NAME: &str = "extra_dhcp_opts";
/// Bytes of one IP version's options, so that an answer stays within one packet.
const BYTES_MAX: usize = 700;
/// Code and length.
const HEADER_BYTES: usize = 4;

pub fn shown(o: &DhcpOption) -> api::DhcpOption {
    api::DhcpOption {
        opt_name: o.name.clone(),
        opt_value: o.value.clone(),
        ip_version: if o.is_v6 { 6 } else { 4 },
    }
}

/// As a host gets them.
pub fn encoded(options: &[DhcpOption]) -> Vec<ExtraOption> {
    options.iter().filter_map(|o| encode(&o.name, &o.value, o.is_v6).ok()).collect()
}

/// Applies a request to a port's options.
pub fn merge(options: &mut Vec<DhcpOption>, changes: Vec<api::ExtraDhcpOption>) -> Result<(), Fault> {
    for new in changes {
        let is_v6 = match new.ip_version {
            None | Some(4) => false,
            Some(6) => true,
            Some(other) => return Err(input::reason(NAME, format!("ip_version {other} is not in [4, 6]"))),
        };

        let code = |name: &str, value: &str| encode(name, value, is_v6).map(|option| option.code);
        let replaced = code(&new.opt_name, new.opt_value.as_deref().unwrap_or_default());
        let replaced = replaced.map_err(|why| input::reason(NAME, why))?;
        // By the code, for an option has a name and a number.
        options.retain(|old| old.is_v6 != is_v6 || code(&old.name, "") != Ok(replaced));
        options.extend(new.opt_value.map(|value| DhcpOption { name: new.opt_name, value, is_v6 }));
    }

    let all = encoded(options);
    let size =
        |is_v6| all.iter().filter(|o| o.is_v6 == is_v6).map(|o| HEADER_BYTES + o.data.len()).sum::<usize>();
    if size(false).max(size(true)) > BYTES_MAX {
        return Err(input::reason(NAME, format!("the options take more than {BYTES_MAX} bytes of a packet")));
    }

    Ok(())
}
