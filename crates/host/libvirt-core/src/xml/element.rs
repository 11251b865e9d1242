//! [`Element`]: XML as a tree, for documents of some kilobytes.
//!
//! All text is escaped when it is written, so nothing that a user wrote can become an element or an
//! attribute. Reading is bounded: depth, elements and attributes.

use quick_xml::Reader;
use quick_xml::escape::{escape, resolve_predefined_entity};
use quick_xml::events::{BytesStart, Event};

const DEPTH_MAX: usize = 32;
/// A domain with a hundred devices has some two thousand.
const ELEMENTS_MAX: usize = 20_000;
const ATTRIBUTES_MAX: usize = 32;

/// XML that cannot be read.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BadXml {
    /// It is no XML.
    #[error("XML: {0}")]
    Syntax(#[from] quick_xml::Error),
    /// It ends inside an element.
    #[error("XML: it ends early")]
    Short,
    /// No description of a machine is so large, so deep or of such a kind.
    #[error("XML: {0}")]
    Strange(&'static str),
}

/// See the module's documentation. Text between elements is kept in one piece, without blanks at its ends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Element {
    /// Its name, with the prefix of its namespace.
    pub name: String,
    pub attributes: Vec<(String, String)>,
    /// Its own text.
    pub text: String,
    /// The elements in it.
    pub children: Vec<Element>,
}

impl Element {
    pub fn new(name: &str) -> Element {
        Element { name: name.to_owned(), ..Element::default() }
    }

    /// One that holds only text.
    pub fn text(name: &str, text: impl ToString) -> Element {
        Element { text: text.to_string(), ..Element::new(name) }
    }

    /// Adds an attribute.
    pub fn with(mut self, name: &str, value: impl ToString) -> Element {
        self.attributes.push((name.to_owned(), value.to_string()));
        self
    }

    /// Adds elements inside.
    pub fn holding(mut self, children: impl IntoIterator<Item = Element>) -> Element {
        self.children.extend(children);
        self
    }

    /// An attribute's value.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.iter().find(|(n, _)| n == name).map(|(_, value)| value.as_str())
    }

    /// The first element with this name.
    pub fn child(&self, name: &str) -> Option<&Element> {
        self.children.iter().find(|c| c.name == name)
    }

    /// An attribute of an element inside.
    pub fn inside(&self, child: &str, attribute: &str) -> Option<&str> {
        self.child(child)?.attribute(attribute)
    }

    /// Writes it.
    pub fn to_xml(&self) -> String {
        let mut out = String::new();
        self.write(&mut out);
        out
    }

    fn write(&self, out: &mut String) {
        out.extend(["<", &self.name]);
        for (name, value) in &self.attributes {
            out.extend([" ", name, "='", &escape(legal(value)), "'"]);
        }

        if self.text.is_empty() && self.children.is_empty() {
            return out.push_str("/>");
        }

        out.extend([">", &escape(legal(&self.text))]);
        self.children.iter().for_each(|c| c.write(out));
        out.extend(["</", &self.name, ">"]);
    }

    /// Reads a document.
    pub fn parse(xml: &str) -> Result<Element, BadXml> {
        let mut reader = Reader::from_str(xml);
        let mut open: Vec<Element> = Vec::new();
        let mut elements = 0;
        loop {
            let event = reader.read_event()?;
            let ended = match event {
                Event::Start(start) => {
                    open.push(begin(&start, &mut elements)?);
                    if open.len() > DEPTH_MAX {
                        return Err(BadXml::Strange("too deep"));
                    }
                    None
                }
                Event::Empty(start) => Some(begin(&start, &mut elements)?),
                Event::End(_) => Some(open.pop().ok_or(BadXml::Short)?),
                Event::Text(text) => {
                    add_text(&mut open, &text.xml10_content());
                    None
                }
                Event::CData(text) => {
                    add_text(&mut open, &text.xml10_content());
                    None
                }
                Event::GeneralRef(name) => {
                    match name.resolve_char_ref()? {
                        Some(letter) => add_text(&mut open, letter.encode_utf8(&mut [0; 4])),
                        None => add_text(&mut open, resolve_predefined_entity(&name).unwrap_or_default()),
                    }
                    None
                }
                Event::DocType(_) => return Err(BadXml::Strange("a document type")),
                Event::Eof => return Err(BadXml::Short),
                Event::Comment(_) | Event::Decl(_) | Event::PI(_) => None,
            };

            let Some(mut ended) = ended else { continue };
            ended.text = ended.text.trim().to_owned();
            match open.last_mut() {
                Some(parent) => parent.children.push(ended),
                None => return Ok(ended),
            }
        }
    }
}

fn add_text(open: &mut [Element], text: &str) {
    if let Some(element) = open.last_mut() {
        element.text.push_str(text);
    }
}

fn begin(start: &BytesStart<'_>, elements: &mut usize) -> Result<Element, BadXml> {
    *elements += 1;
    if *elements > ELEMENTS_MAX {
        return Err(BadXml::Strange("too many elements"));
    }
    let mut element = Element::new(start.name().0);

    // (Names are compared with each other below, so their number has a bound.)
    for attribute in start.attributes().with_checks(false) {
        let attribute = attribute.map_err(quick_xml::Error::from)?;
        if element.attributes.len() == ATTRIBUTES_MAX {
            return Err(BadXml::Strange("too many attributes"));
        }
        let value = attribute.normalized_value(quick_xml::XmlVersion::Implicit1_0)?;
        element.attributes.push((attribute.key.0.to_owned(), value.into_owned()));
    }

    Ok(element)
}

/// The text without the characters that XML cannot hold, such as a backspace in a server's name.
fn legal(text: &str) -> String {
    let can_be = |c: char| matches!(c, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..);
    text.chars().map(|c| if can_be(c) { c } else { '\u{fffd}' }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_users_text_stays_text() {
        let name = "</name><disk type='file'/>&x;\u{8}\"";
        let xml = Element::new("domain").with("a", name).holding([Element::text("name", name)]).to_xml();
        let read = Element::parse(&xml).expect("it is XML");
        let clean = name.replace('\u{8}', "\u{fffd}");
        assert_eq!(read.children.len(), 1);
        assert_eq!((read.attribute("a"), read.children[0].text.as_str()), (Some(&*clean), &*clean));
        assert!(read.children[0].children.is_empty());
    }

    #[test]
    fn strange_documents_are_refused() {
        let deep = "<a>".repeat(1000);
        let many = format!("<a>{}</a>", "<b/>".repeat(ELEMENTS_MAX));
        let wide = format!("<a {}/>", "b='' ".repeat(ATTRIBUTES_MAX + 1));
        let bomb = "<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>";
        for xml in [&deep, &many, &wide, bomb, "", "<a>", "<a></b>", "text"] {
            assert!(Element::parse(xml).is_err(), "{}", xml.get(..40).unwrap_or(xml));
        }
    }

    proptest! {
        #[test]
        fn any_text_comes_back(text in "\\PC*", value in "\\PC*") {
            let element = Element::text("a", text.trim()).with("b", value);
            prop_assert_eq!(Element::parse(&element.to_xml()).ok(), Some(element));
        }
    }
}
