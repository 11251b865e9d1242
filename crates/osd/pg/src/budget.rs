//! [`Budget`]: the I/O that the background jobs of all PGs of an OSD share.
//!
//! Without clients there is no limit. With clients, each piece of work has a price in time, and the next one
//! starts when that time has passed. So pieces are spread evenly, and never saved up for a burst. Jobs that
//! wait take turns.

use crate::api::{PgCtx, PgEffect};
use crate::pacing::Pacing;
use std::collections::VecDeque;
use std::time::Duration;
use types::SpgId;

/// A kind of background work.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Job {
    /// Objects that the log names.
    Recovery,
    /// A whole copy.
    Backfill,
    /// Scrub and deep scrub.
    Scrub,
    /// Clones of removed snapshots.
    SnapTrim,
    /// A copy that is not needed any more.
    Removal,
}

/// The share of a device that jobs get beside clients, for each of `osd_max_backfills`.
struct Share {
    bytes_per_sec: u64,
    per_piece: Duration,
    piece_bytes: u64,
}

const FLASH: Share =
    Share { bytes_per_sec: 128 << 20, per_piece: Duration::from_micros(250), piece_bytes: 256 << 10 };
/// Smaller pieces would cost a disk more seeks than they save time.
const DISK: Share =
    Share { bytes_per_sec: 64 << 20, per_piece: Duration::from_millis(8), piece_bytes: 1 << 20 };
/// A piece that is not paced. Larger ones would only hold up the first request of a client.
const FULL_PIECE_BYTES: u64 = 1 << 20;
/// Clients count as idle this long after their last request.
const IDLE_AFTER: Duration = Duration::from_millis(200);
/// Timers are late by about this much, which is made up for.
const TIMER_SLACK: Duration = Duration::from_millis(2);
/// Work that cannot be refused stops the jobs for no longer than this.
pub(crate) const DEBT_MAX: Duration = Duration::from_secs(1);

/// What a job asks of the [`Budget`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BudgetRequest {
    pub(crate) job: Job,
    /// It begins an item, so the job's sleep applies.
    pub(crate) begins_item: bool,
    /// A peer has asked for a pause until then.
    pub(crate) not_before: Duration,
}

/// The pace of an OSD's background jobs, and the PGs that wait for their turn.
#[derive(Debug, Default)]
pub struct Budget {
    pacing: Pacing,
    clients_active_until: Duration,
    /// As `clients_active_until`, but with the clients of OSDs that we exchange objects with.
    paced_until: Duration,
    /// The work that was started is paid for at this time.
    paid_at: Duration,
    /// By [`Job`].
    asleep_until: [Duration; 5],
    waiters: VecDeque<(SpgId, BudgetRequest)>,
    /// No waiter is due before this.
    earliest: Duration,
    /// The job of the PG that is being woken.
    turn: Option<Job>,
}

impl Budget {
    /// One that nothing has been taken from.
    pub fn new(pacing: Pacing) -> Budget {
        Budget { pacing, ..Budget::default() }
    }

    /// The options in use.
    pub fn pacing(&self) -> &Pacing {
        &self.pacing
    }

    /// Changes the options. A sleep that has begun ends.
    pub fn set_pacing(&mut self, pacing: Pacing) {
        (self.pacing, self.asleep_until, self.earliest) = (pacing, Default::default(), Duration::ZERO);
    }

    /// Notes a [`PgEffect::NeedBudget`]. A job that waits already keeps its place.
    pub fn enqueue(&mut self, pgid: SpgId, request: BudgetRequest) {
        self.earliest = self.earliest.min(self.due_at(&request));
        let same = |r: &BudgetRequest| (r.job, r.begins_item) == (request.job, request.begins_item);
        match self.waiters.iter_mut().find(|(id, r)| *id == pgid && same(r)) {
            Some((_, waiting)) => *waiting = request,
            None => self.waiters.push_back((pgid, request)),
        }
    }

