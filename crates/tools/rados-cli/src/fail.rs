//! [`Fail`]: why a command ends early, and [`why`], errnos as stock prints them.

use super::help;
use rados::Errno;
use runtime::say::aside;
use std::io::ErrorKind;

/// The failures of a command. Each prints as stock does and has its exit code.
#[derive(Debug)]
pub enum Fail {
    /// The command has other arguments.
    Usage,
    /// All has been said.
    Silent,
    Message(String),
    /// This text, and then the number on a line of its own.
    Number(String, Errno),
    /// An option's value is none. The exit code is stock's, -EINVAL as a byte.
    Option(String),
    /// The output cannot be written.
    Output(std::io::Error),
}

impl Fail {
    /// Text and errno in one line.
    pub fn with(text: impl std::fmt::Display, e: Errno) -> Fail {
        Fail::Message(format!("{text}: {}", why(e)))
    }

    /// The same, and the number once more.
    pub fn number(text: impl std::fmt::Display, e: Errno) -> Fail {
        Fail::Number(format!("{text}: {}", why(e)), e)
    }

    /// Something that stock's program has, and ours not.
    pub fn absent(what: &str) -> Fail {
        Fail::Number(format!("{what} is not in loligo's rados; stock's rados has it"), Errno::EINVAL)
    }

    /// Says it; answers the exit code.
    pub fn report(self) -> i32 {
        match self {
            Fail::Usage => aside(help::text().trim_end()),
            Fail::Silent => {}
            Fail::Message(text) => aside(&text),
            Fail::Number(text, e) => {
                if !text.is_empty() {
                    aside(&text);
                }
                aside(&format!("error {}: {}", e.code(), why(e)));
            }
            Fail::Option(text) => {
                aside(&text);
                return 234;
            }
            // A reader that is gone has what it wants.
            Fail::Output(e) if e.kind() == ErrorKind::BrokenPipe => return 0,
            Fail::Output(e) => aside(&format!("error writing output: {e}")),
        }

        1
    }
}

impl From<std::io::Error> for Fail {
    fn from(e: std::io::Error) -> Fail {
        Fail::Output(e)
    }
}

/// `(2) No such file or directory`
pub fn why(e: Errno) -> String {
    let text = std::io::Error::from_raw_os_error(e.code()).to_string();
    format!("({}) {}", e.code(), text.split(" (os error").next().unwrap_or(&text))
}

/// The errno of a file's error.
pub fn errno(e: &std::io::Error) -> Errno {
    e.raw_os_error().filter(|n| *n > 0).map_or(Errno::EIO, Errno::new)
}
