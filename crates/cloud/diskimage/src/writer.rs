//! [`Writer`]: a disk as a qcow2 file, from front to back.
//!
//! The file begins with all its tables. So it must be known first which parts of the disk have data, as RBD's
//! object map or a list of extents tells. Then the file's length is known, too, and nothing is written twice:
//! the file can go through a socket.
//!
//! The clusters lie in this order: header, table of the blocks with counts, these blocks, first table (L1),
//! second tables (L2), data. Each one is in use once.

use std::ops::Range;

const CLUSTER: u64 = 64 << 10;
/// Entries of a table: offsets of 8 bytes.
const ENTRIES: u64 = CLUSTER / 8;
/// Counts of a block, 2 bytes each.
const COUNTS: u64 = CLUSTER / 2;
/// "In use once": a bit of an offset in either table.
const ONCE: u64 = 1 << 63;

/// The next part of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Part {
    /// These bytes.
    Bytes(Vec<u8>),
    /// These bytes of the disk.
    Disk(Range<u64>),
}

/// It gives the parts of the file in their order.
#[derive(Debug, Clone)]
pub struct Writer {
    size: u64,
    /// Runs of the disk's clusters that have data, and how many there are before each.
    runs: Vec<(Range<u64>, u64)>,
    /// Numbers of the second tables that have entries.
    spans: Vec<u64>,
    /// Numbers of the clusters in which each kind begins, in the file's order.
    blocks: u64,
    first: u64,
    second: u64,
    data: u64,
    end: u64,
    /// The number of the next part.
    next: u64,
}

impl Writer {
    /// A writer for a disk of this size. `data` has all ranges that are not zero, in any order.
    pub fn new(size: u64, data: impl IntoIterator<Item = Range<u64>>) -> Writer {
        let size = size.next_multiple_of(512);
        let clusters = |r: Range<u64>| r.start / CLUSTER..r.end.min(size).div_ceil(CLUSTER);
        let mut ranges: Vec<Range<u64>> = data.into_iter().map(clusters).filter(|r| !r.is_empty()).collect();
        ranges.sort_unstable_by_key(|r| r.start);

        let mut runs: Vec<(Range<u64>, u64)> = Vec::new();
        let mut count = 0;
        for range in ranges {
            let known = runs.last().map_or(0, |(last, _)| last.end);
            let fresh = range.start.max(known)..range.end;
            if fresh.is_empty() {
                continue;
            }

            let from = count;
            let length = fresh.end - fresh.start;
            match runs.last_mut() {
                Some((last, _)) if last.end == fresh.start => last.end = fresh.end,
                _ => runs.push((fresh, from)),
            }
            count += length;
        }

        let mut spans: Vec<u64> =
            runs.iter().flat_map(|(run, _)| run.start / ENTRIES..=(run.end - 1) / ENTRIES).collect();
        spans.dedup();
        let tables = size.div_ceil(CLUSTER * ENTRIES).div_ceil(ENTRIES) + spans.len() as u64;

        // The counts are counted, too: more of them may need one more block.
        let mut blocks = 1;
        let mut list = 1;
        while 1 + list + blocks + tables + count > blocks * COUNTS {
            blocks += 1;
            list = blocks.div_ceil(ENTRIES);
        }

        let first = 1 + list + blocks;
        let data = first + tables;
        let second = data - spans.len() as u64;
        Writer { size, runs, spans, blocks: 1 + list, first, second, data, end: data + count, next: 0 }
    }

    /// Length of the whole file.
    pub fn length(&self) -> u64 {
        self.end * CLUSTER
    }

