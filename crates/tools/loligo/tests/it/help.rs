//! The help, the errors for unknown commands, completions and manual pages.

use crate::program::{TREE, finish, loligo, run};
use std::process::Command;

#[test]
fn the_help_lists_each_command_under_its_heading() {
    let help = run("--help").stdout;
    for command in &TREE.commands {
        let heading = format!("\n{}:\n", command.group.as_deref().unwrap());
        let section = help.split_once(&heading).unwrap().1.split("\n\n").next().unwrap();
        assert!(section.lines().any(|line| line.starts_with(&format!("  {} ", command.name))), "{help}");
    }
}

#[test]
fn help_shows_the_flags_of_commands_with_parsers_of_their_own() {
    for (command, expected) in [
        ("cloud", "replace-secret"),
        ("cloud", "--listen"),
        ("cloud member list", "--json"),
        ("agent", "--virt-type"),
        ("hostnet", "--plan"),
        ("mon rebuild", "--set-aside"),
        ("radosgw-admin", "user create"),
    ] {
        let help = run(&format!("help {command}"));
        assert_eq!(help.code, Some(0), "{command}: {help:?}");
        assert!(help.stdout.contains(expected), "{command}: {help:?}");
    }
}

#[test]
fn an_unknown_command_is_named() {
    for line in ["frob", "cloud frob", "cloud --dir /nowhere frob", "agent frob", "hostnet frob"] {
        let run = run(line);
        assert_ne!(run.code, Some(0), "{line}");
        assert!(run.stderr.lines().next().unwrap().contains("frob"), "{line}: {run:?}");
    }
}

#[test]
fn bash_completes_commands_and_flags() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("script"), run("completions bash").stdout).unwrap();

    for (line, expected) in [("loligo cloud mem", "member\n"), ("loligo backup store list --js", "--json\n")]
    {
        let script = format!(
            r#". ./script; COMP_WORDS=({line}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
            _loligo loligo "${{COMP_WORDS[-1]}}" "${{COMP_WORDS[-2]}}"; echo "${{COMPREPLY[@]}}""#
        );
        let completed = finish(Command::new("bash").args(["-c", &script]).current_dir(&dir));
        assert_eq!(completed.stdout, expected, "{completed:?}");
    }

    assert!(run("completions zsh").stdout.starts_with("#compdef loligo"));
    assert!(run("completions fish").stdout.contains("complete -c loligo"));
}

#[test]
fn each_command_of_clap_has_a_manual_page() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(finish(loligo("man-pages man1").current_dir(&dir)).code, Some(0));

    for (path, node) in TREE.descendants() {
        let page = dir.path().join(format!("man1/loligo-{}.1", path.replace(' ', "-")));
        assert_eq!(page.is_file(), !node.has_own_parser, "{path}");
    }
}
