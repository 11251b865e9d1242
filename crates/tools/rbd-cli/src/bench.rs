//! `rbd bench`: reads and writes of one size, many at a time.

use super::call::Call;
use super::fail::{Done, Fail};
use super::print::{byte_u, say};
use super::spec::{IMAGE, Names, Snap, Strict};
use bytes::Bytes;
use command::print::fmt_g;
use rados::Rados;
use rbd::LocalImage;
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use types::Errno;

/// Seconds that a line's rates are taken over.
const WINDOW: usize = 5;

/// Numbers of `--io-type`.
mod kind {
    pub const READ: u64 = 0;
    pub const WRITE: u64 = 1;
}

/// Numbers of `--io-pattern`.
mod pattern {
    pub const RANDOM: u64 = 1;
    pub const ONE_AFTER_THE_OTHER: u64 = 2;
}

struct Plan {
    kind: u64,
    size: u64,
    threads: u64,
    total: u64,
    pattern: u64,
    /// Reads of a hundred requests.
    reads: u64,
}

impl Plan {
    fn read(call: &Call) -> Result<Plan, Fail> {
        let args = &call.args;
        let kind = args.number("io-type").ok_or_else(|| Fail::wrong("--io-type must be specified."))?.min(2);
        let plan = Plan {
            kind,
            size: args.number("io-size").unwrap_or(4096),
            threads: args.number("io-threads").unwrap_or(16),
            total: args.number("io-total").unwrap_or(1 << 30),
            pattern: args.number("io-pattern").unwrap_or(0),
            reads: match kind {
                kind::READ => 100,
                kind::WRITE => 0,
                _ => args.number("rw-mix-read").unwrap_or(50),
            },
        };

        for (name, value) in [("io-size", plan.size), ("io-threads", plan.threads)] {
            if value == 0 {
                return Err(Fail::wrong(format!("--{name} should be greater than zero.")));
            }
        }

        if plan.reads > 100 {
            return Err(Fail::wrong("--rw-mix-read should not be larger than 100."));
        }

        Ok(plan)
    }

    fn headline(&self) -> String {
        let kind = match self.kind {
            kind::READ => "read".to_owned(),
            kind::WRITE => "write".to_owned(),
            _ => format!("readwrite read:write={}:{}", self.reads, 100 - self.reads),
        };

        let pattern = match self.pattern {
            pattern::RANDOM => "random",
            pattern::ONE_AFTER_THE_OTHER => "full sequential",
            _ => "sequential",
        };

        let size = self.size;
        let threads = self.threads;
        let total = self.total;
        format!("bench  type {kind} io_size {size} io_threads {threads} bytes {total} pattern {pattern}")
    }

    /// Where each thread begins.
    fn starts(&self, image: &LocalImage, blocks: u64) -> Vec<u64> {
        let rados = &image.pool().rados;
        (0..self.threads)
            .map(|i| match self.pattern {
                pattern::RANDOM => rados.random() % blocks,
                pattern::ONE_AFTER_THE_OTHER => i % blocks,
                _ => blocks / self.threads * i,
            })
            .collect()
    }
}

pub async fn bench(call: &Call) -> Done {
    let args = &call.args;
    let snap = if args.number("io-type") == Some(kind::READ) { Snap::Maybe } else { Snap::None };
    let names = Names::read(args, IMAGE, &mut 0, snap, Strict::No)?;
    let plan = Plan::read(call)?;
    call.with_image(&names, plan.kind == kind::READ, async |image| {
        if plan.size > image.size() {
            let size = byte_u(plan.size);
            let all = byte_u(image.size());
            let text = format!("io-size {size} larger than image size {all}");
            return Err(Fail::wrong(text).and("bench failed"));
        }
        if plan.size > u64::from(u32::MAX) {
            return Err(Fail::wrong("io-size should be less than 4G").and("bench failed"));
        }

        run(image, &plan).await
    })
    .await
}

/// Requests and bytes of the last seconds.
#[derive(Default)]
struct Rates(VecDeque<(Duration, u64)>);

impl Rates {
    fn add(&mut self, time: Duration, requests: u64) {
        self.0.push_back((time, requests));
        if self.0.len() > WINDOW {
            self.0.pop_front();
        }
    }

    fn per_second(&self) -> f64 {
        let time: Duration = self.0.iter().map(|(t, _)| *t).sum();
        self.0.iter().map(|(_, n)| *n).sum::<u64>() as f64 / time.as_secs_f64().max(1e-9)
    }
}

async fn run(image: &LocalImage, plan: &Plan) -> Done {
    say(&plan.headline())?;
    say("  SEC       OPS   OPS/SEC   BYTES/SEC")?;
    let rados = &image.pool().rados;
    let blocks = image.size() / plan.size;
    let bytes = Bytes::from(vec![rados.random() as u8; plan.size as usize]);
    let mut positions = plan.starts(image, blocks);
    let start = Instant::now();

    let mut last = Duration::ZERO;
    let mut since = 0;
    let mut rates = Rates::default();
    let mut running = JoinSet::new();
    let mut reads = 0u64;
    let mut writes = 0u64;
    let step = if plan.pattern == pattern::ONE_AFTER_THE_OTHER { plan.threads } else { 1 };

    for i in 0..plan.total.div_ceil(plan.size) {
        if running.len() as u64 >= plan.threads {
            done(running.join_next().await, plan)?;
        }

        let position = &mut positions[(i % plan.threads) as usize];
        let offset = *position * plan.size;
        *position = if plan.pattern == pattern::RANDOM {
            rados.random() % blocks
        } else {
            (*position + step) % blocks
        };

        let image = image.clone();
        let bytes = bytes.clone();
        let size = plan.size;
        if rados.random() % 100 < plan.reads {
            reads += 1;
            running.spawn_local(async move { image.read(offset, size).await.map(drop) });
        } else {
            writes += 1;
            running.spawn_local(async move { image.write(offset, bytes).await });
        }

        since += 1;
        let now = start.elapsed();
        if now.as_secs() != last.as_secs() {
            rates.add(now - last, since);
            (last, since) = (now, 0);
            let rate = rates.per_second();
            let ops = reads + writes - running.len() as u64;
            let speed = byte_u((rate * plan.size as f64) as u64);
            say(&format!("{:5}  {ops:8}  {:>8}  {speed:>8}/s", now.as_secs(), fmt_g(rate, 6)))?;
        }
    }

    while !running.is_empty() {
        done(running.join_next().await, plan)?;
    }

    let time = start.elapsed();
    let line = |name: &str, ops: u64| {
        let rate = ops as f64 / time.as_secs_f64().max(1e-9);
        let speed = byte_u((rate * plan.size as f64) as u64);
        format!("{name}ops: {ops}   {name}ops/sec: {}   {name}bytes/sec: {speed}/s", fmt_g(rate, 6))
    };

    say(&format!("elapsed: {}   {}", time.as_secs(), line("", reads + writes)))?;
    if plan.kind > kind::WRITE {
        say(&line("read_", reads))?;
        say(&line("write_", writes))?;
    }

    Ok(())
}

fn done(result: Option<Result<Result<(), Errno>, tokio::task::JoinError>>, plan: &Plan) -> Done {
    let result = result.map_or(Ok(()), |r| r.unwrap_or(Err(Errno::EIO)));
    let what = if plan.kind == kind::READ { "read error" } else { "write error" };
    result.map_err(|e| Fail::at(what, e))
}
