//! The second CRUSH hierarchy. Each bucket and each used rule has a *twin*, whose name ends in `-loligo`.
//!
//! A PG cannot lie on both kinds of OSDs. So loligo's OSDs lie in the twins, where no rule of Ceph's pools
//! leads, and they have the same failure domains as Ceph's.

use crate::NewOsd;
use crush::{CrushError, CrushMap, Rule, op};
use types::PgId;
use types::osdmap::OsdMap;

pub const SUFFIX: &str = "-loligo";
/// A CRUSH weight, or an OSD's reweight, of 1.
pub(crate) const ONE: u32 = 0x1_0000;

pub fn name_of(original: &str) -> String {
    format!("{original}{SUFFIX}")
}

/// The buckets that are no shadows, with their names.
fn buckets(crush: &CrushMap) -> Vec<(i32, String)> {
    let named = crush.name_map.iter().filter(|(id, _)| **id < 0 && !crush.is_shadow(**id));
    named.map(|(id, name)| (*id, name.clone())).collect()
}

/// The names of all buckets and rules that are twins.
pub fn all(crush: &CrushMap) -> Vec<String> {
    let buckets = buckets(crush).into_iter().map(|(_, name)| name);
    buckets.chain(crush.rule_name_map.values().cloned()).filter(|name| name.ends_with(SUFFIX)).collect()
}

pub fn is_twin_rule(crush: &CrushMap, rule: u8) -> bool {
    crush.rule_name_map.get(&rule.into()).is_some_and(|name| name.ends_with(SUFFIX))
}

/// The twin of a bucket, or of a bucket's shadow for a device class.
fn twin_of(crush: &CrushMap, id: i32) -> Option<i32> {
    match crush.shadow_of(id) {
        Some((bucket, class)) => crush.class_bucket.get(&twin_of(crush, bucket)?)?.get(&class).copied(),
        None => crush.item_id(&name_of(crush.item_name(id)?)),
    }
}

/// Where the OSDs of a host go; `None` if the map has no such bucket.
pub fn location(crush: &CrushMap, host: &str) -> Option<Vec<(String, String)>> {
    let id = crush.item_id(host).filter(|id| *id < 0)?;
    let kind = crush.type_name(crush.item_type(id)?)?;
    let path = [(kind.to_owned(), host.to_owned())].into_iter().chain(crush.above(id));
    Some(path.map(|(kind, name)| (kind, name_of(&name))).collect())
}

/// Gives each bucket that has none an empty twin.
pub fn add_buckets(crush: &mut CrushMap) -> Result<(), CrushError> {
    let mut originals = buckets(crush);
    originals.retain(|(_, name)| !name.ends_with(SUFFIX));

    let mut added = Vec::new();
    for (id, name) in &originals {
        if twin_of(crush, *id).is_none() {
            let kind = crush.item_type(*id).and_then(|kind| crush.type_name(kind));
            let kind = kind.unwrap_or_default().to_owned();
            added.push((*id, crush.add_bucket(&name_of(name), &kind)?));
        }
    }

    for (original, twin) in added {
        let parents = crush.parents(original).filter(|parent| !crush.is_shadow(*parent));
        let parents: Vec<i32> = parents.filter_map(|parent| twin_of(crush, parent)).collect();
        for parent in parents {
            let items = crush.bucket(parent).into_iter().flat_map(|bucket| bucket.items_with_weights());
            let items: Vec<_> = items.chain([(twin, 0)]).collect();
            crush.set_bucket_items(parent, &items);
        }
    }

    crush.rebuild_classes();
    Ok(())
}

/// The same rule over the twins. It fails for a rule that takes something without a twin, such as one OSD.
fn over_twins(crush: &CrushMap, rule: &Rule) -> Result<Rule, CrushError> {
    let mut rule = rule.clone();
    for step in rule.steps.iter_mut().filter(|step| step.op == op::TAKE) {
        step.arg1 = twin_of(crush, step.arg1).ok_or(CrushError::NoSuchItem(step.arg1))?;
    }
    Ok(rule)
}

