//! A daemon's admin commands, for `ceph tell` and the admin socket, and its counters.

use super::event::{Effect, Exit};
use super::state::Daemon;
use crate::commands::Running;
use command::{CommandRequest, as_json, fail, text};
use serde_json::{Value, json};
use types::Errno;
use types::mdsmap::{RANK_NONE, state};

/// Signature and help of each command.
pub const COMMANDS: &[(&str, &str)] = &[
    ("status", "high-level status of MDS"),
    ("exit", "terminate this MDS"),
    ("respawn", "give up the rank, and start anew as a standby"),
    ("session ls name=filters,type=CephString,n=N,req=false", "list client sessions based on a filter"),
    ("client ls name=filters,type=CephString,n=N,req=false", "list client sessions based on a filter"),
    ("session evict name=filters,type=CephString,n=N,req=false", "evict client sessions based on a filter"),
    ("client evict name=filters,type=CephString,n=N,req=false", "evict client sessions based on a filter"),
    ("ops", "show the ops currently in flight"),
    ("dump_ops_in_flight", "show the ops currently in flight"),
    ("cache status", "show cache status"),
    ("flush journal", "flush the journal to the backing store"),
    (
        "quiesce db \
         name=roots,type=CephString,n=N,req=false name=set_id,type=CephString,req=false \
         name=timeout,type=CephFloat,range=0,req=false name=expiration,type=CephFloat,range=0,req=false \
         name=await_for,type=CephFloat,range=0,req=false name=await,type=CephBool,req=false \
         name=if_version,type=CephInt,range=0,req=false name=include,type=CephBool,req=false \
         name=exclude,type=CephBool,req=false name=reset,type=CephBool,req=false \
         name=release,type=CephBool,req=false name=query,type=CephBool,req=false \
         name=all,type=CephBool,req=false name=cancel,type=CephBool,req=false",
        "pause the changes below directories, or manage such a quiesce set",
    ),
    (
        "scrub start name=path,type=CephString \
         name=scrubops,type=CephChoices,strings=force|recursive|repair,n=N,req=false",
        "check the stored metadata at a path",
    ),
    ("scrub status", "status of the scrub"),
    ("scrub abort", "abort the scrub"),
    ("damage ls", "list detected metadata damage"),
    ("damage rm name=damage_id,type=CephInt", "remove a damage table entry"),
];

/// A number for `perf dump` and the manager, under stock's name.
#[derive(Clone, Debug)]
pub struct Counter {
    /// `group.name`.
    pub path: &'static str,
    /// One line.
    pub about: &'static str,
    /// False for a gauge.
    pub only_grows: bool,
    pub value: u64,
}

impl Daemon {
    /// Always the same ones, ascending by path. All are zero without a rank.
    pub fn counters(&self) -> Vec<Counter> {
        let (rank, store) = self.rank.as_ref().map(|r| (r.counters(), r.store().stats())).unwrap_or_default();
        let gauge = |path, about, value| Counter { path, about, only_grows: false, value };
        let count = |path, about, value| Counter { path, about, only_grows: true, value };
        vec![
            count("mds.ceph_cap_op_revoke", "Revoked caps", rank.revocations),
            count("mds.reply", "Replies", rank.replies),
            gauge("mds_cache.num_strays", "Unlinked inodes that are still in use", store.strays),
            gauge("mds_log.ev", "Events in the journal", store.events),
            count("mds_log.replayed", "Events replayed", store.replayed_events),
            gauge("mds_log.seg", "Segments of the journal", store.segments),
            gauge("mds_mem.cache_bytes", "Bytes of the cache", store.cache_bytes),
            gauge("mds_mem.cap", "Caps", rank.caps),
            gauge("mds_mem.dir", "Cached directories", store.directories),
            gauge("mds_mem.dn", "Cached names", store.dentries),
            gauge("mds_mem.ino", "Cached inodes", store.inodes),
            count("mds_server.handle_client_request", "Client requests", rank.requests),
            count("mds_sessions.evicted", "Evicted sessions", rank.evictions),
            gauge("mds_sessions.session_count", "Sessions", rank.sessions),
            gauge(
                "purge_queue.pq_item_in_journal",
                "Deleted files whose data is still there",
                store.purge_backlog,
            ),
        ]
    }

    pub(super) fn command(&mut self, id: u64, request: CommandRequest, out: &mut Vec<Effect>) {
        let (answer, exit) = match request.prefix.as_str() {
            "status" => (as_json(&request, &self.status()), None),
            "exit" => (text("Exiting...\n"), Some(Exit::Stopped)),
            "respawn" => (text("Respawning...\n"), Some(Exit::Respawn("the operator asks for it".into()))),
            _ if self.rank.is_none() || self.ending.is_some() => {
                (fail(Errno::EAGAIN, format!("mds.{} has no rank", self.identity.name)), None)
            }
            _ => return self.commands.push((id, Running::new(request))),
        };

        out.push(Effect::CommandReply(id, answer));
        if let Some(exit) = exit {
            self.leave(state::DNE, exit, out);
        }
    }

    pub(super) fn advance_commands(&mut self, out: &mut Vec<Effect>) {
        let is_active = self.state() == state::ACTIVE && self.passed_on == self.map.epoch;
        let Some(rank) = self.rank.as_mut().filter(|_| self.ending.is_none()) else { return };
        self.commands.retain_mut(|(id, running)| {
            let answer = running.poll(rank, is_active, self.now, &mut self.rank_effects);
            answer.map(|answer| out.push(Effect::CommandReply(*id, answer))).is_none()
        });
    }

    fn status(&self) -> Value {
        json!({
            "cluster_fsid": self.rados.map().fsid.to_string(),
            "whoami": self.info().map_or(RANK_NONE, |info| info.rank),
            "id": self.global_id,
            "want_state": state::name(self.want_state),
            "state": state::name(self.state()),
            "fs_name": self.rank.as_ref().map(|_| &self.map.fs_name),
            "mdsmap_epoch": self.map.epoch.0,
            "osdmap_epoch": self.rados.map().epoch.0,
            "uptime": self.now.since(self.started.unwrap_or(self.now)).as_secs_f64(),
        })
    }
}
