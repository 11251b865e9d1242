//! Quotas. Clients enforce them, from the usage that the MDS pushes to holders of the directory's caps.

use crate::state::State;
use fs_types::Ino;
use fs_types::client::MClientQuota;

/// A push is due when the usage has moved by a sixteenth of the quota that was left. So pushes get denser
/// towards the limit.
fn is_due(limit: i64, pushed: i64, used: i64) -> bool {
    limit > 0 && used != pushed && (used >= limit || used.abs_diff(pushed) > limit.abs_diff(pushed) / 16)
}

impl State {
    /// The usage of a directory with a quota has changed.
    pub(crate) fn quota_usage_changed(&mut self, dir: Ino) {
        let Some(inode) = self.store.node(dir).map(|node| node.inode()) else { return };
        let quota = inode.rare.quota;
        let usage = inode.rstat;
        let due = self.namespace.pushed_usage.get(&dir).is_none_or(|&(bytes, inodes)| {
            is_due(quota.max_bytes, bytes, usage.rbytes) || is_due(quota.max_files, inodes, usage.entries())
        });
        if due {
            self.push_quota(dir, false);
        }
    }

    /// Sends a directory's limits and usage. New limits wait until they are durable; usage is only an
    /// estimate.
    pub(crate) fn push_quota(&mut self, dir: Ino, new_limits: bool) {
        let Some(inode) = self.store.node(dir).map(|node| node.inode()) else { return };
        let usage = inode.rstat;
        let push = MClientQuota {
            ino: dir,
            rctime: usage.rctime,
            rbytes: usage.rbytes,
            rfiles: usage.rfiles,
            rsubdirs: usage.rsubdirs,
            quota: inode.rare.quota,
        };

        for client in self.caps.holders(dir).collect::<Vec<_>>() {
            self.namespace.pushed_usage.insert(dir, (usage.rbytes, usage.entries()));
            if new_limits { self.send(client, &push) } else { self.send_now(client, &push) }
        }
    }
}
