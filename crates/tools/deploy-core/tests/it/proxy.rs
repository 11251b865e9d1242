//! The tables `[proxy]` and `[stores]`.

use deploy_core::spec::Spec;

fn parse(tables: &str) -> Result<Spec, String> {
    Spec::parse(&format!("[hosts.a]\nroles = [\"mon\"]\n{tables}"))
}

#[test]
fn a_password_stays_one_word_of_the_environment() {
    let table = "[proxy]\nurl = 'http://gate:3128'\nuser = 'a b'\npassword_file = 'p'\nno_proxy = ['.lan', '10.0.0.0/8']";
    let url = "http://a%20b:%24%22%40%0AX%3D@gate:3128";
    assert_eq!(
        parse(table).unwrap().proxy.unwrap().environment("\u{feff}$\"@\nX=\r\n").unwrap(),
        format!("HTTPS_PROXY={url}\nHTTP_PROXY={url}\nNO_PROXY=.lan,10.0.0.0/8\n")
    );
}

#[test]
fn what_the_units_cannot_use_is_refused() {
    for (tables, reason) in [
        ("[proxy]\nurl = 'socks5://gate:1080'", "url must be"),
        ("[proxy]\nurl = 'http://me:secret@gate:3128'", "a login goes into"),
        ("[proxy]\nurl = 'http://gate/proxy.pac'", "url must be"),
        ("[proxy]\nurl = 'http://gate'\nuser = 'me'", "needs user and password_file"),
        ("[proxy]\nurl = 'http://gate'\nuser = 'me'\npassword_file = '../p'", "no file of this folder"),
        ("[proxy]\nurl = 'http://gate'\nno_proxy = [\"a\\nB=c\"]", "in no_proxy"),
        ("[stores.nas]\nurl = '/home/backup'", "[stores.nas]: the steward's unit cannot write below /home"),
        ("[stores.nas]\nurl = '/var//./tmp'", "below /var/tmp"),
        ("[stores.nas]\nurl = '/srv/b'\nconnections = 1000", "at most 256"),
        ("[stores.nas]\nurl = '/srv/b'\nupload_limit = '20M'", "is no rate"),
        ("[stores.nas]\nurl = '/srv/b'\nvirtual_host = true", "no settings of S3"),
    ] {
        let why = parse(tables).unwrap_err();
        assert!(why.contains(reason) && !why.contains("secret"), "{why}");
    }

    parse("[stores.nas]\nurl = '/homes/b'\nconnections = 4\nupload_limit = '100Mbit/s'").unwrap();
}
