//! Refuses the flags that a daemon would not obey, before it does anything.
//!
//! [`DaemonArgs`] parses the flags of all of stock's daemons. Most of them ask for an action other than a
//! start, such as `--mkfs`. Ignoring one would start a daemon that the operator wanted to stay down.

use crate::flags::{DaemonArgs, FlagError};
use crate::no_effect::has_no_effect;

/// A flag that a daemon obeys instead of starting. Names have underscores.
#[derive(Clone, Copy, Debug)]
pub struct Action {
    pub flag: &'static str,
    /// Flags that may accompany it.
    pub with: &'static [&'static str],
}

/// No daemon here fetches the central configuration before it starts, so all obey this.
const NO_MON_CONFIG: &str = "no_mon_config";
/// Every daemon prints its options.
pub(crate) const SHOW_CONFIG: Action = Action { flag: "show_config", with: &[] };

fn spelled(name: &str) -> String {
    format!("--{}", name.replace('_', "-"))
}

/// Checks that a daemon of `kind` with these `actions` obeys all of `args`.
pub(crate) fn check(args: &DaemonArgs, kind: &str, actions: &[Action]) -> Result<(), FlagError> {
    if !args.rest.is_empty() {
        return Err(FlagError::TooMany(args.rest.clone()));
    }
    if let Some(given) = args.kind.clone().filter(|given| given != kind) {
        return Err(FlagError::WrongKind { given, own: kind.to_owned() });
    }
    if let Some((name, _)) = args.options.iter().find(|(name, value)| has_no_effect(name, value)) {
        return Err(FlagError::NoEffect(spelled(name)));
    }

    let given = args.switches.iter().chain(args.values.keys()).map(String::as_str);
    let given: Vec<&str> = given.filter(|flag| *flag != NO_MON_CONFIG).collect();
    let actions = || actions.iter().chain([&SHOW_CONFIG]);
    let chosen = actions().find(|action| given.contains(&action.flag));
    let is_obeyed = |flag: &str| chosen.is_some_and(|a| a.flag == flag || a.with.contains(&flag));
    let Some(flag) = given.iter().copied().find(|flag| !is_obeyed(flag)) else { return Ok(()) };
    if let Some(chosen) = chosen.filter(|_| actions().any(|action| action.flag == flag)) {
        return Err(FlagError::Conflict(spelled(chosen.flag), spelled(flag)));
    }

    Err(match actions().find(|action| action.with.contains(&flag)) {
        Some(action) => FlagError::Needs(spelled(flag), spelled(action.flag)),
        None => FlagError::Unsupported(spelled(flag)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACTIONS: &[Action] = &[
        Action { flag: "mkfs", with: &["monmap", "mkkey"] },
        Action { flag: "mkkey", with: &[] },
        Action { flag: "inject_monmap", with: &[] },
    ];

    fn parse(line: &str) -> DaemonArgs {
        DaemonArgs::parse(line.split(' ').map(str::to_owned)).unwrap()
    }

    #[test]
    fn the_flags_of_units_and_deployment_tools_pass() {
        for line in [
            "-f --cluster ceph --id 3 --setuser ceph --setgroup ceph",
            "--cluster ceph --osd-objectstore bluestore --mkfs -i 3 --monmap /m --mkkey --no-mon-config",
            "-n osd.3 --mkkey",
            "-i 3 --show-config",
            "-i 3 --cephx-require-signatures --ms-crc-data=true --debug-osd 20",
        ] {
            assert_eq!(check(&parse(line), "osd", ACTIONS), Ok(()), "{line}");
        }
    }

    #[test]
    fn a_flag_that_would_be_ignored_is_named() {
        for (line, error) in [
            ("--flush-journal", "--flush-journal is not supported by this daemon"),
            ("--mkfs --compact", "--compact is not supported by this daemon"),
            ("--monmap /m", "--monmap is only obeyed together with --mkfs"),
            ("--mkfs --inject-monmap /m", "--mkfs and --inject-monmap cannot be given together"),
            ("-i 3 mkfs", "too many arguments: [mkfs]"),
            ("-n mds.a", "-n names a daemon of the type mds, but this is osd"),
            ("--mon-osd-cache-size 2", "--mon-osd-cache-size has no effect in loligo: leave it out"),
            ("--no-ms-crc-data", "--ms-crc-data has no effect in loligo: leave it out"),
        ] {
            assert_eq!(check(&parse(line), "osd", ACTIONS).unwrap_err().to_string(), error);
        }

        assert_eq!(check(&parse("--mkfs"), "cloud", &[]), Err(FlagError::Unsupported("--mkfs".into())));
    }

    #[test]
    fn the_word_behind_a_switch_may_be_its_value() {
        let args = parse("--ms-bind-msgr1 false --log-to-stderr -f");
        let options: Vec<(&str, &str)> = args.options.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
        assert_eq!(options, [("ms_bind_msgr1", "false"), ("log_to_stderr", "true")]);
        assert!(args.rest.is_empty() && args.foreground);
    }
}
