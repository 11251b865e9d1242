//! Servers and volumes come and go, and both move. Meanwhile the cloud's members are killed, cut off, added
//! and removed, agents and libvirts are killed, hosts lose their power or are cut off and fenced or fail in
//! part (`faults.rs`), clocks stall, messages are lost or late, and the storage stalls or fails. No disk ever
//! has two writers (`writers.rs`), and no write is lost (`contents.rs`). In the end everything is as its user
//! wants it, nothing is there twice or left behind, and the quotas count what is there. No address of a load
//! balancer has two holders (`balancers.rs`).
//!
//! [`interruptions`] breaks long actions off. [`rebalancing`] judges plans for random sites.
//!
//! `LOLIGO_SEEDS=N` runs that seed, and prints its scenario.

mod interruptions;
mod rebalancing;

use crate::evacuations::force_down;
use crate::faults::Fault;
use crate::members::{self, SLOTS};
use crate::migrations;
use crate::rebalancing::{begin, plan_of, switch};
use crate::servers::{flavors, id_of, status, volume_root};
use crate::volume_moves::{BACKENDS, add_backends, retype};
use crate::world::{START, World};
use cloud_core::members::Command;
use host_state::disk_copy::Phase;
use http_core::Method::{self, Delete, Get, Post};
use libvirt_core::{FaultProfile, State};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::time::Duration;

const SERVERS: &str = "/compute/v2.1/servers";
const HOSTS: usize = 3;
/// Much goes wrong, and calls are slow enough for API requests to overtake them.
const TEMPER: FaultProfile = FaultProfile { call: Duration::from_millis(200), ..FaultProfile::BAD };

/// With fewer faults, more migrations come as far as their hand-over.
const MILD: FaultProfile = FaultProfile { refused: 10, lost: 5, ..TEMPER };
/// An agent is cut off from the cloud for up to so long.
const CUT_MAX: Duration = Duration::from_secs(40);

/// A server, as its user wants it after all that was accepted.
struct Server {
    status: &'static str,
    /// The state of its domain, if it has one.
    domain: Option<State>,
    cores: u64,
    /// Its cores before a resize that is not confirmed.
    old_cores: u64,
    /// Its images in the pool `vms`.
    disks: Vec<String>,
}

/// The same for a volume.
struct Volume {
    gib: u64,
    server: Option<String>,
    /// It goes with its server.
    dies: bool,
}

struct Run {
    w: World,
    root: String,
    network: String,
    image: String,
    servers: BTreeMap<String, Server>,
    volumes: BTreeMap<String, Volume>,
    is_verbose: bool,
    /// Every second deed is a live migration between hosts whose agents run. Else every third moves a volume.
    is_about_migrations: bool,
    /// From this round on the monitors know identities.
    identities_round: Option<u8>,
    /// The operator begins planned moves, and the cloud rebalances by itself.
    is_rebalanced: bool,
    /// How moves of volumes have ended.
    moves: Outcomes,
}

/// How many migrations have ended in each way.
type Outcomes = BTreeMap<String, u64>;

fn same<T: PartialEq + Debug>(what: &str, is: T, expected: T) -> Result<(), String> {
    if is == expected { Ok(()) } else { Err(format!("{what}: {is:?}, and not {expected:?}")) }
}

/// Refused while the machine is a member, or leaves.
pub fn add_member(w: &mut World, slot: usize) {
    if w.command(|own| Command::Add { member: members::record(slot), own }).is_none() {
        return;
    }

    // A machine that waits since an earlier command keeps its store, which the record may name by now.
    let is_retired = |node: u64| w.state().is_none_or(|state| state.members.is_retired(node));
    if w.members.waiting_store(slot).is_none_or(is_retired) {
        w.members.join(slot);
    }
}

/// Something happens to a member; to the leader more often than to others.
fn member_fault(w: &mut World) {
    let any = w.rng.index(SLOTS);
    let slot = w.members.leader().filter(|_| w.rng.one_in(2)).unwrap_or(any);
    let other = w.rng.index(SLOTS);
    let most = *w.rng.pick(&[3, 30]);
    let time = w.rng.up_to(Duration::from_secs(most));
    match w.rng.below(10) {
        0..=2 => w.members.kill(slot, time),
        3 | 4 => (0..SLOTS).filter(|n| *n != slot).for_each(|n| {
            w.members.cut(slot, n, time);
            w.members.cut(n, slot, time);
        }),
        5 => w.members.cut(slot, other, time),
        6 => w.members.cut(other, slot, time),
        7 | 8 => add_member(w, other),
        _ => drop(w.command(|_| Command::Remove(members::name(slot)))),
    }
}

