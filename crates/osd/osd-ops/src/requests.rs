//! A table of requests for the comparison with stock's OSD (feature `testing`): each row of [`rows`] runs on
//! an object in each [`State`].
//!
//! `crates/client/monc/examples/record_requests.rs` sends them to a cluster and writes down the codes. The
//! test `tests::requests` expects the same codes from this crate. Some malformed requests make a stock OSD
//! end itself: those are not here.

use crate::copy::CopyCursor;
use bytes::Bytes;
use denc::{Encoder, Features};
use messages::{Extent, OpCode, OpFlags, OsdFlags, OsdOp};
use std::collections::BTreeMap;
use types::{ObjectLocator, PoolId, SnapContext, SnapId};

/// The state of the object of a request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum State {
    /// Never there.
    Absent,
    /// Ten bytes, an xattr `a`, an omap key `k`.
    Plain,
    /// As `Plain`, then removed under a snapshot: a clone lives on.
    Gone,
    /// The clone of an object that was changed under a snapshot.
    Clone,
    /// The same object at an older snapshot, of which there is no clone.
    Older,
    /// The same object's snap directory.
    Dir,
}

impl State {
    /// All, in the order of the table's columns.
    pub const ALL: [State; 6] =
        [State::Absent, State::Plain, State::Gone, State::Clone, State::Older, State::Dir];

    /// Its column's head.
    pub fn name(self) -> &'static str {
        match self {
            State::Absent => "absent",
            State::Plain => "plain",
            State::Gone => "gone",
            State::Clone => "clone",
            State::Older => "older",
            State::Dir => "dir",
        }
    }

    /// The snapshot that requests name.
    fn snapid(self) -> SnapId {
        match self {
            State::Clone => SNAP,
            State::Older => SnapId(1),
            State::Dir => SnapId::SNAPDIR,
            _ => SnapId::HEAD,
        }
    }

    /// Brings an absent object into this state.
    fn setup(self, object: &Bytes) -> Vec<Request> {
        let base = Request { object: object.clone(), ..Request::new(Vec::new()) };
        let fill = vec![
            OsdOp::write_full("0123456789".into()),
            OsdOp::xattr_op(OpCode::SETXATTR, b"a", b"1", (0, 0)),
            with(OpCode::OMAP_SET_VALS, |e| e.put(&pairs())),
        ];

        let before = Request { ops: fill, snapc: SnapContext::default(), ..base.clone() };
        match self {
            State::Absent => Vec::new(),
            State::Plain => vec![Request { snapc: base.snapc, ..before }],
            State::Gone => vec![before, Request { ops: vec![OsdOp::new(OpCode::DELETE)], ..base }],
            State::Clone | State::Older | State::Dir => {
                vec![before, Request { ops: vec![OsdOp::write(0, "new".into())], ..base }]
            }
        }
    }
}

/// The one snapshot.
const SNAP: SnapId = SnapId(2);

/// A request of a client.
#[derive(Clone, Debug)]
pub struct Request {
    /// Object name.
    pub object: Bytes,
    /// Locator key.
    pub key: Bytes,
    /// Namespace.
    pub nspace: Bytes,
    /// Snapshot to read.
    pub snapid: SnapId,
    /// Snap context of writes.
    pub snapc: SnapContext,
    /// Flags besides those that every client sets.
    pub flags: OsdFlags,
    pub ops: Vec<OsdOp>,
}

impl Request {
    fn new(ops: Vec<OsdOp>) -> Request {
        Request {
            object: Bytes::new(),
            key: Bytes::new(),
            nspace: Bytes::new(),
            snapid: SnapId::HEAD,
            snapc: SnapContext { seq: SNAP, snaps: vec![SNAP] },
            flags: OsdFlags(0),
            ops,
        }
    }
}

/// A row of the table.
#[derive(Clone, Debug)]
pub struct Row {
    /// Its name, without blanks.
    pub name: String,
    /// The request. Its object and snapshot come from the column.
    pub request: Request,
    /// The name of the object is part of the row.
    own_object: bool,
}

/// One cell of the table: an object is made, the request sent, then the object looked at.
#[derive(Clone, Debug)]
pub struct Cell {
    /// Makes the object.
    pub setup: Vec<Request>,
    pub request: Request,
    /// A `stat` of the head.
    pub probe: Request,
}

