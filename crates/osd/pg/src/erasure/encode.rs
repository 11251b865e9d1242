//! Turns changes of an object's data into changes of its shards.
//!
//! Only changed ranges of data shards are written, and the same ranges of parity. Parity is computed anew, or
//! from the difference between old and new data, whichever reads fewer shards.

use super::Striping;
use super::gather::Shards;
use bytes::Bytes;
use objstore::{CollId, TxnOp};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use types::HObject;

/// New contents of a range.
#[derive(Clone)]
enum Fill {
    Data(Bytes),
    Zeros(u64),
}

impl Fill {
    fn len(&self) -> u64 {
        match self {
            Fill::Data(bytes) => bytes.len() as u64,
            Fill::Zeros(len) => *len,
        }
    }

    fn slice(&self, range: Range<u64>) -> Fill {
        match self {
            Fill::Data(bytes) => Fill::Data(bytes.slice(range.start as usize..range.end as usize)),
            Fill::Zeros(_) => Fill::Zeros(range.end - range.start),
        }
    }

    /// As an input of the code, which goes on with zeros.
    fn input(&self) -> Bytes {
        match self {
            Fill::Data(bytes) => bytes.clone(),
            Fill::Zeros(_) => Bytes::new(),
        }
    }
}

/// New contents by offset. They do not overlap.
#[derive(Clone, Default)]
struct Patch(BTreeMap<u64, Fill>);

impl Patch {
    fn put(&mut self, offset: u64, fill: Fill) {
        let end = offset + fill.len();
        if offset == end {
            return;
        }

        self.cut_at(offset);
        self.cut_at(end);
        while let Some(covered) = self.0.range(offset..end).next().map(|(at, _)| *at) {
            self.0.remove(&covered);
        }

        self.0.insert(offset, fill);
    }

    fn cut_at(&mut self, at: u64) {
        let Some((&offset, fill)) = self.0.range_mut(..at).next_back() else { return };
        if offset + fill.len() > at {
            let tail = fill.slice(at - offset..fill.len());
            *fill = fill.slice(0..at - offset);
            self.0.insert(at, tail);
        }
    }

    /// The contents of a range that no fill begins or ends in.
    fn get(&self, range: &Range<u64>) -> Option<Fill> {
        let (offset, fill) = self.0.range(..=range.start).next_back()?;
        (offset + fill.len() >= range.end).then(|| fill.slice(range.start - offset..range.end - offset))
    }

    fn bounds(&self) -> impl Iterator<Item = u64> {
        self.0.iter().flat_map(|(offset, fill)| [*offset, offset + fill.len()])
    }
}

/// The changes of data that a transaction makes. They concern one object.
pub(super) struct DataChange {
    coll: CollId,
    oid: HObject,
    /// The stored object whose data they change: it itself, a clone that replaces it, or none.
    pub base: Option<HObject>,
    ops: Vec<TxnOp>,
}

impl DataChange {
    /// Takes them out of `ops`. What is left is the same for all shards, and goes first.
    pub fn take(ops: &mut Vec<TxnOp>) -> Option<DataChange> {
        let (coll, oid) = ops.iter().find_map(data_target).map(|(coll, oid)| (coll, oid.clone()))?;
        let mut change = DataChange { coll, base: Some(oid.clone()), oid, ops: Vec::new() };
        for op in std::mem::take(ops) {
            if let Some((_, oid)) = data_target(&op) {
                assert_eq!(*oid, change.oid, "a transaction changes the data of one object");
                change.ops.push(op);
                continue;
            }

            match &op {
                TxnOp::Remove { oid, .. } if *oid == change.oid => change.restart(None),
                TxnOp::Clone { src, dst, .. } if *dst == change.oid => change.restart(Some(src.clone())),
                TxnOp::Clone { src, .. } => {
                    assert!(
                        *src != change.oid || change.ops.is_empty(),
                        "a clone is made before the changes"
                    );
                }
                _ => {}
            }

            ops.push(op);
        }

        Some(change)
    }

    fn restart(&mut self, base: Option<HObject>) {
        self.base = base;
        self.ops.clear();
    }

    /// The net change of an object of `size` bytes, and its new size. What is cut off counts as zeroed.
    fn patch(&self, mut size: u64) -> (Patch, u64) {
        let mut patch = Patch::default();
        for op in &self.ops {
            let (offset, fill) = match op {
                TxnOp::Write { off, data, .. } => (*off, Fill::Data(data.clone())),
                TxnOp::Zero { off, len, .. } => (*off, Fill::Zeros(*len)),
                TxnOp::Truncate { size: new, .. } => {
                    patch.put(*new, Fill::Zeros(size.saturating_sub(*new)));
                    size = *new;
                    continue;
                }
                other => unreachable!("{other:?} changes no data"),
            };
            size = size.max(offset + fill.len());
            patch.put(offset, fill);
        }

        (patch, size)
    }