    /// The PG whose turn it is: give it [`crate::PgEvent::BudgetRefilled`], and ask again until there is
    /// none.
    pub fn next_turn(&mut self, mono: Duration) -> Option<SpgId> {
        self.turn = None;
        if mono < self.earliest {
            return None;
        }

        let Some(due) = self.waiters.iter().position(|(_, r)| self.due_at(r) <= mono) else {
            self.earliest = self.waiters.iter().map(|(_, r)| self.due_at(r)).min().unwrap_or(Duration::MAX);
            return None;
        };
        let (pgid, request) = self.waiters.remove(due)?;
        self.turn = Some(request.job);
        Some(pgid)
    }

    /// When [`Budget::next_turn`] should be asked again, if a job waits.
    pub fn wake_at(&self) -> Option<Duration> {
        (!self.waiters.is_empty()).then_some(self.earliest)
    }

    pub fn note_client(&mut self, mono: Duration) {
        self.clients_active_until = mono + IDLE_AFTER;
        self.pace_until(mono);
    }

    /// Jobs are paced as if a client had been seen at `time`.
    pub(crate) fn pace_until(&mut self, time: Duration) {
        self.paced_until = self.paced_until.max(time + IDLE_AFTER);
    }

    /// Bytes of the next piece of an object. One that a client waits for is not kept small.
    pub(crate) fn piece_bytes(&self, urgent: bool, mono: Duration) -> u64 {
        let paced = !urgent && mono < self.paced_until;
        self.pacing.max_chunk.min(if paced { self.share().piece_bytes } else { FULL_PIECE_BYTES })
    }

    /// Pays for work that cannot wait.
    pub(crate) fn charge(&mut self, bytes: u64, mono: Duration) {
        if mono >= self.paced_until {
            return;
        }

        let share = self.share();
        let price = share.per_piece + Duration::from_secs_f64(bytes as f64 / share.bytes_per_sec as f64);
        let price = price / self.pacing.max_backfills.clamp(1, 1000) as u32;
        self.paid_at = (self.paid_at.max(mono.saturating_sub(TIMER_SLACK)) + price).min(mono + DEBT_MAX);
    }

    /// For how long peers should send no more background work; `None` when we have no clients to protect.
    pub(crate) fn pause(&self, mono: Duration) -> Option<Duration> {
        (mono < self.clients_active_until).then(|| self.paid_at.saturating_sub(mono))
    }

    fn share(&self) -> &'static Share {
        if self.pacing.rotational { &DISK } else { &FLASH }
    }

    fn due_at(&self, request: &BudgetRequest) -> Duration {
        let awake =
            if request.begins_item { self.asleep_until[request.job as usize] } else { Duration::ZERO };
        self.paid_at.min(self.paced_until).max(awake).max(request.not_before)
    }

    fn take(&mut self, request: &BudgetRequest, bytes: u64, mono: Duration) -> bool {
        let sleep = if request.begins_item { self.pacing.sleep(request.job) } else { Duration::ZERO };
        if self.due_at(request) > mono {
            return false;
        }

        let scarce = mono < self.paced_until || !sleep.is_zero();
        if self.turn == Some(request.job) {
            self.turn = None;
        } else if scarce && self.waiters.iter().any(|(_, r)| self.due_at(r) <= mono) {
            return false;
        }

        if request.begins_item {
            self.asleep_until[request.job as usize] = mono + sleep;
        }
        self.charge(bytes, mono);
        true
    }
}

