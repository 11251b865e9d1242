//! [`Ceph`]: commands for the cluster, and the waits that keep its data safe.

use super::system::{self, TIMEOUT, in_memory, read_trimmed, say, wait};
use super::units;
use crate::package::THIS_PROGRAM;
use crate::wire::Level;
use anyhow::{Context, ensure};
use deploy_core::facts::{Cluster, ConfigEntry, Osd, OsdDomainPool, SINGLE_HOST_RULE};
use deploy_core::reserved::MEMORY_OPTIONS;
use deploy_core::{Daemon, Failure, Step};
use serde_json::Value;
use std::net::SocketAddr;
use std::time::Duration;
use tempfile::NamedTempFile;

/// The config-key with the text of the last `cluster.toml`.
const APPLIED_FILE: &str = "deploy/cluster.toml";

/// The time in which the warnings of a start should pass.
const SETTLING: Duration = Duration::from_secs(15);

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// This host's monitor.
pub fn own_mon() -> anyhow::Result<Daemon> {
    let mut mons = units::set_up().into_iter().filter(|d| matches!(d, Daemon::Mon(_)));
    mons.find(|mon| units::state(mon).is_ok_and(|s| s.runs())).context("no monitor runs on this host")
}

/// A login at the cluster.
pub struct Ceph {
    flags: Vec<String>,
    _keyring: NamedTempFile,
}

impl Ceph {
    /// With a keyring's text, at the monitors of `ceph.conf`.
    pub fn login(name: &str, keyring: &str) -> anyhow::Result<Ceph> {
        let keyring = in_memory(keyring)?;
        let flags = vec![format!("--name={name}"), format!("--keyring={}", keyring.path().display())];
        Ok(Ceph { flags, _keyring: keyring })
    }

    /// As the administrator, by the key of this host's monitor. A new cluster gets its administrator here.
    pub fn admin() -> anyhow::Result<Ceph> {
        let all = ["mon", "allow *", "osd", "allow *", "mds", "allow *", "mgr", "allow *"];
        Ceph::at_own_mon("client.admin", &Ceph::monitor()?.keyring("client.admin", &all)?)
    }

    /// With the key of this host's monitor.
    pub fn monitor() -> anyhow::Result<Ceph> {
        Ceph::at_own_mon("mon.", &read_trimmed(units::home(&own_mon()?) + "/keyring")?)
    }

    /// `ceph.conf` may be behind the map, so the monitor is asked for its address.
    fn at_own_mon(name: &str, keyring: &str) -> anyhow::Result<Ceph> {
        let status = units::status(&own_mon()?)?;
        let own = list(&status["monmap"]["mons"]).iter().find(|m| m["name"] == status["name"]);
        let address = &own.context("this host's monitor is not in the map")?["public_addrs"]["addrvec"][0];
        let mut ceph = Ceph::login(name, keyring)?;
        ceph.flags.extend(["-m".into(), format!("{}:{}", text(&address["type"]), text(&address["addr"]))]);
        Ok(ceph)
    }

