//! The table `[designate]`, as a section of `cloud.conf`.

use deploy_core::designate::{Designate, with_section};
use deploy_core::openid::{self, OpenId};

fn section(table: &str) -> Result<String, String> {
    toml::from_str::<Designate>(table).unwrap().section()
}

#[test]
fn a_second_apply_changes_nothing_and_a_removal_leaves_the_rest() {
    let sign_on = "issuer = 'https://id.example.com'\nclient_id = 'c'\nclient_secret_file = 'f'";
    let sign_on = toml::from_str::<OpenId>(sign_on).unwrap().section("secret", "ca").unwrap();
    let before = openid::with_section("[token]\nexpiration = 60", &sign_on);

    let section = section("url = 'http://dns.example.com:9001'").unwrap();
    let conf = with_section(&before, &section);
    assert!(conf.contains("\n[designate]\nurl = \"http://dns.example.com:9001\"\n#"), "{conf}");
    assert_eq!(openid::with_section(&conf, &sign_on), conf);
    assert_eq!(with_section(&conf, &section), conf);
    assert_eq!(with_section(&conf, ""), before);
}

#[test]
fn a_wrong_table_is_refused_with_its_key() {
    for (table, key) in [
        ("url = 'dns.example.com'", "url"),
        ("url = 'http://a'\nallow_reverse_dns_lookup = true", "ptr_zone_email"),
        ("url = 'http://a'\nusername = \"a\\n[token]\"", "username"),
    ] {
        assert!(section(table).unwrap_err().contains(key), "{table}");
    }
}
