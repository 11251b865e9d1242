//! Requests to the monitors, over any [`Rados`]: commands, pools, numbers of the cluster.

use crate::access::Rados;
use bytes::Bytes;
use denc::Features;
use messages::mon::pool_op;
use messages::{
    MGetPoolStats, MGetPoolStatsReply, MMonCommand, MMonCommandAck, MPoolOp, MPoolOpReply, MStatfs,
    MStatfsReply, Message, PaxosHeader, Payload,
};
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;
use types::{Errno, PoolId, SnapId};

const FEATURES: Features = Features(types::features::SUPPORTED);

/// A command's answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandAnswer {
    /// 0 or a negated errno.
    pub code: i32,
    /// Text for the user.
    pub text: String,
    /// The data that the command returned.
    pub output: Bytes,
}

/// Waits for the monitors: ETIMEDOUT after [`Rados::mon_timeout`].
pub(crate) async fn in_time<T>(rados: &impl Rados, request: impl Future<Output = T>) -> Result<T, Errno> {
    let Some(limit) = rados.mon_timeout() else { return Ok(request.await) };
    let mut request = pin!(request);
    let mut expiry = pin!(rados.sleep(limit));
    poll_fn(|cx| match request.as_mut().poll(cx) {
        Poll::Ready(answer) => Poll::Ready(Ok(answer)),
        Poll::Pending => expiry.as_mut().poll(cx).map(|()| Err(Errno::ETIMEDOUT)),
    })
    .await
}

async fn call<Q: Payload, A: Payload>(rados: &impl Rados, request: &Q) -> Result<A, Errno> {
    let answer = in_time(rados, rados.ask_mon(Message::new(request, FEATURES))).await?;
    answer.decode().map_err(|_| Errno::EIO)
}

/// Sends a command, as JSON, with its input.
pub async fn command(rados: &impl Rados, command: &str, input: Bytes) -> CommandAnswer {
    let fsid = rados.map().fsid;
    let cmd = vec![command.to_owned()];
    let m = MMonCommand { fsid, cmd, data: input, ..MMonCommand::default() };
    let answer = match in_time(rados, rados.ask_mon(Message::new(&m, FEATURES))).await {
        Ok(answer) => answer,
        Err(e) => return CommandAnswer { code: e.negated(), ..CommandAnswer::default() },
    };
    match answer.decode::<MMonCommandAck>() {
        Ok(m) => CommandAnswer { code: m.r, text: m.rs, output: answer.data },
        Err(e) => {
            CommandAnswer { code: Errno::EIO.negated(), text: e.to_string(), ..CommandAnswer::default() }
        }
    }
}

/// Changes a pool or its snapshots (`messages::mon::pool_op`), and waits for the map that has the change.
pub async fn pool_op(
    rados: &impl Rados,
    pool: PoolId,
    op: u32,
    name: &str,
    snapid: SnapId,
) -> Result<Bytes, Errno> {
    let pool = u32::try_from(pool.0).map_err(|_| Errno::ENOENT)?;
    let name = name.to_owned();
    send_pool_op(rados, MPoolOp { pool, op, snapid, name, crush_rule: -1, ..MPoolOp::default() }).await
}

/// Makes a replicated pool with the cluster's defaults, by a CRUSH rule or the usual one. EEXIST when it is
/// there.
pub async fn create_pool(rados: &impl Rados, name: &str, crush_rule: Option<u8>) -> Result<(), Errno> {
    if rados.map().pool_by_name(name).is_some() {
        return Err(Errno::EEXIST);
    }
    let crush_rule = crush_rule.map_or(-1, i16::from);
    let m = MPoolOp { op: pool_op::CREATE, name: name.to_owned(), crush_rule, ..MPoolOp::default() };
    send_pool_op(rados, m).await.map(drop)
}

/// Removes a pool with all its objects.
pub async fn delete_pool(rados: &impl Rados, pool: PoolId) -> Result<(), Errno> {
    self::pool_op(rados, pool, pool_op::DELETE, "delete", SnapId(0)).await.map(drop)
}

async fn send_pool_op(rados: &impl Rados, m: MPoolOp) -> Result<Bytes, Errno> {
    let reply: MPoolOpReply = call(rados, &MPoolOp { fsid: rados.map().fsid, ..m }).await?;
    if reply.reply_code < 0 {
        return Err(Errno::new(-reply.reply_code));
    }
    in_time(rados, rados.await_map(Some(reply.epoch))).await?;
    Ok(reply.response_data.unwrap_or_default())
}

/// Space in the cluster, or in one pool.
pub async fn statfs(rados: &impl Rados, pool: Option<PoolId>) -> Result<MStatfsReply, Errno> {
    let m = MStatfs { paxos: PaxosHeader::default(), fsid: rados.map().fsid, data_pool: pool };
    call(rados, &m).await
}

/// Statistics of pools by their names.
pub async fn pool_stats(rados: &impl Rados, pools: Vec<String>) -> Result<MGetPoolStatsReply, Errno> {
    let m = MGetPoolStats { paxos: PaxosHeader::default(), fsid: rados.map().fsid, pools };
    call(rados, &m).await
}
