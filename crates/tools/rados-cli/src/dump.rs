//! `export` and `import`: a pool's objects as one stream, in stock's format.
//!
//! The stream begins with four numbers. Sections follow, each a header with its type and length, its bytes
//! and a footer; those without bytes have no footer. `import` also reads the exports of single PGs that
//! `ceph-objectstore-tool` makes.

use super::fail::{Fail, errno, why};
use super::objects::present;
use super::pools::{Objects, cannot_list};
use super::print::shown;
use super::staging::{Staging, creation, explain_refusal, is_conflict};
use super::work::Work;
use bytes::Bytes;
use denc::{Decoder, DencError, Encoder, Features};
use osd_ops::ObjectInfo;
use rados::op::Pairs;
use rados::{Cluster, Errno, Op, Pool, op, pool::ALL_NAMESPACES};
use runtime::output::OutputFile;
use runtime::say::aside;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, Write};
use tempfile::SpooledTempFile;
use types::{HObject, PgId, SnapId};

const MAGIC: u32 = 0xffce_ffce;
const VERSION: u32 = 2;
const HEADER: usize = 18;
const FOOTER: usize = 10;
const SHORT_MAGIC: u32 = 0xffce;
const END_MAGIC: u32 = 0xecff_ffce;
/// Bytes of an object in one section.
const PIECE: u64 = 4 << 20;
/// How often `export` reads an object that changes while it is read.
const READ_ATTEMPTS: u32 = 5;
/// Bytes of an exported object that wait in memory, and not in a temporary file, until it is read whole.
const SPOOL_MEMORY: usize = 256 << 20;
/// Pairs in one section.
const PAIRS: u64 = 512;
/// An imported object with more bytes or operations than these takes several requests, and is staged.
const REQUEST_BYTES: usize = 16 << 20;
const REQUEST_OPS: usize = 512;
/// Bytes of omap and xattrs that a staged object may have. OSDs copy none with more than 63 MiB.
const STAGED_METADATA_MAX: usize = 48 << 20;
/// OSDs keep their own objects there.
const INTERNAL: &[u8] = b".ceph-internal";

/// Types of sections.
mod section {
    pub const PG_BEGIN: u8 = 1;
    pub const PG_END: u8 = 2;
    pub const OBJECT_BEGIN: u8 = 3;
    pub const OBJECT_END: u8 = 4;
    pub const DATA: u8 = 5;
    pub const ATTRS: u8 = 6;
    pub const OMAP_HEADER: u8 = 7;
    pub const OMAP: u8 = 8;
    pub const PG_METADATA: u8 = 9;
    pub const POOL_BEGIN: u8 = 10;
    pub const POOL_END: u8 = 11;
}

/// Writes a section. One without a body is a mark.
fn write_section(out: &mut dyn Write, kind: u8, body: Option<&dyn Fn(&mut Encoder)>) -> io::Result<()> {
    let mut e = Encoder::new(Features::ALL);
    if let Some(body) = body {
        e.versioned(if kind == section::OBJECT_BEGIN { 3 } else { 1 }, 1, |e| body(e));
    }

    let bytes = e.finish();
    let mut header = Encoder::new(Features::ALL);
    header.versioned(1, 1, |e| {
        e.u32(u32::from(kind) << 24 | u32::from(kind) << 16 | SHORT_MAGIC);
        e.i64(bytes.len() as i64);
    });
    out.write_all(&header.finish())?;

    if bytes.is_empty() {
        return Ok(());
    }

    out.write_all(&bytes)?;
    let mut footer = Encoder::new(Features::ALL);
    footer.versioned(1, 1, |e| e.u32(END_MAGIC));
    out.write_all(&footer.finish())
}