    fn line<'a>(&'a self, words: &[&'a str]) -> Vec<&'a str> {
        let flags: Vec<&str> = self.flags.iter().map(String::as_str).collect();
        [&[THIS_PROGRAM, "ceph", "--connect-timeout=25"], &flags[..], words].concat()
    }

    pub fn run(&self, words: &[&str]) -> anyhow::Result<String> {
        system::run(&self.line(words))
    }

    /// Runs `ceph`, or another of our tools with the same flags.
    pub fn run_tool(&self, tool: &str, words: &[&str]) -> anyhow::Result<String> {
        if tool == "ceph" {
            return self.run(words);
        }
        system::run(&self.tool_line(tool, words))
    }

    /// The same for a tool's secrets, which are not shown.
    pub fn query_tool(&self, tool: &str, words: &[&str]) -> anyhow::Result<String> {
        system::read_output(&self.tool_line(tool, words))
    }

    fn tool_line<'a>(&'a self, tool: &'a str, words: &[&'a str]) -> Vec<&'a str> {
        [THIS_PROGRAM, tool]
            .into_iter()
            .chain(self.flags.iter().map(String::as_str))
            .chain(words.iter().copied())
            .collect()
    }

    /// Runs `ceph`, with a text for `-i -`.
    pub fn feed(&self, words: &[&str], input: &str) -> anyhow::Result<String> {
        system::feed(&self.line(words), input)
    }

    pub fn query(&self, words: &[&str]) -> anyhow::Result<String> {
        system::read_output(&self.line(words))
    }

    pub fn json(&self, words: &[&str]) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(&self.query(&[words, &["--format=json"]].concat())?)?)
    }

    /// A user's keyring. A user that is there keeps its key and its rights.
    pub fn keyring(&self, name: &str, caps: &[&str]) -> anyhow::Result<String> {
        let get = || self.query(&["auth", "get", name]);
        get().or_else(|_| self.run(&[&["auth", "get-or-create", name], caps].concat()).and_then(|_| get()))
    }

    pub fn facts(&self) -> anyhow::Result<Cluster> {
        let mons = self.json(&["mon", "dump"])?;
        let osds = self.json(&["osd", "dump"])?;
        let tree = self.json(&["osd", "tree"])?;
        let hosts = || list(&tree["nodes"]).iter().filter(|node| node["type"] == "host");
        let mon = |m: &Value| {
            let at: SocketAddr = text(&m["public_addrs"]["addrvec"][0]["addr"]).parse().ok()?;
            Some((text(&m["name"]).to_owned(), at.ip()))
        };

        let osd = |o: &Value| {
            let host =
                hosts().find(|h| list(&h["children"]).contains(&o["osd"])).map(|h| text(&h["name"]).into());
            let node = list(&tree["nodes"]).iter().find(|node| node["id"] == o["osd"]);
            Some(Osd {
                id: o["osd"].as_u64()?.try_into().ok()?,
                uuid: text(&o["uuid"]).into(),
                host,
                is_up: o["up"] == 1,
                device_class: node.and_then(|node| node["device_class"].as_str()).map(str::to_owned),
            })
        };

        let mut addresses = list(&mons["mons"]).iter().flat_map(|m| list(&m["public_addrs"]["addrvec"]));
        let config = self.json(&["config", "dump"])?;
        let entry = |e: &Value| {
            let [section, mask, name, value] =
                ["section", "mask", "name", "value"].map(|key| text(&e[key]).into());
            ConfigEntry { section, mask, name, value }
        };

        let rules = self.json(&["osd", "crush", "rule", "dump"])?;
        Ok(Cluster {
            osd_domain_pools: osd_domain_pools(&osds, &rules),
            has_single_host_rule: list(&rules).iter().any(|rule| rule["rule_name"] == SINGLE_HOST_RULE),
            format_level: self.format_level(),
            memory_options: list(&config)
                .iter()
                .map(entry)
                .filter(|e| MEMORY_OPTIONS.contains(&&*e.name))
                .collect(),
            applied_file: self.applied_file(),
            has_own_ports: addresses
                .any(|a| ![":3300", ":6789"].iter().any(|port| text(&a["addr"]).ends_with(port))),
            fsid: text(&mons["fsid"]).into(),
            mons: list(&mons["mons"])
                .iter()
                .map(mon)
                .collect::<Option<_>>()
                .context("a monitor has no address")?,
            buckets: hosts().map(|h| text(&h["name"]).into()).collect(),
            osds: list(&osds["osds"])
                .iter()
                .map(osd)
                .collect::<Option<_>>()
                .context("an OSD has no number")?,
        })
    }

    /// The text of the last `cluster.toml` that was applied to its end.
    pub fn applied_file(&self) -> Option<String> {
        self.query(&["config-key", "get", APPLIED_FILE]).ok()
    }

    /// `None` under Ceph's monitors.
    pub fn format_level(&self) -> Option<u16> {
        let status = self.json(&["format-level", "status"]).ok()?;
        Some(serde_json::from_value::<levels::Status>(status).ok()?.in_use)
    }

    /// The numbers of all OSDs, each with its uuid.
    pub fn osd_uuids(&self) -> anyhow::Result<Vec<(u32, String)>> {
        let map = self.json(&["osd", "dump"])?;
        let both = |osd: &Value| Some((osd["osd"].as_u64()?.try_into().ok()?, text(&osd["uuid"]).to_owned()));
        list(&map["osds"]).iter().map(both).collect::<Option<_>>().context("an OSD has no number")
    }

    pub fn require_safe_to_destroy(&self, id: u32) -> anyhow::Result<()> {
        let Err(e) = self.query(&["osd", "safe-to-destroy", &id.to_string()]) else { return Ok(()) };
        let answer = e.to_string().lines().last().unwrap_or_default().to_owned();
        let why = format!("this would destroy osd.{id}, which may have the last copy of data: {answer}");
        Err(Failure::last_copy(why, &format!("first: ceph-deploy osd remove {id}")).into())
    }

    /// The monitors refuse a file above `mon_config_key_max_entry_size`, which does no harm to the cluster.
    pub fn keep_file(&self, text: &str) {
        if let Err(e) = self.feed(&["config-key", "set", APPLIED_FILE, "-i", "-"], text) {
            say(Level::Warning, &format!("the cluster has no copy of this file: {e:#}"));
        }
    }

    pub fn drop_mon(&self, name: &str) -> anyhow::Result<()> {
        wait(TIMEOUT, || self.query(&["mon", "ok-to-rm", name]))?;
        self.run(&["mon", "rm", name]).map(drop)
    }

    pub fn await_spare(&self, daemon: &Daemon) -> anyhow::Result<()> {
        let name = daemon.to_string();
        let (kind, id) = name.split_once('.').context("only monitors, OSDs and MDSs can be spared")?;
        wait(TIMEOUT, || {
            self.check_pgs("active", |_| true)?;
            match self.query(&[kind, "ok-to-stop", id]) {
                // (Stock's spelling.) Waiting would bring no standby.
                Err(e) if e.to_string().contains("insufficent standby") => {
                    say(
                        Level::Warning,
                        &format!("no standby: the file system pauses while {daemon} restarts"),
                    );
                    Ok(())
                }
                answer => answer.map(drop),
            }
        })
    }

    /// Refuses a cluster with a file system that our MDS cannot serve.
    pub fn check_file_systems(&self) -> anyhow::Result<()> {
        for fs in list(&self.json(&["fs", "dump"])?["filesystems"]) {
            let map = &fs["mdsmap"];
            let name = text(&fs["mdsmap"]["fs_name"]);
            if map["max_mds"].as_i64() > Some(1) || list(&map["in"]).len() > 1 {
                let why = format!("the file system {name} has several ranks, and loligo's MDS serves one");
                return Err(Failure::new(why, format!("ceph fs set {name} max_mds 1")).into());
            }
        }

        Ok(())
    }

    /// Succeeds when every PG is active, and its state passes a test.
    fn check_pgs(&self, expected: &str, passes: impl Fn(&str) -> bool) -> anyhow::Result<()> {
        check_pgs(&self.json(&["osd", "dump"])?, &self.json(&["pg", "dump", "pgs"])?, expected, passes)
    }

    fn check_clean(&self) -> anyhow::Result<()> {
        self.check_pgs("clean", |state| state.contains("clean"))
    }

    pub fn await_clean(&self) -> anyhow::Result<()> {
        wait(TIMEOUT, || self.check_clean())
            .map_err(|e| Failure::new(format!("{e:#}"), "ceph health detail").into())
    }

    fn reweight(&self, id: u32, weight: f64) -> anyhow::Result<()> {
        self.run(&["osd", "crush", "reweight", &format!("osd.{id}"), &weight.to_string()]).map(drop)
    }

    /// Takes a step by which an OSD leaves the cluster, or enters it. False for all others.
    pub fn take_for_osd(&self, step: &Step) -> anyhow::Result<bool> {
        match step {
            Step::Drain(ids) => self.drain(ids)?,
            Step::AwaitDown(id) => self.await_down(*id)?,
            Step::Destroy(id) => self.end_osd("destroy", *id)?,
            Step::DropOsd(id) => self.end_osd("purge", *id)?,
            Step::Weigh(id) => self.weigh(*id)?,
            _ => return Ok(false),
        }

        Ok(true)
    }

    /// A weight of 0 empties an OSD also in a small cluster, where `out` can leave PGs on it.
    pub fn drain(&self, ids: &[u32]) -> anyhow::Result<()> {
        let tree = self.json(&["osd", "tree"])?;
        let node = |id: u32| list(&tree["nodes"]).iter().find(|n| n["id"] == id && n["status"] == "up");
        let living: Vec<(u32, f64)> =
            ids.iter().filter_map(|id| Some((*id, node(*id)?["crush_weight"].as_f64()?))).collect();
        living.iter().try_for_each(|(id, _)| self.reweight(*id, 0.0))?;

        if !living.is_empty() {
            // No PG gets clean while a dead OSD is in.
            let mut dead = ids.iter().filter(|id| node(**id).is_none());
            dead.try_for_each(|id| self.run(&["osd", "out", &id.to_string()]).map(drop))?;
        }

        let drained = wait(TIMEOUT, || {
            // A PG that still recovers may need an object that only a dead OSD has.
            self.check_pgs("safe without these OSDs", |state| {
                !state.contains("recover") && !state.contains("unfound")
            })?;

            for osd in self.facts()?.osds.iter().filter(|o| o.is_up && ids.contains(&o.id)) {
                self.check_pgs("at their new places", |state| {
                    state.contains("clean") && !state.contains("remapped")
                })?;
                self.query(&["osd", "safe-to-destroy", &osd.id.to_string()])?;
            }

            Ok(())
        });
        let Err(e) = drained else { return Ok(()) };
        living.iter().try_for_each(|(id, weight)| self.reweight(*id, *weight))?;

        let next = "ceph health detail; the other OSDs must have room and hosts for all copies";
        Err(Failure::new(format!("the OSDs {ids:?} are still needed: {e:#}"), next).into())
    }

    pub fn await_down(&self, id: u32) -> anyhow::Result<()> {
        wait(TIMEOUT, || {
            ensure!(!self.facts()?.osds.iter().any(|o| o.id == id && o.is_up), "osd.{id} is still up");
            Ok(())
        })
    }

    /// `osd destroy` or `osd purge`. The monitors refuse both for an OSD that is up.
    pub fn end_osd(&self, verb: &str, id: u32) -> anyhow::Result<()> {
        self.run(&["osd", verb, &id.to_string(), "--yes-i-really-mean-it"]).map(drop)
    }

    pub fn weigh(&self, id: u32) -> anyhow::Result<()> {
        let metadata = self.json(&["osd", "metadata", &id.to_string()])?;
        let bytes: f64 =
            text(&metadata["bluestore_bdev_size"]).parse().context("the OSD has not told its size")?;
        self.reweight(id, bytes / (1u64 << 40) as f64)?;
        self.run(&["osd", "in", &id.to_string()]).map(drop)
    }

    /// A warning is no failure of the deployment: it may be of a pool, a flag or a recovery.
    pub fn report_health(&self) -> anyhow::Result<()> {
        let start = std::time::Instant::now();
        let health = wait(TIMEOUT, || {
            let health = self.query(&["health"])?;
            ensure!(health.starts_with("HEALTH_OK") || start.elapsed() > SETTLING, "{}", health.trim());
            Ok(health)
        })?;

        ensure!(
            !health.starts_with("HEALTH_ERR"),
            "all steps are done, but the cluster has {}",
            health.trim()
        );

        say(if health.starts_with("HEALTH_OK") { Level::Info } else { Level::Warning }, &health);
        Ok(())
    }

    pub fn report_level(&self) -> anyhow::Result<()> {
        let status: levels::Status = serde_json::from_value(self.json(&["format-level", "status"])?)?;
        say(Level::Info, &format!("storage: {status}"));
        say(Level::Info, "to keep this release, and begin its new formats: loligo deploy finalize");
        say(Level::Info, "to roll back before that: deploy upgrade, with the previous release's program");
        Ok(())
    }
}

