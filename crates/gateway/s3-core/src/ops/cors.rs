//! CORS: a bucket's rules, and their answers to browsers.

use crate::call::Call;
use crate::error::{Code, Error, Result};
use crate::ops::settings::{set, unset};
use crate::request::Request;
use crate::response::Response;
use crate::xml::{Element, Xml};
use s3_store::records::{Bucket, CorsRule};

const RULES_MAX: usize = 100;
const BYTES_MAX: usize = 64 << 10;
const METHODS: [&str; 5] = ["GET", "PUT", "HEAD", "POST", "DELETE"];
const REQUEST_METHOD: &str = "access-control-request-method";
const REQUEST_HEADERS: &str = "access-control-request-headers";
/// More headers than a request can have.
const REQUEST_HEADERS_MAX: usize = 100;

fn matches(pattern: &str, text: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => text.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == text,
    }
}

/// The headers for a request from another origin; none unless a rule allows it.
pub fn headers(bucket: &Bucket, request: &Request) -> Vec<(String, String)> {
    let Some(origin) = request.header("origin") else { return Vec::new() };
    let method = request.header(REQUEST_METHOD).unwrap_or(&request.method);
    let requested = request.header(REQUEST_HEADERS).unwrap_or_default();
    let requested = requested.to_ascii_lowercase();
    let names: Vec<&str> = requested.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
    let allows = |rule: &&CorsRule| {
        rule.origins.iter().any(|pattern| matches(pattern, origin))
            && rule.methods.iter().any(|allowed| allowed == method)
            && names.len() <= REQUEST_HEADERS_MAX
            && names
                .iter()
                .all(|name| rule.headers.iter().any(|pattern| matches(&pattern.to_ascii_lowercase(), name)))
    };

    let Some(rule) = bucket.cors.iter().find(allows) else { return Vec::new() };
    let is_for_all = rule.origins.iter().any(|pattern| pattern == "*");
    let headers = [
        ("allow-origin", if is_for_all { "*" } else { origin }.to_owned()),
        ("allow-credentials", if is_for_all { "" } else { "true" }.to_owned()),
        ("allow-methods", method.to_owned()),
        ("allow-headers", names.join(", ")),
        ("expose-headers", rule.exposed.join(", ")),
        ("max-age", rule.max_age.map(|seconds| seconds.to_string()).unwrap_or_default()),
    ];

    headers
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| (format!("access-control-{name}"), value))
        .collect()
}

pub async fn preflight(call: &mut Call) -> Result<Response> {
    if call.head.header("origin").and(call.head.header(REQUEST_METHOD)).is_none() {
        return Err(Error::bad_request("A preflight has Origin and Access-Control-Request-Method."));
    }

    let is_allowed = !headers(call.bucket(), &call.head).is_empty();
    if is_allowed {
        Ok(Response::empty(200))
    } else {
        Err(Error::denied("No CORS rule allows this request."))
    }
}

fn parse(rule: &Element) -> Result<CorsRule> {
    let names = ["AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader"];
    let [origins, methods, headers, exposed] =
        names.map(|name| Vec::from_iter(rule.all(name).map(|item| item.text.trim().to_owned())));
    if origins.is_empty() || methods.is_empty() {
        return Err(Error::malformed("A CORS rule needs AllowedOrigin and AllowedMethod."));
    } else if let Some(method) = methods.iter().find(|method| !METHODS.contains(&method.as_str())) {
        return Err(Error::bad_request(format!("CORS cannot allow the method {method:?}.")));
    } else if let Some(pattern) =
        origins.iter().chain(&headers).find(|pattern| pattern.matches('*').count() > 1)
    {
        return Err(Error::bad_request(format!("{pattern:?} has more than one *.")));
    }

    Ok(CorsRule {
        id: rule.value("ID")?,
        origins,
        methods,
        headers,
        exposed,
        max_age: rule.value("MaxAgeSeconds")?,
    })
}

fn to_xml(rules: &[CorsRule]) -> Response {
    let mut xml = Xml::new("CORSConfiguration");
    xml.list("CORSRule", rules, |xml, rule| {
        xml.each("ID", &rule.id).each("AllowedMethod", &rule.methods).each("AllowedOrigin", &rule.origins);
        xml.each("AllowedHeader", &rule.headers)
            .each("ExposeHeader", &rule.exposed)
            .each("MaxAgeSeconds", rule.max_age)
    });
    (&mut xml).into()
}

pub async fn get(call: &mut Call) -> Result<Response> {
    if call.bucket().cors.is_empty() {
        Err(unset(Code::NoSuchCORSConfiguration))
    } else {
        Ok(to_xml(&call.bucket().cors))
    }
}

pub async fn put(call: &mut Call) -> Result<Response> {
    let rules = call.document.all("CORSRule").map(parse).collect::<Result<Vec<_>>>()?;
    if !(1..=RULES_MAX).contains(&rules.len()) || to_xml(&rules).answer.body.len() > BYTES_MAX {
        return Err(Error::malformed(format!("CORS has 1 to {RULES_MAX} rules, in {BYTES_MAX} bytes.")));
    }
    set(call, 200, &|bucket| bucket.cors.clone_from(&rules)).await
}

pub async fn delete(call: &mut Call) -> Result<Response> {
    set(call, 204, &|bucket| bucket.cors.clear()).await
}