pub async fn export(w: &mut Work<'_>) -> Result<(), Fail> {
    let (_, pool) = w.pool()?;
    match &w.words[1..] {
        [] => export_pool(w.out, &pool).await,
        [path] if path == "-" => export_pool(w.out, &pool).await,
        [path] => {
            let cannot = |e: io::Error| Fail::Message(format!("Error opening '{path}': {}", why(errno(&e))));
            let mut file = OutputFile::create(&path.path()).map_err(cannot)?;
            export_pool(&mut file, &pool).await?;
            Ok(file.finish()?)
        }
        _ => Err(Fail::Usage),
    }
}

async fn export_pool(out: &mut dyn Write, pool: &Pool<Cluster>) -> Result<(), Fail> {
    for n in [MAGIC, VERSION, HEADER as u32, FOOTER as u32] {
        out.write_all(&n.to_le_bytes())?;
    }

    write_section(out, section::POOL_BEGIN, None)?;
    let mut objects = Objects::of(pool.in_namespace(ALL_NAMESPACES), None);
    while let Some(page) = objects.next().await.map_err(cannot_list)? {
        for x in page {
            let mut at = pool.in_namespace(x.nspace);
            at.key = x.key;
            export_object(out, &at, x.name).await?;
        }
    }

    write_section(out, section::POOL_END, None)?;
    Ok(out.flush()?)
}

/// Writes one version of an object, also while other clients change it.
async fn export_object(out: &mut dyn Write, pool: &Pool<Cluster>, name: Bytes) -> Result<(), Fail> {
    for _ in 0..READ_ATTEMPTS {
        let mut spool = SpooledTempFile::new(SPOOL_MEMORY);
        match read_object(&mut spool, pool, &name).await {
            Ok(()) => {
                spool.rewind()?;
                io::copy(&mut spool, out)?;
                return Ok(());
            }
            // If it was deleted, there is no version to try again.
            Err(Fail::Number(_, e)) if is_conflict(e) && e != Errno::ENOENT => {}
            Err(Fail::Number(_, e)) => return Err(Fail::with("error from export", e)),
            Err(e) => return Err(e),
        }
    }

    aside(&format!("other clients change {} faster than it can be read", shown(&name)));
    Err(Fail::with("error from export", Errno::EBUSY))
}

/// Writes an object's sections. Most objects take one request; the later ones assert its version.
async fn read_object(out: &mut dyn Write, pool: &Pool<Cluster>, name: &Bytes) -> Result<(), Fail> {
    let id = HObject {
        key: pool.key.clone(),
        nspace: pool.nspace.clone(),
        name: name.clone(),
        snap: SnapId::HEAD,
        ..HObject::MIN
    };

    write_section(
        out,
        section::OBJECT_BEGIN,
        Some(&|e| {
            e.put(&id);
            e.u64(u64::MAX); // no generation
            e.u8(u8::MAX); // no shard
            // (Nobody reads this. Stock writes that of no object.)
            e.put(&ObjectInfo::new(HObject { pool: types::PoolId(i64::MIN), ..HObject::MIN }));
        }),
    )?;

    let failed = |e| Fail::Number(String::new(), e);
    let all = Op::read().read_at(0, PIECE).get_xattrs().omap_get_header().omap_get(b"", b"", PAIRS);
    let first = pool.operate(name.clone(), all).await.map_err(failed)?;
    let same_version = || Op::read().assert_version(first.user_version);

    let mut offset = 0;
    let mut piece = first.output(0);
    while !piece.is_empty() {
        write_section(
            out,
            section::DATA,
            Some(&|e| {
                e.u64(offset);
                e.u64(piece.len() as u64);
                e.blob(&piece);
            }),
        )?;
        if (piece.len() as u64) < PIECE {
            break;
        }

        offset += PIECE;
        let next = pool.operate(name.clone(), same_version().read_at(offset, PIECE)).await;
        piece = next.map_err(failed)?.output(1);
    }

    let attrs = op::pairs(&first.output(1)).map_err(failed)?;
    // As an OSD stores them.
    let attrs: Pairs = attrs.into_iter().map(|(k, v)| ([b"_", &k[..]].concat().into(), v)).collect();
    write_section(out, section::ATTRS, Some(&|e| e.put(&attrs)))?;
    write_section(out, section::OMAP_HEADER, Some(&|e| e.blob(&first.output(2))))?;

    let mut page = first.output(3);
    loop {
        let (pairs, more) = op::omap_pairs(&page).map_err(failed)?;
        let Some((last, _)) = pairs.last_key_value() else { break };
        write_section(out, section::OMAP, Some(&|e| e.put(&pairs)))?;
        if !more {
            break;
        }

        let next = pool.operate(name.clone(), same_version().omap_get(last, b"", PAIRS)).await;
        page = next.map_err(failed)?.output(1);
    }

    Ok(write_section(out, section::OBJECT_END, None)?)
}

