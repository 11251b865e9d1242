//! Commands that are told to one monitor and that its process answers, not the core: its options and its log.

use serde_json::{Value, json};

/// Commands that the process answers, not the core: declaration, and what it does.
const OF_PROCESS: &[(&str, &str)] = &[
    ("config diff", "dump diff of current config and default config"),
    (
        "config diff get name=var,type=CephString",
        "dump diff get <field>: dump diff of current and default config setting <field>",
    ),
    ("config get name=var,type=CephString", "config get <field>: get the config value"),
    ("config help name=var,type=CephString,req=false", "get config setting schema and descriptions"),
    (
        "config set name=var,type=CephString name=val,type=CephString,n=N",
        "config set <field> <val> [<val> ...]: set a config variable",
    ),
    ("config show", "dump current config settings"),
    ("config unset name=var,type=CephString", "config unset <field>: unset a config variable"),
    (
        "injectargs name=injected_args,type=CephString,n=N",
        "inject configuration arguments into running daemon",
    ),
    ("log flush", "flush log entries to log file"),
    ("log reopen", "reopen log file"),
];

/// Prefixes of the commands that the process answers.
pub fn prefixes() -> impl Iterator<Item = &'static str> {
    OF_PROCESS.iter().map(|(declaration, _)| command::signature::prefix(declaration))
}

/// True for a command that the process answers.
pub fn is_of_process(prefix: &str) -> bool {
    prefixes().any(|p| p == prefix)
}

/// Descriptions of the commands that the process answers.
pub(crate) fn descriptions() -> impl Iterator<Item = Value> {
    OF_PROCESS.iter().map(|(d, help)| json!({"sig": command::signature::json(d), "help": help}))
}
