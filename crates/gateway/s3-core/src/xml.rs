//! S3's XML: [`Element`] reads a request's document within limits, and [`Xml`] writes a response's.

use crate::error::{Error, Result};
use quick_xml::Reader;
use quick_xml::escape::resolve_predefined_entity;
use quick_xml::events::Event;
use std::fmt::{Display, Write};
use std::str::FromStr;

const DEPTH_MAX: usize = 16;
/// The list of 10,000 parts has the most.
const ELEMENTS_MAX: usize = 50_000;

/// An element without its attributes, which S3 does not need.
#[derive(Clone, Debug, Default)]
pub struct Element {
    pub name: String,
    /// With its blanks, since a key may begin with one.
    pub text: String,
    pub children: Vec<Element>,
}

impl Element {
    pub fn parse(document: &[u8]) -> Result<Element> {
        let text = str::from_utf8(document).map_err(|_| Error::malformed("The XML is not UTF-8."))?;
        let mut reader = Reader::from_str(text.trim_start_matches('\u{feff}'));
        reader.config_mut().expand_empty_elements = true;

        let mut open = vec![Element::default()];
        let mut count = 0;
        let bad = |e: quick_xml::Error| Error::malformed(format!("The XML is not well formed: {e}."));
        loop {
            let depth = open.len();
            let event = reader.read_event().map_err(bad)?;
            let inner = &mut open[depth - 1];
            match event {
                Event::Start(_) if depth > DEPTH_MAX || count >= ELEMENTS_MAX => {
                    return Err(Error::malformed(format!(
                        "XML may have {ELEMENTS_MAX} elements, {DEPTH_MAX} deep."
                    )));
                }
                Event::Start(start) => {
                    count += 1;
                    let name = start.name().0.rsplit(':').next().unwrap_or_default().to_owned();
                    open.push(Element { name, ..Element::default() });
                }
                Event::End(_) if depth <= 2 => return Ok(std::mem::take(inner)),
                Event::End(_) => {
                    let ended = open.remove(depth - 1);
                    open[depth - 2].children.push(ended);
                }
                Event::Text(text) => inner.text.push_str(&text.xml10_content()),
                Event::CData(text) => inner.text.push_str(&text.xml10_content()),
                Event::GeneralRef(name) => match name.resolve_char_ref().map_err(bad)? {
                    Some(letter) => inner.text.push(letter),
                    None => {
                        inner.text += resolve_predefined_entity(&name)
                            .ok_or(Error::malformed("An entity is unknown."))?
                    }
                },
                Event::DocType(_) => return Err(Error::malformed("XML may have no document type.")),
                Event::Eof => return Err(Error::malformed("The XML ends early.")),
                Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}
            }
        }
    }

    pub fn all(&self, name: &'static str) -> impl Iterator<Item = &Element> {
        self.children.iter().filter(move |child| child.name == name)
    }

    pub fn child(&self, name: &'static str) -> Option<&Element> {
        self.all(name).next()
    }

    pub fn need(&self, name: &'static str) -> Result<&Element> {
        self.child(name).ok_or_else(|| Error::malformed(format!("{} lacks {name}.", self.name)))
    }

    /// A child's text, without blanks at its ends.
    pub fn trimmed_text(&self, name: &'static str) -> Option<&str> {
        self.child(name).map(|child| child.text.trim())
    }

    pub fn value<T: FromStr>(&self, name: &'static str) -> Result<Option<T>> {
        let parse =
            |text: &str| text.parse().map_err(|_| Error::malformed(format!("{name} cannot be {text:?}.")));
        self.trimmed_text(name).map(parse).transpose()
    }

    pub fn flag(&self, name: &'static str) -> Result<Option<bool>> {
        let parse = |text: &str| {
            text.to_ascii_lowercase()
                .parse()
                .map_err(|_| Error::malformed(format!("{name} is true or false.")))
        };
        self.trimmed_text(name).map(parse).transpose()
    }
}

