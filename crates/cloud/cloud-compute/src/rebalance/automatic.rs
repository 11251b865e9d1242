//! [`Rebalancer`]: the leader's own rounds of planning and moving, while the operator has switched them on.
//! It lives in memory, so a new leader begins by watching again.

use super::commands::{self, MoveProgress};
use super::plan::PlannedMove;
use super::planner::Planner;
use cloud_state::compute::MigrationsBy;
use cloud_state::vault::mac;
use cloud_state::{Ctx, LocalState, State};
use http_core::{Method, Params, Request};
use std::cell::Cell;
use std::collections::VecDeque;
use std::time::Duration;
use types::Utime;

/// Between two plans.
const INTERVAL: Duration = Duration::from_secs(60);
/// So many plans in a row must have moves: a short peak moves nothing.
const PLANS_TO_ACT: u32 = 3;
/// A host takes servers when it has been back for so long. It may fail again, or be one of many reboots.
const SETTLING: Duration = Duration::from_secs(300);
/// The pause after a migration has failed. What broke it would break the next one, too.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(1800);
/// After so many moves the plan is made anew, from the loads as they are then.
const MOVES_MAX: usize = 10;
/// The planner's slice in one tick.
const WORK_PER_TICK: usize = 2000;

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Due,
    Waiting {
        since: Utime,
        time: Duration,
    },
    Planning(Box<Planner>),
    Moving {
        /// The number of the last migration that was begun.
        migration: Option<u32>,
        next: VecDeque<PlannedMove>,
    },
}

#[derive(Debug, Default)]
pub struct Rebalancer {
    phase: Phase,
    plans_with_moves: u32,
}

impl Rebalancer {
    /// The leader calls this every few seconds. It begins at most one migration.
    pub fn tick(&mut self, state: &mut State, local: &LocalState, now: Utime, random: &[u8; 32]) {
        let settings = commands::settings(state);
        if !settings.is_automatic {
            *self = Rebalancer::default();
            return;
        }

        self.phase = match std::mem::take(&mut self.phase) {
            waiting @ Phase::Waiting { since, time } if since <= now && now.since(since) < time => waiting,
            Phase::Due | Phase::Waiting { .. } => {
                let loads = local.loads.recent(now);
                self.plan(Box::new(Planner::new(state, loads, now.into(), settings.threshold, SETTLING)), now)
            }
            Phase::Planning(planner) => self.plan(planner, now),
            Phase::Moving { migration, next } => {
                let request =
                    Request { random: mac(random, &[b"rebalance"]), ..Request::new(Method::Post, "/") };
                self.move_next(&own_ctx(&request, local, now), state, migration, next)
            }
        };
    }

    fn plan(&mut self, mut planner: Box<Planner>, now: Utime) -> Phase {
        let is_complete = planner.advance(WORK_PER_TICK);
        if !is_complete && planner.moves().len() < MOVES_MAX {
            return Phase::Planning(planner);
        }

        let next: VecDeque<PlannedMove> = planner.moves().iter().take(MOVES_MAX).cloned().collect();
        if next.is_empty() {
            return self.watch_anew(now, INTERVAL);
        }

        self.plans_with_moves = PLANS_TO_ACT.min(self.plans_with_moves + 1);
        if self.plans_with_moves < PLANS_TO_ACT {
            return Phase::Waiting { since: now, time: INTERVAL };
        }

        Phase::Moving { migration: None, next }
    }

    fn move_next(
        &mut self,
        ctx: &Ctx<'_>,
        state: &mut State,
        migration: Option<u32>,
        mut next: VecDeque<PlannedMove>,
    ) -> Phase {
        match migration.map(|number| commands::progress(state, number)) {
            Some(MoveProgress::Pending(_)) => return Phase::Moving { migration, next },
            Some(MoveProgress::Failed(_)) => return self.watch_anew(ctx.now, PAUSE_AFTER_FAILURE),
            Some(MoveProgress::Moved) | None => {}
        }

        // A drain, an administrator or the last leader moves servers, and the plan does not know of that.
        if state.compute.migrations.totals(MigrationsBy::Live).count > 0 {
            return self.watch_anew(ctx.now, INTERVAL);
        }

        let Some(planned) = next.pop_front() else { return Phase::Due };
        match commands::begin(ctx, state, &planned) {
            Ok(number) => Phase::Moving { migration: Some(number), next },
            // The cloud has changed since the plan.
            Err(_) => self.watch_anew(ctx.now, INTERVAL),
        }
    }

    fn watch_anew(&mut self, now: Utime, pause: Duration) -> Phase {
        self.plans_with_moves = 0;
        Phase::Waiting { since: now, time: pause }
    }
}

/// The context of an operator's command, which has no caller either.
fn own_ctx<'a>(request: &'a Request, local: &'a LocalState, now: Utime) -> Ctx<'a> {
    Ctx {
        now,
        request,
        is_new: true,
        params: Params::default(),
        root: String::new(),
        version: None,
        local,
        caller: None,
        done: &[],
        draws: Cell::new(0),
        flow: Cell::new(None),
    }
}
