//! The checks of files' data: written bytes stay, and an evicted writer stays fenced.

use crate::audit::Tree;
use crate::model::Key;
use crate::net::Process;
use crate::world::{Ev, World};
use fs_types::Ino;
use sim::clock::SEC;

impl World {
    /// Each file of an audited tree must have its bytes.
    pub fn check_data(&mut self, tree: &Tree) -> Result<(), String> {
        for ((node, end), (object, offset)) in &self.written.0 {
            let Some(size) = tree.get(&Key::Size(*node)) else { continue };
            if size < end || !self.osd.has_byte(object, *offset) {
                return Err(format!("node {node} of size {size} has lost the byte at {offset} of {object}"));
            }
        }

        Ok(())
    }

    /// A client's writeback ends once the data pool serves.
    pub fn finish_writeback(&mut self, client: Process, ino: Ino) {
        let stalled_until = self.osd.data.stalled_until;
        if self.now < stalled_until {
            self.agenda.add(stalled_until, Ev::WrittenBack(client, ino));
        } else {
            self.with_client(client, |client| client.written_back(ino));
        }
    }

    /// A client that has not heard of its eviction can write its buffers back from now on.
    pub fn fence_expired(&mut self, process: Process, fenced_at: u64) {
        self.count("blocklist entries expired");

        // The monitor's clock goes in whole seconds.
        let seconds = (self.now - fenced_at) / SEC + 1;
        let has_buffers = self.mounts.get(&process).is_some_and(|mount| mount.client.has_buffers());
        if has_buffers && seconds < self.daemon_options.rank.fence_time.as_secs() {
            self.fail(format!("client.{process} can write old buffers back {seconds} s after its eviction"));
        }
    }
}
