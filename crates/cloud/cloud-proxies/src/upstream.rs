//! [`Call`]: a request to another service, within the caller's own request and change.

use cloud_api::compute::proxies::OffsetQuery;
use cloud_api::is_uuid;
use cloud_state::service::{Entry, May, Run};
use cloud_state::{Ctx, Halt, Reply, Service, State};
use http_core::{Fault, Found, Method, Request, find};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::cell::Cell;

/// Items of a page (`[api] max_limit`).
const PAGE_MAX: u64 = 1000;

/// The length of a page. A `limit` of 0 is none.
pub fn page_size(limit: u64) -> u64 {
    if limit == 0 { PAGE_MAX } else { limit.min(PAGE_MAX) }
}

/// A page of a list whose service cannot cut it.
pub fn page<T>(items: Vec<T>, query: &OffsetQuery) -> impl Iterator<Item = T> + use<T> {
    items.into_iter().skip(query.offset as usize).take(page_size(query.limit) as usize)
}

/// The `{id}` of the caller's path. Only a UUID may become part of another path.
pub fn id<'c>(ctx: &'c Ctx<'_>, what: &str) -> Result<&'c str, Fault> {
    let id = ctx.param("id");
    is_uuid(id).then_some(id).ok_or_else(|| Fault::not_found(format!("{what} {id:.100} could not be found.")))
}

/// The project of the caller's token.
pub fn project<'c>(ctx: &'c Ctx<'_>) -> Result<&'c str, Fault> {
    ctx.caller().project().ok_or_else(|| Fault::forbidden("The token is for no project."))
}

/// Nova says 403 to a quota that is used up, and 400 to other conflicts with a service behind it.
fn as_novas(halt: Halt) -> Halt {
    let Halt::Fault(fault) = halt else { return halt };
    let status = match (fault.status, fault.kind) {
        (413, _) | (_, "OverQuota") => 403,
        (409, _) => 400,
        (status, _) => status,
    };
    Fault::new(status, fault.message).into()
}

/// The other service lacks the route, or has one of another sort. That is our fault, not the caller's.
fn no_route(request: &Request) -> Halt {
    Fault::new(500, format!("The proxy finds no route for {} {}.", request.method.name(), request.path))
        .into()
}

/// A response's body.
pub struct Body(Value);

impl Body {
    /// The value under a key.
    pub fn field<T: DeserializeOwned>(&self, key: &str) -> Result<T, Fault> {
        parse(&self.0[key])
    }

    pub fn whole<T: DeserializeOwned>(&self) -> Result<T, Fault> {
        parse(&self.0)
    }
}

fn parse<T: DeserializeOwned>(json: &Value) -> Result<T, Fault> {
    T::deserialize(json).map_err(|e| Fault::new(500, format!("Another service's response is unknown: {e}")))
}

pub struct Call {
    service: &'static Service,
    request: Request,
}

impl Call {
    /// `path` begins at the service's root.
    pub fn new(service: &'static Service, method: Method, path: &str) -> Call {
        Call { service, request: Request::new(method, path) }
    }

    /// With one more parameter in its query, if there is a value.
    pub fn query(mut self, key: &str, value: Option<impl ToString>) -> Call {
        if let Some(value) = value {
            form_urlencoded::Serializer::for_suffix(&mut self.request.query, 0)
                .append_pair(key, &value.to_string());
        }
        self
    }

    /// With a body of this media type.
    pub fn body(mut self, media_type: &str, body: &Value) -> Call {
        self.request.headers.push(("content-type".into(), media_type.into()));
        self.request.body = body.to_string().into();
        self
    }

    /// With `{key: fields}`. Fields that are null are left out.
    pub fn resource(self, key: &str, mut fields: Value) -> Call {
        if let Some(fields) = fields.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        self.body("application/json", &serde_json::json!({key: fields}))
    }

    /// Finds the route, checks its rule, and runs `handler`.
    fn run(
        self,
        ctx: &Ctx<'_>,
        state: &State,
        handler: impl FnOnce(&Ctx<'_>, Run) -> Reply,
    ) -> Result<Body, Halt> {
        let Call { service, mut request } = self;
        (request.id, request.host) = (ctx.request.id.clone(), ctx.request.host.clone());
        request.random = ctx.random();

        let Found::Route(route, params) = find(service.routes, request.method, &request.path) else {
            return Err(no_route(&request));
        };

        let inner = Ctx {
            request: &request,
            params,
            root: format!("{}{}", request.host, service.prefix),
            version: service.microversions.map(|versions| versions.min),
            caller: ctx.caller.clone(),
            draws: Cell::new(0),
            flow: Cell::new(None),
            ..*ctx
        };

        let Entry { may, run, .. } = route.entry;
        if let May::Rule(rule, target) = may
            && !rule.admits(inner.caller(), &target(&inner, state))
        {
            let message = format!("Policy doesn't allow {} to be performed.", rule.name);
            return Err(Fault::forbidden(message).into());
        }

        Ok(Body(handler(&inner, run).map_err(as_novas)?.value()))
    }

    /// Makes a call that reads.
    pub fn read(self, ctx: &Ctx<'_>, state: &State) -> Result<Body, Halt> {
        self.run(ctx, state, |ctx, run| match run {
            Run::Read(read) => read(ctx, state),
            _ => Err(no_route(ctx.request)),
        })
    }

    /// Makes a call that changes. A refused one changes nothing.
    pub fn change(self, ctx: &Ctx<'_>, state: &mut State) -> Result<Body, Halt> {
        let mut next = state.clone();
        let body = self.run(ctx, state, |ctx, run| match run {
            Run::Change(change) => change(ctx, &mut next),
            _ => Err(no_route(ctx.request)),
        })?;
        *state = next;
        Ok(body)
    }
}

/// A call of the network service, below `/v2.0`.
pub fn network(method: Method, path: &str) -> Call {
    Call::new(&cloud_network::SERVICE, method, &format!("/v2.0/{path}"))
}