/// A host fails in part, often for longer than its guests' watches last.
fn lasting_fault(w: &mut World, host: usize) -> Fault {
    let other = (host + 1 + w.rng.index(HOSTS - 1)) % HOSTS;
    let fault = *w.rng.pick(&[
        Fault::Frozen,
        Fault::FrozenWithClock,
        Fault::NoStorage,
        Fault::NoInbound,
        Fault::NoOutbound,
        Fault::NoCloud,
        Fault::Pair(other),
        Fault::Loss,
    ]);

    let time = w.rng.up_to(3 * CUT_MAX);
    w.inflict(host, fault, time);
    fault
}

impl Run {
    fn new(seed: u64, is_verbose: bool) -> Run {
        let mut w = World::new(seed, HOSTS, if seed.is_multiple_of(3) { TEMPER } else { MILD });
        w.members.is_verbose = is_verbose;
        (1..3).for_each(|slot| add_member(&mut w, slot));
        flavors(&mut w);

        let network = id_of(&w.ok(Post, "/network/v2.0/networks", json!({"network": {}})));
        let subnet = json!({"network_id": network, "ip_version": 4, "cidr": "10.1.0.0/24"});
        w.ok(Post, "/network/v2.0/subnets", json!({"subnet": subnet}));

        let root = volume_root(&mut w);
        let first = id_of(&w.ok(Post, &format!("{root}/volumes"), json!({"volume": {"size": 1}})));
        w.run(15);

        let upload = json!({"os-volume_upload_image": {"image_name": "i"}});
        let made = w.ok(Post, &format!("{root}/volumes/{first}/action"), upload);
        let image = made["os-volume_upload_image"]["image_id"].as_str().unwrap().to_owned();
        w.run(15);
        if !seed.is_multiple_of(2) {
            add_backends(&mut w);
        }

        let volumes = [(first, Volume { gib: 1, server: None, dies: false })].into();
        Run {
            w,
            root,
            network,
            image,
            servers: BTreeMap::new(),
            volumes,
            is_verbose,
            is_about_migrations: seed.is_multiple_of(2),
            identities_round: None,
            is_rebalanced: seed % 7 == 4,
            moves: Outcomes::new(),
        }
    }

    /// The answer, if the request was accepted. A resource may be in the wrong state, or a quota used up.
    fn try_request(&mut self, method: Method, path: &str, body: Value) -> Option<Value> {
        let answer = self.w.api_request(method, path, body.clone());
        if self.is_verbose {
            println!("{:?} {method:?} {path} {body}: {}", self.w.now, answer.status);
        }
        assert!(matches!(answer.status, 200..=204 | 400 | 403 | 409 | 413), "{path}: {}", answer.value());
        (answer.status < 300).then(|| answer.value())
    }

    fn create_server(&mut self) -> Option<()> {
        let on_volume = self.w.rng.one_in(2);
        let has_drive = self.w.rng.one_in(8);
        let disk = json!({
            "source_type": "image", "uuid": self.image, "boot_index": 0, "volume_size": 1,
            "destination_type": if on_volume { "volume" } else { "local" }, "delete_on_termination": true,
        });

        let server = json!({
            "name": "s", "flavorRef": "small", "networks": [{"uuid": self.network}],
            "block_device_mapping_v2": [disk], "config_drive": has_drive,
            "metadata": {
                "HA_Enabled": (!self.w.rng.one_in(5)).to_string(), "HA_Start_Order": self.w.rng.below(3).to_string(),
            },
        });

        let id = id_of(&self.try_request(Post, SERVERS, json!({"server": server}))?);
        let shown = self.w.ok(Get, &format!("{SERVERS}/{id}"), Value::Null)["server"].take();
        let mut s = Server { status: "ERROR", domain: None, cores: 1, old_cores: 1, disks: Vec::new() };

        // (While all hosts are down there is no host for it.)
        if !shown["fault"]["message"].as_str().is_some_and(|m| m.ends_with(" 0 up.")) {
            (s.status, s.domain) = ("ACTIVE", Some(State::Running));
            s.disks.extend(has_drive.then(|| format!("{id}_disk.config")));
            if on_volume {
                let volume = shown["os-extended-volumes:volumes_attached"][0]["id"].as_str().unwrap();
                self.volumes.insert(volume.into(), Volume { gib: 1, server: Some(id.clone()), dies: true });
            } else {
                s.disks.push(format!("{id}_disk"));
            }
        }

        self.servers.insert(id, s);
        Some(())
    }

    fn delete_server(&mut self, id: &str) {
        self.try_request(Delete, &format!("{SERVERS}/{id}"), Value::Null).expect("a server can always go");
        self.servers.remove(id);
        self.volumes.retain(|_, v| v.server.take_if(|s| s == id).is_none() || !v.dies);
    }

