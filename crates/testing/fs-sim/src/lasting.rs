//! Faults that never end, and the progress that is demanded of all that does not depend on the failed part.

use crate::client::{Call, DirEntry, Handle};
use crate::daemons::SOCKET_TIMEOUT;
use crate::model::{Key, NAMES, ROOT};
use crate::net::{MONITOR, OSD, Process};
use crate::workload::{ROOT_HANDLE, removal};
use crate::world::{Ev, Host, World};
use sim::clock::SEC;

/// Beyond the end of every run.
const FOR_EVER: u64 = 1_000_000 * SEC;

impl World {
    /// The rank's host fails for good, if another is left. That one must take over.
    pub fn lose_daemon_for_good(&mut self) -> Option<()> {
        let daemon = self.rank_holder()?;
        let name = self.daemons[&daemon].name;
        let sound = self.hosts.values().filter(|host| **host == Host::Sound).count();
        if sound < 2 || self.hosts[name] != Host::Sound {
            return None;
        }

        let fates = [Host::Dead, Host::CutOff(None), Host::CutOff(Some(MONITOR)), Host::CutOff(Some(OSD))];
        let host = *self.rng.pick(&fates);
        self.hosts.insert(name, host);
        match host {
            Host::CutOff(from) => {
                self.net.severed.insert(daemon, from);
                self.after(SOCKET_TIMEOUT, Ev::OsdReset(daemon));
            }
            _ => self.end_daemon(daemon, true, 0),
        }
        Some(())
    }

    /// A client vanishes without a word, and nobody evicts it. The others must not wait for it for ever.
    pub fn lose_client_for_good(&mut self) -> Option<()> {
        let client = self.victim()?;
        self.net.severed.insert(client, None);
        self.forgotten_clients.insert(client);
        self.kill_client(client);
        Some(())
    }

    /// The data pool never answers again. Names must still change, and the journal must still be trimmed,
    /// also by the next daemon.
    pub fn lose_data_pool(&mut self) -> Result<(), String> {
        let mut names = 0..NAMES;
        let Some(name) = names.find(|name| self.model.value(Key::Name(ROOT, *name)) == 0) else {
            return Ok(());
        };
        self.note(|| "FAULT data pool lost".into());
        self.count("data pool lost");
        self.osd.data.stalled_until = self.now + FOR_EVER;

        let top = DirEntry { dir: ROOT_HANDLE, name };
        let client = self.mount_for_audit()?;
        let dir = self.make(client, top, true)?;
        for name in 1..4 {
            self.make(client, DirEntry { dir, name }, false)?;
        }
        self.change_names(client, dir)?;

        self.replace_daemons()?;
        let client = self.mount_for_audit()?;
        self.complete(client, (Call::Lookup(top), Vec::new(), None))?;
        self.change_names(client, dir)
    }

    fn make(&mut self, client: Process, entry: DirEntry, is_dir: bool) -> Result<Handle, String> {
        let (node, plan) = self.creation(entry, is_dir);
        self.complete(client, plan)?;
        Ok(Handle { ino: self.inos[&node], node })
    }

    /// Ends with an empty journal, and without the client.
    fn change_names(&mut self, client: Process, dir: Handle) -> Result<(), String> {
        let entry = DirEntry { dir, name: 0 };
        for _ in 0..10 {
            self.make(client, entry, true)?;
            self.complete(client, removal(&self.model, entry))?;
        }

        self.unmount(client)?;
        self.flush_journal();
        self.expect("the journal is flushed without the data pool", |world| world.commands.is_empty())
    }
}
