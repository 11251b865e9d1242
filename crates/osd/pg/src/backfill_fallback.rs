//! Copies that look recoverable by the log, and must be backfilled all the same.
//!
//! Both causes lie with an OSD that is short of space ([`crate::log_space`]):
//! - It has trimmed entries that turned out to be divergent, so nobody can tell which objects they changed.
//! - It has no space for the list of the objects that it lacks.
//!
//! The next interval must come to the same conclusion, or its primary would take the copy back into the
//! acting set. So either the copy stores that it is incomplete, or its info alone gives it away. No object is
//! removed here: backfill compares them all.
//!
//! A shard that the PG cannot spare is not backfilled. The step that lacked space is repeated instead.

use crate::api::{PgCtx, PgEffect};
use crate::map::Member;
use crate::persist::MetaDelta;
use crate::pg::{Pg, PgState};
use crate::primary_state::Target;
use objstore::Transaction;
use std::time::Duration;
use types::{EVersion, HObject};

pub(crate) const DIVERGENT_TAIL: &str = "has trimmed divergent log entries";
pub(crate) const NO_SPACE_FOR_MISSING: &str = "has no space for the list of its missing objects";

/// An activation carries much of the log, so it is not sent with each tick.
const ACTIVATION_RETRY: Duration = Duration::from_secs(10);

impl Pg {
    /// Counts each copy as incomplete whose log begins with a divergent entry. Only a primary that has the
    /// authoritative history, which ends at `auth_head`, can tell.
    pub(crate) fn disown_divergent_tails(&mut self, auth_head: EVersion) {
        // The log of a copy from before `force-create-pg` is divergent, too.
        if !self.log.knows(auth_head) || planted!(self.cfg, KeepOldIncarnation) {
            return;
        }

        for info in self.primary.peer_info.values_mut() {
            if info.log_tail > self.log.tail() && !self.log.knows(info.log_tail) {
                info.last_backfill = HObject::MIN;
            }
        }
    }

    /// The primary cannot merge the log of `auth`. It becomes a backfill target, and another copy leads.
    /// If too few shards would be left, it stays as it is: a later interval may choose another log.
    pub(crate) fn backfill_primary(&mut self, ctx: &mut PgCtx<'_>, auth: Member, cause: &str) {
        let last_backfill = std::mem::replace(&mut self.info.last_backfill, HObject::MIN);
        let (want, _) = self.choose_acting(auth, false);
        let has_enough_others = want.len() >= self.backend.copies_to_read();
        self.log_fallback(ctx, self.whoami, cause, has_enough_others);
        if !has_enough_others {
            self.info.last_backfill = last_backfill;
            self.state = PgState::Incomplete;
            return;
        }

        let missing = std::mem::take(&mut self.missing);
        let mut meta = MetaDelta::default();
        meta.missing_diff(&missing, &self.missing);
        self.complete_to();
        self.queue(ctx, Transaction::new(), meta, Vec::new());
        self.get_log(ctx);
    }

    /// Peers again if only our own space was lacking, and is there now. No member has been activated yet.
    pub(crate) fn resume_peering_with_space(&mut self, ctx: &mut PgCtx<'_>) {
        if self.primary.awaits_space_for.is_some_and(|count| self.has_space_for_missing_objects(ctx, count)) {
            self.begin_get_info(ctx);
        }
    }

    /// A member whose log ends at `head` has refused its activation for lack of space. It is activated again:
    /// as a backfill target, or later in the same way if too few shards would be left.
    pub(crate) fn backfill_member(&mut self, ctx: &mut PgCtx<'_>, peer: Member, head: EVersion) {
        if self.state != PgState::Activating || !self.primary.waiting_activation.contains(&peer) {
            return;
        }
        let stays = |member: &Member| *member != peer && !self.primary.backfill_targets.contains(member);
        let has_enough_others = self.acting().filter(stays).count() >= self.backend.copies_to_read();
        if !self.primary.activation_retries.contains_key(&peer) {
            self.log_fallback(ctx, peer, NO_SPACE_FOR_MISSING, has_enough_others);
        }

        let peer_info = self.primary.peer_info.get_mut(&peer).expect("members were heard");
        if !has_enough_others {
            // It has taken none of our entries. A shard's divergent ones were rewound before its activation.
            peer_info.last_update = head;
            self.primary.activation_retries.insert(peer, Some(ctx.mono + ACTIVATION_RETRY));
            return;
        }

        peer_info.last_backfill = HObject::MIN;
        self.primary.backfill_targets.insert(peer);
        self.primary.backfills.insert(peer, Target::new(HObject::MIN));
        let remaining = self.find_older(ctx);
        self.activate_member(ctx, peer, remaining);
    }

    /// Repeats the refused activations that are due. Our log has not changed since. To peer again would not
    /// do: the other members are active in this interval, and would not rewind to another log.
    pub(crate) fn retry_activations(&mut self, ctx: &mut PgCtx<'_>) {
        for (peer, due) in self.primary.activation_retries.clone() {
            if due.is_some_and(|due| due <= ctx.mono) {
                self.primary.activation_retries.insert(peer, None);
                let remaining = self.find_older(ctx);
                self.activate_member(ctx, peer, remaining);
            }
        }
    }

    fn log_fallback(&self, ctx: &mut PgCtx<'_>, copy: Member, cause: &str, is_backfilled: bool) {
        let outcome = if is_backfilled { "it is backfilled" } else { "the PG waits for more shards" };
        let text = format!("pg {}: osd.{copy} {cause}, so {outcome}", self.pgid);
        ctx.out.push(PgEffect::ClusterLog { error: !is_backfilled, text });
    }
}
