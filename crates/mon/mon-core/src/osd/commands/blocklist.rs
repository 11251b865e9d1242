//! `osd blocklist [range] add|rm`, `ls` and `clear`.
//!
//! The map has two lists. One names processes, or with port and nonce 0 whole hosts. The other names
//! networks, with the length of the prefix in the place of the nonce.

use crate::osd;
use crate::osd::blocklist::merge_extensions;
use crate::run::Run::{self, Osd, Read};
use crate::state::View;
use command::print::{bare, fmt_g};
use command::{Answer, CommandRequest, done, fail, need, render, text_outs};
use core::net::{IpAddr, SocketAddr};
use levels::StorageLevel;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use types::osdmap::{Blocklist, OsdMap};
use types::{AddrType, EntityAddr, Errno, features};

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("osd blocklist", Osd(change)),
    ("osd blacklist", Osd(change)),
    ("osd blocklist ls", Read(list)),
    ("osd blacklist ls", Read(list)),
    ("osd blocklist clear", Osd(clear)),
    ("osd blacklist clear", Osd(clear)),
];

/// The feature of an OSD that enforces ranges (`CEPH_FEATUREMASK_RANGE_BLOCKLIST`). Early 16.2 lacks it.
const RANGE_BLOCKLIST: u64 = (1 << 34) | features::INCARNATION_3;

/// Parses `1.2.3.4:0/123`, `v1:…`, `[::1]:0/1` or `fd00::/64`. Without a type it is v2, as with stock.
fn parse_addr(text: &str) -> Option<EntityAddr> {
    let text = text.trim();
    let kinds = [("v1:", AddrType::Legacy), ("v2:", AddrType::Msgr2), ("any:", AddrType::Any)];
    let typed = kinds.into_iter().find_map(|(prefix, kind)| Some((kind, text.strip_prefix(prefix)?)));
    let (kind, rest) = typed.unwrap_or((AddrType::Msgr2, text));
    let (host, nonce) = rest.split_once('/').unwrap_or((rest, "0"));
    let without_port = || Some(SocketAddr::new(host.trim_matches(['[', ']']).parse::<IpAddr>().ok()?, 0));
    Some(EntityAddr::new(kind, host.parse().ok().or_else(without_port)?, nonce.parse().ok()?))
}

/// The entry that a command names. It holds for every protocol.
fn parse_entry(a: &CommandRequest) -> Result<EntityAddr, (Errno, String)> {
    let invalid = |text| Err((Errno::EINVAL, text));
    if a.has("range") && a.text("range") != "range" {
        return invalid("Did you mean to specify \"osd blocklist range\"?".to_owned());
    }

    let text = need(a, "addr")?;
    let Some(addr @ EntityAddr { sock: Some(sock), nonce, .. }) = parse_addr(&text) else {
        return invalid(format!("unable to parse address {text}"));
    };

    if !a.has("range") {
        Ok(EntityAddr { kind: AddrType::Any, ..addr })
    } else if sock.port() != 0 || nonce == 0 {
        invalid(format!("You specified a range command, but {addr} does not parse as a CIDR range"))
    } else if nonce > if sock.is_ipv4() { 32 } else { 128 } {
        invalid("Too many bits in range for that protocol!".to_owned())
    } else {
        Ok(EntityAddr { kind: AddrType::Cidr, ..addr })
    }
}

/// An entry as stock prints it: only a range has its type in front.
pub(crate) fn show(entry: &EntityAddr) -> String {
    if entry.kind == AddrType::Cidr { entry.to_string() } else { bare(entry) }
}

fn list_for<'a>(map: &'a mut OsdMap, entry: &EntityAddr) -> &'a mut Blocklist {
    Arc::make_mut(if entry.kind == AddrType::Cidr { &mut map.range_blocklist } else { &mut map.blocklist })
}

fn require_ranges(v: &View, map: &OsdMap) -> Result<(), (Errno, String)> {
    // Monitors of 0.3 neither list a range nor end it, so after a rollback it would hold for good.
    if v.mon.level < StorageLevel::V3 {
        let text = format!(
            "blocklisting a range needs format level {}: finalize the upgrade first, with `ceph format-level \
             finalize`",
            StorageLevel::V3
        );
        return Err((Errno::EOPNOTSUPP, text));
    }

    let lacks_it = |osd: &types::OsdId| {
        map.is_up(*osd) && map.osd_xinfo[osd.0 as usize].features & RANGE_BLOCKLIST != RANGE_BLOCKLIST
    };
    match map.osds().find(lacks_it) {
        Some(osd) => {
            Err((Errno::EOPNOTSUPP, format!("osd.{osd} would not enforce a range: upgrade it first")))
        }
        None => Ok(()),
    }
}

fn change(v: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let entry = parse_entry(a)?;
    match a.str("blocklistop").or_else(|| a.str("blacklistop")).as_deref() {
        Some("add") => add(v, osd, a, entry),
        Some("rm") => remove(osd, entry),
        _ => fail(Errno::EINVAL, ""),
    }
}

fn add(v: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest, entry: EntityAddr) -> Answer {
    if entry.kind == AddrType::Cidr {
        require_ranges(v, osd.peek())?;
    }

    let seconds = a.float("expire").unwrap_or_else(|| v.cfg.settings.num("mon_osd_blocklist_default_expire"));
    if !(0.0..=1e9).contains(&seconds) {
        return fail(Errno::EINVAL, "invalid expiry");
    }

    let until = v.now + Duration::from_secs_f64(seconds);
    if entry.kind == AddrType::Cidr {
        list_for(osd.next(), &entry).insert(entry, until);
    } else {
        osd.blocklist_until(entry, until);
    }
    done(format!("blocklisting {} until {until} ({} sec)", show(&entry), fmt_g(seconds, 6)))
}

fn remove(osd: &mut osd::Pending<'_>, entry: EntityAddr) -> Answer {
    // An extension has another protocol, and so may an entry of releases up to 0.3.
    let is_it = |listed: &EntityAddr| (listed.sock, listed.nonce) == (entry.sock, entry.nonce);
    let map = osd.peek();
    let list = if entry.kind == AddrType::Cidr { &map.range_blocklist } else { &map.blocklist };
    if !list.keys().any(is_it) {
        return text_outs("", format!("{} isn't blocklisted", show(&entry)));
    }

    list_for(osd.next(), &entry).retain(|listed, _| !is_it(listed));
    done(format!("un-blocklisting {}", show(&entry)))
}

/// As with stock, the JSON is two documents: the addresses, and then the ranges.
fn list(v: &View, a: &CommandRequest) -> Answer {
    let part = |list: &Blocklist, key: &str| {
        let rows = list.iter().map(|(entry, until)| json!({key: bare(entry), "until": until.to_string()}));
        let lines = || list.iter().map(|(entry, until)| format!("{} {until}\n", show(entry))).collect();
        render(a, &rows.collect(), lines)
    };

    let map = &v.osd.map;
    let addresses = merge_extensions(&map.blocklist);
    let mut output = part(&addresses, "addr")?;
    let ranges = part(&map.range_blocklist, "range")?;
    output.data.extend(ranges.data);
    output.outs = format!("listed {} entries", addresses.len() + map.range_blocklist.len());
    Ok(output)
}

fn clear(_: &View, osd: &mut osd::Pending<'_>, _: &CommandRequest) -> Answer {
    let map = osd.next();
    (map.blocklist, map.range_blocklist) = Default::default();
    done(" removed all blocklist entries")
}
