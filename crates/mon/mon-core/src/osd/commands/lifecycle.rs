//! OSD life cycle commands: new, create, in, out, down, rm, destroy, purge, reweight, lost, stop.

use crate::auth::make_entity;
use crate::osd::commands::map::osd_id;
use crate::osd::{set_primary_affinity, set_state, set_weight};
use crate::run::Run::{self, Across, Osd};
use crate::state::Keys;
use crate::state::{PendingState, View};
use crate::volatile::VolatileState;
use crate::{auth, osd};
use cephx::crypto::CryptoKey;
use command::print::fmt_g;
use command::{Answer, CommandRequest, done, fail, need, need_float, render};
use crush::to_f32;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::osdmap::{AFFINITY_MAX, OsdMap, state};
use types::pgstat::pg_state;
use types::{Errno, Fsid, OsdId};

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("osd new", Across(new)),
    ("osd create", Osd(create)),
    ("osd out", Osd(out_in)),
    ("osd in", Osd(out_in)),
    ("osd down", Osd(down)),
    ("osd stop", Across(stop)),
    ("osd rm", Across(rm)),
    ("osd lost", Osd(lost)),
    // `osd destroy` and `osd purge` are the manager's, which checks first that no PG needs the OSD.
    ("osd destroy-actual", Across(destroy)),
    ("osd purge-actual", Across(purge)),
    ("osd purge-new", Across(purge)),
    ("osd reweight", Osd(reweight)),
    ("osd reweightn", Osd(reweightn)),
    ("osd primary-affinity", Osd(affinity)),
    ("osd set-group", Osd(group)),
    ("osd unset-group", Osd(group)),
    ("osd add-noup", Osd(group)),
    ("osd add-nodown", Osd(group)),
    ("osd add-noin", Osd(group)),
    ("osd add-noout", Osd(group)),
    ("osd rm-noup", Osd(group)),
    ("osd rm-nodown", Osd(group)),
    ("osd rm-noin", Osd(group)),
    ("osd rm-noout", Osd(group)),
];

/// `mon_max_osd`.
const OSDS_MAX: i32 = 10_000;

/// Ids of `ids`: numbers, `osd.N`, `any`/`all`/`*`.
fn parse_ids(osd: &osd::Pending<'_>, a: &CommandRequest) -> Result<Vec<OsdId>, (Errno, String)> {
    let words = a.list("ids");
    if words.iter().any(|w| matches!(w.as_str(), "any" | "all" | "*")) {
        return Ok(osd.peek().osds().collect());
    }

    words
        .iter()
        .map(|w| {
            let n = w.strip_prefix("osd.").unwrap_or(w);
            n.parse::<i32>().ok().filter(|n| *n >= 0).map(OsdId).ok_or_else(|| {
                (Errno::EINVAL, format!("Expected option value to be integer, got '{w}'invalid osd id-1"))
            })
        })
        .collect()
}

/// Makes room for an id and marks it as existing, new and in.
fn add_osd(m: &mut OsdMap, o: OsdId, uuid: Fsid) {
    if m.max_osd <= o.0 {
        m.set_max_osd(o.0 + 1);
    }
    set_weight(m, o, types::osdmap::WEIGHT_IN);
    set_state(m, o, state::EXISTS | state::NEW, true);
    Arc::make_mut(&mut m.osd_uuid)[o.0 as usize] = uuid;
}

fn free_id(m: &OsdMap) -> i32 {
    (0..).find(|i| !m.exists(OsdId(*i))).unwrap_or(0)
}

fn by_uuid(m: &OsdMap, u: Fsid) -> Option<OsdId> {
    m.osds().find(|o| m.uuid(*o) == Some(u))
}

fn uuid_arg(a: &CommandRequest) -> Result<Fsid, (Errno, String)> {
    let t = need(a, "uuid")?;
    t.parse().map_err(|()| (Errno::EINVAL, format!("invalid UUID value '{t}'.")))
}

fn id_out(a: &CommandRequest, o: OsdId) -> Answer {
    render(a, &json!({"osdid": o.0}), || format!("{o}\n"))
}

