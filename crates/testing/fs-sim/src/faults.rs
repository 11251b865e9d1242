//! What goes wrong, and what the operator does meanwhile. Those in `lasting.rs` never end.

use crate::client::Client;
use crate::net::{MONITOR, OSD, Partition, Process};
use crate::world::{Ev, World};
use mds_core::daemon::Event;
use sim::clock::{MS, SEC};

/// Longer than every timeout of a run, and than an eviction with its shorter fence.
const LONG_OUTAGE: u64 = 90 * SEC;

/// A fault, which says whether it could happen.
type Fault = fn(&mut World) -> Option<()>;

/// Name, weight and action.
const FAULTS: [(&str, usize, Fault); 18] = [
    ("MDS killed", 6, World::kill_rank_holder),
    ("any MDS killed", 1, World::kill_any_daemon),
    ("mds fail", 2, World::fail_rank_holder),
    ("MDS cut off", 2, World::cut_off_daemon),
    ("OSD stalled", 3, World::stall_osd),
    ("data pool stalled", 2, World::stall_data_pool),
    ("metadata pool stalled", 2, World::stall_metadata_pool),
    ("OSD replies lost", 3, World::lose_osd_replies),
    ("MDS clock set", 1, World::step_clock),
    ("OSD session broken", 1, World::break_osd_session),
    ("client cut off", 2, World::cut_off_client),
    ("client killed", 1, World::kill_any_client),
    ("client evict", 1, World::evict_any_client),
    ("unmount", 1, World::remount),
    ("flush journal", 1, World::flush_journal),
    ("object reverted", 4, World::revert_object),
    ("MDS lost for good", 1, World::lose_daemon_for_good),
    ("client lost for good", 1, World::lose_client_for_good),
];

impl World {
    pub fn fault(&mut self) {
        if self.calls_left == 0 {
            return;
        }

        let weighted: Vec<_> = FAULTS.iter().flat_map(|fault| std::iter::repeat_n(fault, fault.1)).collect();
        let (name, _, action) = *self.rng.pick(&weighted);
        self.note(|| format!("FAULT {name}"));
        if action(self).is_some() {
            self.count(name);
        }

        // Another one, perhaps during the recovery from this one.
        if self.rng.one_in(3) {
            let longest = *self.rng.pick(&[50 * MS, 2 * SEC, 5 * SEC]);
            let wait = self.rng.below(longest);
            self.after(wait, Ev::Fault);
        }
    }

    /// Mostly short; sometimes longer than the timeouts of beacons and sessions.
    fn duration(&mut self) -> u64 {
        let longest = *self.rng.pick(&[100 * MS, 3 * SEC, 3 * SEC, LONG_OUTAGE]);
        self.rng.below(longest)
    }

    fn kill(&mut self, daemon: Process) {
        let is_power_cut = self.rng.one_in(4);
        let restart_after = self.rng.below(3 * SEC);
        self.end_daemon(daemon, is_power_cut, restart_after);
    }

    pub fn kill_rank_holder(&mut self) -> Option<()> {
        self.rank_holder().map(|daemon| self.kill(daemon))
    }

    fn kill_any_daemon(&mut self) -> Option<()> {
        let daemon = *self.daemons.keys().nth(self.rng.index(self.daemons.len()))?;
        self.kill(daemon);
        Some(())
    }

    /// The old daemon may not hear of it for a while, and goes on serving.
    fn fail_rank_holder(&mut self) -> Option<()> {
        let daemon = self.rank_holder()?;
        let until = self.now + self.rng.below(5 * SEC);
        self.net.partitions.push(Partition { process: daemon, from: Some(MONITOR), until });
        self.fail_daemon(daemon);
        Some(())
    }

    fn cut_off_daemon(&mut self) -> Option<()> {
        let daemon = self.rank_holder()?;
        let duration = self.duration();
        let from = *self.rng.pick(&[None, Some(MONITOR), Some(OSD)]);
        self.net.partitions.push(Partition { process: daemon, from, until: self.now + duration });

        // It cannot tell whether it is its clients that are silent.
        self.mounts
            .values_mut()
            .for_each(|mount| mount.may_be_evicted |= from.is_none() && duration > 3 * SEC);
        Some(())
    }

    fn stall_osd(&mut self) -> Option<()> {
        let until = self.now + self.rng.below(3 * SEC);
        for pool in [&mut self.osd.metadata, &mut self.osd.data] {
            pool.stalled_until = pool.stalled_until.max(until);
        }
        Some(())
    }

