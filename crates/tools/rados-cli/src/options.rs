//! The options of `rados`: which words of the command line are the program's own. Pure.
//!
//! As stock's: options may stand anywhere before `--`, `-` and `_` are the same in long ones, and words that
//! are no known option belong to the command.

use super::fail::Fail;
use super::word::Word;

/// What the options say.
#[derive(Debug, Default)]
pub struct Options {
    pub pool: Option<String>,
    pub target_pool: Option<String>,
    pub locator: Option<Word>,
    pub target_locator: Option<Word>,
    pub nspace: Option<Word>,
    pub target_nspace: Option<Word>,
    pub snap: Option<String>,
    pub snap_id: Option<u64>,
    pub pg: Option<String>,
    pub format: Option<String>,
    pub pretty: bool,
    pub output: Option<Word>,
    pub input_file: Option<Word>,
    pub omap_key_file: Option<Word>,
    pub name_file: Option<Word>,
    pub create: bool,
    pub all: bool,
    pub default: bool,
    pub force_full: bool,
    pub in_place: bool,
    pub offset: Option<u64>,
    /// Bytes of one request.
    pub op_size: Option<u64>,
    pub object_size: Option<u64>,
    pub max_objects: Option<u64>,
    /// Requests at once.
    pub ios: Option<u64>,
    pub run_name: Option<String>,
    pub prefix: Option<String>,
    pub show_time: bool,
    pub no_cleanup: bool,
    pub no_hints: bool,
    pub no_verify: bool,
    pub reuse: bool,
    pub write_object: bool,
    pub write_omap: bool,
    pub write_xattr: bool,
    pub lock_tag: Option<String>,
    pub lock_cookie: Option<String>,
    pub lock_description: Option<String>,
    pub lock_duration: Option<String>,
    pub lock_type: Option<String>,
    pub conf: Option<String>,
    pub cluster: Option<String>,
    pub id: Option<String>,
    pub name: Option<String>,
    pub version: bool,
    /// Options that only absent commands have, and the user's spelling of them.
    pub absent: Option<String>,
}