impl PgCtx<'_> {
    /// True when `job` may read or write `bytes` now. Otherwise [`crate::PgEvent::BudgetRefilled`] follows.
    pub fn take_budget(&mut self, job: Job, bytes: u64) -> bool {
        self.request_budget(BudgetRequest { job, begins_item: true, not_before: Duration::ZERO }, bytes)
    }

    pub(crate) fn request_budget(&mut self, request: BudgetRequest, bytes: u64) -> bool {
        let granted = self.budget.take(&request, bytes, self.mono);
        if !granted {
            self.out.push(PgEffect::NeedBudget(request));
        }
        granted
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::PgId;

    const START: Duration = Duration::from_secs(100);
    const MS: Duration = Duration::from_millis(1);
    const PIECE: u64 = 256 << 10;

    fn request(job: Job) -> BudgetRequest {
        BudgetRequest { job, begins_item: true, not_before: Duration::ZERO }
    }

    /// One second of greedy jobs, one for each PG. Answers the millisecond and the PG of each piece.
    fn greedy_second(pacing: Pacing, jobs: &[Job], clients: bool) -> Vec<(u32, usize)> {
        let mut budget = Budget::new(pacing);
        let mut pieces = Vec::new();
        for (seed, job) in jobs.iter().enumerate() {
            budget.enqueue(SpgId::replicated(PgId::new(1, seed as u32)), request(*job));
        }

        for ms in 0..1000 {
            let now = START + MS * ms;
            if clients {
                budget.note_client(now);
            }

            while let Some(pgid) = budget.next_turn(now) {
                let seed = pgid.pg.seed as usize;
                while budget.take(&request(jobs[seed]), PIECE, now) {
                    pieces.push((ms, seed));
                }
                budget.enqueue(pgid, request(jobs[seed]));
            }
        }

        pieces
    }

    #[test]
    fn nothing_waits_once_clients_are_idle() {
        let mut budget = Budget::default();
        budget.note_client(START);
        budget.charge(1 << 40, START);
        assert!(!budget.take(&request(Job::Scrub), PIECE, START + MS));
        assert_eq!(budget.piece_bytes(false, START + MS), PIECE);

        let idle = START + IDLE_AFTER;
        assert!((0..10_000).all(|_| budget.take(&request(Job::Scrub), 1 << 30, idle)));
        assert_eq!((budget.piece_bytes(false, idle), budget.pause(idle)), (FULL_PIECE_BYTES, None));
    }

    #[test]
    fn beside_clients_pieces_are_spread_evenly_and_jobs_take_turns() {
        let jobs = [Job::Backfill, Job::Scrub, Job::SnapTrim, Job::Removal, Job::Recovery];
        let pieces = greedy_second(Pacing::default(), &jobs, true);
        assert!((440..=460).contains(&pieces.len()), "{}", pieces.len());
        assert!(pieces.windows(2).all(|p| (1..=3).contains(&(p[1].0 - p[0].0))), "{pieces:?}");
        assert!(pieces.iter().enumerate().all(|(n, (_, pg))| *pg == n % jobs.len()), "{pieces:?}");
    }

    #[test]
    fn more_backfills_get_a_larger_share_and_a_disk_gives_a_smaller_one() {
        let count = |pacing| greedy_second(pacing, &[Job::Backfill], true).len();
        assert!((900..=920).contains(&count(Pacing { max_backfills: 2, ..Pacing::default() })));
        assert!((80..=90).contains(&count(Pacing { rotational: true, ..Pacing::default() })));
    }

    #[test]
    fn a_sleep_holds_without_clients_and_is_shared_in_turns() {
        let mut pacing = Pacing::default();
        pacing.delete_sleep.ssd = MS * 250;
        let pieces = greedy_second(pacing, &[Job::Removal, Job::Removal], false);
        assert_eq!(pieces, [(0, 0), (250, 1), (500, 0), (750, 1)]);
    }

    #[test]
    fn a_peer_with_clients_slows_us_but_we_do_not_slow_others_for_it() {
        let mut budget = Budget::default();
        budget.pace_until(START);
        budget.charge(PIECE * 4, START);
        assert!(!budget.take(&request(Job::Backfill), PIECE, START));
        assert_eq!(budget.pause(START), None);
    }
}
