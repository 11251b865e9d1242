//! Each long action is broken off at each of its steps, by a reset of the state or a forced deletion, and
//! other actions follow. No write is lost unless its owner has asked for that (`ledger.rs`). In the end an
//! operator gets the server running again, and nothing of the broken action is left.
//!
//! One test runs each such scenario on hosts that work. Another draws scenarios by seed, with the faults of
//! the whole simulation; it reads the same variables.

use super::{HOSTS, Run, SERVERS, same};
use crate::evacuations::force_down;
use crate::ledger::{Ledger, Loss};
use crate::migrations::copies;
use crate::servers::{id_of, status};
use crate::volume_moves::retype;
use crate::world::World;
use cloud_core::members::Command;
use cloud_state::compute::Server;
use http_core::Method::{self, Delete, Post};
use libvirt_core::{FaultProfile, State};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

/// Each long action, behind those that lead to it. Those of a volume begin with `volume-`.
const ACTIONS: &[&[&str]] = &[
    &["create"],
    &["resize"],
    &["migrate"],
    &["resize", "confirmResize"],
    &["resize", "revertResize"],
    &["migrate", "revertResize"],
    &["os-stop", "drain"],
    &["os-migrateLive"],
    &["evacuate"],
    &["rebuild"],
    &["rescue"],
    &["rescue", "unrescue"],
    &["shelve"],
    &["shelve", "unshelve"],
    &["suspend"],
    &["suspend", "resume"],
    &["createImage"],
    &["createBackup"],
    &["volume-retype"],
    &["volume-extend"],
    &["volume-snapshot"],
    &["volume-upload"],
    &["volume-backup"],
    &["volume-detach"],
    &["volume-detach", "volume-retype"],
    &["volume-detach", "volume-reimage"],
    &["volume-detach", "volume-delete"],
    &["volume-snapshot", "volume-detach", "volume-revert"],
    &["volume-backup", "volume-detach", "volume-restore"],
];

/// Each with its MiB of swap and its GiB of ephemeral disk.
const FLAVORS: [(&str, u64, u64); 4] = [("bare", 0, 0), ("some", 16, 1), ("more", 32, 2), ("swapless", 0, 2)];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Interruption {
    /// To `active`, or for a volume to `available`.
    Reset,
    ResetToError,
    ForceDelete,
}

const INTERRUPTIONS: [Interruption; 3] =
    [Interruption::Reset, Interruption::ResetToError, Interruption::ForceDelete];

#[derive(Clone, Copy, Debug)]
struct ScenarioSpec {
    seed: u64,
    actions: &'static [&'static str],
    /// So many steps of the last action end before the interruption.
    steps: u64,
    interruption: Interruption,
    has_root_volume: bool,
    has_faults: bool,
}

/// One server with one volume besides its root disk.
struct Scenario {
    run: Run,
    spec: ScenarioSpec,
    server: String,
    volume: String,
    /// The newest snapshot or backup of the volume.
    copy: String,
    /// The number of the last write before the last resize.
    resized_at: u64,
    /// Its image may be gone, whatever its status is reset to.
    is_volume_deleted: bool,
}

fn ledger(w: &mut World) -> &mut Ledger {
    w.check_writers();
    w.ledger.as_mut().expect("a scenario has one")
}

impl Scenario {
    fn new(spec: ScenarioSpec, is_verbose: bool) -> Scenario {
        // Odd seeds have several backends.
        let mut run = Run::new(2 * spec.seed + 1, is_verbose);
        run.w.set_fault_profile(FaultProfile::GOOD);
        run.w.ledger = Some(Ledger::default());

        for (id, swap, ephemeral) in FLAVORS {
            let flavor = json!({
                "id": id, "name": id, "vcpus": 1, "ram": 256, "disk": ephemeral.max(1), "swap": swap,
                "OS-FLV-EXT-DATA:ephemeral": ephemeral,
            });
            run.w.ok(Post, "/compute/v2.1/flavors", json!({"flavor": flavor}));
        }

        let volume = run.volumes.keys().next().expect("a run has one").clone();
        Scenario {
            run,
            spec,
            server: String::new(),
            volume,
            copy: String::new(),
            resized_at: 0,
            is_volume_deleted: false,
        }
    }

    fn record(&self) -> Option<&Server> {
        self.run.w.state()?.compute.servers.get(&self.server)
    }

