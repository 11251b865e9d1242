//! `ceph.conf`: sections of `key = value` (`src/common/ConfUtils.cc` of stock).
//!
//! Everybody who reads such text does it here: daemons and tools read their files, and the monitors read the
//! files that `config assimilate-conf` hands them.
//!
//! Rules:
//! - Lines end in LF, CR LF or CR. A backslash at the end joins a line with the next, except in a comment.
//! - `#` and `;` begin a comment anywhere outside of quotes, unless they are escaped.
//! - Quotes count only in a value that begins with one. White space round a value goes, also inside quotes.
//! - Spaces, underscores and dashes in keys are equal.
//! - The last of equal keys in a section wins.
//! - Sections of the same name are one.
//!
//! Some files that stock refuses are read, too: with a byte order mark, without a last line end, with
//! indented sections, with `#` or `;` in quotes.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;
use thiserror::Error;

/// A line that is neither a section nor an assignment.
#[derive(Debug, Error, Clone, PartialEq, Eq)]
#[error("conf line {line}: {what}")]
pub struct ConfError {
    /// Line number from 1.
    pub line: usize,
    /// The fault.
    pub what: &'static str,
}

/// A parsed file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConfFile {
    /// Section name to normalized key to value.
    pub sections: BTreeMap<String, BTreeMap<String, String>>,
}

/// `mon host`, `mon-host` and `mon_host` are one key.
pub fn normalize_key(key: &str) -> String {
    key.split(|c: char| c.is_whitespace() || c == '_' || c == '-')
        .filter(|w| !w.is_empty())
        .collect::<Vec<_>>()
        .join("_")
}

impl ConfFile {
    /// From a file's content.
    pub fn from_bytes(content: &[u8]) -> Result<ConfFile, ConfError> {
        ConfFile::parse(decode_utf8(content)?)
    }

    /// From text.
    pub fn parse(text: &str) -> Result<ConfFile, ConfError> {
        let mut conf = ConfFile::default();
        let mut section = "global".to_owned();
        for (_, statement) in statements(text)? {
            match statement {
                Statement::Section(name) => {
                    conf.sections.entry(name.clone()).or_default();
                    section = name;
                }
                Statement::Assignment(key, value) => {
                    conf.sections.entry(section.clone()).or_default().insert(key, value);
                }
            }
        }

        Ok(conf)
    }

    /// A key as the daemon `type.id` sees it: its own section, then its type's, then `[global]`.
    pub fn get(&self, kind: &str, id: &str, key: &str) -> Option<&str> {
        let key = normalize_key(key);
        [&format!("{kind}.{id}"), kind, "global"]
            .into_iter()
            .find_map(|s| self.sections.get(s)?.get(&key))
            .map(String::as_str)
    }
}

/// A file's content as text. The error names the first line that is not UTF-8.
pub fn decode_utf8(content: &[u8]) -> Result<&str, ConfError> {
    if content.starts_with(b"\xff\xfe") || content.starts_with(b"\xfe\xff") {
        return Err(ConfError { line: 1, what: "the file is UTF-16; save it as UTF-8" });
    }

    std::str::from_utf8(content).map_err(|e| {
        let valid = with_lf(&String::from_utf8_lossy(&content[..e.valid_up_to()]));
        ConfError { line: 1 + valid.matches('\n').count(), what: "invalid UTF-8" }
    })
}

fn with_lf(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// What a line says. Keyrings have the same syntax as `ceph.conf`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Statement {
    /// `[name]`.
    Section(String),
    /// A normalized key, and a value without its quotes and escapes.
    Assignment(String, String),
}

/// The statements of a text, each with the number of its first line.
pub fn statements(text: &str) -> Result<Vec<(usize, Statement)>, ConfError> {
    let text = with_lf(text.trim_start_matches('\u{feff}'));
    let mut lexer = Lexer { chars: text.chars().peekable(), line: 1 };
    let mut all = Vec::new();
    while lexer.chars.peek().is_some() {
        let line = lexer.line;
        let statement = lexer.statement().map_err(|what| ConfError { line, what })?;
        all.extend(statement.map(|statement| (line, statement)));
    }

    Ok(all)
}

#[derive(Clone, Copy)]
enum Token {
    Plain(char),
    /// Behind a backslash: without its special meaning.
    Escaped(char),
}

struct Lexer<'a> {
    chars: Peekable<Chars<'a>>,
    line: usize,
}

