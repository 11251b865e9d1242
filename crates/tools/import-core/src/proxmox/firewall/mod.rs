//! A guest's firewall, as the rules of a security group for each card.
//!
//! The group never admits more than the firewall did. A rule that admits, and that no group can express, is
//! left out. One that drops counts for more traffic than it did. Each such rule gets a note.

mod flows;
mod services;
mod syntax;
#[cfg(test)]
mod tests;

pub use syntax::FirewallFile;

use core::net::IpAddr;
use flows::{ALL_PEERS, ALL_PORTS, Flow, ICMP, ICMP_V6, Peers};
use ipnet::IpNet;
use serde_json::Value;
use std::collections::BTreeSet;
use syntax::Rule;

/// Of one direction of a card. Each rule that drops can split all later ones.
const FLOWS_MAX: usize = 2000;

/// The options that need not come: they are read here, concern logs, or say what port security always does.
const HARMLESS_OPTIONS: &str = "enable policy_in policy_out log_level_in log_level_out dhcp=1 ndp=1 radv=0 \
    macfilter=1 ipfilter ips=0";

#[derive(Clone, Copy)]
struct Direction {
    /// As Proxmox calls it, and as a security group does.
    kind: &'static str,
    name: &'static str,
    /// The option of a rule that has the other end's addresses.
    peer_option: &'static str,
    default_policy: &'static str,
}

const DIRECTIONS: [Direction; 2] = [
    Direction { kind: "in", name: "ingress", peer_option: "source", default_policy: "drop" },
    Direction { kind: "out", name: "egress", peer_option: "dest", default_policy: "accept" },
];

/// What guards a card with `firewall=1`.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Filter {
    /// The rules are not known, so nothing passes.
    #[default]
    Closed,
    Off,
    /// Those of its security group.
    Rules(Vec<Value>),
}

pub struct Firewall {
    pub guest: FirewallFile,
    /// It has the groups, aliases and IP sets that all guests share, and the main switch.
    pub cluster: Option<FirewallFile>,
}

/// An address, a network, or a range like `10.0.0.1-10.0.0.9`.
fn literal(text: &str) -> Option<Peers> {
    if let Ok(net) = text.parse::<IpNet>() {
        return Peers::between(net.network(), net.broadcast());
    }

    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Peers::between(first.parse::<IpAddr>().ok()?, last.parse().ok()?)
}

/// A rule's flows. ICMP exists only in its own family of addresses.
fn product(peers: &[Peers], services: &[services::Service]) -> Vec<Flow> {
    let mut flows = Vec::new();
    for &peers in peers {
        let foreign = Some(if peers.is_v6 { ICMP } else { ICMP_V6 });
        let own = services.iter().filter(|(protocol, _)| *protocol != foreign);
        flows.extend(own.map(|&(protocol, ports)| Flow { peers, protocol, ports }));
    }
    flows
}