    fn stall_end(&mut self) -> u64 {
        let longest = *self.rng.pick(&[3 * SEC, LONG_OUTAGE]);
        self.now + self.rng.below(longest)
    }

    fn stall_metadata_pool(&mut self) -> Option<()> {
        self.osd.metadata.stalled_until = self.stall_end().max(self.osd.metadata.stalled_until);
        Some(())
    }

    fn stall_data_pool(&mut self) -> Option<()> {
        self.osd.data.stalled_until = self.stall_end().max(self.osd.data.stalled_until);
        if self.may_miss_revoke_timeout() {
            self.mounts.values_mut().for_each(|mount| mount.may_be_evicted = true);
        }
        Some(())
    }

    /// An operator who sets `mds_cap_revoke_eviction_timeout` asks for the eviction of slow writers.
    pub fn may_miss_revoke_timeout(&self) -> bool {
        !self.daemon_options.rank.revoke_timeout.is_zero() && self.osd.data.stalled_until > self.now + 3 * SEC
    }

    fn break_osd_session(&mut self) -> Option<()> {
        self.rank_holder().map(|daemon| self.reset_osd_session(daemon))
    }

    fn lose_osd_replies(&mut self) -> Option<()> {
        let daemon = self.rank_holder()?;
        self.daemons.get_mut(&daemon)?.loses_replies = true;

        let wait = self.rng.below(3 * SEC);
        self.after(wait, Ev::OsdReset(daemon));
        Some(())
    }

    /// The daemon resends what has no reply. The OSD may not remember that it has done it.
    pub fn reset_osd_session(&mut self, daemon: Process) {
        let Some(process) = self.daemons.get_mut(&daemon) else { return };
        process.loses_replies = false;
        let Some(session) = process.osd_session.take() else { return };

        self.osd.trim_dups(daemon, *self.rng.pick(&[0, 1, 2, 4, usize::MAX]));
        self.lost_sessions.insert((daemon, session));
        self.tell_daemon(daemon, Event::OsdClosed(session));
    }

    /// By enough for a rank to tell the step from a late tick.
    fn step_clock(&mut self) -> Option<()> {
        let daemon = self.rank_holder()?;
        let step = self.rng.range(6 * SEC, 60 * SEC);
        self.daemons.get_mut(&daemon)?.clock.step(step, &mut self.rng);
        Some(())
    }

    /// Called after each write, when only the OSD knows of it.
    pub fn maybe_lose_host(&mut self, client: Process) {
        if !self.options.healthy && self.rng.one_in(30) {
            let wait = self.rng.below(2 * MS);
            self.after(wait, Ev::HostLost(client));
        }
    }

    /// The client's host also has the MDS, and an OSD that the data pool needs.
    pub fn lose_host(&mut self, client: Process) {
        if self.calls_left == 0 {
            return;
        }

        self.note(|| format!("FAULT host of client.{client} lost"));
        self.count("host lost");
        self.kill_client(client);
        self.kill_rank_holder();
        self.stall_data_pool();
    }

    /// A client that the MDS may evict from now on.
    pub fn victim(&mut self) -> Option<Process> {
        let at = self.rng.index(self.mounts.len());
        let (id, mount) =
            self.mounts.iter_mut().nth(at).filter(|(_, mount)| !mount.client.is_unmounting())?;
        mount.may_be_evicted = true;
        Some(*id)
    }

    fn cut_off_client(&mut self) -> Option<()> {
        let client = self.victim()?;
        let until = self.now + self.duration();
        self.net.partitions.push(Partition { process: client, from: None, until });
        Some(())
    }

    /// Often together with the MDS, which loses its unsafe changes.
    fn kill_any_client(&mut self) -> Option<()> {
        let client = self.victim()?;
        self.kill_client(client);
        if self.rng.one_in(2) {
            self.kill_rank_holder();
        }
        Some(())
    }

    fn evict_any_client(&mut self) -> Option<()> {
        self.victim().map(|client| self.evict(client))
    }

    fn remount(&mut self) -> Option<()> {
        let at = self.rng.index(self.mounts.len());
        let (id, mount) = self.mounts.iter().nth(at)?;
        let is_busy = self.pending.values().any(|pending| pending.client == *id) || mount.locked.is_some();
        if is_busy || mount.is_evicted || mount.client.is_unmounting() || mount.connection.is_none() {
            return None;
        }

        self.with_client(*id, Client::unmount);
        self.mount_for_load();
        Some(())
    }

    pub fn flush_journal(&mut self) -> Option<()> {
        self.active_daemon().map(|_| self.command(r#"{"prefix":"flush journal"}"#.into()))
    }
}