    /// A cluster in front of the data.
    fn table(&self, number: u64) -> Vec<u8> {
        if number == 0 {
            return self.header();
        }
        if (self.blocks..self.first).contains(&number) {
            let from = (number - self.blocks) * COUNTS;
            let counts = (from..from + COUNTS).flat_map(|n| u16::from(n < self.end).to_be_bytes());
            return counts.collect();
        }

        let mut entries = vec![0; ENTRIES as usize];
        if number < self.blocks {
            let from = self.blocks + (number - 1) * ENTRIES;
            for (entry, block) in entries.iter_mut().zip(from..self.first) {
                *entry = block * CLUSTER;
            }
        } else if number < self.second {
            let from = (number - self.first) * ENTRIES;
            let skip = self.spans.partition_point(|span| *span < from);
            for (table, span) in (self.second..).zip(&self.spans).skip(skip) {
                let Some(entry) = entries.get_mut((span - from) as usize) else { break };
                *entry = (table * CLUSTER) | ONCE;
            }
        } else {
            let from = self.spans[(number - self.second) as usize] * ENTRIES;
            let skip = self.runs.partition_point(|(run, _)| run.end <= from);
            for (run, before) in self.runs[skip..].iter().take_while(|(run, _)| run.start < from + ENTRIES) {
                for cluster in run.start.max(from)..run.end.min(from + ENTRIES) {
                    let position = self.data + before + cluster - run.start;
                    entries[(cluster - from) as usize] = (position * CLUSTER) | ONCE;
                }
            }
        }

        entries.iter().flat_map(|entry| entry.to_be_bytes()).collect()
    }

    fn header(&self) -> Vec<u8> {
        let number = |n: u32| n.to_be_bytes().to_vec();
        let long = |n: u64| n.to_be_bytes().to_vec();
        let mut header = [
            b"QFI\xfb".to_vec(),
            number(3),
            // No backing file.
            vec![0; 12],
            number(CLUSTER.ilog2()),
            long(self.size),
            // No encryption.
            number(0),
            number(self.size.div_ceil(CLUSTER * ENTRIES) as u32),
            long(self.first * CLUSTER),
            long(CLUSTER),
            number(self.blocks as u32 - 1),
            // No snapshots, and no features.
            vec![0; 12 + 24],
            // Counts have 2^4 bits.
            number(4),
            number(104),
        ]
        .concat();

        header.resize(CLUSTER as usize, 0);
        header
    }
}

impl Iterator for Writer {
    type Item = Part;

    fn next(&mut self) -> Option<Part> {
        let number = self.next;
        self.next += 1;
        if number < self.data {
            return Some(Part::Bytes(self.table(number)));
        }

        let run = (number - self.data) as usize;
        let end = self.runs.last().map_or(0, |(run, _)| run.end * CLUSTER);
        match self.runs.get(run) {
            Some((run, _)) => Some(Part::Disk(run.start * CLUSTER..(run.end * CLUSTER).min(self.size))),
            // The disk ended within the last cluster.
            None if run == self.runs.len() && end > self.size => {
                Some(Part::Bytes(vec![0; (end - self.size) as usize]))
            }
            None => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn length(writer: Writer) -> u64 {
        let parts = writer.map(|part| match part {
            Part::Bytes(bytes) => bytes.len() as u64,
            Part::Disk(range) => range.end - range.start,
        });
        parts.sum()
    }

    #[test]
    fn the_length_is_known_before_the_first_byte() {
        let full = |size: u64| Writer::new(size, std::iter::once(0..size));
        for size in [0, 512, CLUSTER, CLUSTER + 1, 3 << 30, 300 << 30] {
            assert_eq!(full(size).length(), length(full(size)), "{size}");
            assert_eq!(Writer::new(size, []).length(), length(Writer::new(size, [])), "{size}");
        }

        // 2 GiB less a little: here the blocks of counts need one more block.
        for clusters in 32_740..32_780 {
            let writer = full(clusters * CLUSTER);
            assert!(writer.end <= (writer.first - writer.blocks) * COUNTS);
        }
    }

    #[test]
    fn ranges_come_in_any_order_and_overlap() {
        let ranges = [5 * CLUSTER..6 * CLUSTER, 0..1, 100..CLUSTER + 1, 5 * CLUSTER + 7..9 * CLUSTER, 7..7];
        let writer = Writer::new(8 * CLUSTER, ranges);
        assert_eq!(writer.runs, [(0..2, 0), (5..8, 2)]);
        let disk: Vec<Part> = writer.filter(|part| matches!(part, Part::Disk(_))).collect();
        assert_eq!(disk, [Part::Disk(0..2 * CLUSTER), Part::Disk(5 * CLUSTER..8 * CLUSTER)]);
    }
}
