//! [`Args`]: a command line of `rbd`, read by the table of its commands.
//!
//! As stock's parser (Boost's): options may stand anywhere, with their value behind them or behind `=`.
//! Letters may be glued to their value (`-pPOOL`) and to each other (`-la`). All that follows `--` is no
//! option.

use super::fail::Fail;
use super::table::{self, COMMANDS, Command, Kind, Opt};
use runtime::escaped;
use std::collections::BTreeMap;
use types::rbd::feature;

#[derive(Debug)]
pub struct Args {
    pub command: &'static Command,
    /// Words behind it.
    positionals: Vec<String>,
    /// Values of the options: as text, and as the number that it stands for.
    options: BTreeMap<&'static str, (String, u64)>,
}

/// Refuses a word that is not UTF-8. Only the paths of files may have any bytes ([`escaped`]).
pub fn require_utf8(word: &str) -> Result<(), Fail> {
    escaped::require_utf8(word).map(drop).map_err(|e| Fail::wrong(e.to_string()))
}

/// A number with a unit: `5`, `4K`, `1Gi`, `512B`.
pub fn bytes(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let unit = unit.strip_suffix('i').filter(|u| !u.is_empty()).unwrap_or(unit);
    let shift = match unit {
        "" | "B" => 0,
        "K" => 10,
        "M" => 20,
        "G" => 30,
        "T" => 40,
        "P" => 50,
        "E" => 60,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(1 << shift)
}

impl Kind {
    /// The number that a value stands for; `None` when it cannot be one.
    fn read(self, text: &str) -> Option<u64> {
        match self {
            Kind::Switch | Kind::Text => Some(0),
            Kind::Mib if text.ends_with(|c: char| c.is_ascii_digit()) => bytes(text)?.checked_mul(1 << 20),
            Kind::Mib | Kind::Bytes => bytes(text),
            Kind::Number => text.parse().ok(),
            Kind::Fraction => text.parse::<f32>().ok().filter(|f| (0.0..=1.0).contains(f)).map(|_| 0),
            Kind::Order => text.parse().ok().filter(|n| (12..=25).contains(n)),
            Kind::Word(words) => {
                words.iter().position(|w| *w == text && !w.is_empty()).and_then(|i| i.try_into().ok())
            }
            Kind::Features => feature::named(text),
        }
    }
}

/// An option in a word, with what is glued to it. `None` for any other word.
fn option_in(word: &str) -> Option<(Option<&'static Opt>, Option<&str>)> {
    if let Some(long) = word.strip_prefix("--").filter(|l| !l.is_empty()) {
        let (name, value) = long.split_once('=').map_or((long, None), |(n, v)| (n, Some(v)));
        return Some((table::option(name), value));
    }

    let mut letters = word.strip_prefix('-').filter(|l| !l.is_empty())?.chars();
    let first = letters.next()?;
    let rest = letters.as_str();
    let option = table::OPTIONS.iter().find(|o| o.short == first && first != ' ');
    Some((option, Some(rest).filter(|r| !r.is_empty())))
}

/// The words that are no options or their values.
fn plain_words(words: &[String]) -> Vec<String> {
    let mut plain = Vec::new();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        if word == "--" {
            plain.extend(words.cloned());
            break;
        }

        match option_in(word) {
            None => plain.push(word.clone()),
            Some((Some(o), _)) if o.kind == Kind::Switch => {}
            Some((_, Some(_))) => {}
            Some((_, None)) => drop(words.next()),
        }
    }

    plain
}

/// The command that a line means. The one with most words wins.
pub fn command(words: &[String]) -> Option<(&'static Command, usize)> {
    let found = COMMANDS.iter().filter_map(|c| c.matches(words).map(|n| (c, n)));
    found.max_by_key(|(_, n)| *n)
}

/// Reads a command line. An error holds the words that are no command.
pub fn parse(words: &[String]) -> Result<Result<Args, Fail>, Vec<String>> {
    let plain = plain_words(words);
    let Some((command, taken)) = command(&plain) else { return Err(plain) };
    let mut args = Args { command, positionals: plain[taken..].to_vec(), options: BTreeMap::new() };
    Ok(args.read_options(words).map(|()| args))
}

impl Args {
    fn read_options(&mut self, words: &[String]) -> Result<(), Fail> {
        let mut words = words.iter().take_while(|w| *w != "--");
        while let Some(word) = words.next() {
            let mut rest = word.clone();
            // Letters without a value may be followed by others.
            while let Some((option, glued)) = option_in(&rest) {
                let option = option.filter(|o| self.command.has(o.name));
                let Some(option) = option else {
                    let name = word.split('=').next().unwrap_or(word);
                    return Err(Fail::usage(format!("unrecognised option '{name}'")));
                };
                if option.kind == Kind::Switch {
                    self.options.insert(option.name, (String::new(), 1));
                    let Some(more) = glued.filter(|_| !rest.starts_with("--")) else { break };
                    rest = format!("-{more}");
                    continue;
                }

                let missing = || {
                    Fail::usage(format!("the required argument for option '--{}' is missing", option.name))
                };
                let value = match glued {
                    Some(v) => v.to_owned(),
                    None => words.next().ok_or_else(missing)?.clone(),
                };
                self.take(option, value)?;
                break;
            }
        }

        // Commands with files check their other words where they read them as names.
        if !self.command.has("path") && self.command.words != "encryption format" {
            self.positionals.iter().try_for_each(|word| require_utf8(word))?;
        }

        match self.command.max_positionals() {
            Some(max_positionals) if self.positionals.len() > max_positionals => {
                Err(Fail::usage("too many arguments"))
            }
            _ => Ok(()),
        }
    }

