//! CRUSH commands beside the hierarchy itself: tunables, classes, weight sets, erasure rules, unlinking and
//! reweighting as a whole.

use crate::osd;
use crate::osd::commands::crush::{edit, raw_weight};
use crate::run::Run::{self, Osd, Read};
use crate::state::View;
use command::{Answer, CommandRequest, as_json, done, fail, need, need_int, render, text, text_outs};
use crush::{CrushMap, DEFAULT_CHOOSE_ARGS, RuleMode};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use types::Errno;

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("osd crush set-tunable", Osd(set_tunable)),
    ("osd crush class create", Osd(class_create)),
    ("osd crush class rm", Osd(class_rm)),
    ("osd crush class rename", Osd(class_rename)),
    ("osd crush rule ls-by-class", Read(rules_by_class)),
    ("osd crush rule create-erasure", Osd(rule_erasure)),
    ("osd crush unlink", Osd(unlink)),
    ("osd crush reweight-all", Osd(reweight_all)),
    ("osd crush set-all-straw-buckets-to-straw2", Osd(straw2)),
    ("osd crush weight-set dump", Read(ws_dump)),
    ("osd crush weight-set create", Osd(ws_create)),
    ("osd crush weight-set create-compat", Osd(ws_create)),
    ("osd crush weight-set rm", Osd(ws_rm)),
    ("osd crush weight-set rm-compat", Osd(ws_rm)),
    ("osd crush weight-set reweight", Osd(ws_reweight)),
    ("osd crush weight-set reweight-compat", Osd(ws_reweight)),
];

fn set_tunable(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let name = need(a, "tunable")?;
    let value = need_int(a, "value")?;
    if name != "straw_calc_version" {
        return fail(Errno::EINVAL, format!("unrecognized tunable '{name}'"));
    }
    if !matches!(value, 0 | 1) {
        return fail(Errno::EINVAL, format!("value must be 0 or 1; got {value}"));
    }

    edit(osd, |c| {
        c.tunables.straw_calc_version = value as u8;
        Ok(())
    })?;
    done(format!("adjusted tunable {name} to {value}"))
}

fn class_create(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let class = need(a, "class")?;
    if !crush::is_valid_name(&class) {
        return fail(Errno::EINVAL, format!("invalid class name '{class}'"));
    }
    if osd.peek().crush.class_id(&class).is_some() {
        return text_outs("", format!("class '{class}' already exists"));
    }

    let id = edit(osd, |c| Ok(c.class_id_or_new(&class)))?;
    done(format!("created class {class} with id {id} to crush map"))
}

fn class_rm(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let class = need(a, "class")?;
    let c = &osd.peek().crush;
    let Some(id) = c.class_id(&class) else { return text("") };
    let shadows: BTreeSet<i32> = c.class_bucket.values().filter_map(|m| m.get(&id)).copied().collect();
    let user = c.rules.iter().enumerate().find_map(|(n, r)| {
        let takes = r.as_ref()?.steps.iter().any(|s| s.op == crush::op::TAKE && shadows.contains(&s.arg1));
        takes.then(|| c.rule_name_map.get(&(n as i32)).cloned().unwrap_or_default())
    });
    if let Some(rule) = user {
        return fail(Errno::EBUSY, format!("class '{class}' still referenced by crush_rule '{rule}'"));
    }

    let devices = c.devices_of_class(&class);
    edit(osd, |c| {
        for d in devices {
            c.remove_device_class(d);
        }
        c.class_name.remove(&id);
        c.rebuild_classes();
        Ok(())
    })?;
    done(format!("removed class {class} with id {id} from crush map"))
}

fn class_rename(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let from = need(a, "srcname")?;
    let to = need(a, "dstname")?;
    let c = &osd.peek().crush;
    match (c.class_id(&from), c.class_id(&to)) {
        (None, Some(_)) => return text_outs("", format!("already renamed to '{to}'")),
        (None, None) => {
            return fail(
                Errno::ENOENT,
                format!("fail to rename '{from}' to '{to}' : (2) No such file or directory"),
            );
        }
        (Some(_), Some(_)) => {
            return fail(Errno::EEXIST, format!("fail to rename '{from}' to '{to}' : (17) File exists"));
        }
        (Some(_), None) => {}
    }

    edit(osd, |c| c.rename_class(&from, &to))?;
    done(format!("rename class '{from}' to '{to}'"))
}

