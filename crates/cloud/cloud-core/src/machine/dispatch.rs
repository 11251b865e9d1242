//! One step of a request: its route, its caller's rights, and its handler.

use super::{ANSWER, Cloud};
use crate::limits::{self, RateLimiter};
use crate::waiting::InFlightRequest;
use crate::wire::{ClientResponse, ForwardedRequest};
use crate::{conditions, service};
use bytes::Bytes;
use cloud_compute as compute;
use cloud_identity as identity;
use cloud_route::openapi;
use cloud_state::feed::TopicId;
use cloud_state::identity::Caller;
use cloud_state::service::{May, Run};
use cloud_state::vault::mac;
use cloud_state::{Ctx, Halt, Service, State, Work};
use cloud_volume as volume;
use http_core::{Answer, Fault, Form, Found, Method, Params, Request, find};
use messages::Payload;
use std::cell::Cell;
use types::Utime;

/// The end of one step of a request.
pub(super) enum Outcome {
    Answer(ClientResponse),
    /// An answer, once the change is durable.
    Changed(replica::RequestId, ClientResponse),
    Forward,
    Work(Work),
    Wait(Vec<TopicId>),
    /// Its changes so far are kept, and it waits for a job.
    Pending(TopicId),
    /// The same request waits already; its answer goes to who asked last.
    Waits,
}

/// A request as the leader remembers it. Its random bytes are unique; a client that wants to retry by
/// itself names it (`Idempotency-Key`), and gets the same response to the same request.
fn request_id_of(request: &Request, user: Option<&str>) -> replica::RequestId {
    let name = match (request.header("idempotency-key"), user) {
        (Some(key), Some(user)) => {
            let what = [user, key, request.method.name(), &request.path, &request.query];
            let what = what.map(str::as_bytes);
            mac(b"asked again", &[what[0], what[1], what[2], what[3], what[4], &request.body])
        }
        _ => mac(b"asked", &[&request.random]),
    };

    let number = |b: &[u8]| b.iter().fold(0, |n, b| n << 8 | u64::from(*b)) | 1;
    replica::RequestId { client: number(&name[..8]), kind: ForwardedRequest::KIND, tid: number(&name[8..16]) }
}

/// The caller, if the token is good for this call, and its user is within the rate limit.
fn admit(
    ctx: &Ctx<'_>,
    state: &State,
    rates: &mut RateLimiter,
    in_flight: &InFlightRequest,
    (service, path): (&Service, &str),
) -> Result<Caller, Halt> {
    let caller = identity::authenticate(ctx, state)?;
    if !caller.may_call(state, service.kind, ctx.request.method, path) {
        return Err(Fault::unauthorized().into());
    }

    // A stock service asks on behalf of all its users.
    let is_exempt = caller.is_admin() || caller.is_service();
    if !is_exempt && !in_flight.is_admitted.replace(true) {
        rates.admit(ctx.now, &caller.token.user, ctx.local.options.rate_limit_per_user)?;
    }

    Ok(caller)
}

impl Cloud {
    fn remembered(&self, request_id: &replica::RequestId) -> Option<ClientResponse> {
        let sealed = &self.answers.answer(request_id)?.front;
        let open = self.vault.open(ANSWER, sealed)?;
        denc::from_bytes_exact(&Bytes::copy_from_slice(&open)).ok()
    }

    pub(super) fn outcome(&mut self, now: Utime, in_flight: &InFlightRequest) -> Outcome {
        let request = &in_flight.request;
        let Some((service, path, root)) = service::find(request) else {
            let message = Fault::not_found("No service of this cloud is there.");
            return Outcome::Answer(service::refusal(request, &message).into());
        };

        let named = |ClientResponse { answer, flow }: ClientResponse| ClientResponse {
            answer: service::with_request_id(service, request, answer),
            flow,
        };
        match self.dispatch(now, in_flight, service, path, root) {
            Ok(Outcome::Answer(response)) => Outcome::Answer(named(response)),
            Ok(Outcome::Changed(request_id, response)) => Outcome::Changed(request_id, named(response)),
            Ok(outcome) => outcome,
            Err(Halt::Work(work)) => Outcome::Work(work),
            Err(Halt::Wait(topics)) => Outcome::Wait(topics),
            Err(Halt::Pending(topic)) => Outcome::Pending(topic),
            Err(Halt::Fault(fault)) => Outcome::Answer(named(service::refusal(request, &fault).into())),
        }
    }