/// The cell of a row and a state.
pub fn cell(row: &Row, state: State) -> Cell {
    let object = match row.own_object {
        true => row.request.object.clone(),
        false => format!("{}.{}", row.name, state.name()).into(),
    };
    let request = Request { object: object.clone(), snapid: state.snapid(), ..row.request.clone() };
    let probe = Request { object: object.clone(), ..Request::new(vec![OsdOp::new(OpCode::STAT)]) };
    let setup = if row.own_object { Vec::new() } else { state.setup(&object) };
    Cell { setup, request, probe }
}

/// How a cell is written: the result, and the size of the head behind it (`-` without one).
pub fn shown(result: i32, probe: i32, out: &[u8]) -> String {
    match out.first_chunk::<8>() {
        Some(size) if probe == 0 => format!("{result}/{}", u64::from_le_bytes(*size)),
        _ => format!("{result}/-"),
    }
}

fn with(code: OpCode, f: impl FnOnce(&mut Encoder)) -> OsdOp {
    let mut e = Encoder::new(Features::ALL);
    f(&mut e);
    OsdOp::new(code).with_data(e.finish())
}

fn pairs() -> BTreeMap<Bytes, Bytes> {
    [("k".into(), "v".into())].into()
}

fn extent(code: OpCode, offset: u64, length: u64) -> OsdOp {
    OsdOp::extent_op(code, offset, length, Bytes::new())
}

fn xattr(code: OpCode, name: &[u8], value: &[u8], cmp: (u8, u8)) -> OsdOp {
    OsdOp::xattr_op(code, name, value, cmp)
}

fn truncated(code: OpCode, offset: u64, length: u64, seq: u32, size: u64, data: &'static [u8]) -> OsdOp {
    let mut op = OsdOp::new(code).with_data(Bytes::from_static(data));
    op.set_extent(Extent { offset, length, truncate_size: size, truncate_seq: seq });
    op
}

fn checksum(kind: u8, offset: u64, length: u64, chunk: u32, init: &'static [u8]) -> OsdOp {
    let mut op = extent(OpCode::CHECKSUM, offset, length).with_data(Bytes::from_static(init));
    op.union[16..20].copy_from_slice(&chunk.to_le_bytes());
    op.union[20] = kind;
    op
}

fn watch(kind: u8) -> OsdOp {
    let mut op = OsdOp::new(OpCode::WATCH);
    op.set_watch(messages::Watch { cookie: 7, op: kind, ..Default::default() });
    op
}

fn omap_cmp(key: &'static str, value: &'static str, op: i32) -> OsdOp {
    let m: BTreeMap<Bytes, (Bytes, i32)> = [(key.into(), (value.into(), op))].into();
    with(OpCode::OMAP_CMP, |e| e.put(&m))
}

fn same(offset: u64, length: u64, pattern: &'static str) -> OsdOp {
    let mut op = extent(OpCode::WRITESAME, offset, length).with_data(pattern.into());
    op.union[16..24].copy_from_slice(&(pattern.len() as u64).to_le_bytes());
    op
}

fn rollback(to: u64) -> OsdOp {
    let mut op = OsdOp::new(OpCode::ROLLBACK);
    op.set_snap(SnapId(to));
    op
}

fn assert_ver(ver: u64) -> OsdOp {
    let mut op = OsdOp::new(OpCode::ASSERT_VER);
    op.set_assert_ver(ver);
    op
}

fn copy_from(code: OpCode, flags: u8, pool: PoolId, source: &'static str) -> OsdOp {
    let mut op = with(code, |e| {
        e.blob(source.as_bytes());
        e.put(&ObjectLocator { pool, key: Bytes::new(), nspace: Bytes::new(), hash: -1 });
    });
    op.union[..8].copy_from_slice(&SnapId::HEAD.0.to_le_bytes());
    op.union[16] = flags;
    op
}

fn raw(code: u16) -> OsdOp {
    OsdOp::new(OpCode(code))
}

const MIB: u64 = 1 << 20;
const MALFORMED: Bytes = Bytes::from_static(&[9, 0, 0, 0, 1]);