fn rules_by_class(v: &View, a: &CommandRequest) -> Answer {
    let class = need(a, "class")?;
    let c = &v.osd.map.crush;
    let Some(id) = c.class_id(&class) else {
        return fail(Errno::ENOENT, format!("failed to get rules by class '{class}'"));
    };

    let shadows: BTreeSet<i32> = c.class_bucket.values().filter_map(|m| m.get(&id)).copied().collect();
    let takes =
        |r: &crush::Rule| r.steps.iter().any(|s| s.op == crush::op::TAKE && shadows.contains(&s.arg1));
    let names: Vec<&str> = c
        .rules
        .iter()
        .enumerate()
        .filter(|(_, r)| r.as_ref().is_some_and(takes))
        .filter_map(|(n, _)| c.rule_name_map.get(&(n as i32)).map(String::as_str))
        .collect();
    render(a, &json!(names), || names.iter().map(|n| format!("{n}\n")).collect())
}

fn rule_erasure(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let name = need(a, "name")?;
    if osd.peek().crush.rule_id(&name).is_some() {
        return text_outs("", format!("rule {name} already exists"));
    }

    let profile = a.str("profile").unwrap_or_else(|| "default".into());
    let id = prepare_erasure_rule(osd, &name, &profile)?;
    done(format!("created rule {name} at {id}"))
}

/// Prepares the rule that places the shards of a profile; its id.
pub(super) fn prepare_erasure_rule(
    osd: &mut osd::Pending<'_>,
    name: &str,
    profile: &str,
) -> Result<i32, (Errno, String)> {
    let p = super::ec::profile_named(osd.peek(), profile)?.clone();
    let plugin = p.get("plugin").map_or("", String::as_str);
    if matches!(plugin, "lrc" | "clay") {
        return Err((Errno::EOPNOTSUPP, format!("rules of the plugin {plugin} are not supported")));
    }

    let of = |k: &str, default: &str| p.get(k).filter(|v| !v.is_empty()).cloned().unwrap_or(default.into());
    let root = of("crush-root", "default");
    let domain = of("crush-failure-domain", "host");
    let class = of("crush-device-class", "");

    let spread = super::ec::Spread::of(&p)?;
    if spread.osds_per_domain > 1 {
        super::pool_redundancy::check_msr(osd.peek())?;
        return edit(osd, |c| {
            c.add_msr_rule(name, &root, &domain, Some(&class), spread.domains, spread.osds_per_domain)
        });
    }

    let num = |k: &str| p.get(k).and_then(|v| v.parse::<u8>().ok()).unwrap_or(2);
    let max = num("k").saturating_add(num("m")).max(3);
    edit(osd, |c| {
        let id = c.add_simple_rule(name, &root, &domain, Some(&class), RuleMode::Indep)?;
        if let Some(r) = c.rules.get_mut(id as usize).and_then(Option::as_mut) {
            r.max_size = max;
        }
        Ok(id)
    })
}

fn unlink(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let n = need(a, "name")?;
    let c = &osd.peek().crush;
    let Some(id) = c.item_id(&n) else {
        return text_outs("", format!("device '{n}' does not appear in the crush map"));
    };

    let above = match a.str("ancestor") {
        None => c.roots(false),
        Some(x) => match c.item_id(&x) {
            Some(p) => vec![p],
            None => {
                return fail(Errno::ENOENT, format!("ancestor item '{x}' does not appear in the crush map"));
            }
        },
    };

    let held: Vec<i32> = above.into_iter().filter(|r| c.subtree_contains(*r, id) && *r != id).collect();
    if held.is_empty() {
        return text_outs("", format!("item {id} does not appear in that position"));
    }

    edit(osd, |c| held.iter().try_for_each(|p| c.remove_item_under(id, *p)))?;
    done(format!("removed item id {id} name '{n}' from crush map"))
}