    fn act(&mut self, id: &str) -> Option<()> {
        let began = self.w.now;
        let before = status(&mut self.w, id);
        let before = before.split('/').next()?;
        let names: &[&str] = match before {
            "VERIFY_RESIZE" | "REVERT_RESIZE" => &["confirmResize", "revertResize"],
            "SHELVED_OFFLOADED" => &["unshelve"],
            "RESCUE" => &["unrescue"],
            "PAUSED" => &["unpause", "reboot", "shelve"],
            "SUSPENDED" => &["resume", "resume", "reboot", "shelve"],
            "SHUTOFF" => &["os-start", "reboot", "migrate", "resize", "shelve"],
            _ => &["os-stop", "reboot", "pause", "suspend", "migrate", "resize", "shelve", "rescue"],
        };

        let name = *self.w.rng.pick(names);
        let body = match name {
            "reboot" => json!({"type": self.w.rng.pick(&["HARD", "SOFT"])}),
            "resize" => json!({"flavorRef": "large"}),
            _ => Value::Null,
        };
        self.try_request(Post, &format!("{SERVERS}/{id}/action"), json!({name: body}))?;
        let mut was_off = before == "SHUTOFF";

        // While members failed, the server may have stopped or started. An evacuation hides its state,
        // and so does the move of a drain.
        if self.w.now != began || matches!(before, "REBUILD" | "RESIZE") {
            let shown = self.w.ok(Get, &format!("{SERVERS}/{id}"), Value::Null)["server"].take();
            let state = &shown["OS-EXT-STS:vm_state"];
            let is_shut_down = shown["OS-EXT-STS:power_state"] == 4;
            was_off = state == "stopped" || state == "resized" && is_shut_down;
        }

        let s = self.servers.get_mut(id)?;
        match name {
            "resize" => s.cores = 2,
            "confirmResize" => s.old_cores = s.cores,
            "revertResize" => s.cores = s.old_cores,
            "rescue" => s.disks.push(format!("{id}_disk.rescue")),
            "unrescue" => s.disks.retain(|d| !d.ends_with(".rescue")),
            _ => {}
        }

        (s.status, s.domain) = match name {
            "os-stop" => ("SHUTOFF", Some(State::Off)),
            "pause" => ("PAUSED", Some(State::Paused)),
            "suspend" => ("SUSPENDED", Some(State::Off)),
            "shelve" => ("SHELVED_OFFLOADED", None),
            "rescue" => ("RESCUE", Some(State::Running)),
            "migrate" | "resize" if was_off => ("VERIFY_RESIZE", Some(State::Off)),
            "migrate" | "resize" => ("VERIFY_RESIZE", Some(State::Running)),
            "confirmResize" | "revertResize" if s.domain == Some(State::Off) => ("SHUTOFF", s.domain),
            _ => ("ACTIVE", Some(State::Running)),
        };
        Some(())
    }

    /// A live migration, and at any of its steps something that gets in its way.
    fn migrate_live(&mut self, id: &str) -> Option<()> {
        let action = json!({"os-migrateLive": {"host": null, "block_migration": "auto"}});
        self.try_request(Post, &format!("{SERVERS}/{id}/action"), action)?;
        let m = migrations::last(&mut self.w, id);
        let number = |key: &str| m[key].as_str()?.strip_prefix("node-")?.parse::<usize>().ok();
        let (source, target) = number("source_compute").zip(number("dest_compute"))?;
        let path = format!("{SERVERS}/{id}/migrations/{}", m["id"]);

        // The hand-over is short, and matters most.
        let is_paused = |w: &World| w.domains(source).get(id).is_none_or(|m| m.state != State::Running);
        let aims = self.w.rng.one_in(2);
        for _ in 0..if aims { 60 } else { 0 } {
            if !is_paused(&self.w) {
                self.w.run(1);
            }
        }

        for _ in 0..self.w.rng.range(1, 3) {
            let steps = self.w.rng.below(if aims { 5 } else { 25 });
            self.w.run(steps as u32);
            let host = *self.w.rng.pick(&[source, target]);
            let fault = self.w.rng.below(17);
            if self.is_verbose {
                println!("{:?} fault {fault} of a migration, host {host}", self.w.now);
            }

            let w = &mut self.w;
            match fault {
                0..=2 => w.kill_agent(host),
                3 | 4 => w.hosts[host].fake.restart_daemon(w.now),
                5 => w.power_cut(host),
                6 | 7 => w.hosts[host].cut_until = w.now + w.rng.up_to(CUT_MAX),
                8 => member_fault(w),
                9 | 10 => drop(self.try_request(Delete, &path, Value::Null)),
                11 => {
                    drop(self.try_request(Post, &format!("{path}/action"), json!({"force_complete": null})))
                }
                // For longer than an agent waits for the other.
                12..=14 => {
                    w.peers.cut_until = w.now + Duration::from_secs(w.rng.range(12, 30));
                    w.hosts[host].cut_until = w.peers.cut_until;
                }
                _ => {}
            }

            if self.w.rng.one_in(2) {
                self.w.revive(host);
            }
        }

        Some(())
    }

