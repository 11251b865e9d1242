//! The faults as they happen: each begins, lasts for a while, and is healed.

use crate::clock::{MS, SEC};
use crate::cruel::Presence;
use crate::event::Ev;
use crate::nemesis::{Heal, Kind};
use crate::net::Node;
use crate::world::World;
use osd_core::OsdEvent;

impl World {
    /// Faults begin.
    pub fn start_faults(&mut self) {
        self.nemesis.running = true;
        self.write_cold_objects();
        let wait = self.nemesis.rng.below(self.nemesis.gap) + SEC;
        self.after(wait, Ev::Fault);
    }

    pub(crate) fn on_fault(&mut self) {
        if !self.nemesis.running || self.nemesis.kinds.is_empty() {
            return;
        }

        let wait = self.nemesis.rng.below(self.nemesis.gap) + 100 * MS;
        self.after(wait, Ev::Fault);
        if self.nemesis.paused {
            return;
        }
        self.maybe_change_compression();

        let kinds = self.nemesis.kinds.clone();
        let kind = *self.nemesis.rng.pick(&kinds);
        *self.stats.faults.entry(kind.name()).or_default() += 1;
        self.trace.line(self.now, || format!("FAULT {}", kind.name()));
        self.trace.mix(self.now, 7, kind as u64, 0);

        let n = self.osds.len() as u64;
        let i = self.nemesis.rng.below(n) as usize;
        match kind {
            Kind::OsdKill => self.crash_for_a_while(i, false),
            Kind::OsdPower => match self.nemesis.rng.below(3) {
                // Between two steps of its disk's work.
                0 => self.osds[i].crash_in_steps = Some(self.nemesis.rng.below(30) as u32),
                1 => self.nemesis.ambush = Some(vec![i]),
                _ => self.crash_for_a_while(i, true),
            },
            // Some shards have a write then, and others have not.
            Kind::AllPower if self.redundancy.profile.is_some() && self.nemesis.rng.chance(600) => {
                for osd in &mut self.osds {
                    osd.crash_in_steps = Some(self.nemesis.rng.below(6) as u32);
                }
            }
            Kind::AllPower => match self.nemesis.rng.below(3) {
                0 => self.all_lose_power(),
                // As soon as some client has been told that its write is safe.
                _ => self.nemesis.ambush = Some((0..self.osds.len()).collect()),
            },
            Kind::OsdStop if self.osds[i].presence == Presence::Hung => {}
            Kind::OsdStop => self.osd_event(i, OsdEvent::Shutdown),
            Kind::CutOsd => self.cut_osd(i),
            Kind::Island => {
                let c = self.nemesis.rng.below(self.clients.len() as u64) as usize;
                self.block_for_a_while(self.links_of_island(i, c));

                if self.nemesis.rng.chance(300) {
                    // The operator knows before any heartbeat does: a new primary comes while the old one has
                    // leases.
                    self.command(format!(r#"{{"prefix":"osd down","ids":["{i}"]}}"#));
                }
            }
            Kind::CutClient => {
                let c = self.nemesis.rng.below(self.clients.len() as u64) as usize;
                self.block_for_a_while(vec![
                    (Node::Client(c), Node::Osd(i)),
                    (Node::Osd(i), Node::Client(c)),
                ]);
            }
            Kind::MonKill => {
                self.crash_mon();
                let wait = self.nemesis.rng.range(100 * MS, 8 * SEC);
                self.after(wait, Ev::MonStart);
            }
            Kind::Breaks => {
                let all: Vec<u64> = self.net.sessions.keys().copied().collect();
                for sid in all {
                    if self.nemesis.rng.chance(300) {
                        let wait = self.nemesis.rng.below(2 * SEC);
                        self.after(wait, Ev::Break(sid));
                    }
                }
            }
            Kind::SlowDisk => {
                self.osds[i].slow = *self.nemesis.rng.pick(&[10, 50, 300]);
                let wait = self.nemesis.rng.range(SEC, 10 * SEC);
                self.after(wait, Ev::Heal(Heal::Disk(i)));
            }
            Kind::SlowNet => {
                let was = self.net.delay;
                if was.0 >= 5 * MS {
                    return;
                }
                self.net.delay = (5 * MS, *self.nemesis.rng.pick(&[20 * MS, 200 * MS]));
                let wait = self.nemesis.rng.range(SEC, 8 * SEC);
                self.after(wait, Ev::Heal(Heal::Delay(was)));
            }
            Kind::Rot => self.rot_some(),
            Kind::OutIn => {
                if self.nemesis.out.len() + self.redundancy.size >= self.osds.len() {
                    return;
                }
                self.nemesis.out.push(i);
                self.command(format!(r#"{{"prefix":"osd out","ids":["{i}"]}}"#));
                let wait = self.nemesis.rng.range(2 * SEC, 20 * SEC);
                self.after(wait, Ev::Heal(Heal::In(i)));
            }
        }
    }

    /// The links whose cut leaves an OSD and a client alone with each other.
    pub(crate) fn links_of_island(&self, osd: usize, client: usize) -> Vec<(Node, Node)> {
        let ours = [Node::Osd(osd), Node::Client(client)];
        let all = (0..self.osds.len()).map(Node::Osd).chain((0..self.clients.len()).map(Node::Client));
        let others: Vec<Node> = all.chain([Node::Mon]).filter(|n| !ours.contains(n)).collect();
        ours.iter().flat_map(|a| others.iter().flat_map(move |b| [(*a, *b), (*b, *a)])).collect()
    }

    fn all_lose_power(&mut self) {
        (0..self.osds.len()).for_each(|i| self.crash_for_a_while(i, true));
    }

    /// A client was told that its write is safe: the moment to find out whether it is.
    pub(crate) fn write_acknowledged(&mut self) {
        if !self.nemesis.running {
            return;
        }

        if let Some(osds) = self.nemesis.ambush.take() {
            self.trace.line(self.now, || format!("FAULT ambush {osds:?}"));
            let wait = self.nemesis.rng.below(300_000);
            self.after(wait, Ev::Ambush(osds));
        }
    }

    pub(crate) fn on_ambush(&mut self, osds: Vec<usize>) {
        osds.into_iter().for_each(|i| self.crash_for_a_while(i, true));
    }

    pub(crate) fn crash_for_a_while(&mut self, i: usize, power: bool) {
        self.crash_osd(i, power);
        let wait = match self.nemesis.rng.below(3) {
            0 => self.nemesis.rng.range(10 * MS, SEC),
            1 => self.nemesis.rng.range(SEC, 6 * SEC),
            _ => self.nemesis.rng.range(5 * SEC, 20 * SEC),
        };
        self.after(wait, Ev::OsdStart(i));
    }

    pub(crate) fn cut_osd(&mut self, i: usize) {
        let me = Node::Osd(i);
        let mut others: Vec<Node> = (0..self.osds.len()).filter(|o| *o != i).map(Node::Osd).collect();
        match self.nemesis.rng.below(4) {
            // From everyone.
            0 => {
                others.push(Node::Mon);
                others.extend((0..self.clients.len()).map(Node::Client));
            }
            // From OSDs and the monitor, but not from clients: the one that must not serve stale reads.
            1 => others.push(Node::Mon),
            // From the other OSDs.
            2 => {}
            // From one.
            _ => {
                let one = *self.nemesis.rng.pick(&others);
                others = vec![one];
            }
        }

        let mode = self.nemesis.rng.below(3);
        let mut block = Vec::new();
        for o in others {
            if mode != 1 {
                block.push((me, o));
            }
            if mode != 2 {
                block.push((o, me));
            }
        }

        self.block_for_a_while(block);
    }

    pub(crate) fn block_for_a_while(&mut self, block: Vec<(Node, Node)>) {
        self.trace.line(self.now, || format!("blocked: {block:?}"));
        self.net.blocked.extend(block.iter().copied());

        // Some lossy sessions over the cut time out before it heals.
        let lossy: Vec<u64> = self
            .net
            .sessions
            .iter()
            .filter(|(_, s)| {
                let a = s.ends[0].node;
                let b = s.ends[1].node;
                s.chan.is_lossy() && (block.contains(&(a, b)) || block.contains(&(b, a)))
            })
            .map(|(id, _)| *id)
            .collect();

        for sid in lossy {
            if self.nemesis.rng.chance(300) {
                let wait = self.nemesis.rng.range(SEC, 12 * SEC);
                self.after(wait, Ev::Break(sid));
            }
        }

        let wait = match self.nemesis.rng.below(2) {
            0 => self.nemesis.rng.range(200 * MS, 3 * SEC),
            _ => self.nemesis.rng.range(3 * SEC, 20 * SEC),
        };
        self.after(wait, Ev::Heal(Heal::Unblock(block)));
    }

    pub(crate) fn on_heal(&mut self, h: Heal) {
        self.trace.line(self.now, || format!("HEAL {h:?}"));
        match h {
            Heal::Unblock(all) => {
                for link in all.iter().filter(|link| !self.net.severed.contains(link)) {
                    self.net.blocked.remove(link);
                }
                self.kick_network();
            }
            Heal::Disk(i) => self.osds[i].slow = 1,
            Heal::Delay(d) => self.net.delay = d,
            Heal::In(i) => {
                if let Some(at) = self.nemesis.out.iter().position(|o| *o == i) {
                    self.nemesis.out.remove(at);
                    self.command(format!(r#"{{"prefix":"osd in","ids":["{i}"]}}"#));
                }
            }
        }
    }

    /// Everything is repaired; no further fault happens.
    pub fn heal_all(&mut self) {
        self.nemesis.running = false;
        self.trace.line(self.now, || "HEAL everything".to_owned());
        self.heal_passing_faults();

        // Also those that the monitor took out by itself.
        self.nemesis.out.clear();
        let ids: Vec<String> = (0..self.osds.len()).map(|i| format!("\"{i}\"")).collect();
        self.command(format!(r#"{{"prefix":"osd in","ids":[{}]}}"#, ids.join(",")));
    }

    pub(crate) fn heal_passing_faults(&mut self) {
        self.nemesis.ambush = None;
        self.net.blocked.clear();
        self.net.delay = (50_000, 300_000);
        self.net.spike_permille = 0;
        self.kick_network();
        self.reconnect_monitors();
        self.after(1, Ev::MonStart);

        for i in 0..self.osds.len() {
            self.osds[i].slow = 1;
            self.osds[i].crash_in_steps = None;
            self.after(1, Ev::OsdStart(i));
        }
    }
}