    /// The answer, if the request is accepted. With it the owner of `id` agrees to this loss.
    fn request(
        &mut self,
        id: &str,
        loss: Option<Loss>,
        method: Method,
        path: &str,
        body: Value,
    ) -> Option<Value> {
        let w = &mut self.run.w;
        // The work may be done before the answer arrives.
        loss.into_iter().for_each(|loss| ledger(w).permit(id, loss));

        let version = if path.starts_with("/volume") { "volume 3.70" } else { "compute 2.93" };
        let answer = w.api_request_at(version, method, path, body.clone());
        if self.run.is_verbose {
            println!("{:?} {method:?} {path} {body}: {} {}", w.now, answer.status, answer.value());
        }
        assert!(matches!(answer.status, 200..=204 | 400 | 404 | 409), "{path} {body}: {}", answer.value());

        let ledger = ledger(w);
        let is_accepted = answer.status < 300;
        if loss.is_some() {
            ledger.withdraw();
        }

        if is_accepted {
            ledger.close(id);
            loss.into_iter().for_each(|loss| ledger.permit(id, loss));
        }

        is_accepted.then(|| answer.value())
    }

    fn server_action(&mut self, loss: Option<Loss>, body: Value) -> Option<Value> {
        let id = self.server.clone();
        self.request(&id, loss, Post, &format!("{SERVERS}/{id}/action"), body)
    }

    fn volume_action(&mut self, loss: Option<Loss>, body: Value) -> Option<Value> {
        let id = self.volume.clone();
        self.request(&id, loss, Post, &format!("{}/volumes/{id}/action", self.run.root), body)
    }

    fn create(&mut self) -> Option<Value> {
        let w = &mut self.run.w;
        let disk = json!({
            "source_type": "image", "uuid": self.run.image, "boot_index": 0, "volume_size": 1,
            "destination_type": if self.spec.has_root_volume { "volume" } else { "local" },
            "delete_on_termination": true,
        });

        let server = json!({
            "name": "s", "flavorRef": w.rng.pick(&FLAVORS).0, "networks": [{"uuid": self.run.network}],
            "block_device_mapping_v2": [disk], "config_drive": w.rng.one_in(2),
        });
        let made = self.request("", None, Post, SERVERS, json!({"server": server}))?;
        self.server = id_of(&made);

        let root = self.record()?.volumes().next().map(|volume| (volume.to_owned(), self.server.clone()));
        ledger(&mut self.run.w).roots.extend(root);
        Some(made)
    }

    /// To any flavor that is large enough.
    fn resize(&mut self) -> Option<Value> {
        let first = self.run.w.rng.index(FLAVORS.len());
        let mut flavors = FLAVORS.iter().cycle().skip(first).take(FLAVORS.len());
        flavors.find_map(|(id, ..)| self.server_action(None, json!({"resize": {"flavorRef": id}})))
    }

    fn host(&self) -> Option<usize> {
        self.record()?.host.as_ref()?.strip_prefix("node-")?.parse().ok()
    }

