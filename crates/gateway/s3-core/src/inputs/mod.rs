//! What a request may carry. Each parameter, header and element is used, listed as harmless, or refused.
//!
//! The gateway checks this before any handler runs. So a handler that reads a new input needs a row in
//! `table.rs` or `documents.rs`, and whatever S3 or Swift add later is refused until it has one.
//! `tests/integration/s3/test_model.py` walks botocore's model of S3 against a gateway.

mod documents;
mod table;

pub use documents::check_document;

use crate::checksum;
use crate::error::{Error, Result};
use crate::operations::{Level, OPERATIONS, Operation};
use crate::request::Head;
use table::{
    ABSENT_IN_S3, ABSENT_SWIFT_METADATA, COMMON_HEADERS, HEADERS, Input, PARAMETERS, SWIFT_HEADERS,
    SWIFT_PARAMETERS, WATCHED_HEADERS,
};

/// A `*` at the end of a pattern stands for any rest.
fn is_among(patterns: &[&str], name: &str) -> bool {
    patterns.iter().any(|pattern| match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => *pattern == name,
    })
}

fn is_known(table: &[Input], name: &str) -> bool {
    table.iter().any(|input| is_among(input.names, name))
}

/// Whether any operation accepts this header.
pub fn is_known_header(name: &str) -> bool {
    is_among(COMMON_HEADERS, name) || is_known(HEADERS, name)
}

/// A parameter of S3 that selects another operation than this one.
///
/// `DELETE /bucket?later-feature` must not delete the bucket, and `GET /bucket?later-feature` not list it.
pub fn foreign_subresource<'a>(head: &'a Head, operation: &Operation) -> Option<&'a str> {
    if operation.is_swift() || operation.method == "OPTIONS" {
        return None;
    }

    // Links to objects and health checks carry arbitrary parameters in their queries, to get past caches.
    let takes_any_parameter = operation.level != Level::Bucket && operation.is_read();
    let is_foreign = |name: &str, value: &str| {
        let is_selector = ABSENT_IN_S3.contains(&name)
            || OPERATIONS.iter().any(|other| other.selector == name && !other.is_swift());
        let is_unknown_parameter =
            value.is_empty() && !is_known(PARAMETERS, name) && !name.to_ascii_lowercase().starts_with("x-");
        name != operation.selector
            && !name.is_empty()
            && (is_selector || (is_unknown_parameter && !takes_any_parameter))
    };
    head.parameters.iter().find(|(name, value)| is_foreign(name, value)).map(|(name, _)| name.as_str())
}

/// Refuses the parameters and headers that an operation would drop.
pub fn check(head: &Head, operation: &Operation) -> Result<()> {
    // A preflight has the URL of the request that it announces.
    if operation.method == "OPTIONS" {
        return Ok(());
    }

    for (name, value) in &head.parameters {
        check_parameter(head, operation, name, value)?;
    }
    for (name, value) in &head.headers {
        check_header(head, operation, name, value)?;
    }
    Ok(())
}

/// Refuses headers on the request that carries a form: only the form's fields count.
pub fn check_form_request(head: &Head) -> Result<()> {
    let is_dropped = |name: &str| is_among(WATCHED_HEADERS, name) && !is_among(COMMON_HEADERS, name);
    match head.headers.iter().find(|(name, _)| is_dropped(name)) {
        Some((name, _)) => Err(Error::invalid(format!("A form has {name} as a field, not as a header."))),
        None => Ok(()),
    }
}

fn check_parameter(head: &Head, operation: &Operation, name: &str, value: &str) -> Result<()> {
    if operation.is_swift() {
        return check_in(SWIFT_PARAMETERS, &head.parameters, operation, name, value);
    }
    if name == operation.selector || is_known(PARAMETERS, name) {
        return check_in(PARAMETERS, &head.parameters, operation, name, value);
    }
    // As in S3, a read ignores other parameters.
    if operation.is_read() {
        return Ok(());
    }

    let header = name.to_ascii_lowercase();
    let is_accepted = if header.starts_with("x-amz-") {
        // It counts only where the signature has made it a header.
        is_among(COMMON_HEADERS, &header)
            || head.header(&header) == Some(value)
            || checksum::is_of_no_bytes(&header, value)
    } else {
        let is_signature = ["awsaccesskeyid", "signature", "expires"].contains(&header.as_str());
        // S3 leaves `x-*` to clients, for their logs. SDKs repeat a signed URL's headers in its query.
        is_signature || header.starts_with("x-") || head.header(&header).is_some()
    };
    if is_accepted { Ok(()) } else { Err(unused(operation, name)) }
}

fn check_header(head: &Head, operation: &Operation, name: &str, value: &str) -> Result<()> {
    let is_swifts = operation.is_swift() && is_among(SWIFT_HEADERS, name);

    // An empty header of S3 asks for nothing. One of Swift removes a setting.
    let is_s3s = is_among(WATCHED_HEADERS, name) && !value.is_empty();
    if !(is_swifts || is_s3s) || is_among(COMMON_HEADERS, name) {
        return Ok(());
    }
    if is_among(ABSENT_SWIFT_METADATA, name) && !value.is_empty() {
        return Err(unused(operation, name));
    }

    check_in(HEADERS, &head.headers, operation, name, value)
}

/// `all` are the request's parameters or headers, of which this is one.
fn check_in(
    table: &[Input],
    all: &[(String, String)],
    operation: &Operation,
    name: &str,
    value: &str,
) -> Result<()> {
    let row =
        table.iter().find(|input| input.operations.contains(&operation.name) && is_among(input.names, name));
    let Some(row) = row else {
        // Clients send one set of headers with all requests for an object. A read stores nothing of them.
        let is_harmless = operation.is_read() && is_known(table, name);
        return if is_harmless || name == operation.selector { Ok(()) } else { Err(unused(operation, name)) };
    };

    let is_allowed = |allowed: &&str| allowed.eq_ignore_ascii_case(value);
    if !row.values.is_empty() && !value.is_empty() && !row.values.iter().any(is_allowed) {
        return Err(Error::invalid(format!(
            "{name} may be {} here, not {value:?}.",
            row.values.join(" or ")
        )));
    }

    // Handlers and policies read the first value, so a second would be dropped.
    let is_list = name.contains("-meta-") || name == "x-amz-object-attributes";
    if !is_list && all.iter().any(|(other, other_value)| other == name && other_value != value) {
        return Err(Error::invalid(format!("{name} is there twice.")));
    }
    Ok(())
}

fn unused(operation: &Operation, name: &str) -> Error {
    Error::not_implemented(&format!("{} with {name}", operation.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tables_name_only_operations_that_exist() {
        for input in [HEADERS, PARAMETERS, SWIFT_PARAMETERS].into_iter().flatten() {
            for name in input.operations {
                assert!(OPERATIONS.iter().any(|operation| operation.name == *name), "{name}");
            }
        }
    }
}
