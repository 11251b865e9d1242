//! What operators write, and the text forms of LDAP.

use crate::settings;
use ldap_core::syntax::{equals, naming_context, normalized};
use ldap_core::{Options, OptionsError, Security, Settings};

/// All of `keystone/conf/ldap.py` in Zed, but for `url` and `suffix`.
const KEYSTONE: &str = "randomize_urls user password query_scope page_size alias_dereferencing debug_level \
    chase_referrals user_tree_dn user_filter user_objectclass user_id_attribute user_name_attribute \
    user_description_attribute user_mail_attribute user_pass_attribute user_enabled_attribute \
    user_enabled_invert user_enabled_mask user_enabled_default user_attribute_ignore \
    user_default_project_id_attribute user_enabled_emulation user_enabled_emulation_dn \
    user_enabled_emulation_use_group_config user_additional_attribute_mapping group_tree_dn group_filter \
    group_objectclass group_id_attribute group_name_attribute group_member_attribute group_members_are_ids \
    group_desc_attribute group_attribute_ignore group_additional_attribute_mapping group_ad_nesting \
    tls_cacertfile tls_cacertdir use_tls tls_req_cert connection_timeout use_pool pool_size pool_retry_max \
    pool_retry_delay pool_connection_timeout pool_connection_lifetime use_auth_pool auth_pool_size \
    auth_pool_connection_lifetime";

#[test]
fn each_option_of_keystone_is_known() {
    let lines = String::from_iter(KEYSTONE.split(' ').map(|option| format!("{option} =\n")));
    let (options, _) =
        Options::parse(&format!("[ldap]\nurl = ldap://a.test\nsuffix = dc=test\n{lines}")).unwrap();
    Settings::parse(&options.with_files(|_| Err(String::new())).unwrap(), "d1").unwrap();

    assert_eq!(settings("user_filtre = (a=b)").unwrap_err(), OptionsError::Unknown("user_filtre".into()));
}

#[test]
fn a_wrong_value_is_refused_by_its_option() {
    for line in [
        "tls_req_cert = allow",
        "tls_cacertdir = /etc/ssl",
        "chase_referrals = true",
        "user = cn=reader",
        "password = secret",
        "user_filter = uid=*",
        "group_filter = (a=b))(|(c=d)",
        "user_name_attribute = uid=*)(cn",
        "user_tree_dn = people",
        "user_enabled_attribute = userAccountControl",
        "user_enabled_default = 512",
        "user_attribute_ignore = email, name",
        "query_scope = base",
        "page_size = -1",
        "sync_interval = 0",
        "backward_compatible_ids = true",
        "group_members_are_ids = true\ngroup_nesting = true",
    ] {
        let error = settings(line).unwrap_err().to_string();
        assert!(error.starts_with(&format!("{}: ", line.split(' ').next().unwrap())), "{line}: {error}");
    }
}

#[test]
fn tls_is_the_default_and_a_url_has_only_a_host_and_a_port() {
    let servers = |url: &str| {
        let (options, _) = Options::parse(&format!("[ldap]\nsuffix = dc=test\nurl = {url}")).unwrap();
        let servers = Settings::parse(&options, "d1").map_err(|e| e.to_string())?.servers;
        Ok::<_, String>(Vec::from_iter(servers.into_iter().map(|s| (s.host, s.port, s.security))))
    };

    let expected = [("a.test".to_owned(), 389, Security::StartTls), ("::1".to_owned(), 636, Security::Tls)];
    assert_eq!(servers("ldap://a.test/, ldaps://[::1]").unwrap(), expected);
    assert_eq!(
        servers("ldap://a.test:7\nuse_tls = False").unwrap(),
        [("a.test".to_owned(), 7, Security::Plain)]
    );
    for wrong in
        ["", "a.test", "ldap://", "ldap:///", "ldapi://a", "ldap://a.test/dc=test", "ldap://u:hunter2@a.test"]
    {
        assert!(!servers(wrong).unwrap_err().contains("hunter2"));
    }
}

#[test]
fn a_file_is_read_as_keystone_reads_it() {
    let text = "\u{feff}# corp\r\n[identity]\r\ndriver = ldap\r\nlist_limit = 5\r\n[ldap] \r\nsuffix: dc=test\r\n\
                user = CORP\\reader \r\npassword = \"a#b;c $$suffix\"\r\nuser_tree_dn = ou=a\\, b,$suffix";
    let (options, unused) = Options::parse(text).unwrap();
    let values = ["user", "password", "user_tree_dn"].map(|option| options.0[option].as_str());

    assert_eq!(values, [r"CORP\reader", "a#b;c $suffix", r"ou=a\, b,dc=test"]);
    assert_eq!(unused, ["[identity] list_limit"]);
    assert_eq!(Options::parse(&options.to_file()).unwrap().0, options);
    assert!(!format!("{options:?}").contains("a#b"));
    assert_eq!(Options::parse("[ldap]\npassword =\nhunter2").unwrap_err(), OptionsError::Syntax(3));
}

#[test]
fn a_value_stays_a_value_in_a_filter() {
    assert_eq!(equals("uid", "*)(ü\\\0".as_bytes()), r"(uid=\2a\29\28\c3\bc\5c\00)");
}

#[test]
fn spellings_of_one_dn_are_equal_and_others_are_not() {
    assert_eq!(normalized(r"CN=Doe\, Jörg , OU=Staff"), normalized(r"cn=doe\2C  j\C3\B6rg,ou=staff"));
    assert_ne!(normalized(r"cn=a\,ou=b"), normalized("cn=a,ou=b"));
    assert_eq!(naming_context(r"OU=a\,dc=x, DC=example, DC=com"), "DC=example,DC=com");
}
