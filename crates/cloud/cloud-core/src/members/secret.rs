//! The replacement of the cloud's secret. Each step follows from committed state, as those of membership do.

use cloud_state::identity::{KEY_SETTLES_US, Key, micros};
use cloud_state::members::{Replacement, Tables, View};
use cloud_state::secrets::{Secrets, Stage};
use cloud_state::{Ctx, State};
use http_core::Fault;
use levels::CloudLevel;
use std::collections::BTreeSet;
use types::Utime;

/// Records that one commit seals anew. The largest fit into an entry of the log.
const RECORDS_AT_ONCE: usize = 100;

/// Refuses a change of members while secrets change.
pub(super) fn check_settled(tables: &Tables) -> Result<(), Fault> {
    match tables.replacement().is_some_and(|last| last.secrets.stage != Stage::Done) {
        true => Err(Fault::conflict("The cloud's secret is being replaced. Try again when that is done.")),
        false => Ok(()),
    }
}

/// Begins a replacement, unless one is in progress. Tokens get a new key, too.
pub(super) fn begin(ctx: &Ctx<'_>, state: &mut State, ends_sessions: bool) -> Result<(), Fault> {
    state.check_level(CloudLevel::V3, "a new secret")?;
    if check_settled(&state.members).is_ok() {
        let is_up = |name: &String| ctx.local.members.in_quorum.contains(name);
        if let Some(absent) = state.members.members.iter().find(|member| !is_up(&member.name)) {
            return Err(Fault::conflict(format!("{} is not up: start it, or remove it.", absent.name)));
        }

        let now = micros(ctx.now);
        let keys = &mut state.identity.keys;
        let token_key = keys.iter().last().map_or(1, |key| key.number + 1);
        keys.put(Key { number: token_key, secret: ctx.random(), since: now });

        let secrets = state.members.replacement().map_or(&ctx.local.secrets, |last| &last.secrets);
        state.members.replacement.put(Replacement {
            secrets: secrets.with(ctx.random()),
            ready: BTreeSet::new(),
            walk: Default::default(),
            token_key,
            tokens_until: now + KEY_SETTLES_US + ctx.local.options.expiration * 1_000_000,
        });
    }

    if ends_sessions {
        drop_token_keys(state, |_| true);
    }

    Ok(())
}

fn drop_token_keys(state: &mut State, is_due: impl Fn(&Replacement) -> bool) {
    if let Some(first) = state.members.replacement().filter(|last| is_due(last)).map(|last| last.token_key) {
        state.identity.keys.remove_all(|key| key.number < first);
    }
}

/// The former keys for tokens go with their last token.
pub(crate) fn housekeeping(state: &mut State, now: Utime) {
    drop_token_keys(state, |last| last.tokens_until <= micros(now));
}

/// A member has stored this version of the secrets.
pub(super) fn confirm(tables: &mut Tables, member: String, version: (usize, Stage)) {
    if let Some(mut last) = tables.replacement().filter(|last| last.secrets.version() == version).cloned()
        && last.ready.insert(member)
    {
        tables.replacement.put(last);
    }
}

/// The leader's next step.
pub(crate) fn advance(view: &View, committed: &Tables, next: &mut State) {
    let Some(last) = committed.replacement().filter(|last| next.members.replacement() == Some(last)) else {
        return;
    };
    if last.secrets.stage == Stage::Done || !view.in_log.iter().all(|name| last.ready.contains(name)) {
        return;
    }

    let mut last = last.clone();
    if last.secrets.stage == Stage::Learn {
        (last.secrets.stage, last.ready) = (Stage::Use, BTreeSet::new());
    } else if next.restage(&mut last.walk, RECORDS_AT_ONCE) {
        (last.secrets.stage, last.ready) = (Stage::Done, BTreeSet::new());
    }

    next.members.replacement.put(last);
}

/// The committed secrets, if they are newer. A file may be ahead of a store that replays its log.
pub(crate) fn newer<'s>(committed: &'s Tables, own: &Secrets) -> Option<&'s Secrets> {
    committed.replacement().map(|last| &last.secrets).filter(|secrets| secrets.version() > own.version())
}
