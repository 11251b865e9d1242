//! `openrc` and `clouds.yaml` when the cloud gains TLS.

use std::fs;
use std::path::Path;
use tls::client_files::{FINGERPRINT_VARIABLE, moved, secure, variable};
use tls_core::Fingerprint;
use tls_core::api::Roots;

#[test]
fn the_files_of_this_cloud_change_once() {
    let dir = tempfile::Builder::new().prefix("it's ").tempdir().unwrap();
    let openrc = dir.path().join("openrc");
    let yaml = dir.path().join("clouds.yaml");
    let cloud = |name: &str, url: &str| format!("  {name}:\n    auth:\n      auth_url: {url}\n");
    let other = cloud("other", "http://b:1/v3");
    fs::write(&openrc, "export OS_AUTH_URL=\"http://a:1/v3\"\nexport OS_PASSWORD=p").unwrap();
    fs::write(&yaml, format!("clouds:\n{other}{}", cloud("loligo", "http://a:1/v3"))).unwrap();
    let roots = Roots {
        api: "A".into(),
        fingerprint: Fingerprint::of(b"A"),
        console: "C".into(),
        other_fingerprint: None,
    };
    secure(&openrc, &roots).unwrap();
    secure(&openrc, &roots).unwrap();

    let show = r#". "$0"; echo "$OS_AUTH_URL $OS_PASSWORD $(cat "$OS_CACERT")""#;
    let shown = std::process::Command::new("sh").args(["-c", show]).arg(&openrc).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&shown.stdout), "https://a:1/v3 p A\n");
    let relocated = |path| moved(&fs::read_to_string(path).unwrap(), dir.path(), Path::new("/w"));
    let ours = "  loligo:\n    cacert: \"/w/ca.pem\"\n    auth:\n      auth_url: https://a:1/v3\n";
    assert_eq!(relocated(&yaml), format!("clouds:\n{other}{ours}"));
    let text = relocated(&openrc);
    assert_eq!((variable(&text, "OS_CACERT"), text.lines().count()), (Some("/w/ca.pem"), 4));
    assert_eq!(variable(&text, FINGERPRINT_VARIABLE).unwrap().parse(), Ok(roots.fingerprint));
}