/// Where the value of an option goes.
enum Slot<'a> {
    Text(&'a mut Option<String>),
    /// A name or a path of any bytes.
    Bytes(&'a mut Option<Word>),
    /// The same for the configuration, which takes it [`runtime::escaped`].
    Escaped(&'a mut Option<String>),
    Number(&'a mut Option<u64>),
    Switch(&'a mut bool),
    /// It is read for the sake of the error.
    Absent {
        has_value: bool,
    },
}

impl Options {
    fn slot(&mut self, option: &str) -> Option<Slot<'_>> {
        use Slot::{Absent, Bytes, Escaped, Number, Switch, Text};
        Some(match option {
            "-p" | "--pool" => Text(&mut self.pool),
            "--target-pool" => Text(&mut self.target_pool),
            "--object-locator" => Bytes(&mut self.locator),
            "--target-locator" => Bytes(&mut self.target_locator),
            "-N" | "--namespace" => Bytes(&mut self.nspace),
            "--target-nspace" => Bytes(&mut self.target_nspace),
            "-s" | "--snap" => Text(&mut self.snap),
            "-S" | "--snapid" => Number(&mut self.snap_id),
            "--pgid" => Text(&mut self.pg),
            "-f" | "--format" => Text(&mut self.format),
            "--pretty-format" => Switch(&mut self.pretty),
            "-o" | "--output" => Bytes(&mut self.output),
            "--input-file" => Bytes(&mut self.input_file),
            "--omap-key-file" => Bytes(&mut self.omap_key_file),
            "--obj-name-file" => Bytes(&mut self.name_file),
            "-C" | "--create" | "--create-pool" => Switch(&mut self.create),
            "--all" => Switch(&mut self.all),
            "--default" => Switch(&mut self.default),
            "--force-full" => Switch(&mut self.force_full),
            "--in-place" => Switch(&mut self.in_place),
            "--offset" => Number(&mut self.offset),
            "-b" | "--block-size" => Number(&mut self.op_size),
            "-O" | "--object-size" => Number(&mut self.object_size),
            "--max-objects" => Number(&mut self.max_objects),
            "-t" | "--concurrent-ios" => Number(&mut self.ios),
            "--run-name" => Text(&mut self.run_name),
            "--prefix" => Text(&mut self.prefix),
            "--show-time" => Switch(&mut self.show_time),
            "--no-cleanup" => Switch(&mut self.no_cleanup),
            "--no-hints" => Switch(&mut self.no_hints),
            "--no-verify" => Switch(&mut self.no_verify),
            "--reuse-bench" => Switch(&mut self.reuse),
            "--write-object" => Switch(&mut self.write_object),
            "--write-omap" => Switch(&mut self.write_omap),
            "--write-xattr" => Switch(&mut self.write_xattr),
            "--lock-tag" => Text(&mut self.lock_tag),
            "--lock-cookie" => Text(&mut self.lock_cookie),
            "--lock-description" => Text(&mut self.lock_description),
            "--lock-duration" => Text(&mut self.lock_duration),
            "--lock-type" => Text(&mut self.lock_type),
            "-c" | "--conf" => Escaped(&mut self.conf),
            "--cluster" => Text(&mut self.cluster),
            "--id" | "--user" => Text(&mut self.id),
            "-n" | "--name" => Text(&mut self.name),
            "-v" | "--version" => Switch(&mut self.version),
            "--striper" | "--with-clones" | "--with-reference" => Absent { has_value: false },
            "--num-objects"
            | "--min-object-size"
            | "--max-object-size"
            | "--min-op-len"
            | "--max-op-len"
            | "--max-ops"
            | "--max-backlog"
            | "--read-percent"
            | "--target-throughput"
            | "--run-length"
            | "--offset-align" => Absent { has_value: true },
            _ => return None,
        })
    }

    /// Takes the options out of the words; the command's stay.
    pub fn take(&mut self, words: Vec<String>) -> Result<Vec<Word>, Fail> {
        let mut rest = Vec::new();
        let mut words = words.into_iter();
        while let Some(word) = words.next() {
            if word == "--" {
                rest.extend(words.map(Word::new));
                break;
            }

            let (option, glued) = match word.split_once('=') {
                Some((o, v)) if o.starts_with("--") => (o.to_owned(), Some(v.to_owned())),
                _ => (word.clone(), None),
            };
            let option = if option.starts_with("--") { option.replace('_', "-") } else { option };
            let Some(slot) = self.slot(&option) else {
                rest.push(Word::new(word));
                continue;
            };

            let mut value = || {
                let lacking = || Fail::Message(format!("Option {word} requires an argument."));
                glued.clone().or_else(|| words.next()).ok_or_else(lacking)
            };
            match slot {
                Slot::Text(to) => *to = Some(Word::new(value()?).text()?.to_owned()),
                Slot::Bytes(to) => *to = Some(Word::new(value()?)),
                Slot::Escaped(to) => *to = Some(value()?),
                Slot::Switch(to) => *to = true,
                Slot::Number(to) => {
                    let name = match option.as_str() {
                        "-b" => "block-size",
                        "-O" => "object-size",
                        "-t" => "concurrent-ios",
                        "-S" => "snapid",
                        long => long.trim_start_matches('-'),
                    };
                    *to = Some(size(&value()?).map_err(|why| Fail::Option(invalid(name, &why)))?);
                }
                Slot::Absent { has_value } => {
                    if has_value {
                        value()?;
                    }
                    self.absent = Some(option);
                }
            }
        }

        Ok(rest)
    }
}

/// Stock's complaint about an option's value.
pub fn invalid(option: &str, why: &str) -> String {
    format!("Invalid value for {option}: {why}")
}

/// A number with a unit: `4096`, `4K`, `4Ki`.
pub fn size(text: &str) -> Result<u64, String> {
    if text.is_empty() {
        return Err("strict_iecstrtoll: value not specified".into());
    }

    let at = text.find(|c: char| !c.is_ascii_digit() && c != '-' && c != '+').unwrap_or(text.len());
    let (digits, unit) = text.split_at(at);
    let shift = match unit {
        "" | "B" => 0,
        "Bi" => return Err("strict_iecstrtoll: illegal prefix \"Bi\"".into()),
        _ if unit.len() > 2 => return Err("strict_iecstrtoll: illegal prefix (length > 2)".into()),
        _ => match "KMGTPE".find(&unit[..unit.chars().next().map_or(0, char::len_utf8)]) {
            Some(at) => 10 * (at as u32 + 1),
            None => return Err("strict_iecstrtoll: unit prefix not recognized".into()),
        },
    };

    let n: u64 = digits.parse().map_err(|_| not_integer(digits))?;
    n.checked_mul(1 << shift).ok_or_else(|| "strict_iecstrtoll: the option value is too large".to_owned())
}

/// Stock's words for text that is no number.
pub fn not_integer(text: &str) -> String {
    format!("Expected option value to be integer, got '{text}'")
}
