//! The plans of the table `[acme]`.

use super::{SPEC, apply, has_in_order, running};
use deploy_core::spec::Spec;

#[test]
fn a_dns_hook_reaches_the_stewards_before_the_settings() {
    let table = "[acme]\ndirectory = 'https://ca.test/dir'\nagree_tos = true\ndashboard = ['a.test']";
    let spec = format!("{SPEC}\n{table}\ndns_hook_file = 'hook'");
    let mut world = running();
    has_in_order(&apply(&world, &spec), &["refused: hook is missing"]);

    world.files.insert("hook".into());
    has_in_order(&apply(&world, &spec), &["c: install hook as the DNS hook", "set targets"]);
    assert!(!apply(&world, &format!("{SPEC}\n{table}")).contains("DNS hook"));
}

#[test]
fn each_host_that_runs_guests_gets_a_certificate_for_its_consoles() {
    let spec = "hosts.a = { roles = ['mon', 'cloud', 'compute'] }
        hosts.B = { roles = ['compute'] }
        hosts.c = { roles = ['compute'], hypervisor = 'fake' }
        acme = { directory = 'https://ca.test/dir', agree_tos = true, console_domain = 'example.org' }";
    let acme = Spec::parse(spec).unwrap().steward().acme_without_secrets().unwrap();

    let lines = acme.certificates().into_iter().map(|(service, names)| format!("{service} {names:?}"));
    assert!(lines.eq([r#"console.B {"b.example.org"}"#, r#"console.a {"a.example.org"}"#]));
}
