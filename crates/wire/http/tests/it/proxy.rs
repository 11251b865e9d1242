//! Which proxy the environment names for a URL.

use http::Proxy;
use std::io;

fn choose(url: &str, variables: &[(&str, &str)]) -> io::Result<Option<Proxy>> {
    let environment = |name: &str| Some(variables.iter().find(|(known, _)| *known == name)?.1.to_owned());
    Proxy::for_url(&url.parse().unwrap(), &environment)
}

#[test]
fn each_scheme_has_its_variable_in_either_case() {
    let variables = [("HTTPS_PROXY", ""), ("https_proxy", "one:3128"), ("HTTP_PROXY", "http://[fd00::2]/")];
    assert_eq!(choose("https://s3.test", &variables).unwrap().unwrap().authority, "one:3128");
    assert_eq!(choose("http://s3.test", &variables).unwrap().unwrap().authority, "[fd00::2]:80");
    assert_eq!(choose("http://s3.test", &variables[..2]).unwrap(), None);
}

#[test]
fn a_login_is_decoded_and_never_shown() {
    let proxy = choose("https://s3.test", &[("HTTPS_PROXY", "http://me:a%40b@one:8")]).unwrap().unwrap();
    assert_eq!(proxy.authorization.as_deref(), Some("Basic bWU6YUBi"));
    assert_eq!(format!("{proxy:?}"), "one:8");

    for bad in ["socks5://me:secret@one:8", "https://me:secret@one", "http://me:1/secret@one", "one:secret"] {
        let why = choose("https://s3.test", &[("HTTPS_PROXY", bad)]).unwrap_err().to_string();
        assert_eq!(why, "HTTPS_PROXY is not of the form http://[USER:PASSWORD@]HOST:PORT");
    }
}

#[test]
fn loopback_and_the_exceptions_are_reached_directly() {
    for (host, exceptions, is_direct) in [
        ("localhost", "", true),
        ("127.0.0.2:9000", "", true),
        ("[::1]", "", true),
        ("nas.site.test", "", false),
        ("nas.site.test.", ",", false),
        ("nas.site.test", "other, SITE.test", true),
        ("nas.site.test", ".site.test", true),
        ("nas.site.test", "*.site.test", true),
        ("site.test", ".site.test", true),
        ("offsite.test", "site.test", false),
        ("site.test", "site.test:443", true),
        ("site.test:9000", "site.test:443", false),
        ("10.1.2.3", "10.0.0.0/8", true),
        ("10.1.2.3", "10.1.2.3", true),
        ("10.1.2.3:9000", "10.1.2.3:9000", true),
        ("10.1.2.3", "2.3,10.1.3.0/24", false),
        ("[fd00::1]", "fd00::/8", true),
        ("10.1.2.3", "*", true),
    ] {
        let proxy = choose(&format!("https://{host}"), &[("HTTPS_PROXY", "one:8"), ("no_proxy", exceptions)]);
        assert_eq!(proxy.unwrap().is_none(), is_direct, "{host} with {exceptions:?}");
    }
}
