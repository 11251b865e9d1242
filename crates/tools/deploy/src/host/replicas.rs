//! The CRUSH rule of a cluster on a single host: its coming and its going.

use super::cluster::Ceph;
use super::system::say;
use crate::wire::Level;
use deploy_core::facts::SINGLE_HOST_RULE;
use serde::Deserialize;
use std::collections::BTreeSet;

pub const DEFAULT_RULE: &str = "replicated_rule";
/// The rule of new pools; -1 takes the first.
const RULE_OPTION: &str = "osd_pool_default_crush_rule";

#[derive(Deserialize)]
struct Rule {
    rule_id: i32,
    rule_name: String,
}

#[derive(Deserialize)]
struct Pool {
    pool_name: String,
    size: usize,
    crush_rule: i32,
}

fn rule_id(ceph: &Ceph, name: &str) -> anyhow::Result<Option<i32>> {
    let rules: Vec<Rule> = serde_json::from_value(ceph.json(&["osd", "crush", "rule", "dump"])?)?;
    Ok(rules.iter().find(|rule| rule.rule_name == name).map(|rule| rule.rule_id))
}

fn ensure_rule(ceph: &Ceph, name: &str, failure_domain: &str) -> anyhow::Result<i32> {
    if let Some(id) = rule_id(ceph, name)? {
        return Ok(id);
    }

    ceph.run(&["osd", "crush", "rule", "create-replicated", name, "default", failure_domain])?;
    rule_id(ceph, name)?.ok_or_else(|| anyhow::anyhow!("the rule {name} was not created"))
}

fn pools_with(ceph: &Ceph, rule: Option<i32>) -> anyhow::Result<Vec<Pool>> {
    let mut pools: Vec<Pool> = serde_json::from_value(ceph.json(&["osd", "dump"])?["pools"].take())?;
    pools.retain(|pool| Some(pool.crush_rule) == rule);
    Ok(pools)
}

/// The names of the pools with a rule.
pub fn pool_names(ceph: &Ceph, rule: &str) -> anyhow::Result<Vec<String>> {
    let pools = pools_with(ceph, rule_id(ceph, rule)?)?;
    Ok(pools.into_iter().map(|pool| pool.pool_name).collect())
}

fn rule_of_new_pools(ceph: &Ceph) -> anyhow::Result<i32> {
    Ok(ceph.query(&["config", "get", "mon", RULE_OPTION])?.trim().parse()?)
}

pub fn allow_single_host(ceph: &Ceph) -> anyhow::Result<()> {
    // A cluster that was down could not tell the plan of the hosts that the file lacks.
    let hosts: BTreeSet<String> = ceph.facts()?.osds.into_iter().filter_map(|osd| osd.host).collect();
    if hosts.len() > 1 {
        say(Level::Warning, "the cluster has OSDs on several hosts, so its pools keep their rules");
        return Ok(());
    }

    let id = ensure_rule(ceph, SINGLE_HOST_RULE, "osd")?;
    if rule_of_new_pools(ceph)? < 0 {
        ceph.run(&["config", "set", "global", RULE_OPTION, &id.to_string()])?;
    }

    for pool in pools_with(ceph, rule_id(ceph, DEFAULT_RULE)?)? {
        ceph.run(&["osd", "pool", "set", &pool.pool_name, "crush_rule", SINGLE_HOST_RULE])?;
    }
    Ok(())
}

/// The rule goes last, since it is what makes the next `apply` come here again.
pub fn spread(ceph: &Ceph, hosts: usize) -> anyhow::Result<()> {
    let Some(id) = rule_id(ceph, SINGLE_HOST_RULE)? else { return Ok(()) };
    ensure_rule(ceph, DEFAULT_RULE, "host")?;
    if rule_of_new_pools(ceph)? == id {
        ceph.run(&["config", "rm", "global", RULE_OPTION])?;
    }

    let (fitting, larger): (Vec<Pool>, Vec<Pool>) =
        pools_with(ceph, Some(id))?.into_iter().partition(|pool| pool.size <= hosts);
    for pool in &fitting {
        ceph.run(&["osd", "pool", "set", &pool.pool_name, "crush_rule", DEFAULT_RULE])?;
    }

    for Pool { pool_name, size, .. } in &larger {
        say(Level::Warning, &format!("the replicas of {pool_name} share hosts until {size} hosts have OSDs"));
    }
    if larger.is_empty() {
        ceph.run(&["osd", "crush", "rule", "rm", SINGLE_HOST_RULE])?;
    }
    Ok(())
}
