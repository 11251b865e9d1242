//! The secrets that a support bundle leaves out.

use steward::bundle::Redactor;

#[test]
fn secrets_go_by_their_form_their_name_or_their_value() {
    let mut redactor = Redactor::default();
    redactor.known.insert("open sesame".into());
    let key = format!("AQ{}==", "x".repeat(36));
    for (line, redacted) in [
        (format!("new {key} made"), "new [secret] made"),
        (
            r#"cmd={\"admin_password\": \"p1\", "a": 1}"#.into(),
            r#"cmd={\"admin_password\": \"[secret]\", "a": 1}"#,
        ),
        (
            "rbd_secret = s2\nGET /b?X-Amz-Signature=ab&c=1".into(),
            "rbd_secret = [secret]\nGET /b?X-Amz-Signature=[secret]&c=1",
        ),
        ("at https://u:p3@host/ said open sesame".into(), "at https://u:[secret]host/ said [secret]"),
        ("client_secret = two words, & more\n".into(), "client_secret = [secret]\n"),
        (r#"{"password": "a \" b, c", "a": 1}"#.into(), r#"{"password": "[secret]", "a": 1}"#),
        (r#"cmd={\"token\": \"a b\"} done"#.into(), r#"cmd={\"token\": \"[secret]\"} done"#),
        ("with passphrase='a b' set".into(), "with passphrase='[secret]' set"),
        ("osd.1 is down at http://host:80/a@b".into(), "osd.1 is down at http://host:80/a@b"),
    ] {
        assert_eq!(redactor.redact(&line), redacted);
    }
}
