//! `osd force-create-pg`: a PG whose copies are all lost begins anew, empty.

use crate::osd;
use crate::run::Run::{self, Osd};
use crate::state::View;
use command::{Answer, CommandRequest, done, fail, need};
use types::pool::flag;
use types::{Errno, PgId};

pub(crate) const COMMANDS: &[(&str, Run)] = &[("osd force-create-pg", Osd(force_create))];

const ARE_YOU_SURE: &str = "This command will recreate a lost (as in data lost) PG with data in it, such that the \
    cluster will give up ever trying to recover the lost data.  Do this only if you are certain that all copies \
    of the PG are in fact lost and you are willing to accept that the data is permanently destroyed.  Pass \
    --yes-i-really-mean-it to proceed.";

/// Requests the PG's creation as a new pool would. A primary that has a copy keeps it.
fn force_create(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let text = need(a, "pgid")?;
    let Ok(pg) = text.parse::<PgId>() else { return fail(Errno::EINVAL, format!("invalid pgid '{text}'")) };
    if !osd.peek().pg_exists(pg) {
        return fail(Errno::ENOENT, format!("pg {pg} should not exist"));
    }

    if !a.flag("yes_i_really_mean_it") {
        return fail(Errno::EPERM, ARE_YOU_SURE);
    }
    if osd.creating.get(&pg.to_string()).is_some() || !osd.new_creating.insert(pg) {
        return done(format!("pg {pg} already creating"));
    }

    // The flag holds `pg_num` still, and makes the epoch in which the PG is created.
    if let Some(pool) = osd.pool_mut(pg.pool) {
        pool.flags |= flag::CREATING;
    }

    done(format!("pg {pg} now creating, ok"))
}