    /// The ops for each shard. `old` has the shards of [`DataChange::base`]; `None` when more are wanted.
    pub fn encode(&self, coder: Coder<'_>, old: &mut Shards) -> Option<Vec<Vec<TxnOp>>> {
        let striping = coder.striping;
        let (patch, size) = self.patch(old.size);
        let mut shards = vec![Patch::default(); striping.shards().len()];
        for (offset, fill) in patch.0 {
            let range = offset..offset + fill.len();
            let parts = match &fill {
                Fill::Data(data) => striping.split(offset, data),
                Fill::Zeros(_) => Vec::new(),
            };
            for (shard, patch) in shards[..striping.k].iter_mut().enumerate() {
                let within = striping.shard_range(shard, &range);
                let zeros = || Fill::Zeros(old.clip(striping, shard, &within).count() as u64);
                patch.put(within.start, parts.get(shard).cloned().map_or_else(zeros, Fill::Data));
            }
        }

        let (data, parity) = shards.split_at_mut(striping.k);
        let parity_size = striping.shard_size(striping.k, size);
        let bounds: BTreeSet<u64> =
            data.iter().flat_map(Patch::bounds).map(|at| at.min(parity_size)).collect();
        for rows in bounds.iter().zip(bounds.iter().skip(1)).map(|(start, end)| *start..*end) {
            let new: Vec<Option<Fill>> = data.iter().map(|patch| patch.get(&rows)).collect();
            for (patch, fill) in parity.iter_mut().zip(coder.parity(old, &rows, &new)) {
                patch.put(rows.start, fill);
            }
        }

        let sizes = |shard| (striping.shard_size(shard, old.size), striping.shard_size(shard, size));
        let ops = shards.into_iter().enumerate().map(|(shard, patch)| self.shard_ops(patch, sizes(shard)));
        old.wanted.is_empty().then(|| ops.collect())
    }

    fn shard_ops(&self, patch: Patch, (old_size, size): (u64, u64)) -> Vec<TxnOp> {
        let coll = self.coll;
        let oid = || self.oid.clone();
        let mut ops = Vec::new();
        let mut reached = old_size;
        for (off, fill) in patch.0 {
            match fill {
                Fill::Data(data) => {
                    reached = reached.max(off + data.len() as u64);
                    ops.push(TxnOp::Write { coll, oid: oid(), off, data });
                }
                Fill::Zeros(len) => {
                    let len = len.min(old_size.min(size).saturating_sub(off));
                    ops.extend((len > 0).then(|| TxnOp::Zero { coll, oid: oid(), off, len }));
                }
            }
        }

        ops.extend((reached != size).then(|| TxnOp::Truncate { coll, oid: oid(), size }));
        ops
    }
}

fn data_target(op: &TxnOp) -> Option<(CollId, &HObject)> {
    match op {
        TxnOp::Write { coll, oid, .. }
        | TxnOp::Zero { coll, oid, .. }
        | TxnOp::Truncate { coll, oid, .. } => Some((*coll, oid)),
        _ => None,
    }
}

/// Computes parity.
#[derive(Clone, Copy)]
pub(crate) struct Coder<'a> {
    pub striping: &'a Striping,
    /// The planted bug `DeltaForgetsOldData`.
    pub forgets_old_data: bool,
}

