//! A server's encrypted password. A guest such as Windows makes one up, encrypts it with its user's public
//! key, and posts it to the metadata service. The cloud keeps the text, and cannot read it.
//!
//! A user may also set the password, by the agent in the guest ([`change`]).

use super::guest;
use crate::actions::action_steps;
use crate::common::{self, find};
use crate::hosts::agents;
use crate::policy as rule;
use crate::servers::history;
use cloud_api::compute::actions::ChangePassword;
use cloud_api::compute::service::Password;
use cloud_api::{Accepted, NoContent, Success};
use cloud_state::compute::{GuestRecord, Server, VmState};
use cloud_state::table::Row;
use cloud_state::{Ctx, Halt, Owned, Reply, State, ToChange};
use host_state::metadata::PASSWORD_BYTES_MAX;
use host_state::source::Credential;
use host_state::{PostedPassword, QuestionKind};
use http_core::{Answer, Fault};

fn stored<'s>(state: &'s State, s: &Server) -> Option<&'s str> {
    state.compute.guests.get(&s.id)?.password.as_deref()
}

fn store(state: &mut State, s: &Server, password: Option<String>) {
    let record = GuestRecord { password, ..state.compute.guest_record(&s.id) };
    state.compute.guests.put(record);
    s.hosts().for_each(|host| state.compute.touch(host));
}

/// `GET /servers/{server_id}/os-server-password`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<Password>, Halt> {
    Ok(Success::new(Password { password: stored(state, find(ctx, state)?).unwrap_or_default().to_owned() }))
}

/// `DELETE /servers/{server_id}/os-server-password`. The guest may post another one then.
pub fn clear(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let s = find(ctx, state)?.to_change(ctx, rule::SERVER_PASSWORD_CLEAR)?;
    if stored(state, &s).is_some() {
        store(state, &s, None);
    }
    Ok(NoContent::EMPTY)
}

/// `changePassword`. It is answered when the guest has the password, which the cloud does not store.
pub fn change(ctx: &Ctx<'_>, state: &mut State, s: Server, args: ChangePassword) -> Result<Accepted, Halt> {
    const ACTION: &str = "changePassword";
    action_steps::check(&s, ACTION, &[VmState::Active])?;

    // No server of format level 1 has an agent, so no old host gets this question.
    if !s.hardware.profile.machine.guest_agent {
        let message = "Guest agent is not enabled for the instance: its image lacks hw_qemu_guest_agent=yes.";
        return Err(Fault::conflict(message).into());
    }

    let is_windows = guest::is_windows(state, &s);
    let user = guest::image_property(state, &s, "os_admin_user");
    let user = user.unwrap_or_else(|| if is_windows { "Administrator" } else { "root" }.to_owned());
    let about = QuestionKind::SetPassword(user, Credential(args.admin_pass));
    common::query_host(ctx, s.host.as_deref().unwrap_or_default(), &s.id, about)?;

    // The one that the guest has posted is wrong now.
    if stored(state, &s).is_some() {
        store(state, &s, None);
    }

    history::note(ctx, state, &s, ACTION);
    Ok(Accepted::EMPTY)
}

/// `POST /agents/{host}/password`: an agent passes on what one of its guests has posted.
pub fn post(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let host = agents::host(ctx, state)?;
    let PostedPassword { server, password } = agents::body(ctx)?;
    let is_there = |s: &&Server| s.ended.is_none() && s.host.as_ref() == Some(&host.name);
    let s = state.compute.servers.get(&server).filter(is_there).map(Owned::for_cloud);
    let s = s.ok_or_else(|| Fault::not_found("This host has no such server."))?;

    if !(1..=PASSWORD_BYTES_MAX).contains(&password.len()) {
        return Err(Fault::bad_request(format!("A password has 1 to {PASSWORD_BYTES_MAX} bytes.")).into());
    }
    if state.level() < GuestRecord::SINCE {
        return Err(Fault::absent("guests' passwords before the cloud's upgrade is finalized").into());
    }

    // Any process of the guest can post, so the first one stays.
    if stored(state, &s).is_some() {
        return Err(Fault::conflict("The server has a password already.").into());
    }

    store(state, &s, Some(password));
    Ok(Answer::empty(204))
}