fn new(_: &View, _: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let uuid = uuid_arg(a)?;
    let requested_id = match a.str("id") {
        Some(_) => Some(osd_id(a, "id")?),
        None => None,
    };

    let mut secrets: BTreeMap<String, String> = BTreeMap::new();
    let input = String::from_utf8_lossy(&a.input).trim().to_owned();
    if !input.is_empty() {
        let Ok(Value::Object(o)) = serde_json::from_str::<Value>(&input) else {
            return fail(Errno::EINVAL, "unable to parse json");
        };
        for (k, v) in o {
            if let Some(s) = v.as_str() {
                secrets.insert(k, s.to_owned());
            }
        }
    }

    let key = match secrets.get("cephx_secret") {
        None => None,
        Some(s) => match CryptoKey::from_base64(s) {
            Ok(k) => Some(k),
            Err(_) => return fail(Errno::EINVAL, "invalid cephx secret."),
        },
    };

    let lockbox = secrets.get("cephx_lockbox_secret").cloned();
    match (&lockbox, secrets.get("dmcrypt_key")) {
        (Some(_), None) => return fail(Errno::EINVAL, "couldn't find dm-crypt key"),
        (None, Some(_)) => return fail(Errno::EINVAL, "couldn't find lockbox secret"),
        _ => {}
    }

    if key.is_none() && lockbox.is_some() {
        return fail(Errno::EINVAL, "requires a cephx secret.");
    }
    let Ok(lockbox) = lockbox.as_deref().map(CryptoKey::from_base64).transpose() else {
        return fail(Errno::EINVAL, "invalid lockbox secret");
    };

    let m = d.osd.peek();
    let have = by_uuid(m, uuid);
    let o = match (have, requested_id) {
        (Some(h), Some(w)) if h != w => {
            return fail(Errno::EEXIST, format!("uuid {uuid} already in use for different id {h}"));
        }
        (Some(h), _) => h,
        (None, Some(w)) => {
            if w.0 < 0 || w.0 >= OSDS_MAX {
                return fail(Errno::ERANGE, format!("id {w} is out of range"));
            }
            let destroyed = m.state_of(w) & state::DESTROYED != 0;
            if m.exists(w) && !destroyed {
                return fail(Errno::EINVAL, format!("id {w} already in use and does not match uuid {uuid}"));
            }
            w
        }
        (None, None) => OsdId(free_id(m)),
    };

    if o.0 >= OSDS_MAX {
        return fail(Errno::ERANGE, "too many OSDs");
    }

    let name = format!("osd.{o}");
    if let (Some(k), Some(e)) = (&key, d.auth.entities.get(&name))
        && !k.same_secret(&e.key)
    {
        return fail(Errno::EEXIST, format!("key for {name} exists but does not match"));
    }

    let lockbox_name = format!("client.osd-lockbox.{uuid}");
    let luks_name = format!("dm-crypt/osd/{uuid}/luks");

    // An OSD that is there already is given no key afterwards: who asks again must ask for the same.
    let unknown = |entity: &str| d.auth.entities.get(entity).is_none();
    if have.is_some() && (key.is_some() && unknown(&name) || lockbox.is_some() && unknown(&lockbox_name)) {
        return fail(Errno::EEXIST, format!("osd.{o} exists without the given secrets"));
    }

    // Another passphrase would lock the OSD's disks for good.
    if let (Some(given), Some(known)) = (secrets.get("dmcrypt_key"), d.keys.get(&luks_name))
        && known != given.as_bytes()
    {
        return fail(Errno::EEXIST, "dm-crypt key already exists and does not match");
    }

    if let (Some(k), Some(e)) = (&lockbox, d.auth.entities.get(&lockbox_name))
        && !k.same_secret(&e.key)
    {
        return fail(Errno::EEXIST, format!("key for {lockbox_name} exists but does not match"));
    }

    if have.is_none() {
        let m = d.osd.next();
        let reused = m.state_of(o) & state::DESTROYED != 0;
        add_osd(m, o, uuid);
        set_state(m, o, state::DESTROYED, false);
        if reused {
            set_state(m, o, state::NEW, true);
        }
    }

    if let Some(k) = key {
        let caps = [("osd", "allow *"), ("mon", "allow profile osd"), ("mgr", "allow profile osd")];
        let caps = caps.iter().map(|(s, c)| ((*s).to_owned(), (*c).to_owned())).collect();
        d.auth.entities.set(name, make_entity(k, &caps));
    }

    if let Some(k) = lockbox {
        let caps = [("mon".to_owned(), format!("allow command \"config-key get\" with key=\"{luks_name}\""))];
        d.auth.entities.set(lockbox_name, make_entity(k, &caps.into()));
        if let Some(secret) = secrets.get("dmcrypt_key") {
            d.keys.set(luks_name, bytes::Bytes::from(secret.clone()));
        }
    }

    if let Some(class) = secrets.get("crush_device_class") {
        let crush = Arc::make_mut(&mut d.osd.next().crush);
        crush.name_map.entry(o.0).or_insert_with(|| format!("osd.{o}"));
        if let Err(e) = crush.set_device_class(o.0, class) {
            return fail(Errno::EINVAL, e.to_string());
        }
    }

    id_out(a, o)
}

