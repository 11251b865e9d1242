//! The target for the headers by which a download asks for a part of a file.

use crate::mutate::with_words;
use http_core::{Fault, Method, Request, requested_range};
use std::ops::Range;

const ETAG: &str = "\"e\"";

fn resolve(headers: &[(&str, &str)], size: u64) -> Result<Option<Range<u64>>, Fault> {
    let headers = headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    requested_range(&Request { headers, ..Request::new(Method::Get, "/") }, size, ETAG)
}

/// Three numbers of eight bytes: a file's size, and a first and a last position. Then a header's text.
pub fn run(data: &[u8]) {
    let Some((numbers, text)) = data.split_first_chunk::<24>() else { return };
    let [size, first, last] = [0, 1, 2].map(|n| u64::from_le_bytes(numbers.as_chunks::<8>().0[n]));
    check_well_formed(size, first, last);

    let text = with_words(text, &["bytes", "=", "-", ",", " ", "/", "0", "9", "18446744073709551615", "é"]);
    for name in ["range", "content-range"] {
        match resolve(&[(name, &text)], size) {
            Ok(Some(range)) => assert!(range.start < range.end && range.end <= size, "{range:?} of {size}"),
            Ok(None) => assert!(!text.starts_with("bytes="), "a range of bytes is ignored"),
            Err(fault) => {
                assert!(fault.status == 416 || fault.status == 400 && text.contains(','), "{fault:?}")
            }
        }
        assert_eq!(resolve(&[(name, &text), ("if-range", ETAG)], size), resolve(&[(name, &text)], size));
    }

    if text != ETAG {
        assert_eq!(resolve(&[("range", "bytes=0-0"), ("if-range", &text)], size), Ok(None));
    }
}

/// Each of the three forms holds exactly the bytes that RFC 9110 says. This looks at those near the edges.
fn check_well_formed(size: u64, first: u64, last: u64) {
    let forms: [(String, &dyn Fn(u64) -> bool); 3] = [
        (format!("bytes={first}-{last}"), &|at| first <= at && at <= last),
        (format!("bytes={first}-"), &|at| first <= at),
        (format!("bytes=-{last}"), &|at| size - at <= last),
    ];

    for (header, is_expected) in forms {
        let sent = resolve(&[("range", &header)], size).map_or(0..0, |range| range.unwrap_or(0..size));
        for edge in [0, first, last, size, size.wrapping_sub(last)] {
            for at in [edge.wrapping_sub(1), edge, edge.wrapping_add(1)] {
                assert_eq!(
                    sent.contains(&at),
                    at < size && is_expected(at),
                    "byte {at} of {size} for {header}"
                );
            }
        }
    }
}

/// Each form, for small, empty and huge files.
pub fn samples() -> Vec<Vec<u8>> {
    let all = [
        ([100, 10, 19], "bytes=10-19"),
        ([100, 99, 100], "Bytes=-10"),
        ([0, 0, 0], "bytes=0-"),
        ([u64::MAX, 1, u64::MAX], "bytes=0-99999999999999999999999"),
        ([5, 4, 3], "bytes=0-1, 3-4"),
        ([7, 7, 8], "bytes 1-2/*"),
    ];
    all.map(|(numbers, text)| [numbers.map(u64::to_le_bytes).as_flattened(), text.as_bytes()].concat()).into()
}