impl Lexer<'_> {
    /// The next token of the line and its continuations. `None` takes the line's end.
    fn token(&mut self) -> Option<Token> {
        loop {
            match self.chars.next()? {
                '\n' => {
                    self.line += 1;
                    return None;
                }
                '\\' => match self.chars.next()? {
                    '\n' => self.line += 1,
                    c => return Some(Token::Escaped(c)),
                },
                c => return Some(Token::Plain(c)),
            }
        }
    }

    /// The next token that is no white space; `None` also where a comment ends the line.
    fn significant_token(&mut self) -> Option<Token> {
        loop {
            match self.token()? {
                Token::Plain(c) if c.is_whitespace() => {}
                Token::Plain('#' | ';') => {
                    self.skip_comment();
                    return None;
                }
                token => return Some(token),
            }
        }
    }

    fn skip_comment(&mut self) {
        if self.chars.any(|c| c == '\n') {
            self.line += 1;
        }
    }

    /// The text from `token` up to `end`; `None` when the line ends before.
    fn until(&mut self, mut token: Option<Token>, end: char) -> Option<String> {
        let mut text = String::new();
        loop {
            match token? {
                Token::Plain(c) if c == end => return Some(text),
                Token::Plain(c) | Token::Escaped(c) => text.push(c),
            }
            token = self.token();
        }
    }

    /// Takes one line. `None` for one that says nothing.
    fn statement(&mut self) -> Result<Option<Statement>, &'static str> {
        match self.significant_token() {
            None => Ok(None),
            Some(Token::Plain('[')) => {
                let first = self.token();
                let name = self.until(first, ']').ok_or("section without ']'")?;
                if self.significant_token().is_some() {
                    return Err("text behind the section");
                }
                Ok(Some(Statement::Section(name.split_whitespace().collect::<Vec<_>>().join(" "))))
            }
            first => {
                let key = normalize_key(&self.until(first, '=').ok_or("neither section nor assignment")?);
                if key.is_empty() {
                    return Err("assignment without a key");
                }
                Ok(Some(Statement::Assignment(key, self.value()?)))
            }
        }
    }

    fn value(&mut self) -> Result<String, &'static str> {
        let mut next = self.significant_token();
        let is_quoted = matches!(next, Some(Token::Plain('"' | '\'')));
        let mut value = String::new();
        while let Some(token) = next {
            match token {
                Token::Plain(quote @ ('"' | '\'')) if is_quoted => {
                    let first = self.token();
                    value += &self.until(first, quote).ok_or("unbalanced quotes")?;
                }
                Token::Plain('#' | ';') => {
                    self.skip_comment();
                    break;
                }
                Token::Plain(c) | Token::Escaped(c) => value.push(c),
            }

            next = self.token();
        }

        Ok(value.trim().to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_comments_quotes_continuations_and_overrides_follow_stock() {
        let c = ConfFile::parse(
            "# top\nfsid = 1 ; c\n[global]\nmon host = a,\\\n  b\nmon_host_x = \"q # not a comment \" # c\n\
             log-file = x\nlog file = y\n[ osd ]\nescaped = a\\;b\n[osd.1]\nlog file = z\n[osd]\nmore=1\n",
        )
        .unwrap();
        assert_eq!(c.get("client", "a", "fsid"), Some("1"));
        assert_eq!(c.get("client", "a", "mon host"), Some("a,  b"));

        assert_eq!(c.get("client", "a", "mon host x"), Some("q # not a comment"));
        assert_eq!(c.get("client", "a", "log_file"), Some("y"));
        assert_eq!(c.get("osd", "1", "log-file"), Some("z"));
        assert_eq!(c.get("osd", "2", "log-file"), Some("y"));
        assert_eq!(c.get("osd", "2", "escaped"), Some("a;b"));
        assert_eq!(c.get("osd", "2", "more"), Some("1"));
        assert_eq!(c.get("osd", "2", "nothing"), None);
    }

    /// The expected values are those of `ceph-conf --lookup`.
    #[test]
    fn values_are_read_as_stock_reads_them_with_each_line_end() {
        for (written, value) in [
            ("it's", "it's"),
            ("a\"b\"c", "a\"b\"c"),
            ("\" a \"", "a"),
            ("\"a'b\" # c", "a'b"),
            ("\"a\\#b\"", "a#b"),
            ("a \\\nb", "a b"),
            ("\\\n a", "a"),
            ("a\\\\", "a\\"),
            ("a\\\\\\\nb", "a\\b"),
            ("a # c \\", "a"),
            ("a\n# c \\", "a"),
            ("a\\\n", "a"),
            ("a=b\tc", "a=b\tc"),
            ("", ""),
        ] {
            for end in ["\n", "\r\n", "\r"] {
                let text = format!("[global]\nk = {written}\nnext = 1\n[x\\]y]\nk = b\n").replace('\n', end);
                let file = ConfFile::parse(&text).unwrap();
                let read = |key| file.get("client", "a", key);
                assert_eq!((read("k"), read("next")), (Some(value), Some("1")), "{text:?}");
            }
        }
    }

    #[test]
    fn another_encoding_is_named() {
        let error = |content: &[u8]| ConfFile::from_bytes(content).unwrap_err().to_string();
        assert_eq!(error(b"[global]\r\n# B\xfcro\r\n"), "conf line 2: invalid UTF-8");
        assert!(error(b"\xff\xfe[\0g\0").contains("UTF-16"));
    }

    #[test]
    fn nonsense_names_its_line() {
        for (text, line) in [("\nxyz", 2), ("[a\n", 1), ("a=\"b", 1), ("=b", 1), ("[a] b", 1)] {
            assert_eq!(ConfFile::parse(text).unwrap_err().line, line, "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn any_text_is_parsed_or_refused(text in "[\\[\\]=#;\"'\\\\a-c \r\n]{0,80}") {
            let _ = ConfFile::parse(&text);
        }
    }
}
