//! Placement by multi-step retry (MSR) rules.
//!
//! A classic rule that takes two OSDs from each of three hosts keeps a host even if all its OSDs are out. An
//! MSR rule descends from the root again for each position that is still empty, so it finds another host.
//!
//! A rule consists of blocks: `take`, some `choosemsr`, `emit`. Each `choosemsr N` divides its positions of
//! the result into N *strides*, and no two strides share an item.
//!
//! The functions return `None` for a malformed rule, and when the limit on work is reached. Such a rule
//! places nothing.

use crate::codec::DEPTH_MAX;
use crate::map::{Bucket, ITEM_NONE, MsrTunables, Rule, Step, op, rule_type};
use crate::mapper::Ctx;
use std::ops::Range;

/// The devices for `size` positions.
pub(crate) fn place(ctx: &mut Ctx<'_>, rule: &Rule, size: usize) -> Option<Vec<i32>> {
    let (limits, steps) = split_limits(&rule.steps, ctx.map.tunables.msr);
    let mut search = Search { ctx, limits, size, descent: 0, chosen: Vec::new(), placed: Vec::new() };

    let mut start = 0;
    for block in steps.split_inclusive(|step| step.op == op::EMIT) {
        start = search.run_block(block, start)?;
    }

    if rule.kind == rule_type::MSR_FIRSTN {
        return Some(search.placed.into_iter().map(|(_, device)| device).collect());
    }

    let mut result = vec![ITEM_NONE; size];
    for (position, device) in search.placed {
        result[position] = device;
    }
    Some(result)
}

/// Applies a rule's leading `set_msr_*` steps to the map's limits, and returns the other steps.
fn split_limits(mut steps: &[Step], mut limits: MsrTunables) -> (MsrTunables, &[Step]) {
    while let [step, rest @ ..] = steps {
        match step.op {
            op::SET_MSR_DESCENTS => limits.descents = step.arg1 as u32,
            op::SET_MSR_COLLISION_TRIES => limits.collision_tries = step.arg1 as u32,
            _ => break,
        }
        steps = rest;
    }

    (limits, steps)
}

struct Search<'c, 'a> {
    ctx: &'c mut Ctx<'a>,
    limits: MsrTunables,
    size: usize,
    /// Counts the descents of the current block.
    descent: u32,
    /// The items in use, by a step's height above the devices. A stride keeps its items at its positions.
    chosen: Vec<Vec<Option<i32>>>,
    /// Positions with their devices, in the order in which they were found.
    placed: Vec<(usize, i32)>,
}

impl<'a> Search<'_, 'a> {
    /// Fills positions from `start` on. Returns the first position of the next block.
    fn run_block(&mut self, block: &[Step], start: usize) -> Option<usize> {
        let [Step { op: op::TAKE, arg1: root, .. }, steps @ .., Step { op: op::EMIT, .. }] = block else {
            return None;
        };
        if steps.len() > DEPTH_MAX || steps.iter().any(|step| step.op != op::CHOOSE_MSR) {
            return None;
        }

        let root = self.ctx.map.bucket(*root)?;
        let positions = start..start.saturating_add(self.fan_out(steps)?).min(self.size);
        let goal = self.placed.len() + positions.len();
        self.chosen = vec![vec![None; self.size]; steps.len()];

        self.descent = 0;
        while self.descent < self.limits.descents && self.placed.len() < goal {
            self.fill(root, steps, &positions)?;
            self.descent += 1;
        }

        Some(positions.end)
    }

    /// The number of devices that these steps yield from one bucket.
    fn fan_out(&self, steps: &[Step]) -> Option<usize> {
        steps.iter().try_fold(1usize, |product, step| match step.arg1 {
            0 => product.checked_mul(self.size),
            count => product.checked_mul(count.try_into().ok()?),
        })
    }

    /// One descent from `bucket`, for those of `positions` that have no device yet.
    fn fill(&mut self, bucket: &'a Bucket, steps: &[Step], positions: &Range<usize>) -> Option<()> {
        let (step, below) = steps.split_first()?;
        let height = below.len();
        let stride_len = self.fan_out(below)?;
        self.spend(positions.len() + height)?;

        // A bucket that yields no device is kept from the other strides only until this call ends.
        let mut fruitless = Vec::new();
        for (index, start) in positions.clone().step_by(stride_len).enumerate() {
            let stride = start..start.saturating_add(stride_len).min(positions.end);
            if self.chosen[0][stride.clone()].iter().all(Option::is_some) {
                continue;
            }

            let item = self.draw_for(bucket, step.arg2, height, index, positions, &stride)?;
            // The last step must choose devices, and no other may.
            if item == ITEM_NONE || (step.arg2 == 0) != below.is_empty() {
                continue;
            }

            let placed_before = self.placed.len();
            if let Some(child) = self.ctx.map.bucket(item).filter(|_| !below.is_empty()) {
                self.fill(child, below, &stride)?;
            } else if below.is_empty() && !self.ctx.is_out(item) {
                self.placed.push((start, item));
            } else {
                continue;
            }

            let slot = self.claim(height, stride, item);
            if self.placed.len() == placed_before {
                fruitless.extend(slot);
            }
        }

        for slot in fruitless {
            self.chosen[height][slot] = None;
        }
        Some(())
    }

    /// Notes that a stride uses `item`. Returns its slot, if it is new there.
    fn claim(&mut self, height: usize, mut stride: Range<usize>, item: i32) -> Option<usize> {
        let chosen = &mut self.chosen[height];
        let slot = stride.find(|slot| chosen[*slot].is_none_or(|other| other == item))?;
        chosen[slot].replace(item).is_none().then_some(slot)
    }

    /// An item for stride number `index` that no other stride of `positions` uses, or [`ITEM_NONE`].
    fn draw_for(
        &mut self,
        bucket: &'a Bucket,
        kind: i32,
        height: usize,
        index: usize,
        positions: &Range<usize>,
        stride: &Range<usize>,
    ) -> Option<i32> {
        let first_try = self.descent.wrapping_mul(self.size as u32).wrapping_add(index as u32) << 16;
        for collisions in 0..self.limits.collision_tries {
            let item = self.descend(bucket, kind, first_try.wrapping_add(collisions), index)?;
            let slot = positions.clone().find(|slot| self.chosen[height][*slot] == Some(item));
            if slot.is_none_or(|slot| stride.contains(&slot)) {
                return Some(item);
            }
        }

        Some(ITEM_NONE)
    }

    /// Draws down to a device, or to a bucket of type `kind`. An empty bucket gives [`ITEM_NONE`].
    fn descend(&mut self, mut bucket: &'a Bucket, kind: i32, r: u32, index: usize) -> Option<i32> {
        while !bucket.items.is_empty() {
            self.spend(bucket.items.len())?;
            let item = self.ctx.choose(bucket, r, index);
            match self.ctx.map.bucket(item) {
                Some(child) if i32::from(child.kind) != kind => bucket = child,
                _ => return Some(item),
            }
        }

        Some(ITEM_NONE)
    }

    fn spend(&mut self, cost: usize) -> Option<()> {
        self.ctx.spend(cost).then_some(())
    }
}
