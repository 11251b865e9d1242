//! [`Fail`]: what a command says when it fails, and the program's exit code.

use types::Errno;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fail {
    /// Lines for stderr; empty for none.
    pub text: String,
    /// Exit code.
    pub code: i32,
}

/// The result of a command.
pub type Done = Result<(), Fail>;

/// An error's number and text, as Ceph's programs show them: `(2) No such file or directory`.
pub fn errno_text(e: Errno) -> String {
    let text = std::io::Error::from_raw_os_error(e.code()).to_string();
    let text = text.rsplit_once(" (os error").map_or(text.as_str(), |(text, _)| text);
    format!("({}) {text}", e.code())
}

impl Fail {
    /// These lines, and the errno as exit code.
    pub fn new(e: Errno, text: impl Into<String>) -> Fail {
        Fail { text: text.into(), code: e.code() }
    }

    /// The errno behind what was tried.
    pub fn at(what: &str, e: Errno) -> Fail {
        Fail::new(e, format!("{what}: {}", errno_text(e)))
    }

    /// A command line that cannot be read.
    pub fn usage(text: impl Into<String>) -> Fail {
        Fail { text: format!("rbd: {}", text.into()), code: 1 }
    }

    /// The words are there, but do not make sense.
    pub fn wrong(text: impl Into<String>) -> Fail {
        Fail::new(Errno::EINVAL, format!("rbd: {}", text.into()))
    }

    /// Another line follows.
    pub fn and(self, what: &str) -> Fail {
        let line = format!("{what}: {}", errno_text(Errno::new(self.code.max(1))));
        Fail { text: if self.text.is_empty() { line } else { format!("{}\n{line}", self.text) }, ..self }
    }

    /// The errno, for a caller that must know it.
    pub fn errno(&self) -> Errno {
        Errno::new(self.code.max(1))
    }
}

/// Says what was tried when it fails.
pub trait Tried<T> {
    /// `what: (2) No such file or directory`.
    fn tried(self, what: &str) -> Result<T, Fail>;
}

impl<T> Tried<T> for Result<T, Errno> {
    fn tried(self, what: &str) -> Result<T, Fail> {
        self.map_err(|e| Fail::at(what, e))
    }
}

/// Says what was tried, below the reason.
pub fn explain(what: &'static str) -> impl Fn(rbd::mirror::Error) -> Fail + Copy {
    move |e| Fail::new(e.errno, e.reason.map(|reason| format!("rbd: {reason}")).unwrap_or_default()).and(what)
}

/// The errno of an I/O error on a file.
pub fn io_errno(e: &std::io::Error) -> Errno {
    Errno::new(e.raw_os_error().filter(|n| *n > 0).unwrap_or(Errno::EIO.code()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_shown_as_stock_shows_them() {
        let fail = Fail::at("rbd: error opening image a", Errno::ENOENT);
        assert_eq!(fail.text, "rbd: error opening image a: (2) No such file or directory");
        assert_eq!(fail.clone().and("rbd: du failed").text.lines().count(), 2);
        assert_eq!(fail.code, 2);
    }
}
