//! The service's own checks, for records that come by an import.

use crate::{dhcp_options, rule_match};
use cloud_api::network::{groups, ports};
use cloud_api::{Invalid, Json, Parse};
use cloud_state::Ctx;
use cloud_state::network::{GroupRule, Port};
use http_core::Fault;

pub use crate::dns::{parse_domain, set_name};
pub use crate::floating::set_name as set_floating_name;
pub use crate::input::mac;
pub use crate::quotas::DEFAULTS as QUOTAS;

fn refusal(Invalid { field, reason, .. }: Invalid) -> Fault {
    Fault::bad_request(format!("Its field {} cannot be read: {reason}", field.unwrap_or_default()))
}

/// A rule of a security group, without its group.
pub fn rule(ctx: &Ctx<'_>, settings: &Json) -> Result<GroupRule, Fault> {
    rule_match::read(ctx, groups::RuleSettings::parse(settings, 0).map_err(refusal)?)
}

/// Gives a port all of these `extra_dhcp_opts`, or none.
pub fn set_dhcp_options(port: &mut Port, list: &Json) -> Result<(), Fault> {
    let parse = |option| ports::ExtraDhcpOption::parse(option, 0).map_err(refusal);
    let mut options = Vec::new();
    dhcp_options::merge(
        &mut options,
        list.as_array().into_iter().flatten().map(parse).collect::<Result<_, _>>()?,
    )?;
    port.dhcp_options = options;
    Ok(())
}