    /// A live migration of any server, which has time to end.
    fn one_migration(&mut self) -> Option<()> {
        let id = self.servers.keys().nth(self.w.rng.index(self.servers.len()))?.clone();
        self.migrate_live(&id)?;
        for step in 0..200 {
            if step == 80 || self.w.rng.one_in(40) {
                (0..HOSTS).for_each(|n| self.w.revive(n));
            }
            if self.w.state().is_some_and(|state| state.compute.migrations.iter().all(|m| m.live.is_none())) {
                break;
            }
            self.w.run(1);
        }

        Some(())
    }

    /// A retype or a migration of a volume, and at any of its steps something that gets in its way.
    fn move_volume(&mut self) -> Option<()> {
        let attached: Vec<_> = self.volumes.iter().filter(|(_, v)| v.server.is_some()).collect();
        let all = if attached.is_empty() || self.w.rng.one_in(5) {
            self.volumes.iter().collect()
        } else {
            attached
        };

        let (id, server) =
            all.get(self.w.rng.index(all.len())).map(|(id, v)| ((*id).clone(), v.server.clone()))?;
        let path = format!("{}/volumes/{id}/action", self.root);
        let to = *self.w.rng.pick(&BACKENDS);
        let action = match self.w.rng.below(6) {
            0 => retype("__DEFAULT__"),
            1 | 2 => json!({"os-migrate_volume": {"host": format!("loligo@{to}")}}),
            _ => retype(to),
        };

        self.try_request(Post, &path, action)?;
        let has_ended = |w: &World| w.state().is_some_and(|state| state.volume.moves.get(&id).is_none());
        let pivots = |w: &World, n: usize| {
            let mut copies = w.hosts[n].desired.servers.iter().flat_map(|s| &s.disks).flat_map(|d| &d.copy);
            copies.any(|copy| copy.phase == Phase::Pivot)
        };
        (0..HOSTS).for_each(|n| self.w.revive(n));

        // The pivot is short, and matters most.
        let aims = !self.w.rng.one_in(3);
        for _ in 0..if aims { 100 } else { self.w.rng.below(30) } {
            if !has_ended(&self.w) && !(0..HOSTS).any(|n| pivots(&self.w, n)) {
                self.w.run(1);
            }
        }

        let any = self.w.rng.index(HOSTS);
        let host = (0..HOSTS).find(|n| pivots(&self.w, *n)).unwrap_or(any);

        // The host loses the cloud, and has to go on by a mark.
        if self.w.rng.one_in(3) {
            self.w.hosts[host].cut_until = self.w.now + self.w.rng.up_to(CUT_MAX);
        }

        for _ in 0..self.w.rng.range(1, 3) {
            let steps = self.w.rng.below(10);
            let fault = self.w.rng.below(16);
            self.w.run(steps as u32);
            if self.is_verbose {
                println!("{:?} fault {fault} of a volume's move, host {host}", self.w.now);
            }

            let w = &mut self.w;
            let server = server.as_ref().filter(|id| self.servers.contains_key(*id));
            match (fault, server) {
                (0..=2, _) => w.kill_agent(host),
                (3 | 4, _) => w.hosts[host].fake.restart_daemon(w.now),
                (5, _) => w.power_cut(host),
                (6 | 7, _) => w.hosts[host].cut_until = w.now + w.rng.up_to(CUT_MAX),
                (8, _) => member_fault(w),
                (9, _) => w.hosts[host].fake.fail_copies(),
                (10, _) => drop(self.try_request(
                    Post,
                    &path,
                    json!({"os-reset_status": {"migration_status": "error"}}),
                )),
                (11 | 12, Some(server)) => drop(self.act(server)),
                (13, Some(server)) => drop(self.evacuate(server)),
                _ => {}
            }

            if self.w.rng.one_in(2) {
                self.w.revive(host);
            }
        }

        for _ in 0..self.w.rng.below(150) {
            if !has_ended(&self.w) {
                self.w.run(1);
            }
        }

        let shown = self.w.ok(Get, path.trim_end_matches("/action"), Value::Null)["volume"].take();
        let kind = if server.is_some() { "attached" } else { "free" };
        *self.moves.entry(format!("{kind} volume {}", shown["migration_status"].as_str()?)).or_default() += 1;
        Some(())
    }