fn create(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let uuid = if a.has("uuid") { uuid_arg(a)? } else { Fsid::default() };
    let m = osd.peek();
    let requested_id = if a.has("id") { Some(osd_id(a, "id")?) } else { None };
    let have = (!uuid.is_zero()).then(|| by_uuid(m, uuid)).flatten();
    let o = match (have, requested_id) {
        (Some(h), Some(w)) if h != w => {
            return fail(Errno::EEXIST, format!("uuid {uuid} already in use for different id {h}"));
        }
        (Some(h), _) => return id_out(a, h),
        (None, Some(w)) if m.exists(w) => {
            return fail(Errno::EINVAL, format!("id {w} already in use and does not match uuid {uuid}"));
        }
        (None, Some(w)) => w,
        (None, None) => OsdId(free_id(m)),
    };

    if o.0 < 0 || o.0 >= OSDS_MAX {
        return fail(Errno::ERANGE, "too many OSDs");
    }

    add_osd(osd.next(), o, uuid);
    id_out(a, o)
}

fn out_in(v: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let out = a.prefix == "osd out";
    let all = a.list("ids").iter().any(|w| matches!(w.as_str(), "any" | "all" | "*"));
    let ids = parse_ids(osd, a)?;
    let mut text = String::new();
    for o in ids {
        if !osd.peek().exists(o) {
            text += &format!("osd.{o} does not exist. ");
            continue;
        }

        if out {
            osd.keep_out(o);
        } else {
            osd.pardon_limp(v, o);
        }

        let m = osd.peek();
        if out == m.is_out(o) && all {
            continue;
        }
        if out == m.is_out(o) {
            text += &format!("osd.{o} is already {}. ", if out { "out" } else { "in" });
            continue;
        }

        let old = m.weight_of(o);
        let back = m.xinfo(o).map_or(0, |x| x.old_weight);
        let m = osd.next();
        if out {
            set_weight(m, o, 0);
            // A weight that was not 1 comes back with `osd in`.
            Arc::make_mut(&mut m.osd_xinfo)[o.0 as usize].old_weight =
                if old == types::osdmap::WEIGHT_IN { 0 } else { old };
            text += &format!("marked out osd.{o}. ");
        } else {
            set_weight(m, o, if back > 0 { back } else { types::osdmap::WEIGHT_IN });
            set_state(m, o, state::AUTOOUT | state::NEW, false);
            text += &format!("marked in osd.{o}. ");
        }
    }

    done(text)
}

fn down(v: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let ids = parse_ids(osd, a)?;
    let mut text = String::new();
    for o in ids {
        if !osd.peek().exists(o) {
            text += &format!("osd.{o} does not exist. ");
            continue;
        }

        if osd.peek().is_down(o) {
            text += &format!("osd.{o} is already down. ");
        } else {
            osd.mark_down(v, o, "by command");
            text += &format!("marked down osd.{o}. ");
        }

        if a.flag("definitely_dead") {
            osd.mark_dead(o);
        }
    }

    done(text)
}

