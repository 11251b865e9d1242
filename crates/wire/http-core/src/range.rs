//! [`requested_range`]: the part of a file that a download asks for (RFC 9110, section 14).

use crate::{Fault, Request};
use std::ops::Range;

/// A position may have more digits than any file's size.
fn position(text: &str) -> Option<u64> {
    let is_number = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    is_number.then(|| text.parse().unwrap_or(u64::MAX))
}

/// `first-last`, `first-` or `-length`, cut to the file.
fn resolve(spec: &str, size: u64) -> Option<Range<u64>> {
    let range = match spec.trim().split_once('-')? {
        ("", length) => size.saturating_sub(position(length)?)..size,
        (first, "") => position(first)?..size,
        (first, last) => position(first)?..position(last)?.saturating_add(1).min(size),
    };
    Some(range).filter(|r| !r.is_empty())
}

/// The bytes to send of a file with this size and entity tag; `None` for the whole file.
///
/// As in Glance, several ranges are refused, and `Content-Range` in a request stands for `Range`.
pub fn requested_range(request: &Request, size: u64, etag: &str) -> Result<Option<Range<u64>>, Fault> {
    // The client has a part of another file, or dates its part, which proves nothing here.
    if request.header("if-range").is_some_and(|validator| validator != etag) {
        return Ok(None);
    }

    let spec = match (request.header("range"), request.header("content-range")) {
        (Some(range), _) => match range.split_once('=') {
            Some((unit, spec)) if unit.trim().eq_ignore_ascii_case("bytes") => spec,
            // RFC 9110 demands that an unknown unit is ignored.
            Some(_) => return Ok(None),
            None => "",
        },
        (None, Some(range)) => range.strip_prefix("bytes ").and_then(|r| r.split('/').next()).unwrap_or(""),
        (None, None) => return Ok(None),
    };

    if spec.contains(',') {
        return Err(Fault::bad_request(
            "Requests with multiple ranges are not supported. Ask for one at a time.",
        ));
    }

    let unsatisfiable = || {
        Fault::new(416, format!("The range is invalid, or begins behind the file's {size} bytes."))
            .with("content-range", format!("bytes */{size}"))
    };
    resolve(spec, size).map(Some).ok_or_else(unsatisfiable)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Method;

    fn range(headers: &[(&str, &str)]) -> Result<Option<Range<u64>>, u16> {
        let mut request = Request::new(Method::Get, "/");
        request.headers = headers.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        requested_range(&request, 100, "\"a\"").map_err(|f| f.status)
    }

    #[test]
    fn a_range_is_cut_to_the_file_or_refused() {
        for (header, expected) in [
            ("bytes=0-0", Ok(Some(0..1))),
            ("Bytes=10-19", Ok(Some(10..20))),
            ("bytes=99-", Ok(Some(99..100))),
            ("bytes=90-99999999999999999999999", Ok(Some(90..100))),
            ("bytes=-10", Ok(Some(90..100))),
            ("bytes=-1000", Ok(Some(0..100))),
            ("lines=1-2", Ok(None)),
            ("bytes=0-1,5-6", Err(400)),
            ("bytes=100-", Err(416)),
            ("bytes=5-4", Err(416)),
            ("bytes=-0", Err(416)),
            ("bytes=-", Err(416)),
            ("bytes=+1-2", Err(416)),
            ("0-1", Err(416)),
        ] {
            assert_eq!(range(&[("range", header)]), expected, "{header}");
        }

        assert_eq!(range(&[("content-range", "bytes 1-2/*")]), Ok(Some(1..3)));
    }

    #[test]
    fn a_download_resumes_only_in_the_same_file() {
        let resume = |validator| range(&[("range", "bytes=5-"), ("if-range", validator)]);
        assert_eq!(resume("\"a\""), Ok(Some(5..100)));
        for other in ["\"b\"", "W/\"a\"", "Tue, 22 Dec 2026 16:40:00 GMT"] {
            assert_eq!(resume(other), Ok(None), "{other}");
        }
    }
}