    /// Queues the moves of all servers of a host.
    fn drain(&mut self) {
        let host = format!("node-{}", self.w.rng.index(HOSTS));
        if self.is_verbose {
            println!("{:?} drain {host}", self.w.now);
        }
        self.w.command(|_| Command::Drain { host: host.clone(), since: None }).expect("the host is there");
        self.w.command(|_| Command::EnableHost(host.clone())).expect("the host is there");
    }

    /// Begins the first move of a plan. The faults that follow get in its way.
    fn rebalance(&mut self) -> Option<u32> {
        let plan = plan_of(self.w.state()?, &Default::default(), START + self.w.now, 1);
        begin(&mut self.w, plan.moves.first()?)
    }

    /// Evacuates a server from a host that is down, or is only said to be.
    fn evacuate(&mut self, id: &str) -> Option<()> {
        let path = format!("{SERVERS}/{id}");
        let shown = self.w.ok(Get, &path, Value::Null)["server"].take();
        let host: usize = shown["OS-EXT-SRV-ATTR:host"].as_str()?.strip_prefix("node-")?.parse().ok()?;
        if self.w.rng.one_in(2) {
            self.w.hosts[host].cut_until = self.w.now + self.w.rng.up_to(CUT_MAX);
        }

        force_down(&mut self.w, host, true);
        let is_accepted =
            self.try_request(Post, &format!("{path}/action"), json!({"evacuate": {}})).is_some();

        // It arrives as the cloud has known it, which may be behind its user's last action.
        let is_off = self.w.ok(Get, &path, Value::Null)["server"]["OS-EXT-STS:vm_state"] == "stopped";
        force_down(&mut self.w, host, false);

        let s = self.servers.get_mut(id).filter(|_| is_accepted)?;
        (s.status, s.domain) =
            if is_off { ("SHUTOFF", Some(State::Off)) } else { ("ACTIVE", Some(State::Running)) };
        Some(())
    }

    fn one_deed(&mut self) -> Option<()> {
        let server = self.servers.keys().nth(self.w.rng.index(self.servers.len())).cloned();
        let volume = self.volumes.keys().nth(self.w.rng.index(self.volumes.len())).cloned();
        let volumes = format!("{}/volumes", self.root);
        match self.w.rng.below(31) {
            0..=3 if self.servers.len() < 4 => self.create_server()?,
            4 => self.delete_server(&server?),
            5 | 6 if self.volumes.len() < 6 => {
                let id = id_of(&self.try_request(Post, &volumes, json!({"volume": {"size": 1}}))?);
                self.volumes.insert(id, Volume { gib: 1, server: None, dies: false });
            }
            7 => {
                let id = volume?;
                self.try_request(Delete, &format!("{volumes}/{id}"), Value::Null)?;
                self.volumes.remove(&id);
            }
            8 => {
                let id = volume?;
                let gib = self.volumes[&id].gib + 1;
                self.try_request(
                    Post,
                    &format!("{volumes}/{id}/action"),
                    json!({"os-extend": {"new_size": gib}}),
                )?;
                self.volumes.get_mut(&id)?.gib = gib;
            }
            9..=14 => {
                let id = volume?;
                let server = server?;
                let path = |server: &str| format!("{SERVERS}/{server}/os-volume_attachments");
                let holder = self.volumes[&id].server.clone();
                match &holder {
                    Some(holder) => {
                        self.try_request(Delete, &format!("{}/{id}", path(holder)), Value::Null)?
                    }
                    None => {
                        self.try_request(Post, &path(&server), json!({"volumeAttachment": {"volumeId": id}}))?
                    }
                };

                self.volumes.get_mut(&id)?.server = holder.is_none().then_some(server);
            }
            20..=27 => self.migrate_live(&server?)?,
            28 => self.drain(),
            29 | 30 => self.evacuate(&server?)?,
            _ => self.act(&server?)?,
        }

        Some(())
    }

    fn one_fault(&mut self) {
        let w = &mut self.w;
        let host = w.rng.index(HOSTS);
        let fault = w.rng.below(44);
        if self.is_verbose {
            println!("{:?} fault {fault}, host {host}", w.now);
        }

        match fault {
            0 => w.power_cut(host),
            // A target that loses libvirt's files cannot know whether the guest has run there.
            1 if !w.hosts[host].is_target() => w.wipe(host, TEMPER),
            2..=4 => w.kill_agent(host),
            5 | 31..=37 => member_fault(w),
            6 => w.stalled = w.now + w.rng.up_to(Duration::from_secs(60)),
            // (Long enough for steps at dead hosts to be late.)
            7 if w.rng.one_in(3) => w.run(1600),
            8..=30 => w.revive(host),
            39 => w.hosts[host].cut_until = w.now + w.rng.up_to(2 * CUT_MAX),
            38 => w.hosts[host].fake.restart_daemon(w.now),
            40..=42 => {
                let lasting = lasting_fault(w, host);
                if self.is_verbose {
                    println!("  {lasting:?}");
                }
            }
            43 => {
                let slot = w.members.leader().unwrap_or(host);
                let time = w.rng.up_to(CUT_MAX);
                w.members.stall_clock(slot, time);
            }
            _ => {}
        }
    }