fn stop(v: &View, _: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let ids = parse_ids(&d.osd, a)?;
    let mut text = String::new();
    for o in ids {
        if !d.osd.peek().exists(o) {
            text += &format!("osd.{o} does not exist. ");
        } else {
            let was = if d.osd.peek().is_down(o) { "down " } else { "" };
            set_state(d.osd.next(), o, state::STOP, true);
            d.osd.mark_down(v, o, "stopped by command");
            text += &format!("stop {was}osd.{o}. ");
        }
    }

    done(text)
}

/// Forgets an OSD that is down.
fn remove(osd: &mut osd::Pending<'_>, o: OsdId) {
    let m = osd.next();
    set_state(m, o, u32::MAX, false);
    set_weight(m, o, 0);

    let slot = m.osd_primary_affinity.as_mut().map(Arc::make_mut).and_then(|v| v.get_mut(o.0 as usize));
    if let Some(x) = slot {
        *x = AFFINITY_MAX;
    }

    osd.metadata.remove(&o.0.to_string());
    osd.down_since.remove(&o);
    osd.failures.forget(o);
}

/// True if the OSD has been up since its data was last given up.
fn may_have_data(map: &OsdMap, o: OsdId) -> bool {
    let is_destroyed = map.state_of(o) & state::DESTROYED != 0;
    !is_destroyed && map.info(o).is_some_and(|info| info.up_from > info.lost_at)
}

/// Peering does not wait for a removed OSD. While a PG is inactive, that could give up its newest writes.
fn rm(_: &View, volatile: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let osd = &mut d.osd;
    let is_active = |state: &u64| state & (pg_state::ACTIVE | pg_state::STALE) == pg_state::ACTIVE;
    let are_pgs_active = volatile.manager.pgmap.by_state().keys().all(is_active);

    let ids = parse_ids(osd, a)?;
    let mut removed = Vec::new();
    let mut text = String::new();
    let mut busy = false;
    for o in ids {
        if !osd.peek().exists(o) {
            text += &format!("osd.{o} does not exist. ");
        } else if osd.peek().is_up(o) {
            text += &format!("osd.{o} is still up; must be down before removal. ");
            busy = true;
        } else if !are_pgs_active && may_have_data(osd.peek(), o) {
            text += &format!(
                "osd.{o} may have the newest writes of PGs that are not active; `osd lost` gives them up. "
            );
            busy = true;
        } else {
            remove(osd, o);
            removed.push(format!("osd.{o}"));
        }
    }

    if !removed.is_empty() {
        text = format!("{text}removed {}", removed.join(", "));
    }

    if busy { fail(Errno::EBUSY, text) } else { done(text) }
}

fn lost(v: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let o = osd_id(a, "id")?;
    if !a.flag("yes_i_really_mean_it") {
        return fail(
            Errno::EPERM,
            "are you SURE?  this might mean real, permanent data loss.  pass --yes-i-really-mean-it if you really do.",
        );
    }

    let m = osd.peek();
    if !m.exists(o) {
        return fail(Errno::ENOENT, format!("osd.{o} does not exist"));
    }

    // Until its end is committed, `down_at` is that of an earlier time, and the loss would miss this one.
    if m.is_up(o) || v.osd.map.is_up(o) {
        return fail(Errno::EBUSY, format!("osd.{o} is not down"));
    }

    let at = m.info(o).map_or(types::Epoch(0), |i| i.down_at);
    Arc::make_mut(&mut osd.next().osd_info)[o.0 as usize].lost_at = at;
    done(format!("marked osd lost in epoch {at}"))
}

const ARE_YOU_SURE: &str = "Are you SURE?  Did you verify with 'ceph osd safe-to-destroy'?  This will mean real, permanent data loss, \
    as well as deletion of cephx and lockbox keys. Pass --yes-i-really-mean-it if you really do.";

fn sure(a: &CommandRequest) -> bool {
    a.flag("yes_i_really_mean_it") || a.flag("force")
}

fn forget_keys(osd: &mut osd::Pending<'_>, auth: &mut auth::Pending<'_>, keys: &mut Keys<'_>, o: OsdId) {
    auth.entities.remove(&format!("osd.{o}"));
    if let Some(u) = osd.peek().uuid(o).filter(|u| !u.is_zero()) {
        auth.entities.remove(&format!("client.osd-lockbox.{u}"));
        let its: Vec<String> = keys.names(&format!("dm-crypt/osd/{u}/")).map(str::to_owned).collect();
        its.iter().for_each(|k| keys.remove(k));
    }
}

