//! Members whose hosts are cut off from the storage.

use cloud_state::State;
use cloud_state::compute::{FencePhase, HostFaultKind};
use cloud_state::members::Member;
use http_core::Fault;

/// True if a member runs on a host that is fenced, or is about to be because it has lost the storage. It can
/// do no job there, and so neither raise that fence nor lift it.
pub fn lacks_storage(state: &State, member: &Member) -> bool {
    let all = &state.compute;
    let own = [member.api.ip(), member.peer.ip()];

    all.fences.iter().any(|fence| {
        let has_lost_storage = all.host_fault(&fence.host) == Some(HostFaultKind::NoStorage);
        let is_shut_out = has_lost_storage || fence.phase >= FencePhase::Raising;
        let Some(addresses) = fence.addresses.as_ref().filter(|all| is_shut_out && !all.is_empty()) else {
            return false;
        };

        // The cloud and the storage may have different networks.
        let facts = all.hosts.get(&fence.host).and_then(|host| host.facts.as_ref());
        let towards_cloud = facts.and_then(|facts| facts.address.parse().ok());
        own.iter().any(|address| addresses.contains(address) || towards_cloud == Some(*address))
    })
}

/// Refuses to remove the last member that could lift the fences of the others.
pub fn check_removal(state: &State, name: &str) -> Result<(), Fault> {
    let members = &state.members.members;
    let is_able =
        |member: &Member| member.node.is_some() && !member.is_leaving && !lacks_storage(state, member);
    let has_fenced_member = members.iter().any(|member| lacks_storage(state, member));
    let has_other = members.iter().any(|member| member.name != name && is_able(member));

    if has_fenced_member && !has_other && members.get(name).is_some_and(is_able) {
        return Err(Fault::conflict(format!(
            "Only {name} can lift the fences of the other members' hosts. Remove it when they are lifted."
        )));
    }
    Ok(())
}