    fn take(&mut self, option: &'static Opt, text: String) -> Result<(), Fail> {
        if option.name != "path" {
            require_utf8(&text)?;
        }

        let Some(number) = option.kind.read(&text) else {
            let shown = if option.kind == Kind::Number { format!("('{text}') ") } else { String::new() };
            return Err(Fail::usage(format!(
                "the argument {shown}for option '--{}' is invalid",
                option.name
            )));
        };

        match self.options.get_mut(option.name) {
            Some((list, _)) if option.name == "options" => *list = format!("{list},{text}"),
            // Features add up.
            Some((_, bits)) if option.kind == Kind::Features => *bits |= number,
            Some(_) => {
                let what = format!("option '--{}' cannot be specified more than once", option.name);
                return Err(Fail::usage(what));
            }
            None => drop(self.options.insert(option.name, (text, number))),
        }

        Ok(())
    }

    /// True when a switch is there.
    pub fn is(&self, name: &str) -> bool {
        self.options.contains_key(name)
    }

    /// An option's text.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(|(text, _)| text.as_str())
    }

    /// An option's number.
    pub fn number(&self, name: &str) -> Option<u64> {
        self.options.get(name).map(|(_, number)| *number)
    }

    /// The positional argument at an index behind the command; an empty one counts as none.
    pub fn positional(&self, at: usize) -> Option<&str> {
        self.positionals.get(at).map(String::as_str).filter(|w| !w.is_empty())
    }

    /// All positional arguments from an index on.
    pub fn positionals_from(&self, at: usize) -> &[String] {
        self.positionals.get(at..).unwrap_or_default()
    }

    /// The positional argument at an index, or stock's complaint.
    pub fn need(&self, at: usize, what: &str) -> Result<&str, Fail> {
        self.positional(at).ok_or_else(|| Fail::wrong(format!("{what} was not specified")))
    }
}

#[cfg(test)]
pub fn line(text: &str) -> Result<Args, Fail> {
    let words: Vec<String> = text.split(' ').map(str::to_owned).collect();
    parse(&words).expect("a command")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_stand_anywhere_in_all_their_forms() {
        let a = line("ls -la rbd --format=json").unwrap_err();
        assert_eq!(a.text, "rbd: unrecognised option '-la'");

        let a = line("trash -prbd ls -la --format json x").unwrap();
        assert_eq!(
            (a.command.words, a.text("pool"), a.is("long"), a.is("all")),
            ("trash list", Some("rbd"), true, true)
        );
        assert_eq!((a.number("format"), a.positional(0), a.positional(1)), (Some(1), Some("x"), None));

        let a = line("create --size 5 a --image-feature layering,exclusive-lock --image-feature journaling")
            .unwrap();
        assert_eq!((a.number("size"), a.number("image-feature")), (Some(5 << 20), Some(0x45)));
        assert_eq!(line("image-meta set -- a --b -c").unwrap().positional(1), Some("--b"));
    }

    #[test]
    fn wrong_options_are_refused_in_stocks_words() {
        let message = |text| line(text).unwrap_err().text;
        assert_eq!(message("create a --size x"), "rbd: the argument for option '--size' is invalid");
        assert_eq!(message("create a --size"), "rbd: the required argument for option '--size' is missing");

        assert_eq!(message("create a --objct 4M"), "rbd: unrecognised option '--objct'");
        assert_eq!(message("info a b"), "rbd: too many arguments");
        assert_eq!(
            message("bench a --io-threads x"),
            "rbd: the argument ('x') for option '--io-threads' is invalid"
        );
        assert_eq!(parse(&["snap".to_owned()]).unwrap_err(), ["snap"]);
    }

    #[test]
    fn only_paths_may_be_other_than_utf8() {
        let read = |bytes: &[u8]| line(&escaped::from_bytes(bytes)).map(drop).map_err(|fail| fail.text);
        let refused = Err(r"rbd: 'b\xfcro' is not valid UTF-8".to_owned());
        assert_eq!(read(b"info b\xfcro"), refused);
        assert_eq!(read(b"export --image b\xfcro -"), refused);
        assert_eq!(read(b"export a b\xfcro"), Ok(()));
        assert_eq!(read(b"export a --path=b\xfcro"), Ok(()));
    }

    #[test]
    fn sizes_have_units() {
        let all = ["4K", "1Gi", "512B", "7", "1KB", "K", "", "99999999E"].map(bytes);
        assert_eq!(all, [Some(4096), Some(1 << 30), Some(512), Some(7), None, None, None, None]);
    }
}
