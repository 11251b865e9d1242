//! A balancer's statistics and flows, by netfilter's netlink messages. A run of `nft` for each balancer and
//! interval would cost a host with hundreds of them a processor.

use super::rules::{COUNTERS, TABLE};
use super::{Balancer, Stats};
use crate::netlink::{self, Message};
use std::collections::BTreeMap;

/// Asks for all counters of the table.
pub fn list_request() -> Vec<u8> {
    let get_objects = 10 << 8 | 19;
    let dump = 0x300;
    let inet = 1;
    netlink::request(get_objects, dump, inet, &[(1, format!("{TABLE}\0").as_bytes())])
}

/// Deletes the flows that have this mark.
pub fn delete_request(mark: u32) -> Vec<u8> {
    let delete = 1 << 8 | 2;
    let acknowledge = 4;
    netlink::request(delete, acknowledge, 0, &[(8, &mark.to_be_bytes()), (21, &[0xff; 4])])
}

fn counter(message: Message<'_>, stats: &mut BTreeMap<String, Stats>) -> Option<()> {
    let name = message.name(2)?;
    let (index, id) = COUNTERS.iter().enumerate().find_map(|(n, c)| Some((n, name.strip_prefix(c)?)))?;
    let bytes = 1;
    let packets = 2;
    let wanted = if index == 0 { packets } else { bytes };
    let (_, value) = netlink::attributes(message.get(4)?).find(|(kind, _)| *kind == wanted)?;
    let value = u64::from_be_bytes(value.try_into().ok()?);
    (value > 0).then(|| stats.entry(id.to_owned()).or_default().totals[index] = value)
}

/// Takes the counters out of one datagram of an answer. True when more will come.
pub fn read(datagram: &[u8], stats: &mut BTreeMap<String, Stats>) -> bool {
    let mut has_more = false;
    for message in netlink::messages(datagram) {
        if message.is_last() {
            return false;
        }
        counter(message, stats);
        has_more = true;
    }

    has_more
}

/// Counts the open connections in the lines of `/proc/net/nf_conntrack`.
pub fn count_active(
    balancer: &Balancer,
    lines: impl Iterator<Item = String>,
    stats: &mut BTreeMap<String, Stats>,
) {
    let key = |l: &super::settings::Listener| (l.transport(), l.port);
    let listeners: BTreeMap<_, _> = balancer.listeners.iter().map(|l| (key(&l.settings), &l.id)).collect();
    let listener = |line: &str| {
        let first = |name: &str| line.split(' ').find_map(|word| word.strip_prefix(name));
        let transport = ["udp", "tcp"].into_iter().find(|t| line.split_whitespace().nth(2) == Some(t))?;
        let is_open = transport == "udp" || line.contains(" ESTABLISHED ");
        (is_open && first("dst=")?.parse() == Ok(balancer.address)).then_some(())?;
        listeners.get(&(transport, first("dport=")?.parse().ok()?))
    };

    for id in lines.filter_map(|line| listener(&line)) {
        stats.entry((*id).clone()).or_default().active += 1;
    }
}