    /// No two servers have one disk open, not even paused ones.
    fn check_disks(&self) -> Result<(), String> {
        let Some(state) = self.w.state() else { return Ok(()) };
        let is_at = |id: &str, n: usize| {
            state.compute.servers.get(id).is_some_and(|s| s.host.as_ref() == Some(&self.w.hosts[n].name))
        };

        let mut open = BTreeMap::new();
        let all = (0..HOSTS).flat_map(|n| self.w.domains(n).into_iter().filter(move |(id, _)| is_at(id, n)));
        for (id, machine) in all {
            for disk in machine.disks.keys() {
                same(&format!("{id} shares {disk} with"), open.insert(disk.clone(), id.clone()), None)?;
            }
        }

        Ok(())
    }

    /// The first thing that is not in its desired state.
    fn check(&mut self) -> Result<(), String> {
        let Run { w, root, servers, volumes, .. } = self;
        w.members.check()?;
        w.check_balancers()?;

        let mut domains = BTreeMap::new();
        let state = w.state().ok_or("there is no leader")?;
        for (n, (id, machine)) in (0..HOSTS).flat_map(|n| w.domains(n).into_iter().map(move |d| (n, d))) {
            same(&format!("another domain of {id}"), domains.insert(id.clone(), machine), None)?;
            let s = state.compute.servers.get(&id).ok_or("a domain has no server")?;
            same(&format!("the host of {id}"), s.host.as_ref(), Some(&w.hosts[n].name))?;
            same(
                &format!("{id} holds capacity on {:?}", s.next_host),
                s.next_host.is_some() && s.old_size.is_none(),
                false,
            )?;

            for port in s.nics.iter().filter_map(|nic| state.network.ports.get(&nic.port)) {
                same(&format!("the bindings of {id}"), port.hosts().collect(), vec![&w.hosts[n].name])?;
            }
        }

        same("a volume that moves", state.volume.moves.iter().next(), None)?;
        same("faults", state.faults(), Vec::new())?;
        let location = |id: &String| state.volume.location(id).ok_or("a volume has no image");
        let images = volumes
            .keys()
            .map(|id| Ok((id.clone(), location(id)?)))
            .collect::<Result<BTreeMap<_, _>, &str>>()?;

        same("a fence", state.compute.fences.iter().next(), None)?;
        same("a hold", state.compute.holds.iter().next(), None)?;
        same("the blocklist", &w.fences.blocklist, &BTreeSet::new())?;
        same("an ordered start", state.compute.ordered_starts.iter().next(), None)?;
        same("leftovers", state.compute.leftovers.len(), 0)?;

        let in_progress = state.compute.migrations.iter().find(|m| m.live.is_some() || m.then.is_some());
        same("a migration that is under way", in_progress, None)?;
        for (id, s) in servers.iter() {
            same(id, status(w, id).as_str(), s.status)?;
            let machine = domains.remove(id);
            same(&format!("the domain of {id}"), machine.as_ref().map(|m| m.state), s.domain)?;
            let Some(machine) = machine.filter(|m| m.state.is_active()) else { continue };
            let own = volumes.iter().filter(|(_, v)| v.server.as_ref() == Some(id));
            let mut disks: BTreeSet<_> = own.map(|(id, _)| images[id].to_string()).collect();
            disks.extend(s.disks.iter().map(|d| format!("vms/{d}")));
            same(&format!("the disks of {id}"), machine.disks.into_keys().collect(), disks)?;
        }

        same("domains that are left", domains, BTreeMap::new())?;
        for (id, v) in volumes.iter() {
            let shown = w.ok(Get, &format!("{root}/volumes/{id}"), Value::Null);
            let is = shown["volume"]["status"].as_str().unwrap();
            let expected = match &v.server {
                None => "available",
                // (A shelved server has no host that could plug it in.)
                Some(s) if servers[s].domain.is_none() && is == "reserved" => is,
                Some(_) => "in-use",
            };
            same(id, is, expected)?;
        }

        let disks: BTreeSet<_> = servers.values().flat_map(|s| &s.disks).collect();
        same("the pool vms", w.disks.keys().collect(), disks)?;
        for (name, _) in w.disks.iter().filter(|(_, (_, has_snapshot))| *has_snapshot) {
            same(&format!("{name} has a snapshot"), servers[&name[..36]].status, "VERIFY_RESIZE")?;
        }

        let stored = w.volumes.iter().map(|(id, gib)| (format!("volume-{id}"), *gib));
        let expected = volumes.iter().map(|(id, v)| (images[id].image.clone(), v.gib));
        same("the images of volumes", stored.collect::<BTreeMap<_, _>>(), expected.collect())?;

        let ports = w.ok(Get, "/network/v2.0/ports?device_owner=compute:nova", Value::Null);
        let placed = servers.values().filter(|s| s.status != "ERROR").count();
        same("ports", ports["ports"].as_array().unwrap().len(), placed)?;

        let cores: u64 = servers.values().map(|s| s.cores).sum();
        for (root, name, expected) in [
            ("/compute/v2.1", "totalInstancesUsed", servers.len() as u64),
            ("/compute/v2.1", "totalCoresUsed", cores),
            ("/compute/v2.1", "totalRAMUsed", cores * 256),
            (root.as_str(), "totalVolumesUsed", volumes.len() as u64),
            (root.as_str(), "totalGigabytesUsed", volumes.values().map(|v| v.gib).sum()),
        ] {
            let limits = w.ok(Get, &format!("{root}/limits"), Value::Null);
            same(name, limits["limits"]["absolute"][name].as_u64(), Some(expected))?;
        }

        Ok(())
    }

