//! The hosts that get the HTTP proxy.

use super::{SPEC, apply, host, running};

#[test]
fn a_host_with_only_an_s3_gateway_gets_the_proxy_for_its_issuers_keys() {
    let mut world = running();
    let mut spare = host(&mut world, "c").clone();
    spare.hostname = "d".into();
    spare.addresses = vec!["10.0.0.3".parse().unwrap()];
    spare.daemons.clear();
    spare.osds.clear();
    spare.cluster = None;
    world.hosts.insert("d".into(), Ok(spare));

    for (role, gets_it) in [("s3", true), ("admin", false)] {
        let text =
            apply(&world, &format!("proxy.url = 'http://gate:3128'\nhosts.d.roles = ['{role}']\n{SPEC}"));
        assert!(text.contains("a: set the HTTP proxy"), "{text}");
        assert_eq!(text.contains("d: set the HTTP proxy"), gets_it, "{text}");
    }
}
