//! How `rados` shows bytes, names and JSON.

use command::print::{compact, pretty};
use serde_json::Value;
use std::io::{self, Write};

/// JSON, where it is requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Compact,
    Pretty,
}

impl Format {
    /// A whole document, with the newline that stock's has.
    pub fn document(self, v: &Value) -> String {
        match self {
            Format::Compact => compact(v),
            Format::Pretty => pretty(v),
        }
    }
}

/// Bytes as a string of JSON, a character for each. A document of such strings goes through [`raw_json`].
pub fn raw_string(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

/// The bytes of JSON whose strings are all [`raw_string`]s. As in stock's, they need not be UTF-8.
pub fn raw_json(json: &str) -> Vec<u8> {
    json.chars().map(|c| u8::try_from(c).unwrap_or(b'?')).collect()
}

/// A list that is written while it grows.
pub struct List {
    format: Format,
    is_empty: bool,
}

impl List {
    /// Its beginning.
    pub fn begin(format: Format, out: &mut dyn Write) -> io::Result<List> {
        out.write_all(b"[")?;
        Ok(List { format, is_empty: true })
    }

    /// One more item, whose strings are [`raw_string`]s.
    pub fn item(&mut self, v: &Value, out: &mut dyn Write) -> io::Result<()> {
        let comma = if self.is_empty { "" } else { "," };
        self.is_empty = false;
        let text = match self.format {
            Format::Compact => format!("{comma}{}", compact(v)),
            Format::Pretty => format!("{comma}\n    {}", pretty(v).trim_end().replace('\n', "\n    ")),
        };
        out.write_all(&raw_json(&text))
    }

    pub fn end(self, out: &mut dyn Write) -> io::Result<()> {
        match self.format {
            Format::Compact => out.write_all(b"]"),
            Format::Pretty if self.is_empty => out.write_all(b"]\n"),
            Format::Pretty => out.write_all(b"\n]\n"),
        }
    }
}

/// A name for a reader, unless it is none.
pub fn shown(name: &[u8]) -> String {
    if is_printable(name) { String::from_utf8_lossy(name).into_owned() } else { "(binary key)".into() }
}

/// True when all bytes are printable ASCII.
pub fn is_printable(bytes: &[u8]) -> bool {
    bytes.iter().all(|b| (0x20..0x7f).contains(b))
}

const ROW: usize = 16;

/// Bytes in hexadecimal, sixteen a line, with the text beside them. Rows of one byte alone that repeat the
/// row above are left out; a `*` stands for them.
pub fn hexdump(bytes: &[u8]) -> String {
    let mut out = String::new();
    let mut above: Option<u8> = None;
    let mut left_out = false;
    for (n, row) in bytes.chunks(ROW).enumerate() {
        // (The last row is always shown.)
        let is_last = (n + 1) * ROW >= bytes.len();
        let uniform = row.first().copied().filter(|b| !is_last && row.iter().all(|x| x == b));
        if uniform.is_some() && uniform == above {
            if !left_out {
                out.push_str("*\n");
            }
            left_out = true;
            continue;
        }

        (above, left_out) = (uniform, false);
        let mut hex = String::new();
        for (i, b) in row.iter().enumerate() {
            hex.push_str(&format!("{} {b:02x}", if i == ROW / 2 { " " } else { "" }));
        }

        let text = row.iter().map(|b| if is_printable(&[*b]) { char::from(*b) } else { '.' });
        out.push_str(&format!("{:08x} {hex:<49}  |{}|\n", n * ROW, text.collect::<String>()));
    }

    if !bytes.is_empty() {
        out.push_str(&format!("{:08x}\n", bytes.len()));
    }

    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn bytes_are_dumped_as_stock_does() {
        let bytes = [&[b'A'; 60][..], b"bc", &[1; 70], b"end-of-it\xc2\x80"].concat();
        let stock = "\
00000000  41 41 41 41 41 41 41 41  41 41 41 41 41 41 41 41  |AAAAAAAAAAAAAAAA|
*
00000030  41 41 41 41 41 41 41 41  41 41 41 41 62 63 01 01  |AAAAAAAAAAAAbc..|
00000040  01 01 01 01 01 01 01 01  01 01 01 01 01 01 01 01  |................|
*
00000080  01 01 01 01 65 6e 64 2d  6f 66 2d 69 74 c2 80     |....end-of-it..|
0000008f
";
        assert_eq!(hexdump(&bytes), stock);
        assert_eq!(hexdump(b""), "");
    }

    #[test]
    fn json_has_the_bytes_of_a_name() {
        let document = Format::Compact.document(&json!([raw_string(b"\xfc\xc3\xbc\x85\"")]));
        assert_eq!(raw_json(&document), b"[\"\xfc\xc3\xbc\x85\\\"\"]");
    }

    #[test]
    fn a_list_that_grows_looks_like_a_whole_one() {
        for format in [Format::Compact, Format::Pretty] {
            for whole in [json!([]), json!([{"a": 1, "b": []}, {"c": {"d": "e"}}])] {
                let mut out = Vec::new();
                let mut list = List::begin(format, &mut out).unwrap();
                whole.as_array().unwrap().iter().for_each(|v| list.item(v, &mut out).unwrap());
                list.end(&mut out).unwrap();
                assert_eq!(String::from_utf8(out).unwrap(), format.document(&whole));
            }
        }
    }
}
