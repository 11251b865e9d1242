//! LDAP directories in a cluster's file.

use deploy_core::spec::Spec;

const TABLE: &str = "[ldap.corp]\nurl = ['ldaps://a.test', 'ldaps://b.test']\nsuffix = 'dc=test'\n";

fn parse(tables: &str) -> Result<Spec, String> {
    Spec::parse(&format!("[hosts.a]\nroles = ['mon', 'cloud']\n{tables}"))
}

#[test]
fn the_examples_of_the_guide_are_valid() {
    let guide = include_str!("../../../../../docs/cloud/directory.md");
    let examples = Vec::from_iter(guide.split("```").filter_map(|block| block.strip_prefix("toml\n")));
    assert_eq!(examples.len(), 2);

    for example in examples {
        assert_eq!(Vec::from_iter(parse(example).unwrap().needed_files()), ["corp-ca.pem", "ldap-password"]);
    }
}

#[test]
fn a_table_becomes_keystones_section() {
    let spec = parse(&format!("{TABLE}user_filter = '(cn=a$)'\npage_size = 7")).unwrap();
    let expected = "[ldap]\npage_size = \"7\"\nsuffix = \"dc=test\"\nurl = \"ldaps://a.test,ldaps://b.test\"\n\
                    user_filter = \"(cn=a$$)\"\n";
    assert_eq!(spec.ldap.0["corp"].to_file(), expected);
}

#[test]
fn a_wrong_table_is_refused_with_its_cause() {
    for (line, cause) in [
        ("user = 'u'\npassword = 'hunter2'", "set password_file"),
        ("user = 'u'\npassword_file = '/etc/secret'", "no file of this folder"),
        ("user_filter = \"(a=b)\\n[x]\"", "not one line"),
        ("query_scope = 'all'", "[ldap.corp]: query_scope: expected one or sub"),
        ("usr = 'u'", "usr is no option"),
    ] {
        let error = parse(&format!("{TABLE}{line}")).err().unwrap();
        assert!(error.contains(cause), "{error}");
        assert!(!error.contains("hunter2"), "{error}");
    }

    assert!(parse("[ldap]\nurl = 'ldaps://a.test'").err().unwrap().contains("[ldap.DOMAIN]"));
}
