//! A server's console log as its page shows it.

use web::cloud::printable;

#[test]
fn a_log_loses_its_colors_and_keeps_its_text() {
    assert_eq!(printable("[\x1b[0;32m OK \x1b[0m] up\r\n\x07"), "[ OK ] up\n");
}
