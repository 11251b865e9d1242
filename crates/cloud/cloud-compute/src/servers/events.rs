//! `os-server-external-events`: how stock's other services tell Nova what has changed for a server.
//!
//! Here ports and volumes change in one state with their servers, and hosts follow that. So an event is never
//! news, and its response only says whether the server is there.

use cloud_api::compute::service::{CreateEvents, Event, EventName, EventStatus, Events, NewEvent};
use cloud_api::{Response, Success};
use cloud_route::Either;
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;

fn receive(state: &State, NewEvent { name, server_uuid, status, tag }: NewEvent) -> Event {
    let code = match state.compute.servers.get(&server_uuid).filter(|s| s.ended.is_none()) {
        None => 404,
        Some(s) if s.host.is_none() => 422,
        Some(_) => 200,
    };
    let status = if code == 200 { status.unwrap_or(EventStatus::Completed) } else { EventStatus::Failed };
    Event { name, server_uuid, status, tag, code }
}

/// `POST /os-server-external-events`.
pub fn create(
    _: &Ctx<'_>,
    state: &State,
    body: CreateEvents,
) -> Result<Either<Success<Events>, Response<207, Events>>, Halt> {
    if body.events.iter().any(|e| matches!(e.name, EventName::PowerUpdate | EventName::AcceleratorBound)) {
        return Err(Fault::absent("bare metal and accelerators").into());
    }

    let events: Vec<Event> = body.events.into_iter().map(|event| receive(state, event)).collect();
    Ok(match events.iter().all(|event| event.code == 200) {
        true => Either::Left(Response::new(Events { events })),
        false => Either::Right(Response::new(Events { events })),
    })
}
