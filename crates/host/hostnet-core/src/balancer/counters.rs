//! A balancer's statistics and flows, by netfilter's netlink messages. A run of `nft` for each balancer and
//! interval would cost a host with hundreds of them a processor.

use super::rules::{COUNTERS, TABLE};
use super::{Balancer, Stats};
use std::collections::BTreeMap;

const HEADER: usize = 16;
/// The types of messages that end an answer.
const ENDS: [u16; 2] = [2, 3];
const REQUEST: u16 = 1;

fn message(kind: u16, flags: u16, family: u8, attributes: &[(u16, &[u8])]) -> Vec<u8> {
    let mut body = vec![family, 0, 0, 0];
    for (kind, value) in attributes {
        body.extend((4 + value.len() as u16).to_ne_bytes().into_iter().chain(kind.to_ne_bytes()));
        body.extend(*value);
        body.resize(body.len().next_multiple_of(4), 0);
    }
    let length = (HEADER + body.len()) as u32;
    [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &(REQUEST | flags).to_ne_bytes(), &[0; 8], &body]
        .concat()
}

/// Asks for all counters of the table.
pub fn list_request() -> Vec<u8> {
    let (get_objects, dump, inet) = (10 << 8 | 19, 0x300, 1);
    message(get_objects, dump, inet, &[(1, format!("{TABLE}\0").as_bytes())])
}

/// Deletes the flows that have this mark.
pub fn delete_request(mark: u32) -> Vec<u8> {
    let (delete, acknowledge) = (1 << 8 | 2, 4);
    message(delete, acknowledge, 0, &[(8, &mark.to_be_bytes()), (21, &[0xff; 4])])
}

fn attribute(mut all: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let [a, b, c, d] = *all.first_chunk()?;
        let length = usize::from(u16::from_ne_bytes([a, b]));
        let value = all.get(4..length)?;
        if u16::from_ne_bytes([c, d]) & 0x3fff == wanted {
            return Some(value);
        }
        all = all.get(length.next_multiple_of(4)..)?;
    }
}

fn counter(attributes: &[u8], stats: &mut BTreeMap<String, Stats>) -> Option<()> {
    let name = str::from_utf8(attribute(attributes, 2)?).ok()?.trim_end_matches('\0');
    let (index, id) = COUNTERS.iter().enumerate().find_map(|(n, c)| Some((n, name.strip_prefix(c)?)))?;
    let (bytes, packets) = (1, 2);
    let value = attribute(attribute(attributes, 4)?, if index == 0 { packets } else { bytes })?;
    let value = u64::from_be_bytes(value.try_into().ok()?);
    (value > 0).then(|| stats.entry(id.to_owned()).or_default().totals[index] = value)
}

/// Takes the counters out of one datagram of an answer. True when more will come.
pub fn read(mut datagram: &[u8], stats: &mut BTreeMap<String, Stats>) -> bool {
    while let Some(&[a, b, c, d, e, f]) = datagram.first_chunk() {
        let length = u32::from_ne_bytes([a, b, c, d]) as usize;
        let attributes =
            datagram.get(HEADER + 4..length).filter(|_| !ENDS.contains(&u16::from_ne_bytes([e, f])));
        let Some(attributes) = attributes else { return false };
        counter(attributes, stats);
        datagram = datagram.get(length.next_multiple_of(4)..).unwrap_or_default();
    }
    true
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
