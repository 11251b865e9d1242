//! The operator, who acts while the faults last, and trusts the cluster's advice.

use super::Presence;
use crate::clock::{MS, SEC};
use crate::nemesis::{Heal, Kind};
use crate::osd::OsdNode;
use crate::world::World;
use pg::PgState;
use types::osdmap::flag;
use types::{OsdId, PoolId};

/// How long the operator waits for an answer.
const PATIENCE: u64 = 120 * SEC;
/// The flags that hold recovery back.
const RECOVERY_FLAGS: [(&str, u32); 2] = [("nobackfill", flag::NOBACKFILL), ("norecover", flag::NORECOVER)];

impl World {
    /// Gives a command and waits for its answer. True if it has succeeded.
    pub(super) fn order(&mut self, command: String) -> bool {
        self.mon.answers.remove(&command);
        self.command(command.clone());

        let deadline = self.now + PATIENCE;
        while self.violation.is_none() {
            if let Some(code) = self.mon.answers.get(&command) {
                return *code == 0;
            }
            if self.now > deadline {
                self.fail(format!("the monitor does not answer {command}"));
            }
            self.wait(2 * MS);
        }
        false
    }

    pub(super) fn order_for_osd(&mut self, prefix: &str, osd: usize) -> bool {
        self.order(format!(r#"{{"prefix":"{prefix}","ids":["{osd}"]}}"#))
    }

    /// A command that gives up a stopped OSD's data.
    pub(super) fn order_final(&mut self, prefix: &str, osd: usize) -> bool {
        self.order_for_osd("osd down", osd);
        self.order(format!(r#"{{"prefix":"{prefix}","id":{osd},"yes_i_really_mean_it":true}}"#))
    }

    /// Often the OSDs that are absent, as the monitor would after a while.
    pub(super) fn mark_out(&mut self, osd: usize) -> bool {
        let mut ids = self.cruelty.absent.clone();
        if ids.is_empty() || self.cruelty.rng.chance(500) {
            ids = vec![osd];
        }

        let ids: Vec<String> = ids.iter().map(usize::to_string).collect();
        self.order(format!(r#"{{"prefix":"osd out","ids":{ids:?}}}"#))
    }

    pub(super) fn mark_in(&mut self) -> bool {
        let map = self.osdmap();
        let out: Vec<OsdId> = map.osds().filter(|osd| map.is_out(*osd)).collect();
        if out.is_empty() {
            return false;
        }

        let osd = self.cruelty.rng.pick(&out).0 as usize;
        self.order_for_osd("osd in", osd)
    }

    /// Declares a dead OSD lost, or one that is only away and may return all the same.
    pub(super) fn declare_lost(&mut self, candidate: usize) -> bool {
        let away = self.cruelty.absent.iter().copied().find(|osd| self.osds[*osd].run.is_none());
        match away.filter(|_| self.cruelty.rng.chance(400)) {
            Some(osd) => {
                self.order_for_osd("osd down", osd);
                self.is_monitor_idle() && self.may_lose(osd) && self.order_final("osd lost", osd)
            }
            None => self.dead_osd(candidate).is_some_and(|osd| self.order_final("osd lost", osd)),
        }
    }

    /// Gives up one of the OSDs for which a PG waits that is `down`, if another has its data.
    pub(super) fn unblock_some_pg(&mut self) -> bool {
        let primaries = self.pgs().into_iter().filter_map(|pg| self.primary_of(pg));
        let down = primaries.filter(|(_, primary)| primary.state() == PgState::Down);
        let awaited: Vec<OsdId> = down.flat_map(|(_, primary)| primary.status().blocked_by).collect();
        if awaited.is_empty() {
            return false;
        }

        let osd = self.cruelty.rng.pick(&awaited).0 as usize;
        let is_stopped = self.osds[osd].presence != Presence::Present && self.osds[osd].run.is_none();
        is_stopped && self.is_monitor_idle() && self.may_lose(osd) && self.order_final("osd lost", osd)
    }

    /// True if no command waits, so that the next one takes effect at once.
    fn is_monitor_idle(&self) -> bool {
        self.mon.core().is_some() && self.mon.commands.is_empty()
    }

    /// Gives a dead OSD's number to a new, empty disk.
    pub(super) fn replace_disk(&mut self, osd: usize) -> bool {
        // The OSD's last request to boot may arrive after its death, and after `osd down`.
        if !self.order_final("osd destroy-actual", osd) && self.osdmap().is_up(OsdId(osd as i32)) {
            self.order_final("osd destroy-actual", osd);
        }

        let bytes = self.disk_bytes(osd);
        let mut node = OsdNode::new(osd, self.fsid, bytes, &mut self.cruelty.rng);
        node.inc = self.osds[osd].inc;
        let uuid = node.uuid;

        let caps = r#"["mon","allow profile osd"]"#;
        let is_registered = self.order(format!(r#"{{"prefix":"osd new","uuid":"{uuid}","id":"osd.{osd}"}}"#))
            && self.order(format!(r#"{{"prefix":"auth get-or-create","entity":"osd.{osd}","caps":{caps}}}"#));
        if !is_registered {
            self.fail(format!("the monitor refuses a new disk for osd.{osd}"));
        }

        self.osds[osd] = node;
        self.cruelty.stored_copies[osd].clear();
        self.place_in_crush(osd);
        self.start_osd(osd);
        true
    }

    pub(super) fn purge(&mut self, osd: usize) -> bool {
        let is_purged =
            self.osds[osd].presence == Presence::Dead && self.order_final("osd purge-actual", osd);
        if is_purged {
            self.osds[osd].presence = Presence::Purged;
        }
        is_purged
    }

    /// The operator takes an OSD for dead that is only cut off, together with a client.
    pub(super) fn give_up_unreachable(&mut self, osd: usize) -> bool {
        if !self.runs(osd) || !self.is_monitor_idle() || !self.may_lose(osd) {
            return false;
        }

        let client = self.cruelty.rng.below(self.clients.len() as u64) as usize;
        let links = self.links_of_island(osd, client);
        self.net.blocked.extend(&links);
        self.net.severed.extend(&links);

        let prefix = *self.cruelty.rng.pick(&["osd purge-actual", "osd destroy-actual", "osd lost"]);
        let is_given_up = self.order_final(prefix, osd);
        self.wait(4 * SEC);

        self.destroy_disk(osd);
        if is_given_up && prefix == "osd purge-actual" {
            self.osds[osd].presence = Presence::Purged;
        }
        self.net.severed.clear();
        self.on_heal(Heal::Unblock(links));
        true
    }

    /// Drains an OSD, and destroys its disk as soon as the cluster calls that safe.
    pub(super) fn destroy_if_safe(&mut self, osd: usize) -> bool {
        if !self.osds[osd].presence.has_disk() {
            return false;
        }
        if self.cruelty.rng.chance(700) {
            self.order_for_osd("osd out", osd);
        }

        for _ in 0..self.cruelty.rng.range(1, 12) {
            if self.order_for_osd("osd safe-to-destroy", osd) {
                self.destroy_disk(osd);
                return true;
            }
            self.wait(500 * MS);
        }
        false
    }

    pub(super) fn reweight(&mut self, osd: usize) -> bool {
        let weight = *self.cruelty.rng.pick(&[0.0, 0.3, 1.0, 1.0]);
        let command = match self.cruelty.rng.below(3) {
            0 => format!(r#"{{"prefix":"osd reweight","id":{osd},"weight":{weight:.1}}}"#),
            1 => format!(r#"{{"prefix":"osd primary-affinity","id":{osd},"weight":{weight:.1}}}"#),
            _ => format!(r#"{{"prefix":"osd crush reweight","name":"osd.{osd}","weight":{weight:.1}}}"#),
        };
        self.order(command)
    }

    fn draw_pool(&mut self) -> (String, u64) {
        let id: PoolId = self.draw_pg().pool;
        let map = self.osdmap();
        let size = map.pool(id).map_or(0, |pool| u64::from(pool.size));
        (map.pool_name(id).unwrap_or_default().to_owned(), size)
    }

    pub(super) fn change_size(&mut self) -> bool {
        // A smaller pool could drop the only copy that has not rotted, and nobody could know.
        let rots = self.nemesis.kinds.contains(&Kind::Rot) || self.cruelty.draws(super::Step::AllCopiesRot);
        let smallest = if rots { self.redundancy.size as u64 } else { 2 };
        if self.redundancy.profile.is_some() {
            return false;
        }

        let (pool, _) = self.draw_pool();
        let size = self.cruelty.rng.range(smallest, 5);
        self.set_pool(&pool, "size", size);
        true
    }

    pub(super) fn change_min_size(&mut self) -> bool {
        let (pool, size) = self.draw_pool();
        let fewest = self.copies_to_read() as u64;
        let min_size = self.cruelty.rng.range(fewest, size.min(fewest + 2) + 1);
        self.set_pool(&pool, "min_size", min_size);
        true
    }

    /// The rule `by-host` places each PG elsewhere than the default, which goes by OSD.
    pub(super) fn change_rule(&mut self) -> bool {
        let (pool, _) = self.draw_pool();
        let rule = *self.cruelty.rng.pick(&["osd", "host"]);
        if self.redundancy.profile.is_some() {
            return false;
        }

        let create = r#""prefix":"osd crush rule create-replicated","root":"default""#;
        self.order(format!(r#"{{{create},"name":"by-{rule}","type":"{rule}"}}"#));
        self.set_pool(&pool, "crush_rule", format!("by-{rule}"));
        true
    }

    pub(super) fn toggle_flag(&mut self) -> bool {
        let (name, bit) = *self.cruelty.rng.pick(&RECOVERY_FLAGS);
        let verb = if self.osdmap().has_flag(bit) { "unset" } else { "set" };
        self.order(format!(r#"{{"prefix":"osd {verb}","key":"{name}"}}"#))
    }

    pub(super) fn unset_flags(&mut self) {
        for (name, _) in RECOVERY_FLAGS {
            self.order(format!(r#"{{"prefix":"osd unset","key":"{name}"}}"#));
        }
    }

    /// Has a PG peer again, or lets any OSD lead it.
    pub(super) fn repeer(&mut self, osd: usize) -> bool {
        let pg = self.draw_pg();
        if self.cruelty.rng.chance(500) {
            return self.order(format!(r#"{{"prefix":"osd primary-temp","pgid":"{pg}","id":"osd.{osd}"}}"#));
        }
        self.order(format!(r#"{{"prefix":"pg repeer","pgid":"{pg}"}}"#))
    }

    /// Makes maps that move no PG, as snapshots do. Beacons come meanwhile, so the monitor may trim.
    pub(super) fn make_many_epochs(&mut self) -> bool {
        let rng = &mut self.cruelty.rng;
        let epochs = if rng.chance(3) { 2500 } else { rng.range(8, 40) };
        for round in 0..2 {
            for verb in ["set", "unset"].iter().cycle().take(epochs as usize / 4 * 2) {
                self.command(format!(r#"{{"prefix":"osd {verb}","key":"noin"}}"#));
            }

            let pause = self.cruelty.rng.below(3 * SEC);
            if round == 0 && self.cruelty.rng.chance(700) {
                self.wait(pause);
            }
        }
        true
    }
}
