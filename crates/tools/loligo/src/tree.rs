//! `loligo commands`: clap's tree of commands as JSON. The tests check the conventions on it, and make
//! `docs/reference/commands.md` from it.

use crate::help;
use clap::{Arg, ArgAction, Command};
use serde::Serialize;

#[derive(Serialize)]
struct Node {
    name: String,
    /// Its heading in the program's help. Only the program's own subcommands have one.
    group: Option<&'static str>,
    aliases: Vec<String>,
    about: String,
    after_help: Option<String>,
    /// clap passes all arguments on unread.
    has_own_parser: bool,
    args: Vec<Argument>,
    commands: Vec<Node>,
}

#[derive(Serialize)]
struct Argument {
    long: Option<String>,
    short: Option<char>,
    /// The placeholder of its value. A switch has none.
    value: Option<String>,
    is_value_optional: bool,
    is_required: bool,
    is_repeatable: bool,
    help: String,
    default: Vec<String>,
    choices: Vec<String>,
}

fn describe_arg(arg: &Arg) -> Argument {
    let takes_value = arg.get_action().takes_values();
    let placeholder = arg.get_value_names().and_then(<[_]>::first).map(ToString::to_string);
    let default = arg.get_default_values().iter().map(|value| value.to_string_lossy().into_owned());
    let choices = arg.get_possible_values().into_iter().filter(|choice| !choice.is_hide_set());

    Argument {
        long: arg.get_long().map(str::to_owned),
        short: arg.get_short(),
        value: placeholder.filter(|_| takes_value),
        is_value_optional: arg.get_num_args().is_some_and(|count| count.min_values() == 0),
        is_required: arg.is_required_set(),
        is_repeatable: matches!(arg.get_action(), ArgAction::Append),
        help: arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default(),
        default: default.filter(|_| takes_value).collect(),
        choices: choices.map(|choice| choice.get_name().to_owned()).collect(),
    }
}

fn describe(command: &Command) -> Node {
    let args = command.get_arguments().filter(|arg| !arg.is_hide_set() && arg.get_id() != "help");
    Node {
        name: command.get_name().to_owned(),
        group: None,
        aliases: command.get_visible_aliases().map(str::to_owned).collect(),
        about: command.get_long_about().or(command.get_about()).map(ToString::to_string).unwrap_or_default(),
        after_help: command.get_after_help().map(ToString::to_string),
        has_own_parser: command.is_disable_help_flag_set(),
        args: args.map(describe_arg).collect(),
        commands: command.get_subcommands().filter(|below| !below.is_hide_set()).map(describe).collect(),
    }
}

/// Prints all commands that are not hidden, in the order of the help. Each lists the flags that it inherits.
pub fn print(all: Command) -> anyhow::Result<()> {
    let mut all = all.disable_help_subcommand(true);
    all.build();

    let mut root = describe(&all);
    let mut ungrouped = std::mem::take(&mut root.commands);
    for (heading, commands) in help::groups(&all) {
        for command in commands {
            let named = ungrouped.extract_if(.., |node| node.name == command.get_name());
            root.commands.extend(named.map(|node| Node { group: Some(heading), ..node }));
        }
    }

    root.commands.extend(ungrouped);
    Ok(runtime::say::line(&serde_json::to_string_pretty(&root)?)?)
}