    fn dispatch(
        &mut self,
        now: Utime,
        in_flight: &InFlightRequest,
        service: &'static Service,
        path: &str,
        root: String,
    ) -> Result<Outcome, Halt> {
        let request = &in_flight.request;
        let alias = if service.kind == compute::SERVICE.kind { compute::Alias::of(path) } else { None };
        let path = alias.as_ref().map_or(path, |alias| &alias.path);

        // `cinder` asks for the list of versions with the newest one that it knows.
        let lists_versions = service.form == Form::Keyed && matches!(path, "" | "/");
        let version = service
            .microversions
            .map(|m| m.of(request).or_else(|e| lists_versions.then_some(m.min).ok_or(e)));
        let version = version.transpose()?;
        let version = alias.as_ref().and_then(|alias| alias.version).or(version);

        // (Only Keystone and Neutron answer HEAD where there is a GET.)
        let has_head = !matches!(service.form, Form::Keyed | Form::Image);

        // (To them, a path that ends in a slash names a resource without an id.)
        if !has_head && path.ends_with('/') && path.trim_matches('/').contains('/') {
            let message = "The resource could not be found.";
            if service.form == Form::Image {
                return Err(Fault::not_found(message).into());
            }
            // (Their router answers, in a form of its own.)
            let body = serde_json::json!({"message": message, "code": "404 Not Found", "title": "Not Found"});
            return Ok(Outcome::Answer(Answer::json(404, &body).into()));
        }

        // Access rules see the path as it came.
        let completed = if service.kind == volume::SERVICE.kind { volume::with_project(path) } else { None };
        let routed = completed.as_deref().unwrap_or(path);
        let found = find(service.routes, request.method, routed);
        let mut ctx = Ctx {
            now,
            request,
            is_new: in_flight.since == now,
            params: Params::default(),
            root,
            version,
            local: &self.local,
            caller: None,
            done: &in_flight.done,
            draws: Cell::new(0),
            flow: Cell::new(None),
        };

        if request.method == Method::Get && path == openapi::PATH {
            admit(&ctx, &self.state, &mut self.rates, in_flight, (service, path))?;
            let document = openapi::document(service, &ctx.root, version);
            return Ok(Outcome::Answer(Answer::json(200, &document).into()));
        }

        if !matches!(found, Found::Route(..))
            && let Some(fault) = service::absent(service, routed)
        {
            admit(&ctx, &self.state, &mut self.rates, in_flight, (service, path))?;
            return Err(fault.into());
        }

        let (route, params) = match found {
            Found::Route(..) if request.method == Method::Head && !has_head => {
                let status = if service.form == Form::Image { 405 } else { 404 };
                return Err(Fault::new(status, "The resource has no such method.").into());
            }
            Found::Route(route, params) => (route, params),
            // (Cinder and Nova know a path only together with its method.)
            Found::OtherMethod(_) if service.form == Form::Keyed => {
                return Err(Fault::not_found("The resource could not be found.").into());
            }
            Found::OtherMethod(methods) => {
                let allow: Vec<&str> = methods.into_iter().map(Method::name).collect();
                let message = Fault::new(405, "The method is not allowed for the requested URL.");
                return Err(message.with("allow", allow.join(", ")).into());
            }
            Found::Nothing => return Err(Fault::not_found("The resource could not be found.").into()),
        };
        ctx.params = params;
        if !cloud_secret::takes_bytes(route) {
            limits::check_depth(&request.body)?;
        }

        let run = route.entry.run.chosen(&ctx, &self.state);
        let is_change = matches!(run, Run::Change(_) | Run::Report(..));
        if is_change
            && self.quorum.leads
            && let Some(response) = self.remembered(&request_id_of(request, None))
        {
            return Ok(Outcome::Answer(response));
        }

        if let May::Rule(rule, target) = route.entry.may {
            ctx.caller = Some(admit(&ctx, &self.state, &mut self.rates, in_flight, (service, path))?);
            alias.iter().try_for_each(|alias| alias.check(ctx.caller().project()))?;
            let mut target = target(&ctx, &self.state);
            if completed.is_some() {
                target.project = ctx.caller().project().map(str::to_owned);
            }

            // (At identity a reader changes resources of his own: password, tokens, credentials.)
            let is_barred = service.kind != identity::SERVICE.kind
                && ctx.local.options.roles.bars(ctx.caller(), is_change);
            if is_barred || !rule.admits(ctx.caller(), &target) {
                let message = format!(
                    "You are not authorized to perform the requested action: {}:{}.",
                    service.kind, rule.name
                );
                return Err(Fault::forbidden(message).into());
            }
        }

        request.check_query()?;
        let complete = |answer: Answer| {
            // A client that has the file already gets none.
            let flow = ctx.flow.take().filter(|_| answer.status != 304);
            let answer = match service.microversions.zip(version) {
                Some((all, one)) => all.mark(one, answer),
                None => answer,
            };
            ClientResponse { answer, flow }
        };

        if let Run::Report(unchanged, _) = run
            && self.quorum.leads
            && !self.may_have_fault(ctx.param("host"))
            && let Some(answer) = unchanged(&ctx, &self.next)
        {
            return Ok(Outcome::Answer(complete(conditions::check(&ctx, service, &self.next, answer)?)));
        }

        match run {
            Run::Change(_) | Run::Leader(_) | Run::Report(..) if !self.quorum.leads => Ok(Outcome::Forward),
            Run::Read(read) | Run::Leader(read) | Run::MostlyRead(read, _) => {
                let answer = conditions::check(&ctx, service, &self.state, read(&ctx, &self.state)?)?;
                Ok(Outcome::Answer(complete(answer)))
            }
            Run::Change(change) | Run::Report(_, change) => {
                // (The same user may ask the same for another project, or with fewer rights.)
                let of = |Caller { token, .. }: &Caller| {
                    let trust = token.trust.as_deref().unwrap_or_default();
                    format!("{} {:?} {:?}{trust}", token.user, token.scope, token.credential)
                };
                let request_id = request_id_of(request, ctx.caller.as_ref().map(of).as_deref());
                if let Some(response) = self.remembered(&request_id) {
                    return Ok(Outcome::Answer(response));
                }

                if let Some(w) = self.proposals.waiting().find(|w| w.request_id == request_id) {
                    w.in_flight.origin = in_flight.origin;
                    return Ok(Outcome::Waits);
                }

                let mut next = self.next.clone();
                let reply = change(&ctx, &mut next);
                let is_kept = matches!(reply, Ok(_) | Err(Halt::Pending(_)));
                if is_kept && ctx.caller.is_some() && service.kind != cloud_import::SERVICE.kind {
                    cloud_import::check_change(&self.next, &next)?;
                    cloud_network::reserve_former_addresses(&self.next, &mut next, now.into())?;
                }

                if is_kept && service.kind == identity::SERVICE.kind {
                    identity::administrators::check_one_remains(&ctx, &self.next.identity, &next.identity)?;
                    identity::administrators::check_steward_remains(
                        &ctx,
                        &self.next.identity,
                        &next.identity,
                    )?;
                    identity::project_data::check_none_orphaned(&self.next, &next)?;
                }

                if let Err(Halt::Pending(topic)) = reply {
                    conditions::check(&ctx, service, &self.next, Answer::empty(202))?;
                    self.next = next;
                    return Ok(Outcome::Pending(topic));
                }

                let response = complete(conditions::check(&ctx, service, &self.next, reply?)?);
                self.next = next;
                Ok(Outcome::Changed(request_id, response))
            }
        }
    }
}