fn destroy(_: &View, _: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let o = osd_id(a, "id")?;
    if !sure(a) {
        return fail(Errno::EPERM, ARE_YOU_SURE);
    }
    if !d.osd.peek().exists(o) {
        return command::text_outs("", format!("osd.{o} does not exist"));
    }

    if d.osd.peek().is_up(o) {
        return fail(Errno::EBUSY, format!("osd.{o} is not `down`."));
    }
    if d.osd.peek().state_of(o) & state::DESTROYED != 0 {
        return command::text_outs("", format!("destroyed osd.{o}"));
    }

    forget_keys(&mut d.osd, &mut d.auth, &mut d.keys, o);
    let m = d.osd.next();
    set_state(m, o, state::DESTROYED, true);
    Arc::make_mut(&mut m.osd_uuid)[o.0 as usize] = Fsid::default();
    done(format!("destroyed osd.{o}"))
}

fn purge(_: &View, _: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let o = osd_id(a, "id")?;
    if !sure(a) {
        return fail(Errno::EPERM, ARE_YOU_SURE);
    }

    if !d.osd.peek().exists(o) {
        return command::text_outs("", format!("osd.{o} does not exist"));
    }
    if d.osd.peek().is_up(o) {
        return fail(Errno::EBUSY, format!("osd.{o} is not `down`."));
    }

    // The bootstrap key may purge what it has just made, and nothing else.
    if a.prefix == "osd purge-new" && d.osd.peek().state_of(o) & state::NEW == 0 {
        return fail(Errno::EBUSY, format!("osd.{o} is not `new`."));
    }

    forget_keys(&mut d.osd, &mut d.auth, &mut d.keys, o);
    let m = d.osd.next();
    let mut crush = (*m.crush).clone();
    if crush.item_name(o.0).is_some() || crush.is_linked(o.0) {
        if let Err(e) = crush.remove_item(o.0) {
            return fail(Errno::EBUSY, e.to_string());
        }
        m.crush = Arc::new(crush);
    }

    remove(&mut d.osd, o);
    done(format!("purged osd.{o}"))
}

fn reweight(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let o = osd_id(a, "id")?;
    let w = need_float(a, "weight")?;
    if !(0.0..=65_535.0).contains(&w) {
        return fail(Errno::EINVAL, "weight must be >= 0");
    }
    if !osd.peek().exists(o) {
        return fail(Errno::ENOENT, format!("osd.{o} does not exist"));
    }

    let raw = (w * 65536.0) as u32;
    set_weight(osd.next(), o, raw);
    if raw == 0 {
        osd.keep_out(o);
    }
    done(format!("reweighted osd.{o} to {} ({raw:x})", fmt_g(w, 6)))
}

fn affinity(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let o = osd_id(a, "id")?;
    let w = need_float(a, "weight")?;
    if !(0.0..=1.0).contains(&w) {
        return fail(Errno::EINVAL, "weight must be in the range [0..1]");
    }
    if !osd.peek().exists(o) {
        return fail(Errno::ENOENT, format!("osd.{o} does not exist"));
    }

    let raw = (w * f64::from(AFFINITY_MAX)) as u32;
    set_primary_affinity(osd.next(), o, raw);
    osd.keep_affinity(o);

    // Stock's stream prints its manipulators as numbers (8 and 2) around the raw value.
    done(format!("set osd.{o} primary-affinity to {} (8{raw}2)", fmt_g(w, 6)))
}

/// The flags of `osd set-group` by name.
const GROUP_FLAGS: [(&str, u32); 4] =
    [("noup", state::NOUP), ("nodown", state::NODOWN), ("noin", state::NOIN), ("noout", state::NOOUT)];

fn flag_map(m: &mut BTreeMap<i32, u32>, id: i32, bits: u32, on: bool) {
    let have = m.entry(id).or_insert(0);
    if on {
        *have |= bits
    } else {
        *have &= !bits
    }

    if *have == 0 {
        m.remove(&id);
    }
}