/// A document that is being written. All text is escaped.
pub struct Xml {
    text: String,
    root: &'static str,
}

struct Escaped<'a>(&'a mut String);

impl Write for Escaped<'_> {
    fn write_str(&mut self, mut text: &str) -> std::fmt::Result {
        while let Some(at) = text.bytes().position(|byte| matches!(byte, b'<' | b'>' | b'&' | ..b' ')) {
            self.0.push_str(&text[..at]);
            match text.as_bytes()[at] {
                b'<' => self.0.push_str("&lt;"),
                b'>' => self.0.push_str("&gt;"),
                b'&' => self.0.push_str("&amp;"),
                control => write!(self.0, "&#{control};")?,
            }
            text = &text[at + 1..];
        }

        self.0.push_str(text);
        Ok(())
    }
}

impl Xml {
    pub fn new(root: &'static str) -> Xml {
        Xml::begin(root, r#" xmlns="http://s3.amazonaws.com/doc/2006-03-01/""#)
    }

    /// Without the namespace.
    pub fn bare(root: &'static str) -> Xml {
        Xml::begin(root, "")
    }

    /// Without a root of its own. It ends by [`Xml::into_text`].
    pub fn fragment() -> Xml {
        Xml { text: String::new(), root: "" }
    }

    pub fn into_text(self) -> String {
        self.text
    }

    fn begin(root: &'static str, attributes: &str) -> Xml {
        Xml { text: format!(r#"<?xml version="1.0" encoding="UTF-8"?><{root}{attributes}>"#), root }
    }

    pub fn text(&mut self, text: impl Display) -> &mut Xml {
        write!(Escaped(&mut self.text), "{text}").expect("a string takes any text");
        self
    }

    /// `start` is a name, and maybe attributes of ours.
    pub fn nest(&mut self, start: &str, fill: impl FnOnce(&mut Xml) -> &mut Xml) -> &mut Xml {
        self.text.extend(["<", start, ">"]);
        fill(self);
        self.text.extend(["</", start.split(' ').next().unwrap_or(start), ">"]);
        self
    }

    pub fn put(&mut self, name: &str, text: impl Display) -> &mut Xml {
        self.nest(name, |xml| xml.text(text))
    }

    /// An element for each text, or none.
    pub fn each<T: Display>(&mut self, name: &str, texts: impl IntoIterator<Item = T>) -> &mut Xml {
        texts.into_iter().fold(self, |xml, text| xml.put(name, text))
    }

    /// An element for each item, or none.
    pub fn list<T>(
        &mut self,
        name: &str,
        items: impl IntoIterator<Item = T>,
        fill: impl Fn(&mut Xml, T) -> &mut Xml,
    ) -> &mut Xml {
        items.into_iter().fold(self, |xml, item| xml.nest(name, |xml| fill(xml, item)))
    }

    pub fn finish(&mut self) -> String {
        self.text.extend(["</", self.root, ">"]);
        std::mem::take(&mut self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_users_text_stays_text() {
        let key = " </Key><Owner/>&amp;\r\n\"é ";
        let read = Element::parse(Xml::new("Root").put("Key", key).finish().as_bytes()).unwrap();
        assert_eq!((read.children.len(), read.need("Key").unwrap().text.as_str()), (1, key));
    }

    #[test]
    fn documents_past_the_limits_are_refused() {
        let deep = "<a>".repeat(17) + &"</a>".repeat(17);
        let wide = format!("<a>{}</a>", "<b/>".repeat(ELEMENTS_MAX));
        for text in [
            &deep,
            &wide,
            "<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>",
            "<a>&b;</a>",
            "",
            "<a>",
            "<a></b>",
            "</a>",
        ] {
            assert_eq!(Element::parse(text.as_bytes()).unwrap_err().code.name(), "MalformedXML");
        }

        assert!(
            Element::parse(b"\xef\xbb\xbf<?xml version='1.0'?>\r\n<s3:a xmlns:s3='x'/>")
                .is_ok_and(|a| a.name == "a")
        );
    }
}