impl Firewall {
    /// The files in which a name is looked up, and the name without `dc/` or `guest/`.
    fn scope<'n>(&self, name: &'n str) -> (Vec<&FirewallFile>, &'n str) {
        match name.split_once('/') {
            Some(("dc", name)) => (self.cluster.iter().collect(), name),
            Some(("guest", name)) => (vec![&self.guest], name),
            _ => ([&self.guest].into_iter().chain(&self.cluster).collect(), name),
        }
    }

    fn address(&self, text: &str) -> Result<Peers, String> {
        let (files, name) = self.scope(text);
        let aliased = || literal(files.iter().find_map(|file| file.aliases.get(name))?);
        literal(text)
            .or_else(aliased)
            .ok_or_else(|| format!("{text} is no address, and no alias of these files"))
    }

    fn peers(&self, text: &str) -> Result<Vec<Peers>, String> {
        let Some(set) = text.strip_prefix('+') else {
            return text.split(',').map(|part| self.address(part)).collect();
        };

        let (files, name) = self.scope(set);
        let entries = files.iter().find_map(|file| file.sets.get(name));
        let entries = entries.ok_or_else(|| format!("these files have no IP set {set}"))?;

        // The most specific entry decides.
        let mut resolved = Vec::new();
        for entry in entries {
            resolved.push((self.address(entry.trim_start_matches('!'))?, entry.starts_with('!')));
        }
        resolved.sort_by_key(|(peers, is_exception)| (!(peers.range.1 - peers.range.0), *is_exception));

        let mut members: Vec<Peers> = Vec::new();
        for (peers, is_exception) in resolved {
            members = members.into_iter().flat_map(|member| member.without(peers)).collect();
            members.extend((!is_exception).then_some(peers));
        }
        Ok(members)
    }

    /// A rule's flows. If it has a condition that no group can express, they are more than it matches, and
    /// the second value says why.
    fn flows(&self, rule: &Rule, direction: Direction) -> (Vec<Flow>, Option<String>) {
        let mut rule = rule.clone();
        let mut obstacle = None;

        let services = services::take(&mut rule).unwrap_or_else(|why| {
            obstacle = Some(why);
            vec![(None, ALL_PORTS)]
        });
        let peers =
            rule.options.remove(direction.peer_option).map_or(Ok(ALL_PEERS.into()), |text| self.peers(&text));
        let peers = peers.unwrap_or_else(|why| {
            obstacle = Some(why);
            ALL_PEERS.into()
        });

        let other = rule.options.keys().find(|option| !["i", "log"].contains(&option.as_str()));
        (
            product(&peers, &services),
            obstacle.or(other.map(|option| format!("a security group has no -{option} there"))),
        )
    }

    /// A card's rules in their order, with those of its groups.
    fn rules_of(&self, card: &str) -> Result<Vec<&Rule>, String> {
        let is_for_card = |rule: &&Rule| rule.options.get("i").is_none_or(|name| name == card);

        let mut rules = Vec::new();
        for rule in self.guest.rules.iter().filter(is_for_card) {
            if rule.kind != "group" {
                rules.push(rule);
                continue;
            }

            let group = self.cluster.as_ref().and_then(|cluster| cluster.groups.get(&rule.action));
            let missing = || {
                format!(
                    "its firewall uses the group {}: put the cluster.fw that has it beside its file",
                    rule.action
                )
            };
            rules.extend(group.ok_or_else(missing)?.iter().filter(is_for_card));
        }
        Ok(rules)
    }

    /// What a card admits in one direction.
    fn admitted(
        &self,
        card: &str,
        direction: Direction,
        notes: &mut Vec<String>,
    ) -> Result<BTreeSet<Flow>, String> {
        let policy = self.guest.options.get(&format!("policy_{}", direction.kind));
        let action = policy.map_or(direction.default_policy, String::as_str).to_owned();
        let last = Rule { text: action.clone(), kind: direction.kind.to_owned(), action, options: [].into() };

        let mut admitted = BTreeSet::new();
        let mut dropped = Vec::new();
        let mut is_narrowed = false;
        for rule in self.rules_of(card)?.into_iter().chain([&last]).filter(|rule| rule.kind == direction.kind)
        {
            let (mut flows, obstacle) = self.flows(rule, direction);
            let admits = rule.action == "accept" || rule.action.ends_with("(accept)");

            match (admits, obstacle) {
                (true, Some(why)) => {
                    notes.push(format!("Its {card} comes without the rule `{}`: {why}.", rule.text))
                }
                (false, Some(why)) => {
                    notes
                        .push(format!("On {card}, the rule `{}` closes more than it did: {why}.", rule.text));
                    dropped.extend(flows);
                }
                (false, None) => dropped.extend(flows),
                (true, None) => {
                    for earlier in &dropped {
                        flows = flows
                            .into_iter()
                            .flat_map(|flow| flow.without(*earlier, &mut is_narrowed))
                            .collect();
                        check_count(card, flows.len())?;
                    }
                    admitted.extend(flows);
                }
            }
            check_count(card, admitted.len())?;
        }

        if is_narrowed {
            let name = direction.name;
            notes.push(format!(
                "Where a rule of {card} drops one protocol, its {name} admits only TCP, UDP and ICMP."
            ));
        }
        Ok(admitted)
    }

    pub fn filter(&self, card: &str, notes: &mut Vec<String>) -> Result<Filter, String> {
        if !self.guest.is_enabled() || self.cluster.as_ref().is_some_and(|cluster| !cluster.is_enabled()) {
            return Ok(Filter::Off);
        }

        for (key, value) in &self.guest.options {
            if !HARMLESS_OPTIONS
                .split_whitespace()
                .any(|entry| entry == key || entry == format!("{key}={value}"))
            {
                notes.push(format!("The firewall of {card} comes without its option {key}."));
            }
        }

        let mut rules = Vec::new();
        for direction in DIRECTIONS {
            for rule in
                self.admitted(card, direction, notes)?.iter().flat_map(|flow| flow.rules(direction.name))
            {
                if !rules.contains(&rule) {
                    rules.push(rule);
                }
                check_count(card, rules.len())?;
            }
        }
        Ok(Filter::Rules(rules))
    }
}

fn check_count(card: &str, count: usize) -> Result<(), String> {
    let message =
        format!("the firewall of {card} would need over {FLOWS_MAX} rules: import it without --firewall");
    crate::check(count <= FLOWS_MAX, &message)
}