    /// Everything comes right within ten minutes, and stays so.
    fn settle(&mut self) -> Result<(), String> {
        let mut was_right = false;
        for _ in 0..40 {
            self.w.run(75);
            let is_right = self.check().is_ok();
            if was_right && is_right {
                return Ok(());
            }
            was_right = is_right;
        }

        if self.is_verbose {
            self.print_servers();
        }
        self.check().and(Err("it does not come to rest".into()))
    }

    fn print_servers(&self) {
        let Some(state) = self.w.state() else { return };
        for s in state.compute.servers.iter().filter(|s| s.ended.is_none()) {
            println!(
                "{}: {:?}, {:?} on {:?}, {:?}, {:?}",
                s.id, s.vm_state, s.power, s.host, s.desired, s.task
            );
        }
        state.compute.actions.iter().for_each(|action| println!("{action:?}"));
    }

    fn resume_all(&mut self) {
        for (id, s) in self.servers.iter_mut().filter(|(_, s)| s.status == "SUSPENDED") {
            let path = format!("{SERVERS}/{id}/action");
            let is_resumed = (0..200).any(|_| {
                self.w.run(25);
                self.w.api_request(Post, &path, json!({"resume": null})).status == 202
            });
            assert!(is_resumed, "{id} cannot be resumed: {}", status(&mut self.w, id));
            (s.status, s.domain) = ("ACTIVE", Some(State::Running));
        }
    }

