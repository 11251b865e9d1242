//! Conditional requests (RFC 9110, section 13). A condition is obeyed or refused, never dropped.
//!
//! Two validators exist: the `revision_number` of a network resource, and the entity tag of an image's file.
//! Conditions are checked after the handler has succeeded, and before its change is kept. So a 403 or 404
//! comes first, as the RFC wants it, and a condition reveals nothing of what the caller may not see.

use cloud_network as network;
use cloud_state::{Ctx, Service, State};
use http_core::{Answer, Fault, Method};

fn failed(message: impl Into<String>) -> Fault {
    Fault::new(412, message).kind("HTTPPreconditionFailed")
}

fn tags(header: &str) -> impl Iterator<Item = &str> {
    header.split(',').map(str::trim)
}

/// The `N` of `If-Match: revision_number=N`. Clients send it with and without quotes.
fn expected_revision(header: &str) -> Result<Option<u64>, Fault> {
    let bad =
        |message: &str| Fault::bad_request(format!("Bad if-match request: {message}")).kind("BadRequest");
    let mut numbers = tags(header).filter_map(|t| t.trim_matches('"').strip_prefix("revision_number="));
    match (numbers.next(), numbers.next()) {
        (None, _) => Ok(None),
        (Some(number), None) => {
            let malformed = |_| bad("Revision number etag must be in the format of revision_number=<int>.");
            number.parse().map(Some).map_err(malformed)
        }
        _ => Err(bad("Multiple revision_number etags are not supported.")),
    }
}

/// The answer of a handler that has run on the state `before`, if the request's conditions hold.
pub fn check(ctx: &Ctx<'_>, service: &Service, before: &State, answer: Answer) -> Result<Answer, Fault> {
    let request = ctx.request;
    if answer.status >= 300 {
        return Ok(answer);
    }

    let etag = answer.header("etag");
    let existed = !(request.method == Method::Put && answer.status == 201);
    if let Some(header) = request.header("if-match") {
        let expected = if service.kind == network::SERVICE.kind { expected_revision(header)? } else { None };
        match expected.and_then(|expected| Some((expected, network::revision(ctx, before)?))) {
            Some((expected, current)) if expected != current => {
                let message = format!("Constrained to {expected}, but current revision is {current}");
                return Err(failed(message).kind("RevisionNumberConstraintFailed"));
            }
            Some(_) => {}
            None if tags(header).any(|t| Some(t) == etag || t == "*" && existed) => {}
            None => return Err(failed("The resource has no entity tag that If-Match names.")),
        }
    } else if request.header("if-unmodified-since").is_some() {
        return Err(failed("If-Unmodified-Since cannot be checked: no resource has a Last-Modified."));
    }

    let matches = |t: &str| Some(t.strip_prefix("W/").unwrap_or(t)) == etag || t == "*" && existed;
    if !request.header("if-none-match").is_some_and(|header| tags(header).any(matches)) {
        return Ok(answer);
    }
    if !matches!(request.method, Method::Get | Method::Head) {
        return Err(failed("The resource matches If-None-Match."));
    }

    Ok(etag.into_iter().fold(Answer::empty(304), |not_modified, etag| not_modified.with("etag", etag)))
}
