//! [`Work`]: the pool, object and options that a command works with.

use super::fail::{Fail, errno, why};
use super::options::Options;
use super::print::Format;
use super::word::Word;
use bytes::Bytes;
use rados::{Answer, Cluster, Errno, Op, Pool, Rados};
use runtime::say::aside;
use std::future::Future;
use std::io::Write;
use types::pool::flag;
use types::{PgId, PoolId};

/// Bytes of one request, unless `-b` says otherwise.
const OP_SIZE: u64 = 4 << 20;

/// Everything that a command works with.
pub struct Work<'a> {
    pub cluster: Cluster,
    /// With its name as the user typed it.
    pub pool: Option<(String, Pool<Cluster>)>,
    /// One PG of it, for listings.
    pub pg: Option<PgId>,
    pub options: Options,
    /// In place of the options' size of requests.
    pub aligned_op_size: Option<u64>,
    /// Given by `--obj-name-file` instead of the first argument.
    pub object: Option<Bytes>,
    pub format: Option<Format>,
    /// The command and its arguments.
    pub words: Vec<Word>,
    pub out: &'a mut dyn Write,
}

impl Work<'_> {
    /// The pool, or the usage.
    pub fn pool(&self) -> Result<(String, Pool<Cluster>), Fail> {
        self.pool.clone().ok_or(Fail::Usage)
    }

    /// The object, and the arguments behind it: at least `min`.
    pub fn object(&self, min: usize) -> Result<(Bytes, Vec<Word>), Fail> {
        let args = self.words.get(1..).unwrap_or_default();
        let (object, args) = match (&self.object, args) {
            (Some(o), args) => (o.clone(), args),
            (None, [first, args @ ..]) => (first.bytes(), args),
            (None, []) => return Err(Fail::Usage),
        };
        if args.len() < min { Err(Fail::Usage) } else { Ok((object, args.to_vec())) }
    }

    pub fn op_size(&self) -> u64 {
        // (Stock's has 32 bits.)
        self.aligned_op_size
            .or(self.options.op_size)
            .filter(|n| *n > 0)
            .unwrap_or(OP_SIZE)
            .min(u32::MAX.into())
    }

    /// Rounds the size of requests up to whole stripes, in a pool that takes only such appends.
    pub fn align_op_size(&mut self, pool: PoolId) {
        let map = self.cluster.map();
        let append_only = map.pool(pool).filter(|p| p.is_erasure() && !p.has_flag(flag::EC_OVERWRITES));
        let Some(stripe) = append_only.map(|p| u64::from(p.stripe_width.max(1))) else { return };
        let rounded = self.op_size().next_multiple_of(stripe);
        if self.options.op_size.is_some_and(|given| given != rounded) {
            aside(&format!("INFO: op_size has been rounded to {rounded}"));
        }

        self.aligned_op_size = Some(rounded);
    }

    /// Requests at once.
    pub fn ios(&self) -> usize {
        self.options.ios.map_or(16, |n| usize::try_from(n).unwrap_or(usize::MAX)).min(65_536)
    }
}

/// Sends a request now, although its answer may be awaited only later: this thread may block in between.
pub fn send(
    pool: &Pool<Cluster>,
    name: impl Into<Bytes>,
    op: Op,
) -> impl Future<Output = Result<Answer, Errno>> + Send + 'static {
    let request = pool.request(name, op);
    let answer = pool.rados.run(move |local| async move { local.ask(request).await });
    async move { answer.await.ok_or(Errno::ESHUTDOWN)?.checked() }
}

/// The bytes of a file that stands for a word.
pub fn word_of(file: &Word) -> Result<Bytes, Fail> {
    let cannot = |e: std::io::Error| Fail::Message(format!("can't open {file}: {}", why(errno(&e))));
    std::fs::read(file.path()).map(Bytes::from).map_err(cannot)
}

/// The id of a pool that an argument names.
pub async fn pool_named(cluster: &Cluster, name: &str) -> Result<PoolId, Errno> {
    cluster.pool(name).await.map(|p| p.id)
}