/// Ops by themselves.
fn single(pool: PoolId) -> Vec<(&'static str, OsdOp)> {
    let cut = |code| OsdOp::new(code).with_data(MALFORMED);
    vec![
        ("read", OsdOp::read(0, 0)),
        ("read-behind-end", OsdOp::read(100, 5)),
        ("read-huge", OsdOp::read(0, 1 << 50)),
        ("read-truncated", truncated(OpCode::READ, 0, 10, 5, 3, b"")),
        ("sync-read", extent(OpCode::SYNC_READ, 0, 4)),
        ("stat", raw(OpCode::STAT.0)),
        ("mapext", extent(OpCode::MAPEXT, 0, 10)),
        ("masktrunc", raw(OpCode::MASKTRUNC.0)),
        ("sparse-read", extent(OpCode::SPARSE_READ, 0, 10)),
        ("sparse-read-truncated", truncated(OpCode::SPARSE_READ, 0, 10, 5, 3, b"")),
        ("notify", raw(OpCode::NOTIFY.0)),
        ("notify-ack", raw(OpCode::NOTIFY_ACK.0)),
        ("assert-ver-0", assert_ver(0)),
        ("assert-ver-old", assert_ver(1)),
        ("assert-ver-new", assert_ver(1 << 40)),
        ("list-watchers", raw(OpCode::LIST_WATCHERS.0)),
        ("list-snaps", raw(OpCode::LIST_SNAPS.0)),
        ("tmapget", raw(OpCode::TMAPGET.0)),
        ("omap-get-keys", with(OpCode::OMAP_GET_KEYS, |e| (e.blob(b""), e.u64(9)).1)),
        ("omap-get-keys-cut", cut(OpCode::OMAP_GET_KEYS)),
        ("omap-get-vals", with(OpCode::OMAP_GET_VALS, |e| (e.blob(b""), e.u64(9), e.blob(b"")).2)),
        ("omap-get-vals-cut", cut(OpCode::OMAP_GET_VALS)),
        ("omap-get-header", raw(OpCode::OMAP_GET_HEADER.0)),
        ("omap-get-by-keys", with(OpCode::OMAP_GET_VALS_BY_KEYS, |e| (e.count(1), e.blob(b"k")).1)),
        ("omap-get-by-keys-cut", cut(OpCode::OMAP_GET_VALS_BY_KEYS)),
        ("omap-cmp", omap_cmp("k", "v", 1)),
        ("omap-cmp-differs", omap_cmp("k", "w", 1)),
        ("omap-cmp-no-op", omap_cmp("k", "v", 9)),
        ("omap-cmp-cut", cut(OpCode::OMAP_CMP)),
        ("isdirty", raw(OpCode::ISDIRTY.0)),
        ("copy-get", with(OpCode::COPY_GET, |e| (e.put(&CopyCursor::default()), e.u64(MIB)).1)),
        ("copy-get-cut", cut(OpCode::COPY_GET)),
        ("checksum", checksum(2, 0, 10, 5, &[0; 4])),
        ("checksum-whole", checksum(2, 0, 0, 0, &[0; 4])),
        ("checksum-longer", checksum(2, 0, 100, 0, &[0; 4])),
        ("checksum-behind-end", checksum(2, 50, 5, 0, &[0; 4])),
        ("checksum-uneven", checksum(2, 0, 10, 3, &[0; 4])),
        ("checksum-chunk-only", checksum(2, 0, 0, 5, &[0; 4])),
        ("checksum-cut-uneven", checksum(2, 0, 40, 20, &[0; 4])),
        ("checksum-no-init", checksum(2, 0, 10, 5, &[])),
        ("checksum-no-kind", checksum(9, 0, 10, 5, &[0; 8])),
        ("checksum-xxhash32", checksum(0, 0, 10, 5, &[0; 4])),
        ("checksum-xxhash64", checksum(1, 0, 10, 5, &[0; 8])),
        ("cmpext", truncated(OpCode::CMPEXT, 0, 4, 0, 0, b"0123")),
        ("cmpext-differs", truncated(OpCode::CMPEXT, 0, 4, 0, 0, b"01x3")),
        ("cmpext-no-length", truncated(OpCode::CMPEXT, 0, 0, 0, 0, b"01x3")),
        ("cmpext-behind-end", truncated(OpCode::CMPEXT, 50, 2, 0, 0, b"\0\0")),
        ("getxattr", xattr(OpCode::GETXATTR, b"a", b"", (0, 0))),
        ("getxattr-none", xattr(OpCode::GETXATTR, b"b", b"", (0, 0))),
        ("getxattrs", raw(OpCode::GETXATTRS.0)),
        ("cmpxattr", xattr(OpCode::CMPXATTR, b"a", b"1", (1, 1))),
        ("cmpxattr-differs", xattr(OpCode::CMPXATTR, b"a", b"2", (1, 1))),
        ("cmpxattr-none", xattr(OpCode::CMPXATTR, b"b", b"2", (1, 1))),
        ("cmpxattr-number", xattr(OpCode::CMPXATTR, b"a", &[1, 0, 0, 0, 0, 0, 0, 0], (1, 2))),
        ("cmpxattr-number-cut", xattr(OpCode::CMPXATTR, b"a", &[1, 0], (1, 2))),
        ("cmpxattr-no-op", xattr(OpCode::CMPXATTR, b"a", b"1", (9, 1))),
        ("cmpxattr-no-mode", xattr(OpCode::CMPXATTR, b"a", b"1", (1, 9))),
        ("call-no-class", OsdOp::call("nosuch", "x", b"")),
        ("call-no-method", OsdOp::call("lock", "nosuch", b"")),
        ("call-reads", OsdOp::call("lock", "list_locks", b"")),
        ("call-reads-cut", OsdOp::call("lock", "get_info", b"")),
        ("call-writes-cut", OsdOp::call("lock", "lock", b"")),
        ("pg-hitset-ls", raw(OpCode::PG_HITSET_LS.0)),
        ("pg-hitset-get", raw(OpCode::PG_HITSET_GET.0)),
        ("pg-no-op", raw(0x15ff)),
        ("write", OsdOp::write(0, "ab".into())),
        ("write-wrong-length", truncated(OpCode::WRITE, 0, 9, 0, 0, b"ab")),
        ("write-at-limit", OsdOp::write(128 * MIB, "a".into())),
        ("write-over-limit", OsdOp::write(128 * MIB - 1, "ab".into())),
        ("write-far", OsdOp::write(u64::MAX - 1, "ab".into())),
        ("write-nothing-far", OsdOp::write(20, Bytes::new())),
        ("write-nothing-at-limit", OsdOp::write(128 * MIB, Bytes::new())),
        ("write-truncates", truncated(OpCode::WRITE, 0, 2, 5, 3, b"ab")),
        ("writefull", OsdOp::write_full("abc".into())),
        ("writefull-wrong-length", truncated(OpCode::WRITEFULL, 0, 9, 0, 0, b"ab")),
        ("truncate", extent(OpCode::TRUNCATE, 5, 0)),
        ("truncate-longer", extent(OpCode::TRUNCATE, 50, 0)),
        ("truncate-at-limit", extent(OpCode::TRUNCATE, 128 * MIB, 0)),
        ("truncate-by-seq", truncated(OpCode::TRUNCATE, 3, 0, 5, 3, b"")),
        ("trimtrunc", truncated(OpCode::TRIMTRUNC, 0, 0, 5, 3, b"")),
        ("zero", extent(OpCode::ZERO, 2, 3)),
        ("zero-to-end", extent(OpCode::ZERO, 2, 30)),
        ("zero-behind-end", extent(OpCode::ZERO, 20, 3)),
        ("zero-at-limit", extent(OpCode::ZERO, 128 * MIB, 3)),
        ("zero-over-limit", extent(OpCode::ZERO, 0, 129 * MIB)),
        ("delete", raw(OpCode::DELETE.0)),
        ("append", OsdOp::extent_op(OpCode::APPEND, 0, 2, "ab".into())),
        ("append-wrong-length", OsdOp::extent_op(OpCode::APPEND, 0, 3, "ab".into())),
        ("settrunc", raw(OpCode::SETTRUNC.0)),
        ("create", raw(OpCode::CREATE.0)),
        ("create-exclusive", raw(OpCode::CREATE.0).with_flags(OpFlags::EXCL)),
        ("create-cut", cut(OpCode::CREATE)),
        ("rollback", rollback(2)),
        ("rollback-older", rollback(1)),
        ("rollback-newer", rollback(9)),
        ("watch", watch(3)),
        ("watch-legacy", watch(1)),
        ("watch-reconnect", watch(5)),
        ("watch-ping", watch(7)),
        ("watch-end", watch(0)),
        ("watch-no-op", watch(2)),
        ("omap-set", with(OpCode::OMAP_SET_VALS, |e| e.put(&pairs()))),
        ("omap-set-cut", cut(OpCode::OMAP_SET_VALS)),
        ("omap-set-header", raw(OpCode::OMAP_SET_HEADER.0).with_data("h".into())),
        ("omap-clear", raw(OpCode::OMAP_CLEAR.0)),
        ("omap-rm", with(OpCode::OMAP_RM_KEYS, |e| (e.count(1), e.blob(b"k")).1)),
        ("omap-rm-cut", cut(OpCode::OMAP_RM_KEYS)),
        ("omap-rm-range", with(OpCode::OMAP_RM_RANGE, |e| (e.blob(b"a"), e.blob(b"z")).1)),
        ("omap-rm-range-cut", cut(OpCode::OMAP_RM_RANGE)),
        ("copy-from-cut", cut(OpCode::COPY_FROM)),
        ("copy-from2-no-flag", copy_from(OpCode::COPY_FROM2, 64, pool, "x")),
        ("copy-from2-cut", copy_from(OpCode::COPY_FROM2, 32, pool, "x")),
        ("undirty", raw(OpCode::UNDIRTY.0)),
        ("set-alloc-hint", raw(OpCode::SET_ALLOC_HINT.0)),
        ("cache-pin", raw(OpCode::CACHE_PIN.0)),
        ("cache-unpin", raw(OpCode::CACHE_UNPIN.0)),
        ("cache-flush", raw(OpCode::CACHE_FLUSH.0)),
        ("cache-try-flush", raw(OpCode::CACHE_TRY_FLUSH.0)),
        ("cache-evict", raw(OpCode::CACHE_EVICT.0)),
        ("writesame", same(0, 6, "ab")),
        ("writesame-nothing", same(0, 0, "ab")),
        ("writesame-uneven", same(0, 5, "ab")),
        ("writesame-over-limit", same(128 * MIB - 2, 4, "ab")),
        ("set-chunk-cut", cut(OpCode::SET_CHUNK)),
        ("tier-promote", raw(OpCode::TIER_PROMOTE.0)),
        ("tier-flush", raw(OpCode::TIER_FLUSH.0)),
        ("tier-evict", raw(OpCode::TIER_EVICT.0)),
        ("unset-manifest", raw(OpCode::UNSET_MANIFEST.0)),
        ("setxattr", xattr(OpCode::SETXATTR, b"b", b"2", (0, 0))),
        ("setxattr-long-name", xattr(OpCode::SETXATTR, &[b'n'; 101], b"2", (0, 0))),
        ("setxattrs", raw(OpCode::SETXATTRS.0)),
        ("resetxattrs", raw(OpCode::RESETXATTRS.0)),
        ("rmxattr", xattr(OpCode::RMXATTR, b"a", b"", (0, 0))),
        ("rmxattr-none", xattr(OpCode::RMXATTR, b"b", b"", (0, 0))),
        ("no-op", raw(0)),
        ("no-read", raw(0x12ff)),
        ("no-write", raw(0x22ff)),
        ("no-cache-op", raw(0x82ff)),
        ("sub-op", raw(0x4201)),
    ]
}

