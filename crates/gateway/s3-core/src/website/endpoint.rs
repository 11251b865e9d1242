//! `BUCKET.WEBSITE_DOMAIN`: index documents, error documents and redirects.
//!
//! Each site has a host name of its own, under which no API answers and no credential counts. So a site shows
//! only what anybody may read by S3, and its scripts share an origin with nothing else.

use crate::call::{Call, Right};
use crate::error::{Code, Error, Result};
use crate::large_objects::stored_header;
use crate::ops::write::REDIRECT_LOCATION;
use crate::ops::{cors, read};
use crate::request::{Request, check_key, decode, encode_path};
use crate::response::Response;
use quick_xml::escape::escape;
use s3_store::Object;
use s3_store::records::{Redirect, RoutingRule, Website};

/// The bucket whose website a request is for. It is empty for one of the `domains` itself.
pub fn bucket_of(request: &Request, domains: &[String]) -> Option<String> {
    if domains.is_empty() {
        return None;
    }

    let host = request.header("host")?.split(':').next()?.trim_end_matches('.').to_ascii_lowercase();
    let buckets = domains.iter().filter_map(|domain| match host.strip_suffix(domain)? {
        "" => Some(""),
        subdomain => subdomain.strip_suffix('.'),
    });
    buckets.min_by_key(|bucket| bucket.len()).map(str::to_owned)
}

fn redirect_to(request: &Request, status: u16, url: &str) -> Response {
    let separator = if request.query.is_empty() { "" } else { "?" };
    Response::empty(status).with("location", format!("{url}{separator}{}", request.query))
}

/// `prefix` and `rest` are the requested key.
fn follow(request: &Request, redirect: &Redirect, prefix: &str, rest: &str) -> Response {
    let protocol = redirect.protocol.as_deref().unwrap_or(if request.is_tls { "https" } else { "http" });
    let host = redirect.host.as_deref().or(request.header("host")).unwrap_or_default();

    // A replacement may begin a fragment or a query, as `#!/` does for an application of one page.
    let as_url = |text: &str| {
        let encode = |c: char| if c.is_ascii_graphic() { c.to_string() } else { encode_path(&c.to_string()) };
        text.chars().map(encode).collect::<String>()
    };
    let path = match (&redirect.key, &redirect.key_prefix) {
        (Some(key), _) => as_url(key),
        (None, Some(new_prefix)) => as_url(new_prefix) + &encode_path(rest),
        (None, None) => encode_path(prefix) + &encode_path(rest),
    };

    let status = redirect.status.unwrap_or(301);
    let url = format!("{protocol}://{host}/{path}");
    if path.contains('?') {
        Response::empty(status).with("location", url)
    } else {
        redirect_to(request, status, &url)
    }
}

/// The redirect of the first rule for this key, before it was read or after that has failed.
fn route(request: &Request, rules: &[RoutingRule], key: &str, error_status: Option<u16>) -> Option<Response> {
    rules.iter().filter(|rule| rule.error_status == error_status).find_map(|rule| {
        let prefix = rule.prefix.as_deref().unwrap_or_default();
        Some(follow(request, &rule.redirect, prefix, key.strip_prefix(prefix)?))
    })
}

async fn open(call: &Call, key: &str) -> Result<Object> {
    check_key(key)?;
    call.open_object(&call.target, key, None, "GetObject", Right::Object("READ")).await
}

async fn page(call: &mut Call, website: &Website, key: &str) -> Result<Response> {
    let index = &website.index_suffix;
    let is_folder = key.is_empty() || key.ends_with('/');
    call.key = if is_folder { format!("{key}{index}") } else { key.to_owned() };

    let object = match open(call, &call.key).await {
        Ok(object) => object,
        Err(error) => {
            // Relative links in a folder's index need the slash. With two in front, the path would be a host.
            let may_be_folder = !is_folder && !key.starts_with('/') && error.code.status() < 500;
            if may_be_folder && open(call, &format!("{key}/{index}")).await.is_ok() {
                return Ok(redirect_to(&call.head, 302, &format!("/{}/", encode_path(key))));
            }
            return Err(error);
        }
    };

    if let Some(location) = stored_header(&object.version, REDIRECT_LOCATION) {
        return Ok(Response::empty(301).with("location", location));
    }
    call.object = Some(object);
    read::get(call).await
}

async fn error_document(call: &mut Call, key: &str) -> Result<Response> {
    // Ranges and conditions were meant for another object.
    call.head.request.headers.retain(|(name, _)| name != "range" && !name.starts_with("if-"));
    call.object = Some(open(call, key).await?);

    // The access log has the key that was asked for.
    let requested = std::mem::replace(&mut call.key, key.to_owned());
    let response = read::get(call).await;
    call.key = requested;
    response
}

/// Answers an anonymous request, whose query belongs to the site's scripts and has not been parsed.
pub async fn serve(call: &mut Call) -> Result<Response> {
    call.head.request.headers.retain(|(name, _)| !name.starts_with("x-amz-"));
    call.target = call.open_bucket(&call.bucket_name, "").await?;

    let bucket = call.bucket().clone();
    let Some(website) = &bucket.website else {
        return Err(Error::new(Code::NoSuchWebsiteConfiguration, "The bucket is no website."));
    };
    match call.head.method.as_str() {
        "GET" | "HEAD" => {}
        "OPTIONS" => return cors::preflight(call).await,
        _ => {
            let refusal = Error::new(Code::MethodNotAllowed, "A website can only be read.");
            return Err(refusal.with("allow", "GET, HEAD, OPTIONS"));
        }
    }

    let path = decode(&call.head.path)?;
    let key = path.strip_prefix('/').unwrap_or(&path);
    if let Some(redirect) = &website.redirect_all {
        return Ok(follow(&call.head, redirect, "", key));
    }
    if let Some(response) = route(&call.head, &website.rules, key, None) {
        return Ok(response);
    }

    let error = match page(call, website, key).await {
        Ok(response) => return Ok(response),
        Err(error) => error,
    };
    let status = error.code.status();
    if let Some(response) = route(&call.head, &website.rules, key, Some(status)) {
        return Ok(response);
    }

    if matches!(status, 403 | 404)
        && let Some(error_key) = &website.error_key
        && let Ok(mut response) = error_document(call, error_key).await
    {
        response.answer.status = status;
        return Ok(response.with("x-amz-error-code", error.code));
    }
    Err(error)
}

/// The page for an error that the site has no document for.
pub fn error_page(code: Code, message: &str, id: &str) -> Response {
    let status = code.status();
    let message = escape(message);
    let html = format!(
        "<!DOCTYPE html>\n<html lang=\"en\"><head><title>{status} {code}</title></head><body>\n\
         <h1>{status} {code}</h1>\n\
         <ul><li>Code: {code}</li><li>Message: {message}</li><li>RequestId: {id}</li></ul>\n</body></html>\n"
    );
    Response::text(status, "text/html; charset=utf-8", html).with("x-amz-error-code", code)
}
