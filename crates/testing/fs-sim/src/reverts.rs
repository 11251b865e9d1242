//! Metadata objects that go back to an older version, as after `mark_unfound_lost revert`.
//!
//! The tables and the headers of both logs can do so at any time, without any loss. A directory's object or
//! the journal's has the only copy of something, so the MDS must refuse to serve what is left.

use crate::audit::Tree;
use crate::client::{Call, Handle};
use crate::model::{Key, Node, is_dir};
use crate::workload::ROOT_HANDLE;
use crate::world::World;
use fs_types::Ino;
use fs_types::stored::{InoTable, SessionMapHeader, SnapTable};
use sim::clock::SEC;

impl World {
    /// Only a daemon that starts afterwards reads the object.
    pub fn revert_object(&mut self) -> Option<()> {
        let mut names =
            [InoTable::OBJECT, SnapTable::OBJECT, SessionMapHeader::OBJECT].map(String::from).to_vec();
        names.push(Ino::PURGE_QUEUE.object(0));

        // A header that leads to a trimmed object damages the rank.
        if self.osd.metadata_size(&Ino::JOURNAL.object(2)).is_none()
            && self.osd.metadata_size(&Ino::JOURNAL.object(1)).is_some()
        {
            names.push(Ino::JOURNAL.object(0));
        }

        let name = self.rng.pick(&names).clone();
        self.revert(&name)?;
        if self.rng.one_in(2) {
            self.kill_rank_holder();
        }
        Some(())
    }

    fn revert(&mut self, name: &str) -> Option<()> {
        self.osd.revert(name, &mut self.rng)?;
        self.note(|| format!("{name} goes back to an older version"));
        Some(())
    }

    /// Empties the journal, and waits for the MDS's next write of the header.
    fn come_to_rest(&mut self) -> Result<(), String> {
        self.flush_journal();
        self.expect("the journal is flushed", |world| world.commands.is_empty())?;
        self.run_until(7 * SEC, |_| false).map(drop)
    }

    /// A directory of an audited tree goes back. Each listing must then be right, or fail with EIO.
    pub fn revert_directory(&mut self, tree: &Tree) -> Result<(), String> {
        let mut dirs = Vec::new();
        for key in tree.keys() {
            if let Key::Links(node) = key
                && is_dir(*node)
            {
                dirs.push(self.inos[node]);
            }
        }

        self.come_to_rest()?;
        let name = self.rng.pick(&dirs).object(0);
        if self.revert(&name).is_none() {
            return Ok(());
        }
        self.count("directory reverted");
        self.has_lost_metadata = true;
        self.replace_daemons()?;

        let reader = self.mount_for_audit()?;
        let mut queue = vec![ROOT_HANDLE];
        while let Some(dir) = queue.pop() {
            for (_, node) in self.read(reader, Call::Readdir(dir))? {
                let node = node as Node;
                if node != 0 && is_dir(node) {
                    queue.push(Handle { ino: self.inos[&node], node });
                }
            }
        }
        Ok(())
    }

    /// The journal loses its last events. No daemon may take the rank.
    pub fn revert_journal(&mut self) -> Result<(), String> {
        self.come_to_rest()?;
        let name = Ino::JOURNAL.object(1);
        let size = self.osd.metadata_size(&name);
        if size.is_none() || self.revert(&name).is_none() || self.osd.metadata_size(&name) == size {
            return Ok(());
        }

        self.count("journal reverted");
        self.has_lost_metadata = true;
        self.end_all_daemons();
        self.expect("the rank is marked as damaged", |world| !world.mdsmap.damaged.is_empty())
    }
}