/// A stream of sections.
struct Sections {
    from: Box<dyn Read>,
    header: usize,
    footer: usize,
}

/// What is wrong with a stream: stock's answer to all of it is EFAULT.
fn damaged(text: impl Into<String>) -> Errno {
    aside(&text.into());
    Errno::new(14)
}

fn unreadable(e: DencError) -> Errno {
    damaged(e.to_string())
}

impl Sections {
    fn read(&mut self, length: u64) -> Result<Bytes, Errno> {
        // (Memory is taken as the bytes come, whatever the stream says of its length.)
        let mut bytes = Vec::new();
        let read = self.from.by_ref().take(length).read_to_end(&mut bytes);
        match read {
            Ok(n) if n as u64 == length => Ok(bytes.into()),
            Ok(_) => Err(damaged("Unexpected EOF")),
            Err(e) => Err(damaged(e.to_string())),
        }
    }

    /// Reads the four numbers.
    fn open(from: Box<dyn Read>) -> Result<Sections, Errno> {
        let mut sections = Sections { from, header: 0, footer: 0 };
        let head = sections.read(16)?;
        let mut d = Decoder::new(&head);
        let mut number = || d.u32().map_err(unreadable);
        let magic = number()?;
        let version = number()?;
        let header = number()?;

        let footer = number()?;
        if magic != MAGIC {
            return Err(damaged(format!("Invalid magic number: 0x{magic:x} vs. 0x{MAGIC:x}")));
        }
        if version > VERSION {
            aside(&format!("Can't handle export format version={version}"));
            return Err(Errno::EINVAL);
        }

        (sections.header, sections.footer) = (header as usize, footer as usize);
        Ok(sections)
    }

    /// The next section: type and bytes.
    fn next(&mut self) -> Result<(u8, Bytes), Errno> {
        let header = self.read(self.header as u64)?;
        let parse = || {
            let (_, mut d) = Decoder::new(&header).open("section header", 1)?;
            Ok((d.u32()?, d.i64()?))
        };
        let (kind, length) = parse().map_err(unreadable)?;
        let length = u64::try_from(length).map_err(|_| damaged("Unexpected EOF"))?;
        let bytes = self.read(length)?;

        if length > 0 {
            let footer = self.read(self.footer as u64)?;
            let parse = || Decoder::new(&footer).open("section footer", 1)?.1.u32();
            if parse().map_err(unreadable)? != END_MAGIC {
                return Err(damaged("Bad footer magic"));
            }
        }

        Ok(((kind >> 24) as u8, bytes))
    }
}

/// The value in a section.
fn body<T>(bytes: &Bytes, f: impl FnOnce(&mut Decoder<'_>) -> Result<T, DencError>) -> Result<T, Errno> {
    let read = || f(&mut Decoder::new(bytes).open("section", u8::MAX)?.1);
    read().map_err(unreadable)
}

struct Import<'a> {
    pool: Pool<Cluster>,
    sections: Sections,
    is_dry: bool,
    keeps: bool,
    in_place: bool,
    out: &'a mut dyn Write,
}