    fn play(mut self) -> Result<Outcomes, String> {
        (self.w.peers.unreliable, self.w.delayed) = (60, 30);
        (self.w.clumsy, self.w.members.mortal, self.w.members.lag) = (150, 5, 20);
        if self.is_rebalanced {
            switch(&mut self.w, true, Some(1));
        }

        for round in 0..80 {
            self.w.fences.has_identities |= self.identities_round == Some(round);
            if self.w.hosts[0].balancers.is_in_use && self.w.rng.one_in(3) {
                self.w.balancer_deed(&self.network, round);
            }

            if self.is_about_migrations && !self.servers.is_empty() && self.w.rng.one_in(2) {
                (0..HOSTS).for_each(|n| self.w.revive(n));
                self.one_migration();
                continue;
            }

            if !self.is_about_migrations && self.w.rng.one_in(3) {
                self.move_volume();
            }

            self.one_deed();
            if self.is_rebalanced {
                self.rebalance();
            }
            self.one_fault();
            let most = *self.w.rng.pick(&[5, 50]);
            let steps = self.w.rng.below(most) as u32;
            self.w.run(steps);
            self.check_disks()?;
        }

        (0..HOSTS).for_each(|n| self.w.revive(n));
        self.w.set_fault_profile(FaultProfile::GOOD);
        (self.w.clumsy, self.w.members.mortal, self.w.members.lag) = (0, 0, 0);
        (self.w.peers.unreliable, self.w.delayed) = (0, 0);

        // Volumes neither come, go nor move while a guest's memory is saved.
        self.resume_all();
        self.settle()?;
        while let Some(id) = self.servers.keys().next().cloned() {
            self.delete_server(&id);
        }

        self.settle()?;
        while let Some((id, _)) = self.volumes.pop_first() {
            self.w.ok(Delete, &format!("{}/volumes/{id}", self.root), Value::Null);
        }

        self.settle()?;
        let fences = self.w.fences.events.iter().filter(|line| line.contains(r#""fence""#)).count();
        let mut outcomes = self.moves;
        outcomes.insert("fences".to_owned(), fences as u64);
        let [marked, refused] = self.w.marks.counts();
        outcomes.insert("pivots marked".to_owned(), marked as u64);
        outcomes.insert("pivots refused".to_owned(), refused as u64);
        let is_by_identity = |line: &&String| line.contains(r#""fence""#) && line.contains(r#""identity""#);
        outcomes.insert(
            "fences by identity".to_owned(),
            self.w.fences.events.iter().filter(is_by_identity).count() as u64,
        );
        for m in self.w.state().ok_or("there is no leader")?.compute.migrations.iter() {
            let kind = if m.is_rebalancing { "rebalancing" } else { m.kind.word() };
            *outcomes.entry(format!("{kind} {}", m.status.word())).or_default() += 1;
        }

        Ok(outcomes)
    }
}

/// Runs a seed. A panic is a finding, too.
fn run(seed: u64, is_verbose: bool, plant: fn(&mut World)) -> Result<Outcomes, String> {
    let end = std::panic::catch_unwind(|| {
        let mut run = Run::new(seed, is_verbose);

        // Of five seeds, two have identities from the start, two get them midway, and one has Ceph's
        // monitors.
        run.w.is_hyperconverged = seed % 5 < 2;
        run.identities_round = [Some(0), Some(0), Some(20), Some(20), None][seed as usize % 5];

        plant(&mut run.w);
        run.play()
    });
    let end = end.unwrap_or_else(|panic| Err(panic.downcast_ref().cloned().unwrap_or("a panic".to_owned())));
    end.map_err(|why| format!("CLOUD_SEED={seed}: {why}"))
}

#[test]
fn a_follower_whose_lease_has_run_out_answers_no_read() {
    for seed in 0..6 {
        let mut w = World::new(seed, 0, FaultProfile::GOOD);
        (1..3).for_each(|slot| add_member(&mut w, slot));
        w.run(100);
        w.members.cut(0, 1, Duration::from_secs(10));
        w.run(1);
        let made = id_of(&w.ok(Post, "/network/v2.0/networks", json!({"network": {}})));
        (0..10).for_each(|_| drop(w.ok(Get, &format!("/network/v2.0/networks/{made}"), Value::Null)));
    }
}

#[test]
fn whatever_fails_in_the_end_the_desired_state_is_reached() {
    let seeds = testkit::seeds([2, 11, 783, 1003, 1009, 1191, 700_409, 46_830_050_021, 124_475_620_016]);
    let count = seeds.len();

    let mut outcomes = Outcomes::new();
    let mut findings = Vec::new();
    for seed in seeds {
        match run(seed, testkit::is_replay(), World::use_balancers) {
            Ok(more) => more.into_iter().for_each(|(outcome, n)| *outcomes.entry(outcome).or_default() += n),
            Err(finding) if findings.len() < 10 => {
                println!("{finding}");
                findings.push(finding);
            }
            Err(_) => break,
        }
    }

    println!("{outcomes:?}");
    assert!(findings.is_empty(), "{}", findings.join("\n"));
    assert!(count < 5 || outcomes.contains_key("live-migration completed"), "{outcomes:?}");
    assert!(count < 5 || outcomes.contains_key("attached volume success"), "{outcomes:?}");
}

#[test]
#[ignore = "cargo xtask sim --cloud runs it"]
fn planted_bugs_are_found() {
    let bugs: [fn(&mut World); 4] = [
        |w| w.peers.takes_silence_for_no = true,
        |w| w.forgets_role = true,
        |w| w.fences.misreports = true,
        |w| w.fences.confirms_blindly = true,
    ];

    for (n, plant) in bugs.into_iter().enumerate() {
        let mut findings = (1..=150).filter_map(|half| run(2 * half, false, plant).err());
        let finding = findings.find(|finding| finding.contains("two writers"));
        println!("bug {n}: {}", finding.expect("the bug is not found"));
    }
}

#[test]
#[ignore = "cargo xtask sim --cloud runs it"]
fn a_host_that_resumes_its_guest_right_after_the_pivot_is_found() {
    let plant = |w: &mut World| w.contents.resumes_early = true;
    let mut findings = (0..50).filter_map(|half| run(2 * half + 1, false, plant).err());
    println!("{}", findings.find(|finding| finding.contains("lost writes")).expect("the bug is not found"));
}

#[test]
#[ignore = "cargo xtask sim --cloud runs it"]
fn a_host_that_confirms_a_withdrawal_too_early_is_found() {
    let plant = |w: &mut World| {
        w.use_balancers();
        w.hosts.iter_mut().for_each(|host| host.balancers.confirms_early = true);
    };
    let mut findings = (1..50).filter_map(|seed| run(seed, false, plant).err());
    println!("{}", findings.find(|finding| finding.contains("two holders")).expect("the bug is not found"));
}