    /// Begins an action, unless it is refused.
    fn act(&mut self, name: &str) -> Option<Value> {
        let root = self.run.root.clone();
        let image = self.run.image.clone();
        let volume = self.volume.clone();
        let copy = self.copy.clone();

        let content = Some(Loss::Content);
        let attachments = format!("{SERVERS}/{}/os-volume_attachments", self.server);
        let writes = ledger(&mut self.run.w).writes;
        let answer = match name {
            "create" => self.create(),
            "resize" => self.resize(),
            "revertResize" => {
                // Only a disk that must shrink or go may lose writes.
                let is_larger = |s: &Server| {
                    s.old_size.as_ref().is_some_and(|old| old.ephemeral_gib < s.size.ephemeral_gib)
                };
                let loss = self.record().is_some_and(is_larger).then_some(Loss::Since(self.resized_at));
                self.server_action(loss, json!({name: null}))
            }
            "rebuild" => self.server_action(content, json!({name: {"imageRef": image}})),
            "forceDelete" => self.server_action(Some(Loss::Server), json!({name: null})),
            "reboot" => self.server_action(None, json!({name: {"type": "HARD"}})),
            "reset" => self.server_action(None, json!({"os-resetState": {"state": "active"}})),
            "createImage" => self.server_action(None, json!({name: {"name": "i"}})),
            "createBackup" => {
                self.server_action(None, json!({name: {"name": "b", "backup_type": "t", "rotation": 1}}))
            }
            "os-migrateLive" => {
                self.server_action(None, json!({name: {"host": null, "block_migration": "auto"}}))
            }
            "evacuate" => {
                let host = self.host()?;
                force_down(&mut self.run.w, host, true);
                let answer = self.server_action(None, json!({name: {}}));
                force_down(&mut self.run.w, host, false);
                answer
            }
            "drain" => {
                let host = format!("node-{}", self.host()?);
                self.run.w.command(|_| Command::Drain { host: host.clone(), since: None })?;
                self.run.w.command(|_| Command::EnableHost(host.clone())).map(|_| Value::Null)
            }
            "volume-attach" => {
                self.request("", None, Post, &attachments, json!({"volumeAttachment": {"volumeId": volume}}))
            }
            "volume-detach" => {
                self.request("", None, Delete, &format!("{attachments}/{volume}"), Value::Null)
            }
            "volume-retype" => self.volume_action(None, retype("fast")),
            "volume-extend" => self.volume_action(None, json!({"os-extend": {"new_size": 2}})),
            "volume-upload" => self
                .volume_action(None, json!({"os-volume_upload_image": {"image_name": "i", "force": true}})),
            "volume-snapshot" | "volume-backup" => {
                let kind = name.trim_start_matches("volume-");
                let body = json!({kind: {"volume_id": volume, "force": true}});
                let made = self.request("", None, Post, &format!("{root}/{kind}s"), body)?;
                self.copy = id_of(&made);
                Some(made)
            }
            "volume-reimage" if self.is_volume_deleted => None,
            "volume-reimage" => self.volume_action(content, json!({"os-reimage": {"image_id": image}})),
            "volume-revert" => self.volume_action(content, json!({"revert": {"snapshot_id": copy}})),
            "volume-restore" => {
                let body = json!({"restore": {"volume_id": volume}});
                self.request(&volume, content, Post, &format!("{root}/backups/{copy}/restore"), body)
            }
            "volume-force_delete" => self.volume_action(content, json!({"os-force_delete": {}})),
            "volume-delete" => {
                self.request(&volume, content, Delete, &format!("{root}/volumes/{volume}"), Value::Null)
            }
            _ => self.server_action(None, json!({name: null})),
        }?;

        self.is_volume_deleted |= matches!(name, "volume-delete" | "volume-force_delete");
        if matches!(name, "resize" | "migrate") {
            self.resized_at = writes;
        }

        Some(answer)
    }

    /// Changes with each step of any action. Empty when none is under way.
    fn progress(&self) -> Option<Vec<String>> {
        let state = self.run.w.state()?;
        let all = &state.volume;
        let s = self.record();
        let mut steps: Vec<_> =
            s.and_then(|s| Some(s.task.as_ref()?.steps.len().to_string())).into_iter().collect();
        steps.extend(
            state.compute.migrations.iter().filter(|m| m.live.is_some()).map(|m| m.status.word().to_owned()),
        );

        steps.extend(all.moves.iter().map(|m| format!("{:?}", m.phase)));
        steps.extend(all.snapshots.iter().filter(|s| s.is_busy).map(|s| s.id.clone()));
        steps.extend(all.backups.iter().filter(|b| b.is_busy).map(|b| b.id.clone()));

        let is_passing = |word: &str| ["uploading", "attaching", "detaching"].contains(&word);
        let busy = all.volumes.iter().filter(|v| v.task.is_some() || is_passing(v.status.word()));
        steps.extend(busy.map(|v| format!("{:?}", v.task)));
        Some(steps)
    }

    /// Runs until so many steps have ended, or for a minute. True if nothing is under way then.
    fn pass(&mut self, mut steps: u64) -> bool {
        let mut last = self.progress();
        for _ in 0..300 {
            if steps == 0 || last.as_ref().is_some_and(Vec::is_empty) {
                break;
            }
            self.run.w.run(1);
            let now = self.progress().or(last.clone());
            steps -= u64::from(now != last);
            last = now;
        }

        last.is_some_and(|steps| steps.is_empty())
    }

    fn rest(&mut self) {
        self.pass(u64::MAX);
    }

    fn interrupt(&mut self, interruption: Interruption, of_volume: bool) {
        let is_error = interruption == Interruption::ResetToError;
        let [server, volume] = if is_error { ["error"; 2] } else { ["active", "available"] };
        match (interruption, of_volume) {
            (Interruption::ForceDelete, false) => drop(self.act("forceDelete")),
            (_, false) => drop(self.server_action(None, json!({"os-resetState": {"state": server}}))),
            (Interruption::ForceDelete, true) => {
                // It takes no volume that a server has.
                if self.act("volume-force_delete").is_none() {
                    self.act("forceDelete");
                }
            }
            (_, true) => drop(self.volume_action(None, json!({"os-reset_status": {"status": volume}}))),
        }
    }