fn reweight_all(_: &View, osd: &mut osd::Pending<'_>, _: &CommandRequest) -> Answer {
    edit(osd, |c| {
        c.reweight_all();
        Ok(())
    })?;
    done("reweighted crush hierarchy")
}

fn straw2(_: &View, osd: &mut osd::Pending<'_>, _: &CommandRequest) -> Answer {
    let mut c = (*osd.peek().crush).clone();
    if c.straw_to_straw2() > 0 {
        osd.next().crush = Arc::new(c);
    }
    done("")
}

/// Weight sets as `osd crush weight-set dump` has them.
pub(crate) fn weight_sets_json(c: &CrushMap) -> Map<String, Value> {
    let mut out = Map::new();
    for (key, args) in &c.choose_args {
        let list: Vec<Value> = args
            .iter()
            .filter(|(_, a)| !a.weight_set.is_empty() || !a.ids.is_empty())
            .map(|(index, a)| {
                let mut m = Map::new();
                m.insert("bucket_id".into(), (-1 - *index as i32).into());
                if !a.weight_set.is_empty() {
                    let sets: Vec<Vec<f64>> = a
                        .weight_set
                        .iter()
                        .map(|s| s.iter().map(|w| f64::from(*w) / 65536.0).collect())
                        .collect();
                    m.insert("weight_set".into(), json!(sets));
                }

                if !a.ids.is_empty() {
                    m.insert("ids".into(), json!(a.ids));
                }
                Value::Object(m)
            })
            .collect();
        out.insert(key.to_string(), list.into());
    }

    out
}

fn ws_dump(v: &View, a: &CommandRequest) -> Answer {
    let out = Value::Object(weight_sets_json(&v.osd.map.crush));
    as_json(a, &out)
}

/// The key of the set that a command is about, and how to name it.
fn key(osd: &osd::Pending<'_>, a: &CommandRequest) -> Result<(i64, String), (Errno, String)> {
    if a.prefix.ends_with("-compat") {
        return Ok((DEFAULT_CHOOSE_ARGS, String::new()));
    }

    let name = need(a, "pool")?;
    match osd.peek().pool_by_name(&name) {
        Some(id) => Ok((id.0, name)),
        None => Err((Errno::ENOENT, format!("pool '{name}' not found"))),
    }
}

fn ws_create(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let (key, name) = key(osd, a)?;
    let positions = match a.text("mode").as_str() {
        "positional" => osd.peek().pool(types::PoolId(key)).map_or(1, |p| usize::from(p.size)),
        _ => 1,
    };

    if osd.peek().crush.choose_args.contains_key(&key) {
        let text = if name.is_empty() {
            "compat weight-set already created".to_owned()
        } else {
            format!("weight-set for pool '{name}' already created")
        };
        return text_outs("", text);
    }

    edit(osd, |c| Ok(c.create_weight_set(key, positions)))?;
    done("")
}

fn ws_rm(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let (key, _) = key(osd, a)?;
    if !osd.peek().crush.choose_args.contains_key(&key) {
        return text("");
    }
    edit(osd, |c| Ok(c.remove_weight_set(key)))?;
    done("")
}

fn ws_reweight(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let (key, pool) = key(osd, a)?;
    let c = &osd.peek().crush;
    let Some(positions) = c.weight_set_positions(key) else {
        let text = if pool.is_empty() {
            "no backward-compatible weight-set".to_owned()
        } else {
            format!("no weight-set for pool '{pool}'")
        };
        return fail(Errno::ENOENT, text);
    };

    let item = need(a, "item")?;
    let Some(id) = c.item_id(&item) else {
        return fail(Errno::ENOENT, format!("item '{item}' does not exist"));
    };

    let mut weights = Vec::new();
    for w in a.list("weight") {
        let f: f64 = w.parse().map_err(|_| (Errno::EINVAL, format!("bad weight '{w}'")))?;
        weights.push(raw_weight(f)?);
    }

    if weights.len() != positions {
        return fail(Errno::EINVAL, format!("must specify exact {positions} weight values"));
    }

    let n = edit(osd, |c| c.set_weight_set(key, id, &weights))?;
    if n == 0 {
        return fail(Errno::ENOENT, format!("item '{item}' is in no bucket"));
    }

    done("")
}
