//! The versions of the API.

use crate::VERSIONS;
use cloud_api::{Link, Relation, Response, Success, secret as api};
use cloud_route::Either;
use cloud_state::{Ctx, Halt, State};

fn version(ctx: &Ctx<'_>) -> api::Version {
    api::Version {
        id: "v1".to_owned(),
        status: if ctx.is_from(1) { "CURRENT" } else { "stable" }.to_owned(),
        links: vec![Link { rel: Relation::Itself, href: format!("{}/v1/", ctx.root) }],
        min_version: VERSIONS.min.to_string(),
        max_version: VERSIONS.max.to_string(),
    }
}

type Choices = Either<Response<300, api::Versions>, Response<300, api::NestedVersions>>;

pub fn list(ctx: &Ctx<'_>, _: &State) -> Result<Choices, Halt> {
    let values = vec![version(ctx)];
    Ok(match ctx.is_from(1) {
        true => Either::Left(Response::new(api::Versions { versions: values })),
        false => {
            Either::Right(Response::new(api::NestedVersions { versions: api::VersionValues { values } }))
        }
    })
}

pub fn show(ctx: &Ctx<'_>, _: &State) -> Result<Success<api::OneVersion>, Halt> {
    Ok(Success::new(api::OneVersion { version: version(ctx) }))
}