/// The pools of `osd dump` that have several copies, and whose rule chooses them among single OSDs.
pub fn osd_domain_pools(map: &Value, rules: &Value) -> Vec<OsdDomainPool> {
    let mut found = Vec::new();
    for pool in list(&map["pools"]).iter().filter(|pool| pool["size"] != 1) {
        let Some(rule) = list(rules).iter().find(|rule| rule["rule_id"] == pool["crush_rule"]) else {
            continue;
        };

        let mut class = None;
        for step in list(&rule["steps"]) {
            if step["op"] == "take" {
                // CRUSH names the tree of one class as in `default~ssd`.
                class = text(&step["item_name"]).split_once('~').map(|(_, class)| class);
            } else if step["type"] == "osd" && step["num"] != 1 {
                let name = text(&pool["pool_name"]).to_owned();
                found.push(OsdDomainPool { name, device_class: class.map(str::to_owned) });
            }
        }
    }

    found
}

/// A PG's report counts only if all its OSDs are up, and have not started anew since.
pub fn check_pgs(
    map: &Value,
    pgs: &Value,
    expected: &str,
    passes: impl Fn(&str) -> bool,
) -> anyhow::Result<()> {
    let is_fresh = |pg: &Value, id: &Value| {
        let osd = list(&map["osds"]).iter().find(|o| o["osd"] == *id);
        osd.is_some_and(|o| o["up"] == 1 && o["up_from"].as_u64() <= pg["reported_epoch"].as_u64())
    };
    let is_good = |pg: &&Value| {
        let state = text(&pg["state"]);
        // An erasure coded PG keeps the place of a missing shard.
        let mut acting = list(&pg["acting"]).iter().filter(|id| **id != types::OsdId::NONE.0);
        state.starts_with("active") && passes(state) && acting.all(|id| is_fresh(pg, id))
    };

    let pgs = list(&pgs["pg_stats"]);
    let all: u64 = list(&map["pools"]).iter().filter_map(|p| p["pg_num"].as_u64()).sum();
    let good = pgs.iter().filter(is_good).count() as u64;
    let sum = |key: &str| pgs.iter().filter_map(|pg| pg["stat_sum"][key].as_u64()).sum::<u64>();
    ensure!(
        good == all,
        "{good} of {all} PGs are {expected}; {} objects have moved",
        sum("num_objects_recovered")
    );

    Ok(())
}