/// The twin of a rule, which is added if it is missing.
pub fn add_rule(crush: &mut CrushMap, original: u8) -> Result<i32, CrushError> {
    let missing = || CrushError::NoSuchRule(original.to_string());
    let name = name_of(crush.rule_name_map.get(&original.into()).ok_or_else(missing)?);
    if let Some(id) = crush.rule_id(&name) {
        return Ok(id);
    }

    let rule = over_twins(crush, crush.rule(original.into()).ok_or_else(missing)?)?;
    crush.add_rule(&name, rule)
}

/// Puts a planned OSD into the map, with its size in TiB as its weight.
pub(crate) fn add_osd(crush: &mut CrushMap, id: i32, osd: &NewOsd) -> Result<(), CrushError> {
    let weight = u32::try_from(osd.size >> 24).unwrap_or(u32::MAX).max(1);
    crush.insert_item(id, weight, &format!("osd.{id}"), &osd.location.iter().cloned().collect())?;
    osd.class.iter().try_for_each(|class| crush.set_device_class(id, class).map(drop))
}

/// Removes the twins, for a roll-back. They must hold no OSDs.
pub fn remove(crush: &mut CrushMap) -> Result<(), CrushError> {
    remove_rules(crush)?;
    remove_empty_buckets(crush, |name| name.ends_with(SUFFIX));
    all(crush).into_iter().next().map_or(Ok(()), |name| Err(CrushError::NotEmpty(name)))
}

/// Leads the original rules to the twins, when Ceph's OSDs are gone. The rules keep their ids, because
/// `osd_pool_default_crush_rule` goes by them.
pub fn redirect_rules(crush: &mut CrushMap) -> Result<(), CrushError> {
    if all(crush).is_empty() {
        return Ok(());
    }

    add_buckets(crush)?;
    for id in 0..crush.rules.len() {
        // A rule that leads to the twins already has no twins to go to.
        if let Some(Ok(rule)) = crush.rules[id].as_ref().map(|rule| over_twins(crush, rule)) {
            crush.rules[id] = Some(rule);
        }
    }

    // Ceph 20 deletes the rule of an erasure coded pool with the pool.
    for (id, name) in crush.rule_name_map.clone() {
        let missing = name.strip_suffix(SUFFIX).filter(|original| crush.rule_id(original).is_none());
        if let (Some(original), Some(rule)) = (missing, crush.rule(id).cloned()) {
            crush.add_rule(original, rule)?;
        }
    }
    Ok(())
}

/// Gives the twin buckets the names of the originals, which go. No pool may use a twin rule any more.
pub fn replace_originals(crush: &mut CrushMap) -> Result<(), CrushError> {
    if all(crush).is_empty() {
        return Ok(());
    }

    remove_rules(crush)?;
    remove_empty_buckets(crush, |name| !name.ends_with(SUFFIX));
    for (_, name) in buckets(crush) {
        if let Some(original) = name.strip_suffix(SUFFIX) {
            crush.rename_item(&name, original)?;
        }
    }
    Ok(())
}

fn remove_rules(crush: &mut CrushMap) -> Result<(), CrushError> {
    let twins: Vec<_> = crush.rule_name_map.values().filter(|name| name.ends_with(SUFFIX)).cloned().collect();
    twins.iter().try_for_each(|name| crush.remove_rule(name).map(drop))
}

/// Removes the chosen buckets that hold no OSD and that no rule takes, from the leaves up.
fn remove_empty_buckets(crush: &mut CrushMap, is_chosen: impl Fn(&str) -> bool) {
    let mut left = buckets(crush);
    left.retain(|(_, name)| is_chosen(name));
    loop {
        let before = left.len();
        left.retain(|(id, _)| crush.remove_item(*id).is_err());
        if left.len() == before {
            return;
        }
    }
}

/// The name of a pool whose data an edit of the CRUSH map would move. No edit of a takeover may do that.
pub fn moved_pool<'a>(map: &'a OsdMap, edited: &CrushMap) -> Option<&'a str> {
    let moved = map.pools.iter().find(|(id, pool)| {
        let place = |crush: &CrushMap, seed: u32| {
            let x = pool.raw_pg_to_pps(PgId { pool: **id, seed }) as i32;
            let choose_args = crush.choose_args_for(id.0);
            crush.do_rule(pool.crush_rule.into(), x, pool.size.into(), &map.osd_weight, choose_args)
        };
        (0..pool.pg_num).any(|seed| place(&map.crush, seed) != place(edited, seed))
    });
    moved.and_then(|(id, _)| map.pool_name(*id))
}
