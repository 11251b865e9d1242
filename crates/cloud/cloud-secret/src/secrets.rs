//! Secrets: making, showing and listing them.

use crate::entity::{self, of_path, standard, url};
use crate::policy;
use crate::{consumers, pages, payloads};
use cloud_api::secret::{self as api, SecretType};
use cloud_api::{Created, Success};
use cloud_route::Query;
use cloud_state::key_manager::{By, Entity, Secret};
use cloud_state::{Ctx, Halt, State, Timestamp};
use http_core::{Fault, time};
use std::cmp::Ordering;
use std::collections::BTreeMap;

type Stored = Entity<Secret>;

pub fn view(ctx: &Ctx<'_>, secret: &Stored) -> api::Secret {
    let own = &secret.details;
    api::Secret {
        standard: standard(secret.created, secret.updated),
        secret_ref: url::<Secret>(ctx, &secret.id),
        name: secret.name.clone(),
        creator_id: secret.creator.clone(),
        secret_type: own.kind.clone(),
        algorithm: own.algorithm.clone(),
        mode: own.mode.clone(),
        bit_length: own.bit_length,
        expiration: secret.expiration.map(Timestamp::utime),
        content_types: own.payload.as_ref().map(|p| api::ContentTypes { default: p.content_type.clone() }),
        consumers: secret.consumers.iter().map(consumers::of_secret).collect(),
    }
}

pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    new: api::NewSecret,
) -> Result<Created<api::SecretCreated>, Halt> {
    if new.expiration.is_some_and(|end| end <= ctx.now) {
        return Err(Fault::bad_request("'expiration' is before the current time.").into());
    }

    let details = Secret {
        payload: payloads::of_json(&new)?,
        kind: new.secret_type.unwrap_or(SecretType::Opaque).as_str().to_owned(),
        algorithm: new.algorithm,
        mode: new.mode,
        bit_length: new.bit_length,
        metadata: BTreeMap::new(),
    };
    let mut secret = entity::new(ctx, state, new.name, details)?;
    secret.expiration = new.expiration.map(Timestamp::from);

    let secret_ref = url::<Secret>(ctx, &secret.id);
    entity::store(state, secret);
    Ok(Created::new(api::SecretCreated { secret_ref: secret_ref.clone() }).at(secret_ref))
}

pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Secret>, Halt> {
    let secret = of_path(ctx, state, policy::SHOW)?;

    // Barbican still answers such a request with the payload, but has deprecated that.
    if payloads::accepted_type(ctx).is_some() {
        return Err(Fault::new(406, "This URL has only JSON. Add /payload to it for the payload.").into());
    }
    Ok(Success::new(view(ctx, secret)))
}

/// The bounds of a filter on a time: each has the orderings that pass it.
struct Bounds(Vec<(&'static [Ordering], Timestamp)>);

impl Bounds {
    fn parse(filter: Option<&str>) -> Result<Bounds, Fault> {
        use Ordering::{Equal, Greater, Less};
        let bound = |text: &str| {
            let (passing, when): (&'static [Ordering], &str) = match text.split_once(':') {
                Some(("gt", when)) => (&[Greater], when),
                Some(("gte", when)) => (&[Greater, Equal], when),
                Some(("lt", when)) => (&[Less], when),
                Some(("lte", when)) => (&[Less, Equal], when),
                _ => (&[Equal], text),
            };
            let when =
                time::parse_bound(when).ok_or_else(|| Fault::bad_request(format!("'{text}' is no time.")));
            when.map(|when| (passing, Timestamp::from(when)))
        };
        filter
            .into_iter()
            .flat_map(|filter| filter.split(','))
            .map(bound)
            .collect::<Result<_, _>>()
            .map(Bounds)
    }

    fn admit(&self, when: Option<Timestamp>) -> bool {
        let shown = when.map(Timestamp::whole_seconds);
        self.0.iter().all(|(passing, bound)| shown.is_some_and(|shown| passing.contains(&shown.cmp(bound))))
    }
}

fn comparison(key: &str) -> Option<fn(&Stored, &Stored) -> Ordering> {
    Some(match key {
        "algorithm" => |a, b| a.details.algorithm.cmp(&b.details.algorithm),
        "bit_length" => |a, b| a.details.bit_length.cmp(&b.details.bit_length),
        "created" => |a, b| a.created.cmp(&b.created),
        "expiration" => |a, b| a.expiration.cmp(&b.expiration),
        "mode" => |a, b| a.details.mode.cmp(&b.details.mode),
        "name" => |a, b| a.name.cmp(&b.name),
        "secret_type" => |a, b| a.details.kind.cmp(&b.details.kind),
        "status" => |_, _| Ordering::Equal,
        "updated" => |a, b| a.updated.cmp(&b.updated),
        _ => return None,
    })
}

/// Sorts by `name:desc,created`. Each sort is stable, so the last key goes first.
fn sort(secrets: &mut [&Stored], keys: &str) -> Result<(), Fault> {
    for text in keys.rsplit(',') {
        let (key, direction) = text.split_once(':').unwrap_or((text, "asc"));
        match (comparison(key), direction) {
            (Some(compare), "asc") => secrets.sort_by(|a, b| compare(a, b)),
            (Some(compare), "desc") => secrets.sort_by(|a, b| compare(b, a)),
            _ => return Err(Fault::bad_request(format!("Secrets cannot be sorted by '{text}'."))),
        }
    }
    Ok(())
}

pub fn list(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<api::SecretQuery>,
) -> Result<Success<api::Secrets>, Halt> {
    let key = match query.acl_only {
        true => By::Reader(&ctx.caller().token.user),
        false => By::Project(policy::project(ctx)?),
    };
    let created = Bounds::parse(query.created.as_deref())?;
    let updated = Bounds::parse(query.updated.as_deref())?;
    let expiration = Bounds::parse(query.expiration.as_deref())?;

    // Clients send an empty text, and 0 bits, for no filter.
    let fits = |wanted: &Option<String>, value: &Option<String>| {
        wanted.as_deref().is_none_or(str::is_empty) || wanted == value
    };
    let mut found = entity::visible::<Secret>(ctx, state, key);
    found.retain(|secret| {
        let own = &secret.details;
        fits(&query.name, &secret.name)
            && fits(&query.alg, &own.algorithm)
            && fits(&query.mode, &own.mode)
            && query.bits.is_none_or(|bits| bits == 0 || own.bit_length == Some(bits.cast_signed()))
            && query.secret_type.is_none_or(|kind| kind.as_str() == own.kind)
            && created.admit(Some(secret.created))
            && updated.admit(Some(secret.updated))
            && expiration.admit(secret.expiration)
    });
    if let Some(keys) = &query.sort {
        sort(&mut found, keys)?;
    }

    let (page, pages) = pages::cut(ctx, &query.window, found, |secret| &secret.id)?;
    Ok(Success::new(api::Secrets {
        secrets: page.into_iter().map(|secret| view(ctx, secret)).collect(),
        pages,
    }))
}