impl Coder<'_> {
    /// The new parity of `rows`, in which each data shard is changed throughout, or not at all. Empty when
    /// nothing changes, or when shards are wanted.
    fn parity(self, old: &mut Shards, rows: &Range<u64>, new: &[Option<Fill>]) -> Vec<Fill> {
        let Striping { code, k, m, .. } = self.striping;
        if new.iter().all(Option::is_none) {
            return Vec::new();
        }
        let stored = (0..*k).filter(|shard| !old.clip(self.striping, *shard, rows).is_empty());
        let (overwritten, kept): (Vec<usize>, Vec<usize>) = stored.partition(|shard| new[*shard].is_some());
        if kept.is_empty() && !new.iter().any(|fill| matches!(fill, Some(Fill::Data(_)))) {
            return vec![Fill::Zeros(rows.end - rows.start); *m];
        }

        // Each input with the shard that it belongs to: parity is the weighted sum of them all.
        let changed = new.iter().enumerate();
        let mut inputs: Vec<(usize, Bytes)> =
            changed.filter_map(|(shard, fill)| Some((shard, fill.as_ref()?.input()))).collect();
        let to_read: Vec<usize> = if kept.len() <= overwritten.len() + m {
            kept
        } else {
            // Adding is subtracting in this field: the old data leaves the old parity.
            overwritten.into_iter().filter(|_| !self.forgets_old_data).chain(*k..k + m).collect()
        };
        inputs.extend(
            to_read.into_iter().filter_map(|shard| Some((shard, old.get(self.striping, shard, rows)?))),
        );
        if !old.wanted.is_empty() {
            return Vec::new();
        }
        let weight = |parity: usize, shard: usize| match code.parity_row(parity).get(shard) {
            Some(factor) => *factor,
            None => u8::from(shard == k + parity),
        };
        let weights: Vec<Vec<u8>> =
            (0..*m).map(|parity| inputs.iter().map(|(shard, _)| weight(parity, *shard)).collect()).collect();
        let inputs: Vec<&[u8]> = inputs.iter().map(|(_, bytes)| &bytes[..]).collect();
        let sums = ec::combine(&inputs, &weights, rows.clone().count());
        sums.into_iter().map(|sum| Fill::Data(sum.into())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::striping::tests::striping;
    use super::*;
    use rng::Rng;

    const COLL: CollId = CollId::Meta;

    fn apply(bytes: &mut Vec<u8>, ops: &[TxnOp]) {
        let mut write = |off: u64, data: &[u8], cuts: bool| {
            let end = off as usize + data.len();
            bytes.resize(if cuts { end } else { end.max(bytes.len()) }, 0);
            bytes[off as usize..end].copy_from_slice(data);
        };

        for op in ops {
            match op {
                TxnOp::Write { off, data, .. } => write(*off, data, false),
                TxnOp::Zero { off, len, .. } => write(*off, &vec![0; *len as usize], false),
                TxnOp::Truncate { size, .. } => write(*size, &[], true),
                _ => write(0, &[], true),
            }
        }
    }

    fn all_shards(s: &Striping, object: &[u8]) -> Vec<Vec<u8>> {
        let data = s.split(0, &Bytes::copy_from_slice(object));
        let inputs: Vec<&[u8]> = data.iter().map(|shard| &shard[..]).collect();
        let rows: Vec<&[u8]> = (0..s.m).map(|parity| s.code.parity_row(parity)).collect();
        inputs.iter().map(|shard| shard.to_vec()).chain(ec::combine(&inputs, &rows, data[0].len())).collect()
    }

    /// Changes the shards of `object`. Answers those that were read, and those that were written.
    fn change(s: &Striping, object: &mut Vec<u8>, mut ops: Vec<TxnOp>) -> [BTreeSet<usize>; 2] {
        let mut shards = all_shards(s, object);
        let mut old = Shards::default();
        old.size = object.len() as u64;
        apply(object, &ops);

        let change = DataChange::take(&mut ops).unwrap();
        if change.base.is_none() {
            old.size = 0;
        }

        let coder = Coder { striping: s, forgets_old_data: false };
        let mut read = BTreeSet::new();
        let coded = change.encode(coder, &mut old).unwrap_or_else(|| {
            for (shard, range) in std::mem::take(&mut old.wanted) {
                read.insert(shard);
                old.insert(
                    shard,
                    range.start,
                    shards[shard][range.start as usize..range.end as usize].to_vec().into(),
                );
            }
            change.encode(coder, &mut old).expect("one round of reads is enough")
        });

        for (shard, own) in shards.iter_mut().zip(&coded) {
            apply(shard, &ops);
            apply(shard, own);
        }
        assert_eq!(shards, all_shards(s, object));
        [read, s.shards().filter(|shard| !coded[*shard].is_empty()).collect()]
    }

    fn write(off: u64, data: Vec<u8>) -> TxnOp {
        TxnOp::Write { coll: COLL, oid: HObject::MIN, off, data: data.into() }
    }

    #[test]
    fn any_changes_leave_the_shards_that_encoding_the_whole_object_gives() {
        let mut rng = Rng::new(43);
        for (k, m) in [(2, 1), (2, 2), (4, 2), (5, 1), (8, 3)] {
            let s = striping(k, m, 8);
            let mut object = Vec::new();
            for _ in 0..1000 {
                let op = |rng: &mut Rng| {
                    let coll = COLL;
                    let oid = HObject::MIN;
                    let off = rng.below(150);
                    let len = if rng.chance(500) { rng.below(10) } else { rng.below(100) };
                    match rng.below(10) {
                        0 => TxnOp::Truncate { coll, oid, size: off },
                        1 | 2 => TxnOp::Zero { coll, oid, off, len },
                        _ => write(off, (0..len).map(|_| rng.next_u64() as u8).collect()),
                    }
                };

                let mut ops: Vec<TxnOp> = (0..rng.range(1, 3)).map(|_| op(&mut rng)).collect();
                if rng.chance(50) {
                    ops.insert(rng.index(ops.len() + 1), TxnOp::Remove { coll: COLL, oid: HObject::MIN });
                }
                change(&s, &mut object, ops);
            }
        }
    }

    #[test]
    fn a_write_reads_the_fewest_shards_and_writes_only_its_own_and_parity() {
        let touched = |k, size, off, len| {
            let sets = change(&striping(k, 2, 8), &mut vec![1; size], vec![write(off, vec![2; len])]);
            sets.map(Vec::from_iter)
        };
        assert_eq!(touched(8, 128, 8, 8), [vec![1, 8, 9], vec![1, 8, 9]]);
        assert_eq!(touched(3, 48, 8, 8), [vec![0, 2], vec![1, 3, 4]]);
        assert_eq!(touched(3, 48, 24, 24), [vec![], vec![0, 1, 2, 3, 4]]);
        assert_eq!(touched(4, 8, 0, 8), [vec![], vec![0, 4, 5]]);
    }
}
