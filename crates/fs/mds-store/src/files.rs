//! Work on all objects of an inode, a few at a time: cutting them, probing them and removing them.
//!
//! A job ends only when the OSDs have done all of it. After a refusal it runs again every few seconds: a cut
//! that is given up shows old data when the file grows, a probe loses a dead writer's data, and a purge
//! leaks.

use crate::damage::DamageKind;
use crate::io::{Purpose, request};
use crate::output::{Output, ProbeResult, Seq};
use crate::state::{Job, JobKind, Phase, Store};
use fs_types::stored::PurgeAction;
use fs_types::{DirFrag, Frag, Ino, Layout};
use messages::{Extent, OpCode, OsdOp};
use rados_core::{Answer, Object, Op, op};
use std::ops::Range;
use types::{Errno, ObjectLocator, SnapContext, SnapId};

/// Operations of one job in flight.
const WINDOW: usize = 16;

impl Job {
    pub fn new(kind: JobKind, ino: Ino, layout: Layout, objects: Range<u64>) -> Job {
        let snap_context = SnapContext::default();
        let after = Seq::NONE;
        let others = Vec::new();
        Job {
            kind,
            ino,
            layout,
            snap_context,
            after,
            objects,
            others,
            sent: 0,
            in_flight: 0,
            is_refused: false,
        }
    }

    /// Its next object with that one's index, and what to do to it.
    fn next(&self) -> Option<(Object, u64, Op)> {
        if let Some(other) = self.sent.checked_sub(self.objects.end.saturating_sub(self.objects.start)) {
            let &(pool, index) = self.others.iter().nth_back(other as usize)?;
            return Some((Object::new(pool, self.ino.object(index)), index, Op::write().remove()));
        }

        let index = self.objects.end - 1 - self.sent;
        let op = match self.kind {
            JobKind::Cut { truncate_seq, size } => {
                // The OSD skips this if a client's write has brought the same truncation first.
                let mut op = OsdOp::new(OpCode::TRIMTRUNC);
                let truncate_size = self.layout.object_len(index, size);
                op.set_extent(Extent { offset: 0, length: 0, truncate_size, truncate_seq });
                Op::write().with(op)
            }
            JobKind::Probe(_) => Op::read().stat(),
            JobKind::Purge { ref item, .. } if item.action == PurgeAction::TruncateFile && index == 0 => {
                Op::write().truncate(0)
            }
            JobKind::Purge { .. } => Op::write().remove(),
        };

        let locator =
            ObjectLocator { nspace: self.layout.namespace.clone(), ..ObjectLocator::pool(self.layout.pool) };
        Some((Object { locator, name: self.ino.object(index).into() }, index, op))
    }
}

impl Store {
    /// Notes that `segment` has a file's truncation, and cuts its objects once the last event is durable.
    pub(crate) fn start_cut(&mut self, ino: Ino, segment: Seq) {
        if self.jobs.truncations.insert(ino, segment).is_some() || self.phase != Phase::Active {
            return;
        }

        // After a failover there may be later snapshots. Those must not keep the uncut objects.
        let node = self.cache.cached(ino);
        let mut snap_context = self.snap_context(ino);
        snap_context.snaps.retain(|snap| *snap < node.first);
        snap_context.seq = snap_context.seq.min(SnapId(node.first.0.saturating_sub(1)));

        let inode = node.inode();
        let layout = (*inode.layout).clone();
        let size = inode.truncate_size;
        let first = size / layout.period() * u64::from(layout.stripe_count);
        let objects = first..layout.object_count(inode.rare.truncate_from);
        let job = Job::new(JobKind::Cut { truncate_seq: inode.truncate_seq, size }, ino, layout, objects);
        self.start_job(Job { snap_context, after: self.io.last, ..job });
    }

    pub(crate) fn resume_truncations(&mut self) {
        for (ino, segment) in std::mem::take(&mut self.jobs.truncations) {
            if self.cache.node(ino).is_some_and(|node| node.is_truncating()) {
                self.start_cut(ino, segment);
            }
        }
    }