/// The table's rows. `pool` is where the objects are.
pub fn rows(pool: PoolId) -> Vec<Row> {
    let mut all = Vec::new();
    let mut add = |name: String, request| all.push(Row { name, request, own_object: false });
    for (name, op) in single(pool) {
        add(name.to_owned(), Request::new(vec![op]));
    }

    let flags = [
        OsdFlags::ORDERSNAP,
        OsdFlags::PEERSTAT_OLD,
        OsdFlags::BALANCE_READS,
        OsdFlags::PARALLELEXEC,
        OsdFlags::PGOP,
        OsdFlags::EXEC,
        OsdFlags::LOCALIZE_READS,
        OsdFlags::RWORDERED,
        OsdFlags::IGNORE_CACHE,
        OsdFlags::SKIPRWLOCKS,
        OsdFlags::IGNORE_OVERLAY,
        OsdFlags::FLUSH,
        OsdFlags::MAP_SNAP_CLONE,
        OsdFlags::ENFORCE_SNAPC,
        OsdFlags::FULL_TRY,
        OsdFlags::FULL_FORCE,
        OsdFlags::IGNORE_REDIRECT,
        OsdFlags::RETURNVEC,
    ];

    for f in flags {
        for (name, op) in [("read", OsdOp::read(0, 0)), ("delete", raw(OpCode::DELETE.0))] {
            add(format!("{name}+{f}"), Request { flags: f, ..Request::new(vec![op]) });
        }
    }

    let failok = |op: OsdOp| op.with_flags(OpFlags::FAILOK);
    let stat = || raw(OpCode::STAT.0);
    let none = || xattr(OpCode::GETXATTR, b"b", b"", (0, 0));
    let write = || OsdOp::write(0, "ab".into());
    let snaps = |seq: u64, list: &[u64]| SnapContext {
        seq: SnapId(seq),
        snaps: list.iter().copied().map(SnapId).collect(),
    };

    for (name, ops) in [
        ("nothing", vec![]),
        ("getxattr-none,stat", vec![none(), stat()]),
        ("getxattr-none-failok,stat", vec![failok(none()), stat()]),
        ("stat,getxattr-none-failok", vec![stat(), failok(none())]),
        ("write,getxattr-none", vec![write(), none()]),
        ("write,getxattr-none-failok", vec![write(), failok(none())]),
        ("write,list-snaps", vec![write(), raw(OpCode::LIST_SNAPS.0)]),
        ("list-snaps,stat", vec![raw(OpCode::LIST_SNAPS.0), stat()]),
        ("pgls,stat", vec![raw(OpCode::PG_HITSET_LS.0), stat()]),
        ("delete,create", vec![raw(OpCode::DELETE.0), raw(OpCode::CREATE.0)]),
        ("delete-failok,write", vec![failok(raw(OpCode::DELETE.0)), write()]),
        ("write,no-read", vec![write(), raw(0x12ff)]),
    ] {
        add(name.to_owned(), Request::new(ops));
    }

    for (name, snapc) in [
        ("old-snapc", snaps(0, &[])),
        ("ascending-snapc", snaps(9, &[2, 3])),
        ("high-snapc", snaps(2, &[3])),
        ("zero-snapc", snaps(2, &[0])),
        ("wrong-seq-snapc", snaps(SnapId::HEAD.0 + 1, &[])),
    ] {
        let plain = Request { snapc: snapc.clone(), ..Request::new(vec![write()]) };
        add(format!("write+{name}"), plain.clone());
        add(format!("write+{name}+ordersnap"), Request { flags: OsdFlags::ORDERSNAP, ..plain });
        add(format!("read+{name}"), Request { snapc, ..Request::new(vec![OsdOp::read(0, 0)]) });
    }

    let big = OsdOp::write_full(Bytes::from(vec![0; 91 * MIB as usize]));
    let long = |n: usize| Bytes::from(vec![b'n'; n]);
    let named = |object: Bytes, ops| Request { object, ..Request::new(ops) };
    for (name, request) in [
        ("name-2048", named(long(2048), vec![write()])),
        ("name-2049", named(long(2049), vec![write()])),
        ("name-2049-read", named(long(2049), vec![stat()])),
        ("name-empty", named(Bytes::new(), vec![write()])),
        ("key-2049", Request { key: long(2049), ..named("key".into(), vec![write()]) }),
        ("nspace-257", Request { nspace: long(257), ..named("nspace".into(), vec![write()]) }),
        ("write-91M", named("big".into(), vec![big])),
        ("copy-from-itself", named("self".into(), vec![copy_from(OpCode::COPY_FROM, 0, pool, "self")])),
    ] {
        all.push(Row { name: name.to_owned(), request, own_object: true });
    }

    all
}

/// The table: a line for each row, a column for each state; `answer` gives each cell's text.
pub fn table(pool: PoolId, mut answer: impl FnMut(&Row, State, Cell) -> String) -> String {
    let mut text = String::new();
    for row in rows(pool) {
        text += &row.name;
        let states = if row.own_object { &State::ALL[..1] } else { &State::ALL[..] };
        for state in states {
            text += &format!(" {}={}", state.name(), answer(&row, *state, cell(&row, *state)));
        }
        text.push('\n');
    }

    text
}
