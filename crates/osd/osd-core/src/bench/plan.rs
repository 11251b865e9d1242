//! The arguments and limits of a bench, and its state.

use crate::event::SessionId;
use bytes::Bytes;
use command::print::byte_u;
use objstore::UNIT_BYTES;
use serde_json::Value;
use std::time::Duration;
use types::Errno;

/// What a bench may ask for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BenchLimits {
    duration_secs: u64,
    block_bytes_max: u64,
    small_iops: u64,
    large_bytes_per_sec: u64,
}

impl Default for BenchLimits {
    fn default() -> Self {
        BenchLimits {
            duration_secs: 30,
            block_bytes_max: 64 << 20,
            small_iops: 100,
            large_bytes_per_sec: 100 << 20,
        }
    }
}

impl BenchLimits {
    /// The limits by the names of their options.
    pub fn options(&mut self) -> [(&'static str, &mut u64); 4] {
        [
            ("osd_bench_duration", &mut self.duration_secs),
            ("osd_bench_max_block_size", &mut self.block_bytes_max),
            ("osd_bench_small_size_max_iops", &mut self.small_iops),
            ("osd_bench_large_size_max_throughput", &mut self.large_bytes_per_sec),
        ]
    }

    /// Refuses in stock's words.
    fn check(&self, count: u64, block: u64) -> Result<(), String> {
        if block > self.block_bytes_max {
            return Err(format!(
                "block 'size' values are capped at {}. If you wish to use a higher value, please adjust \
                 'osd_bench_max_block_size'",
                byte_u(self.block_bytes_max)
            ));
        }

        let (rate, assumed, option) = if block < 1 << 20 {
            let iops = self.small_iops;
            (block.saturating_mul(iops), format!("{iops} IOPS"), "osd_bench_small_size_max_iops")
        } else {
            let rate = self.large_bytes_per_sec;
            (rate, format!("{}/s", byte_u(rate)), "osd_bench_large_size_max_throughput")
        };

        let most = rate.saturating_mul(self.duration_secs);
        if count <= most {
            return Ok(());
        }

        Err(format!(
            "'count' values greater than {most} for a block size of {}, assuming {assumed}, for {} seconds, \
             can cause ill effects on osd.  Please adjust '{option}' with a higher value if you wish to use a \
             higher 'count'.",
            byte_u(block),
            self.duration_secs
        ))
    }
}

/// The writes of a bench.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    /// Bytes to write.
    pub count: u64,
    pub block: u64,
    /// Objects that are filled first and then overwritten at random, and the blocks of each. Without them,
    /// each block is an object.
    pub prefilled: Option<(u64, u64)>,
}

impl Plan {
    pub fn new(cmd: &Value, limits: &BenchLimits, free_bytes: u64) -> Result<Plan, (Errno, String)> {
        let arg = |name: &str, default: u64, least: u64| match &cmd[name] {
            Value::Null => Ok(default),
            value => value
                .as_u64()
                .filter(|n| *n >= least)
                .ok_or_else(|| (Errno::EINVAL, format!("'{name}' must be a number of at least {least}"))),
        };

        let count = arg("count", 1 << 30, 1)?;
        let mut block = arg("size", 4 << 20, 1)?;
        let object_size = arg("object_size", 0, 0)?;
        let objects = arg("object_num", 0, 0)?;
        limits.check(count, block).map_err(|why| (Errno::EINVAL, why))?;
        if object_size > 0 {
            block = block.min(object_size);
        }

        let prefilled = (object_size > 0 && objects > 0).then(|| (objects, object_size / block));
        let plan = Plan { count, block, prefilled };
        let (objects, blocks) = prefilled.unwrap_or((plan.writes(), 1));
        let needed = objects.saturating_mul((blocks * block).div_ceil(UNIT_BYTES).saturating_mul(UNIT_BYTES));

        // Clients must not find the OSD full because of it.
        if needed > free_bytes / 2 {
            let needed = byte_u(needed);
            let free = byte_u(free_bytes);
            return Err((
                Errno::ENOSPC,
                format!("the bench needs {needed}: more than half of the free {free}"),
            ));
        }

        Ok(plan)
    }

    pub fn writes(&self) -> u64 {
        self.count.div_ceil(self.block)
    }

    pub fn prefill_writes(&self) -> u64 {
        self.prefilled.map_or(0, |(objects, blocks)| objects * blocks)
    }
}

pub(crate) enum Stage {
    Prefill,
    Write { since: Duration },
    Remove { outcome: Result<Value, (Errno, String)> },
}

/// A bench under way.
pub(crate) struct Bench {
    /// The session and transaction id of the command; `None` while leftovers are removed.
    pub requester: Option<(SessionId, u64)>,
    pub plan: Plan,
    pub data: Bytes,
    pub stage: Stage,
    /// Writes of this stage that were queued.
    pub queued: u64,
    pub in_flight: u64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn plan(cmd: Value) -> Result<Plan, (Errno, String)> {
        Plan::new(&cmd, &BenchLimits::default(), 4 << 30)
    }

    #[test]
    fn arguments_have_stocks_defaults_and_limits() {
        assert_eq!(plan(json!({})), Ok(Plan { count: 1 << 30, block: 4 << 20, prefilled: None }));
        let random =
            plan(json!({"count": 12_288_000, "size": 4096, "object_size": 65_536, "object_num": 10}));
        assert_eq!(random.map(|plan| (plan.prefill_writes(), plan.writes())), Ok((160, 3000)));
        assert_eq!(plan(json!({"object_size": 1 << 20})).map(|plan| plan.block), Ok(1 << 20));

        for (cmd, errno, words) in [
            (json!({"count": 12_288_001, "size": 4096}), Errno::EINVAL, "12288000 for a block size of 4 KiB"),
            (json!({"count": 3_145_728_001u64}), Errno::EINVAL, "assuming 100 MiB/s, for 30 seconds"),
            (json!({"size": (64 << 20) + 1}), Errno::EINVAL, "capped at 64 MiB"),
            (json!({"size": 0}), Errno::EINVAL, "'size' must be"),
            (json!({"count": -1}), Errno::EINVAL, "'count' must be"),
            (json!({"count": 3_000_000_000u64}), Errno::ENOSPC, "half of the free 4 GiB"),
            (json!({"object_size": u64::MAX, "object_num": u64::MAX}), Errno::ENOSPC, "half of the free"),
        ] {
            let (got, text) = plan(cmd).unwrap_err();
            assert!(got == errno && text.contains(words), "{text}");
        }
    }
}