    fn fault(&mut self) {
        if self.spec.has_faults {
            self.run.one_fault();
        }
    }

    /// What an impatient operator does, and then the owner.
    fn go_on(&mut self, of_volume: bool) {
        if of_volume && !self.is_volume_deleted {
            self.interrupt(Interruption::Reset, true);
            self.act("volume-reimage");
            self.interrupt(Interruption::Reset, true);
        }

        let first = *self.run.w.rng.pick(&["reboot", "reboot", "rescue", "resize", "rebuild", "evacuate"]);
        self.act(if of_volume { "volume-attach" } else { first });
        self.run.w.run(25);

        for _ in 0..if self.spec.has_faults { 6 } else { 1 } {
            let w = &mut self.run.w;
            let any = &ACTIONS[1..];
            let actions = *w.rng.pick(any);
            let steps = w.rng.below(8);
            let is_reset = w.rng.one_in(2);

            for name in actions.iter().filter(|name| **name != "volume-delete") {
                self.rest();
                self.act(name);
                self.fault();
            }

            self.pass(steps);
            if is_reset {
                self.interrupt(Interruption::Reset, false);
            }
        }
    }

    /// The first thing that is not as in a server that nothing has happened to.
    fn check(&mut self) -> Result<(), String> {
        same("the status", status(&mut self.run.w, &self.server).as_str(), "ACTIVE")?;
        let w = &self.run.w;
        let s = self.record().ok_or("there is no leader")?;
        same("the task", &s.task, &None)?;
        same("what is kept of a resize", (&s.old_size, &s.next_host), (&None, &None))?;
        same("the rescue disk", &s.rescue, &None)?;

        let host = self.host().ok_or("it has no host")?;
        same("the domains", copies(w, &s.id), vec![(host, State::Running)])?;
        let listed: BTreeSet<_> = s.disks.iter().filter(|d| d.volume().is_none()).map(|d| &d.id).collect();
        same("the pool vms", &w.disks.keys().collect(), &listed)?;
        let open = &w.domains(host)[&s.id].disks;
        same("the guest's disks", open.keys().filter_map(|d| d.strip_prefix("vms/")).count(), listed.len())?;

        let has =
            |suffixes: &[&str]| listed.iter().any(|name| suffixes.iter().any(|end| name.ends_with(end)));
        same("a swap disk", has(&[".swap"]), s.size.swap_mib > 0)?;
        same("an ephemeral disk", has(&[".eph0", ".local"]), s.size.ephemeral_gib > 0)?;
        same("a snapshot", w.disks.iter().find(|(_, (_, has_snapshot))| *has_snapshot), None)?;
        same("faults", w.state().ok_or("there is no leader")?.faults(), Vec::new())
    }

    /// A runbook's steps bring the server back.
    fn recover(&mut self) -> Result<(), String> {
        for _ in 0..12 {
            for name in ["reset", "unshelve", "reboot"] {
                self.rest();
                self.act(name);
            }

            self.rest();
            self.run.w.run(5);
            if self.check().is_ok() {
                return Ok(());
            }

            self.run.w.run(150);
        }

        self.check()
    }

    /// True if the action had ended before the interruption.
    fn play(mut self) -> Result<bool, String> {
        let ScenarioSpec { actions, steps, interruption, has_faults, .. } = self.spec;
        let (last, earlier) = actions.split_last().expect("a scenario has an action");
        let first: &[&str] = if *last == "create" { &[] } else { &["create", "volume-attach"] };
        for name in first.iter().chain(earlier).chain([last]) {
            self.rest();
            self.act(name).ok_or(format!("{name} is refused"))?;
        }
        let w = &mut self.run.w;
        if has_faults {
            w.set_fault_profile(super::MILD);
            (w.peers.unreliable, w.delayed, w.clumsy, w.members.mortal, w.members.lag) = (60, 30, 150, 5, 20);
        }
        let had_ended = self.pass(steps);
        let of_volume = last.starts_with("volume-");
        // A job that is under way ends long after the interruption.
        self.run.w.stalled = self.run.w.now + Duration::from_secs(4);
        self.fault();
        self.interrupt(interruption, of_volume);
        self.go_on(of_volume);

        let w = &mut self.run.w;
        (0..HOSTS).for_each(|n| w.revive(n));
        w.set_fault_profile(FaultProfile::GOOD);
        (w.peers.unreliable, w.delayed, w.clumsy, w.members.mortal, w.members.lag) = (0, 0, 0, 0, 0);
        if !ledger(w).losses(&self.server).contains(&Loss::Server) {
            self.recover()?;
            self.act("forceDelete");
        }
        for _ in 0..100 {
            let w = &mut self.run.w;
            if status(w, &self.server) == "gone" && w.disks.is_empty() && copies(w, &self.server).is_empty() {
                return Ok(had_ended);
            }
            w.run(15);
        }
        Err(format!("the server does not go: {:?}, {:?}", self.record(), self.run.w.disks))
    }
}