/// `osd set-group`, `osd unset-group`, and `osd add-noup`, `osd rm-noup` and their kin: flags of OSDs, CRUSH
/// nodes and device classes.
fn group(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let grouped = a.prefix.ends_with("-group");
    let on = a.prefix == "osd set-group" || a.prefix.starts_with("osd add-");
    let named =
        if grouped { need(a, "flags")? } else { a.prefix.rsplit('-').next().unwrap_or_default().into() };
    let mut bits = 0;
    for f in named.split(',').map(str::trim).filter(|f| !f.is_empty()) {
        match GROUP_FLAGS.iter().find(|(n, _)| *n == f) {
            Some((_, b)) => bits |= b,
            None => {
                return fail(
                    Errno::EINVAL,
                    format!("unrecognized flag '{f}', must be one of {{noup,nodown,noin,noout}}"),
                );
            }
        }
    }

    if bits == 0 {
        return fail(Errno::EINVAL, "must specify flag(s) {noup,nodwon,noin,noout} to set/unset");
    }

    let who = a.list(if grouped { "who" } else { "ids" });
    if who.is_empty() {
        return fail(Errno::EINVAL, "must specify at least one or more targets to set/unset");
    }

    let mut osds = Vec::new();
    let mut nodes = Vec::new();
    let mut classes = Vec::new();
    let mut text = String::new();
    let m = osd.peek();

    for w in &who {
        if matches!(w.as_str(), "any" | "all" | "*") {
            osds = m.osds().collect();
            break;
        }

        if let Some(o) =
            w.strip_prefix("osd.").unwrap_or(w).parse::<i32>().ok().filter(|o| (0..OSDS_MAX).contains(o))
        {
            osds.push(OsdId(o));
        } else if let Some(id) = m.crush.item_id(w) {
            nodes.push(id);
        } else if let Some(id) = m.crush.class_id(w) {
            classes.push(id);
        } else {
            text += &format!("unable to parse osd id or crush node or device class: \"{w}\". ");
        }
    }

    if osds.is_empty() && nodes.is_empty() && classes.is_empty() {
        return fail(Errno::EINVAL, text);
    }

    osds.iter().filter(|o| !m.exists(**o)).for_each(|o| text += &format!("osd.{o} does not exist. "));
    osds.retain(|o| m.exists(*o));
    let m = osd.next();
    osds.iter().for_each(|o| set_state(m, *o, bits, on));
    if !nodes.is_empty() {
        nodes.iter().for_each(|id| flag_map(Arc::make_mut(&mut m.crush_node_flags), *id, bits, on));
    }

    if !classes.is_empty() {
        classes.iter().for_each(|id| flag_map(Arc::make_mut(&mut m.device_class_flags), *id, bits, on));
    }

    done(text)
}

fn reweightn(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let given = a.text("weights");
    let bad = || (Errno::EINVAL, format!("unable to parse 'weights' value '{given}'"));
    let Ok(Value::Object(m)) = serde_json::from_str::<Value>(&given) else { return Err(bad()) };
    let mut list = Vec::new();
    for (k, v) in m {
        let o = k.parse().map(OsdId).map_err(|_| bad())?;
        let w = match v {
            Value::Number(n) => n.as_u64(),
            Value::String(s) => s.parse().ok(),
            _ => None,
        };

        let w = w.and_then(|w| u32::try_from(w).ok()).ok_or_else(bad)?;
        if !osd.peek().exists(o) {
            return fail(Errno::ENOENT, format!("osd.{o} does not exist"));
        }

        list.push((o, w));
    }

    list.iter().for_each(|(o, w)| set_weight(osd.next(), *o, *w));
    list.iter().filter(|(_, w)| *w == 0).for_each(|(o, _)| osd.keep_out(*o));
    let mut text = String::from("reweighted ");
    text += &list
        .iter()
        .map(|(o, w)| format!("osd.{o} to {} ({w:x})", fmt_g(f64::from(to_f32(*w)), 6)))
        .collect::<Vec<_>>()
        .join(", ");
    done(text)
}
