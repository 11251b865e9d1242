//! [`Block`]: Ganesha's configuration as a tree.
//!
//! It reads a subset of Ganesha's syntax: no directives, and no escapes. Ganesha's lexer may take an escaped
//! backslash before a quote either way, so a string with a backslash has no safe spelling.

use crate::failure::{Result, invalid};
use std::fmt;
use std::iter::Peekable;
use std::vec::IntoIter;

const DEPTH_MAX: usize = 8;

#[derive(Clone, PartialEq, Eq)]
pub enum Term {
    /// A number, a keyword or an address.
    Word(String),
    /// A string in quotes.
    Text(String),
}

impl Term {
    pub fn word(word: impl ToString) -> Term {
        Term::Word(word.to_string())
    }

    pub fn text(text: impl Into<String>) -> Term {
        Term::Text(text.into())
    }

    pub fn as_str(&self) -> &str {
        let (Term::Word(text) | Term::Text(text)) = self;
        text
    }
}

/// It may hold a key, and so has no `Debug`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Block {
    pub name: String,
    pub blocks: Vec<Block>,
    pub values: Vec<(String, Vec<Term>)>,
}

/// True for a text that may stand between quotes, in Ganesha's configuration and in Ceph's caps.
pub fn is_quotable(text: &str) -> bool {
    !text.contains(|c: char| c.is_control() || c == '"' || c == '\\')
}

fn is_of_word(c: char) -> bool {
    c.is_ascii_alphanumeric() || "_-./:*?@".contains(c)
}

impl Block {
    pub fn new(name: &str) -> Block {
        Block { name: name.to_owned(), ..Block::default() }
    }

    /// Names have no case.
    pub fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }

    pub fn with(self, key: &str, term: Term) -> Block {
        self.with_all(key, [term])
    }

    /// Sets a key, unless there are no terms.
    pub fn with_all(mut self, key: &str, terms: impl IntoIterator<Item = Term>) -> Block {
        let terms = Vec::from_iter(terms);
        if !terms.is_empty() {
            self.values.retain(|(other, _)| !other.eq_ignore_ascii_case(key));
            self.values.push((key.to_owned(), terms));
        }
        self
    }

    pub fn get(&self, key: &str) -> Option<&[Term]> {
        self.values.iter().find(|(other, _)| other.eq_ignore_ascii_case(key)).map(|(_, terms)| &terms[..])
    }

    /// In the layout of stock's manager.
    fn write(&self, f: &mut fmt::Formatter<'_>, depth: usize) -> fmt::Result {
        let indent = "    ".repeat(depth);
        writeln!(f, "{indent}{} {{", self.name)?;
        self.blocks.iter().try_for_each(|block| block.write(f, depth + 1))?;

        let spell = |term: &Term| match term {
            Term::Word(word) => word.clone(),
            Term::Text(text) => format!("\"{text}\""),
        };
        for (key, terms) in &self.values {
            writeln!(f, "{indent}    {key} = {};", Vec::from_iter(terms.iter().map(spell)).join(", "))?;
        }
        writeln!(f, "{indent}}}")
    }
}

impl fmt::Display for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, 0)
    }
}

enum Token {
    Term(Term),
    Mark(char),
}

/// Each token with the number of its line.
fn tokens(text: &str) -> Result<Vec<(usize, Token)>> {
    let mut all = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let mut rest = line.trim_start();
        while let Some(first) = rest.chars().next().filter(|c| *c != '#') {
            let (token, after) = match first {
                '{' | '}' | '=' | ';' | ',' => (Token::Mark(first), &rest[1..]),
                '"' | '\'' => match rest[1..].split_once(first) {
                    Some((text, after)) if is_quotable(text) => (Token::Term(Term::text(text)), after),
                    Some(_) => return invalid(format!("line {number}: a string has a quote or a backslash")),
                    None => return invalid(format!("line {number}: a string does not end")),
                },
                '%' => return invalid(format!("line {number}: %include, %dir and %url are not supported")),
                _ if is_of_word(first) => {
                    let (word, after) = rest.split_at(rest.find(|c| !is_of_word(c)).unwrap_or(rest.len()));
                    (Token::Term(Term::word(word)), after)
                }
                _ => return invalid(format!("line {number}: {first:?} is not expected")),
            };
            all.push((number, token));
            rest = after.trim_start();
        }
    }
    Ok(all)
}

struct Parser(Peekable<IntoIter<(usize, Token)>>);

impl Parser {
    fn expected<T>(&mut self, what: &str) -> Result<T> {
        match self.0.peek() {
            Some((line, _)) => invalid(format!("line {line}: {what} is expected")),
            None => invalid(format!("{what} is expected at the end")),
        }
    }

    fn skip(&mut self, mark: char) -> bool {
        self.0.next_if(|(_, token)| matches!(token, Token::Mark(found) if *found == mark)).is_some()
    }

    fn term(&mut self, what: &str, fits: impl Fn(&Term) -> bool) -> Result<Term> {
        match self.0.next_if(|(_, token)| matches!(token, Token::Term(term) if fits(term))) {
            Some((_, Token::Term(term))) => Ok(term),
            _ => self.expected(what),
        }
    }

    fn name(&mut self, what: &str) -> Result<String> {
        let is_name = |word: &str| {
            word.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
                && word.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c))
        };
        Ok(self.term(what, |term| matches!(term, Term::Word(word) if is_name(word)))?.as_str().to_owned())
    }

    /// What follows a block's name.
    fn block(&mut self, name: &str, depth: usize) -> Result<Block> {
        if depth == DEPTH_MAX {
            return invalid(format!("blocks nest more than {DEPTH_MAX} deep"));
        }
        if !self.skip('{') {
            return self.expected(if depth == 0 { "'{'" } else { "'=' or '{'" });
        }

        let mut block = Block::new(name);
        while !self.skip('}') {
            let key = self.name("a name or '}'")?;
            if !self.skip('=') {
                block.blocks.push(self.block(&key, depth + 1)?);
                continue;
            }

            let mut terms = vec![self.term("a value", |_| true)?];
            while self.skip(',') {
                terms.push(self.term("a value", |_| true)?);
            }
            if !self.skip(';') {
                return self.expected("';'");
            }
            block.values.push((key, terms));
        }
        Ok(block)
    }
}

/// The blocks of a text.
pub fn parse(text: &str) -> Result<Vec<Block>> {
    let mut parser = Parser(tokens(text)?.into_iter().peekable());
    let mut blocks = Vec::new();
    while parser.0.peek().is_some() {
        let name = parser.name("the name of a block")?;
        blocks.push(parser.block(&name, 0)?);
    }
    Ok(blocks)
}