pub async fn import(w: &mut Work<'_>) -> Result<(), Fail> {
    let (_, pool) = w.pool()?;
    let [_, flags @ .., path] = &w.words[..] else { return Err(Fail::Usage) };
    if w.words.len() > 4 {
        return Err(Fail::Usage);
    }
    if let Some(bad) = flags.iter().find(|f| *f != "--no-overwrite" && *f != "--dry-run") {
        return Err(Fail::Message(format!("Invalid argument '{bad}'")));
    }

    let has = |flag: &str| flags.iter().any(|f| f == flag);
    let from: Box<dyn Read> = if path == "-" {
        Box::new(io::stdin().lock())
    } else {
        let cannot = |e: io::Error| Fail::Message(format!("Error opening '{path}': {}", why(errno(&e))));
        Box::new(BufReader::new(File::open(path.path()).map_err(cannot)?))
    };

    let failed = |e| Fail::with("error from import", e);
    let sections = Sections::open(from).map_err(failed)?;
    let is_dry = has("--dry-run");
    let keeps = has("--no-overwrite");
    let in_place = w.options.in_place;
    let mut import = Import { pool: present(&pool), sections, is_dry, keeps, in_place, out: w.out };
    import.run().await.map_err(failed)
}

impl Import<'_> {
    fn say(&mut self, text: &str) -> Result<(), Errno> {
        writeln!(self.out, "{text}").map_err(|e| errno(&e))
    }

    async fn run(&mut self) -> Result<(), Errno> {
        match self.sections.next()? {
            (section::POOL_BEGIN, _) => self.say("Importing pool")?,
            (section::PG_BEGIN, bytes) => {
                let pg: PgId = body(&bytes, |d| d.get())?;
                self.say(&format!("Importing from pgid {pg}"))?;
            }
            (other, _) => return Err(damaged(format!("Invalid initial section code {other}"))),
        }

        loop {
            match self.sections.next()? {
                (section::OBJECT_BEGIN, bytes) => self.object(&bytes).await.inspect_err(|e| {
                    aside(&format!("Error inserting object: {}", e.negated()));
                })?,
                (section::PG_METADATA, _) => {}
                (section::PG_END | section::POOL_END, _) => return Ok(()),
                (kind, _) if kind > section::POOL_END => self.say("Skipping unknown section type")?,
                (kind, _) => return Err(damaged(format!("Unexpected section type {kind}"))),
            }
        }
    }

    async fn object(&mut self, begin: &Bytes) -> Result<(), Errno> {
        let id: HObject = body(begin, |d| d.get())?;
        let mut pool = self.pool.in_namespace(id.nspace.clone());
        let name = id.name.clone();
        pool.key = id.key.clone();

        let (text, is_wanted) = if id.nspace == INTERNAL {
            ("Skipping internal object", false)
        } else if id.snap != SnapId::HEAD {
            ("Skipping non-head for", false)
        } else if pool.stat(name.clone()).await.is_err() {
            ("Write", true)
        } else if self.keeps {
            ("Skipping existing", false)
        } else {
            ("***Overwrite***", true)
        };
        self.say(&format!("{text} #{id}#"))?;

        let state = if is_wanted && !self.is_dry { State::Unsent } else { State::Skipped };
        let mut writer = ObjectWriter { pool, name, keeps: self.keeps, in_place: self.in_place, state };
        let written = self.content(&mut writer).await;
        if let State::Staged(staging) = writer.state {
            staging.discard().await;
        }
        written
    }

    /// Reads an object's sections, and hands them on as requests.
    async fn content(&mut self, writer: &mut ObjectWriter) -> Result<(), Errno> {
        let mut request = Op::write();
        let mut request_bytes = 0;
        let mut metadata_bytes = 0;
        loop {
            let (kind, bytes) = self.sections.next().inspect_err(|e| {
                aside(&format!("Error reading section: {}", e.negated()));
            })?;
            let is_end = kind == section::OBJECT_END;

            if is_end || request_bytes > REQUEST_BYTES || request.ops.len() > REQUEST_OPS {
                let full = std::mem::replace(&mut request, Op::write());
                request_bytes = 0;
                match writer.send(full, is_end, metadata_bytes).await {
                    Ok(()) => {}
                    // Somebody has made it meanwhile.
                    Err(Errno::EEXIST) if self.keeps => writer.state = State::Skipped,
                    Err(e) => {
                        aside(&format!("write failed: {}", why(e)));
                        return Err(e);
                    }
                }
            }

            match kind {
                section::OBJECT_END => return Ok(()),
                kind if kind > section::POOL_END => self.say("Skipping unknown object section type")?,
                kind => request = with_section(request, kind, &bytes)?,
            }
            request_bytes += bytes.len();
            if matches!(kind, section::ATTRS | section::OMAP_HEADER | section::OMAP) {
                metadata_bytes += bytes.len();
            }
        }
    }
}

