//! `put` and `append`. Without `--in-place`, the object changes in one step, once all input is read.

use super::fail::{Fail, errno, why};
use super::print::shown;
use super::staging::{Staging, creation};
use super::word::Word;
use super::work::Work;
use bytes::Bytes;
use rados::{Cluster, Errno, Op, Pool};
use runtime::say::aside;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read};
use types::SnapId;

/// An input up to this size is written in one request. OSDs take 90 MiB by default.
const ONE_REQUEST_MAX: usize = 64 << 20;

/// Where the input goes in the object.
#[derive(Clone, Copy)]
enum Place {
    /// It replaces all data.
    Whole,
    At(u64),
    End,
}

impl Place {
    /// The request for a piece of the input, of which `written` bytes came before.
    fn request(self, written: u64, piece: Bytes) -> Op {
        match self {
            Place::End => Op::write().append(piece),
            Place::Whole if written == 0 => Op::write().write_full(piece),
            Place::Whole => Op::write().write_at(written, piece),
            Place::At(start) => Op::write().write_at(start.saturating_add(written), piece),
        }
    }
}

pub async fn put(w: &mut Work<'_>) -> Result<(), Fail> {
    let place = w.options.offset.map_or(Place::Whole, Place::At);
    run(w, place, "putting").await
}

pub async fn append(w: &mut Work<'_>) -> Result<(), Fail> {
    run(w, Place::End, "appending").await
}

async fn run(w: &mut Work<'_>, place: Place, verb: &str) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, args) = w.object(1)?;
    let mut input = Input::open(&args[0], w.op_size())?;

    let done = write(&pool, &object, &mut input, place, w.options.in_place).await;
    done.map_err(|e| Fail::with(format_args!("error {verb} {name}/{}", shown(&object)), e))
}

async fn write(
    pool: &Pool<Cluster>,
    object: &Bytes,
    input: &mut Input,
    place: Place,
    in_place: bool,
) -> Result<(), Errno> {
    if input.ends_within(ONE_REQUEST_MAX)? {
        let whole = input.ahead.make_contiguous().concat();
        match pool.operate(object.clone(), place.request(0, whole.into())).await {
            // `osd_max_write_size` is smaller.
            Err(Errno::EMSGSIZE) => {}
            written => return written.map(drop),
        }
    }

    if in_place {
        let send = async |request| pool.operate(object.clone(), request).await.map(drop);
        return write_pieces(input, place, send).await;
    }
    write_staged(pool, object, input, place).await
}

/// Writes to a copy of the object, which then replaces it. The copy brings the xattrs and the omap along.
async fn write_staged(
    pool: &Pool<Cluster>,
    object: &Bytes,
    input: &mut Input,
    place: Place,
) -> Result<(), Errno> {
    let (begin, guard) = match pool.operate(object.clone(), Op::read().stat()).await {
        Err(Errno::ENOENT) => (creation(Op::write(), false), Op::write().create(true)),
        // An object that cannot be examined cannot be copied either, which `Staging::begin` reports.
        found => {
            let version = found.map_or(0, |answer| answer.user_version);
            let former = pool.object(object.clone());
            let copy = Op::write().copy_from(&former.name, &former.locator, SnapId::HEAD, 0);
            (copy, Op::write().assert_version(version))
        }
    };

    let mut staging = Staging::begin(pool, object, begin).await?;
    match write_pieces(input, place, async |request| staging.write(request).await).await {
        Ok(()) => staging.commit(guard).await,
        Err(e) => {
            staging.discard().await;
            Err(e)
        }
    }
}

async fn write_pieces(
    input: &mut Input,
    place: Place,
    mut send: impl AsyncFnMut(Op) -> Result<(), Errno>,
) -> Result<(), Errno> {
    let mut written = 0;
    loop {
        let piece = input.piece()?;
        if piece.is_empty() {
            return Ok(());
        }

        let length = piece.len() as u64;
        send(place.request(written, piece)).await?;
        written += length;
    }
}

/// Input in pieces. The last one is empty.
struct Input {
    path: Word,
    /// `None` for the standard input.
    file: Option<File>,
    /// The file's length when it was opened.
    length: u64,
    size: u64,
    /// Pieces that were read ahead.
    ahead: VecDeque<Bytes>,
}

impl Input {
    fn open(path: &Word, size: u64) -> Result<Input, Fail> {
        let mut input = Input { path: path.clone(), file: None, length: 0, size, ahead: VecDeque::new() };
        if path != "-" {
            let cannot = |e| Fail::with(format_args!("error reading input file {path}"), errno(&e));
            input.file = Some(File::open(path.path()).map_err(cannot)?);
            input.length = input.present_length();
        }

        Ok(input)
    }

    /// 0 for all but regular files.
    fn present_length(&self) -> u64 {
        let found = self.file.as_ref().and_then(|file| file.metadata().ok());
        found.filter(|found| found.is_file()).map_or(0, |found| found.len())
    }

    fn piece(&mut self) -> Result<Bytes, Errno> {
        match self.ahead.pop_front() {
            Some(piece) => Ok(piece),
            None => self.read(),
        }
    }

    fn read(&mut self) -> Result<Bytes, Errno> {
        let mut piece = Vec::new();
        let read = match &self.file {
            Some(file) => file.take(self.size).read_to_end(&mut piece),
            None => io::stdin().lock().take(self.size).read_to_end(&mut piece),
        };
        if let Err(e) = read {
            aside(&format!("error reading input file {}: {}", self.path, why(errno(&e))));
            return Err(errno(&e));
        }

        if (piece.len() as u64) < self.size && self.present_length() < self.length {
            aside(&format!("error reading input file {}: it was truncated meanwhile", self.path));
            return Err(Errno::EIO);
        }
        Ok(piece.into())
    }

    /// Reads ahead until more than `limit` bytes wait. True when the input ends before that.
    fn ends_within(&mut self, limit: usize) -> Result<bool, Errno> {
        let mut waiting: usize = self.ahead.iter().map(Bytes::len).sum();
        while waiting <= limit {
            if self.ahead.back().is_some_and(Bytes::is_empty) {
                return Ok(true);
            }
            let piece = self.read()?;
            waiting += piece.len();
            self.ahead.push_back(piece);
        }

        Ok(false)
    }
}
