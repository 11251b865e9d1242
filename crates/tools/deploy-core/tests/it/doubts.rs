//! Slips in `cluster.toml` that are no errors.

use deploy_core::doubts;
use deploy_core::spec::Spec;

fn file(top: &str, roles: &[&str]) -> String {
    let host = |(n, roles)| format!("hosts.h{n}.roles = [{roles}]\n");
    let hosts: String = roles.iter().enumerate().map(host).collect();
    format!("public_network = '10.0.0.0/24'\n{top}\n{hosts}")
}

fn doubts_of(top: &str, roles: &[&str]) -> Vec<String> {
    doubts::of(&Spec::parse(&file(top, roles)).unwrap())
}

const BOTH: &str = "'mon', 'cloud'";
const ADDRESS: &str = "cloud_address = '10.0.0.9'";

fn schedule(selector: &str) -> String {
    format!(
        "schedules.night = {{ job = 'snapshot', when = 'hourly', select = ['{selector}'], keep.last = 1 }}"
    )
}

#[test]
fn each_slip_gets_one_warning() {
    for (top, roles, words) in [
        ("", &["'mon'", "'mon'"][..], "two monitors"),
        ("", &["'mon'"; 4], "4 monitors"),
        (ADDRESS, &[BOTH, BOTH, "'mon'"], "two cloud nodes"),
        ("", &[BOTH; 3], "no cloud_address"),
        ("cloud_address = '10.0.1.9'", &[BOTH; 3], "outside public_network"),
        ("cloud_address = '10.0.0.255'", &[BOTH; 3], "last address"),
        ("cloud_address = '10.0.0.9'\nhosts.h0.address = '10.0.0.9'", &[BOTH; 3], "is the address of h0"),
        ("hosts.h0.ssh = 'x'\nhosts.h1.ssh = 'x'", &["'mon'"; 3], "h0 and h1 have the same ssh destination"),
        ("dashboard_port = 6789", &["'mon'"], "port of the monitors"),
        (&schedule("server:web"), &[BOTH], "server:web selects by id"),
    ] {
        let found = doubts_of(top, roles);
        assert!(matches!(&found[..], [only] if only.contains(words)), "{words}: {found:?}");
    }
}

#[test]
fn the_usual_layouts_get_none() {
    assert_eq!(doubts_of(ADDRESS, &[BOTH; 3]), [""; 0]);
    assert_eq!(doubts_of(&schedule("server:8a1c2f60-0d5e-4c57-9a55-0123456789ab"), &[BOTH]), [""; 0]);
}

#[test]
fn two_hosts_cannot_have_one_tunnel_address() {
    let twice = "hosts.h1.tunnel_address = '10.0.0.1'\nhosts.h2.tunnel_address = '10.0.0.1'";
    let why = Spec::parse(&file(twice, &[BOTH, "'compute'", "'compute'"])).unwrap_err();
    assert!(why.contains("h1 and h2 have the same tunnel_address"), "{why}");
}
