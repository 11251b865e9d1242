//! What a client shows at its admin socket: its requests and its counters, in the form of stock's `Objecter`.
//!
//! Commands for daemons are not here: they go over sessions of their own.

use messages::mon::{MGetPoolStats, MPoolOp, MStatfs};
use messages::{MOsdOp, MOsdOpReply, Message, OpCode, OsdOp, Payload, kinds, registry};
use rados_core::{Client, Pending, Target};
use runtime::PerfCounters;
use serde_json::{Map, Value, json};
use types::{ObjectLocator, SnapContext, Utime};

/// The group of the counters.
const GROUP: &str = "objecter";

/// A message for the log: requests on objects and their results in full, of others the type.
pub fn message(msg: &Message) -> String {
    let tid = msg.header.tid;
    match msg.header.kind {
        MOsdOp::KIND => format!("tid {tid} {}", registry::describe(msg)),
        MOsdOpReply::KIND => match msg.decode::<MOsdOpReply>() {
            // (What was read is nobody's business.)
            Ok(m) => format!("tid {tid} osd_op_reply({} = {})", text(&m.oid), m.result),
            Err(e) => format!("tid {tid} osd_op_reply: {e}"),
        },
        kind => {
            let bytes = msg.front.len() + msg.middle.len() + msg.data.len();
            format!("{} ({bytes} bytes)", kinds::name(kind))
        }
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// `@pool;namespace:key`.
fn locator(of: &ObjectLocator) -> String {
    let part = |mark: &str, text: String| if text.is_empty() { text } else { format!("{mark}{text}") };
    format!("@{}{}{}", of.pool, part(";", text(&of.nspace)), part(":", text(&of.key)))
}

fn snap_context(of: &SnapContext) -> String {
    let snaps: Vec<String> = of.snaps.iter().map(ToString::to_string).collect();
    format!("{}=[{}]", of.seq, snaps.join(","))
}

fn operation(op: &OsdOp) -> String {
    let own = op.to_string();
    let has_size = op.code == OpCode::CALL || op.data.is_empty();
    if has_size { own } else { format!("{} in={}b", own.split(" [").next().unwrap_or(&own), op.data.len()) }
}

fn target(t: &Target) -> Map<String, Value> {
    let fields = [
        ("pg", json!(t.pg.to_string())),
        ("osd", json!(t.osd.map_or(-1, |o| o.0))),
        ("object_id", json!(text(&t.object.name))),
        ("object_locator", json!(locator(&t.object.locator))),
        ("target_object_id", json!(text(&t.requested.name))),
        ("target_object_locator", json!(locator(&t.requested.locator))),
        ("paused", json!(i32::from(t.is_held))),
        ("used_replica", json!(i32::from(t.by_replica))),
        ("precalc_pgid", json!(0)),
    ];
    fields.into_iter().map(|(k, v)| (k.to_owned(), v)).collect()
}

fn pending(p: &Pending) -> Value {
    let mut row = Map::from_iter([("tid".to_owned(), json!(p.tid))]);
    row.extend(target(&p.target));

    let sent = p.sent.map_or_else(|| "never".to_owned(), |t| t.to_string());
    let fields = [
        ("last_sent", json!(sent)),
        ("age", json!(p.age.as_secs_f64())),
        ("attempts", json!(p.attempts)),
        ("snapid", json!(p.target.snap.to_string())),
        ("snap_context", json!(snap_context(&p.snapc))),
        ("mtime", json!(p.mtime.to_string())),
        ("osd_ops", json!(p.ops.iter().map(operation).collect::<Vec<_>>())),
    ];
    row.extend(fields.map(|(k, v)| (k.to_owned(), v)));
    Value::Object(row)
}

/// `objecter_requests`.
pub fn requests(client: &Client, now: Utime) -> Value {
    let lingering = client.lingering().map(|(id, t, is_known)| {
        let mut row = Map::from_iter([("linger_id".to_owned(), json!(id))]);
        row.extend(target(&t));
        row.insert("snapid".to_owned(), json!(t.snap.to_string()));
        row.insert("registered".to_owned(), json!(i32::from(is_known).to_string()));
        Value::Object(row)
    });

    let mut pool_ops = Vec::new();
    let mut pool_stats = Vec::new();
    let mut statfs = Vec::new();
    for (tid, msg) in client.pending_mon_requests() {
        match msg.header.kind {
            MPoolOp::KIND => {
                let m: MPoolOp = msg.decode().unwrap_or_default();
                pool_ops.push(json!({"tid": tid, "pool": m.pool, "name": m.name, "operation_type": m.op,
                                     "crush_rule": m.crush_rule, "snapid": m.snapid.to_string()}));
            }
            MGetPoolStats::KIND => {
                let m: MGetPoolStats = msg.decode().unwrap_or_default();
                pool_stats.push(json!({"tid": tid, "pools": m.pools}));
            }
            MStatfs::KIND => statfs.push(json!({ "tid": tid })),
            _ => {}
        }
    }

    json!({
        "ops": client.pending(now).map(|p| pending(&p)).collect::<Vec<_>>(),
        "linger_ops": lingering.collect::<Vec<_>>(),
        "pool_ops": pool_ops,
        "pool_stat_ops": pool_stats,
        "statfs_ops": statfs,
    })
}

/// Operations that have a counter each, by stock's names.
const OPERATIONS: &[(&str, &[OpCode])] = &[
    ("osdop_stat", &[OpCode::STAT]),
    ("osdop_create", &[OpCode::CREATE]),
    ("osdop_read", &[OpCode::READ]),
    ("osdop_write", &[OpCode::WRITE]),
    ("osdop_writefull", &[OpCode::WRITEFULL]),
    ("osdop_writesame", &[OpCode::WRITESAME]),
    ("osdop_append", &[OpCode::APPEND]),
    ("osdop_zero", &[OpCode::ZERO]),
    ("osdop_truncate", &[OpCode::TRUNCATE]),
    ("osdop_delete", &[OpCode::DELETE]),
    ("osdop_mapext", &[OpCode::MAPEXT]),
    ("osdop_sparse_read", &[OpCode::SPARSE_READ]),
    ("osdop_getxattr", &[OpCode::GETXATTR]),
    ("osdop_setxattr", &[OpCode::SETXATTR]),
    ("osdop_cmpxattr", &[OpCode::CMPXATTR]),
    ("osdop_rmxattr", &[OpCode::RMXATTR]),
    ("osdop_resetxattrs", &[OpCode::RESETXATTRS]),
    ("osdop_call", &[OpCode::CALL]),
    ("osdop_watch", &[OpCode::WATCH]),
    ("osdop_notify", &[OpCode::NOTIFY]),
    ("osdop_pgls", &[OpCode::PGLS, OpCode::PGNLS]),
    ("osdop_pgls_filter", &[OpCode::PGLS_FILTER, OpCode::PGNLS_FILTER]),
    ("omap_wr", &[OpCode::OMAP_SET_VALS, OpCode::OMAP_SET_HEADER]),
    (
        "omap_rd",
        &[
            OpCode::OMAP_GET_KEYS,
            OpCode::OMAP_GET_VALS,
            OpCode::OMAP_GET_HEADER,
            OpCode::OMAP_GET_VALS_BY_KEYS,
            OpCode::OMAP_CMP,
        ],
    ),
    ("omap_del", &[OpCode::OMAP_CLEAR, OpCode::OMAP_RM_KEYS, OpCode::OMAP_RM_RANGE]),
];

/// Puts the counters there as they are now.
pub fn count(client: &Client, to: &PerfCounters) {
    let c = client.counts();
    let (open, opened) = client.session_count();
    let lingering = client.lingering().count() as u64;
    to.clear(GROUP);

    let now = [
        ("op_active", "Requests without an answer", client.requests().count() as u64),
        ("linger_active", "Watches and notifies", lingering),
        ("map_epoch", "Epoch of the OSDMap", u64::from(client.map().epoch.0)),
        ("osd_sessions", "Open sessions with OSDs", open),
    ];
    now.into_iter().for_each(|(name, about, n)| to.gauge(GROUP, name, about).set(n));

    let ever = [
        ("op", "Requests", c.requests()),
        ("op_r", "Requests that only read", c.reads),
        ("op_w", "Requests that only write", c.writes),
        ("op_rmw", "Requests that read and write", c.both),
        ("op_send", "Requests that were sent", c.sent),
        ("op_send_bytes", "Data that was sent", c.sent_bytes),
        ("op_resend", "Requests that were sent again", c.resent),
        ("op_reply", "Answers", c.answered),
        ("linger_send", "Watches and notifies that were sent", c.watched),
        ("linger_ping", "Pings for watches", c.pinged),
        ("map_full", "Whole OSDMaps that came", c.full_maps),
        ("map_inc", "Steps to the next OSDMap", c.next_maps),
        ("osd_session_open", "Sessions that were opened", opened),
        ("osd_session_close", "Sessions that ended", opened - open),
    ];

    ever.into_iter().for_each(|(name, about, n)| to.counter(GROUP, name, about).add(n));
    for (name, codes) in OPERATIONS {
        let n = codes.iter().filter_map(|code| c.ops.get(code)).sum();
        to.counter(GROUP, name, "Operations of this kind").add(n);
    }
}
