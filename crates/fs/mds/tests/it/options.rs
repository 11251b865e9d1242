//! The daemon's flags and options.

use mds::options::{configure, read, set_in_vain, split_flags};
use mds_core::daemon::Options;
use runtime::Config;
use runtime::Identity;
use types::options as stock;

fn parse(line: &str) -> anyhow::Result<(Vec<String>, Config)> {
    let (rest, own) = split_flags(line.split(' ').map(str::to_owned).collect())?;
    let mut config = Config::new(Identity::new("mds", "a"));
    configure(&mut config, &own)?;
    Ok((rest, config))
}

#[test]
fn flags_reach_the_options_in_each_spelling() {
    let (rest, config) = parse("-f --mds-join-fs files --id a --mds_beacon_grace=30").unwrap();
    assert_eq!(rest, ["-f", "--id", "a"]);
    let (options, _) = read(&config);
    assert_eq!((options.join_fs.as_str(), options.beacon_grace.as_secs()), ("files", 30));
    assert_eq!(config.str("keyring"), "/var/lib/ceph/mds/ceph-a/keyring");
    assert_eq!(parse("--mds-data /srv/a").unwrap().1.str("keyring"), "/srv/a/keyring");
}

#[test]
fn what_would_not_be_obeyed_is_refused_or_named() {
    for (line, error) in [
        ("--mds-bal-interval 5", "--mds-bal-interval has no effect"),
        ("--mds-beacon-grace", "requires an argument"),
        ("--mds-beacon-grace soon", "invalid value 'soon'"),
        ("--mds-beacon-grace 0", "from 0.1"),
    ] {
        let message = parse(line).unwrap_err().to_string();
        assert!(message.contains(error), "{line}: {message}");
    }

    let mut config = parse("-f").unwrap().1;
    config.load_text("[mds]\nmds bal interval = 5\nmds beacon grace = 20\n").unwrap();
    assert_eq!(set_in_vain(&config), ["mds_bal_interval"]);
}

#[test]
fn every_option_is_documented_and_one_of_stocks_and_takes_its_default() {
    let page = include_str!("../../../../../docs/reference/options.md");
    for name in Options::names() {
        assert!(page.contains(&format!("`{name}`")), "docs/reference/options.md lacks {name}");
        let option = stock::find(name).unwrap_or_else(|| panic!("stock has no {name}"));
        assert_eq!(Options::default().set(name, &stock::check(&option, option.default).unwrap()), Ok(()));
    }
}