    pub(crate) fn start_job(&mut self, job: Job) {
        self.jobs.last_id += 1;
        self.jobs.running.insert(self.jobs.last_id, job);
        self.run_job(self.jobs.last_id);
    }

    fn run_job(&mut self, id: u64) {
        let Some(job) = self.jobs.running.get_mut(&id) else { return };
        while job.in_flight < WINDOW
            && !job.is_refused
            && let Some((object, index, op)) = job.next()
        {
            let mut op_request = request(object, op);
            op_request.snapc = job.snap_context.clone();
            if let JobKind::Probe(probe) = &job.kind {
                op_request.snap = probe.snap;
            }
            self.io.send_after(job.after, Purpose::Job(id, index), op_request);
            job.sent += 1;
            job.in_flight += 1;
            self.purge.in_flight += usize::from(matches!(job.kind, JobKind::Purge { .. }));
        }

        if job.in_flight == 0 {
            self.jobs.finished.push(id);
        }
    }

    pub(crate) fn job_answered(&mut self, id: u64, index: u64, answer: Result<Answer, Errno>) {
        let Some(job) = self.jobs.running.get_mut(&id) else { return };
        job.in_flight -= 1;
        self.purge.in_flight -= usize::from(matches!(job.kind, JobKind::Purge { .. }));

        let result = answer.and_then(|answer| {
            if let JobKind::Probe(probe) = &mut job.kind {
                let (len, mtime) = op::stat(&answer.output(0))?;
                let last = len.checked_sub(1).map(|last| job.layout.file_offset(index, last));
                let size = last.map_or(0, |last| last.saturating_add(1));
                probe.add(index, ProbeResult { size, mtime }, self.cache.cached(job.ino).inode());
            }
            Ok(())
        });

        // EFBIG: the cut lies beyond the largest object that OSDs store, so there is nothing behind it.
        if let Some(errno) = result.err().filter(|errno| !matches!(*errno, Errno::ENOENT | Errno::EFBIG)) {
            let ino = job.ino;
            job.is_refused = true;
            self.report_refusal(DamageKind::Data, ino, errno);
        }

        self.run_job(id);
    }

    pub(crate) fn step_jobs(&mut self) {
        for id in std::mem::take(&mut self.jobs.finished) {
            let Some(job) = self.jobs.running.remove(&id) else { continue };
            if job.is_refused {
                self.jobs.refused.push(job);
                continue;
            }

            let ino = job.ino;
            self.damage.repaired(DamageKind::Data, DirFrag { ino, frag: Frag::ROOT });
            match job.kind {
                JobKind::Cut { .. } => self.finish_truncation(ino),
                JobKind::Probe(probe) => self.continue_probe(ino, probe),
                JobKind::Purge { pos, .. } => _ = self.purge.running.remove(&pos),
            }
        }
    }

    pub(crate) fn retry_refused_jobs(&mut self) {
        for job in std::mem::take(&mut self.jobs.refused) {
            match job.kind {
                JobKind::Purge { pos, item } => self.requeue_purge(pos, &item),
                _ => self.start_job(Job { sent: 0, is_refused: false, ..job }),
            }
        }
    }

    fn finish_truncation(&mut self, ino: Ino) {
        let Some(segment) = self.jobs.truncations.remove(&ino) else { return };
        let mut txn = self.begin("truncate finish", self.now);

        // In place: a snapshot that was taken meanwhile sees the same file.
        let rare = &mut txn.touch_in_place(ino).record.inode.rare;
        (rare.truncate_from, rare.truncate_pending) = (0, 0);
        txn.blob.truncate_finish.insert(ino, segment.0);
        txn.commit();
        self.output(Output::Truncated(ino));

        if self.jobs.deferred_probes.remove(&ino) {
            self.probe(ino);
        }
    }
}
