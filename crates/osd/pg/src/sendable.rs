//! What becomes of a message that is [too large](crate::message_size) all the same.

use crate::api::{PgCtx, PgEffect};
use crate::map::Member;
use crate::msg::PgMsg;
use crate::pg::Pg;
use crate::scrub_msg::ScrubMap;

impl Pg {
    /// The message if the messenger can carry it. Otherwise the work that needs it stops, and the cluster log
    /// says so.
    pub(crate) fn sendable(&self, ctx: &mut PgCtx<'_>, peer: Member, msg: PgMsg) -> Option<PgMsg> {
        // The loss of each of these only makes its receiver wait. All others are bounded where they are made:
        // without a `RepOp` or a `BackfillProgress`, the next one would pass over a change or a removal.
        let may_stay_unsent = matches!(
            msg,
            PgMsg::Notify(_)
                | PgMsg::Log(_)
                | PgMsg::Activate(_)
                | PgMsg::Push(_)
                | PgMsg::ScanReply(_)
                | PgMsg::ShardData(_)
                | PgMsg::ScrubMap(_)
        );
        if !may_stay_unsent {
            return Some(msg);
        }

        let (front, data) = msg.encoded_bytes();
        if self.cfg.can_send(ctx.level(), front, data) {
            return Some(msg);
        }

        let mut what = msg.name().to_owned();
        if let PgMsg::Push(push) = &msg {
            what += &format!(" of {}", push.oid);
        }
        let bytes = front + data;
        let text = format!("pg {}: the message {what} is too large for osd.{peer}: {bytes} bytes", self.pgid);
        ctx.out.push(PgEffect::ClusterLog { error: true, text });

        // A scrub that waited for good would keep its slots, and might hold up writes.
        let PgMsg::ScrubMap(map) = msg else { return None };
        Some(PgMsg::ScrubMap(ScrubMap { id: map.id, objects: Vec::new(), failed: true }))
    }
}