/// Writes one imported object. The former one goes in the request that brings all of the new one, so a
/// damaged stream leaves it whole. That does not hold with `--in-place`.
struct ObjectWriter {
    pool: Pool<Cluster>,
    name: Bytes,
    /// An existing object stays.
    keeps: bool,
    in_place: bool,
    state: State,
}

/// Where an object's requests go.
enum State {
    Skipped,
    Unsent,
    Staged(Box<Staging>),
    InPlace,
}

impl ObjectWriter {
    /// `metadata_bytes` counts the object's omap and xattrs up to the end of `content`.
    async fn send(&mut self, content: Op, is_last: bool, metadata_bytes: usize) -> Result<(), Errno> {
        if metadata_bytes > STAGED_METADATA_MAX && matches!(self.state, State::Staged(_)) {
            explain_refusal(&self.name, "its omap is too large");
            return Err(Errno::EFBIG);
        }

        match &mut self.state {
            State::Skipped => {}
            State::Unsent if !is_last && !self.in_place => {
                let staging = Staging::begin(&self.pool, &self.name, creation(content, false)).await?;
                self.state = State::Staged(Box::new(staging));
            }
            State::Unsent => {
                self.state = State::InPlace;
                self.pool.operate(self.name.clone(), creation(content, self.keeps)).await?;
            }
            _ if content.ops.is_empty() => {}
            State::Staged(staging) => staging.write(content).await?,
            State::InPlace => {
                self.pool.operate(self.name.clone(), content).await?;
            }
        }

        if is_last { self.commit_staged().await } else { Ok(()) }
    }

    /// Replaces the target by what is staged, if anything is.
    async fn commit_staged(&mut self) -> Result<(), Errno> {
        match std::mem::replace(&mut self.state, State::InPlace) {
            State::Staged(staging) => {
                let guard = if self.keeps { Op::write().create(true) } else { Op::write() };
                staging.commit(guard).await
            }
            other => {
                self.state = other;
                Ok(())
            }
        }
    }
}

/// Adds the operations that write one section of an object.
fn with_section(request: Op, kind: u8, bytes: &Bytes) -> Result<Op, Errno> {
    match kind {
        section::DATA => {
            let (offset, data) = body(bytes, |d| {
                let offset = d.u64()?;
                let _length = d.u64()?;
                Ok((offset, d.blob()?))
            })?;
            Ok(request.write_at(offset, data))
        }
        section::ATTRS => {
            let attrs: Pairs = body(bytes, |d| d.get())?;
            // Users' have an underscore and a name. The others are the OSD's own.
            let of_user = |k: &Bytes| k.strip_prefix(b"_").filter(|k| !k.is_empty()).map(<[u8]>::to_vec);
            let attrs = attrs.iter().filter_map(|(k, v)| Some((of_user(k)?, v)));
            Ok(attrs.fold(request, |op, (k, v)| op.set_xattr(&k, v)))
        }
        section::OMAP_HEADER => match body(bytes, |d| d.blob())? {
            header if header.is_empty() => Ok(request),
            header => Ok(request.omap_set_header(header)),
        },
        section::OMAP => Ok(request.omap_set(&body(bytes, |d| d.get())?)),
        kind => Err(damaged(format!("Unexpected section type {kind}"))),
    }
}
