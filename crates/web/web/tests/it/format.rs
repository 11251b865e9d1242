//! Numbers and names as pages show them.

use web::format::{bytes, count, escape, humanize};

#[test]
fn numbers_and_names_are_readable() {
    assert_eq!([0, 1023, 1536, 10 << 30].map(bytes), ["0 B", "1023 B", "1.5 KiB", "10 GiB"]);
    assert_eq!([7, 10_000, 1_002_003].map(count), ["7", "10,000", "1,002,003"]);
    assert_eq!(["VERIFY_RESIZE", "in-use", ""].map(humanize), ["Verify resize", "In use", ""]);
    assert_eq!(humanize("createImage"), "Create image");
    assert_eq!(escape("../a?b#é"), "%2E%2E%2Fa%3Fb%23%C3%A9");
}