/// A panic is a finding, too.
fn run_scenario(spec: ScenarioSpec, is_verbose: bool, plant: fn(&mut Ledger)) -> Result<bool, String> {
    let end = std::panic::catch_unwind(|| {
        let mut scenario = Scenario::new(spec, is_verbose);
        plant(ledger(&mut scenario.run.w));
        scenario.play()
    });
    let end = end.unwrap_or_else(|panic| Err(panic.downcast_ref().cloned().unwrap_or("a panic".to_owned())));
    end.map_err(|why| format!("{spec:?}: {why}"))
}

fn draw(seed: u64) -> ScenarioSpec {
    let mut rng = rng::Rng::new(seed);
    let actions = *rng.pick(ACTIONS);
    let steps = rng.below(7);
    let has_root_volume = rng.one_in(3);

    // A deletion ends most of a scenario.
    let interruption = if rng.one_in(2) { Interruption::Reset } else { *rng.pick(&INTERRUPTIONS) };
    ScenarioSpec { seed, actions, steps, interruption, has_root_volume, has_faults: true }
}

#[test]
fn no_write_is_lost_when_actions_are_broken_off_among_faults() {
    let seeds = testkit::seeds(1..3).into_iter();
    let findings = seeds.filter_map(|seed| run_scenario(draw(seed), testkit::is_replay(), |_| {}).err());
    let findings: Vec<_> = findings.take(10).collect();
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

/// `CLOUD_ACTION=NAME` takes only that action, and prints its scenarios.
#[test]
#[ignore = "cargo xtask sim --cloud runs it"]
fn each_long_action_is_broken_off_at_each_step() {
    let only = std::env::var("CLOUD_ACTION").ok();
    let mut scenarios = 0;
    let mut findings = Vec::new();
    for (n, &actions) in (0..).zip(ACTIONS) {
        let last = actions[actions.len() - 1];
        let roots: &[bool] = if last.starts_with("volume-") { &[false] } else { &[false, true] };
        let kinds = roots.iter().flat_map(|root| INTERRUPTIONS.map(|interruption| (*root, interruption)));
        for (kind, (has_root_volume, interruption)) in (0..).zip(kinds) {
            for steps in (0..20).filter(|_| only.as_ref().is_none_or(|only| only == last)) {
                let seed = 1000 * n + 100 * kind + steps;
                let spec =
                    ScenarioSpec { seed, actions, steps, interruption, has_root_volume, has_faults: false };
                scenarios += 1;

                match run_scenario(spec, only.is_some(), |_| {}) {
                    Ok(false) => continue,
                    Ok(true) => {}
                    Err(finding) => findings.push(finding),
                }

                break;
            }
        }
    }

    println!("{scenarios} scenarios");
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
#[ignore = "cargo xtask sim --cloud runs it"]
fn a_revert_to_the_snapshot_of_an_earlier_move_is_found() {
    let plant = |ledger: &mut Ledger| (ledger.keeps_snapshots, ledger.trusts_snapshots) = (true, true);

    // Only these scenarios begin by leaving a snapshot. The seed still chooses all that follows.
    let leaves_snapshot = |spec: &ScenarioSpec| {
        matches!(spec.actions, ["resize" | "migrate"])
            && spec.steps > 4
            && spec.interruption != Interruption::ForceDelete
            && !spec.has_root_volume
    };
    let plots = (1..).map(draw).filter(leaves_snapshot).take(100);
    let mut findings = plots.filter_map(|spec| run_scenario(spec, false, plant).err());
    println!("{}", findings.find(|finding| finding.contains("_disk loses")).expect("the bug is not found"));
}
