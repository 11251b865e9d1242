//! The text of a TOML file, as editors save it and as web pages give it.

/// The text of a file in UTF-8 or UTF-16, with LF, CRLF or CR at its lines' ends.
///
/// Comments may be in a legacy code page. Anywhere else such a byte could name the wrong folder.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    let wide = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks::<2>();
        let text = String::from_utf16(&pairs.iter().copied().map(unit).collect::<Vec<_>>());
        text.ok().filter(|_| rest.is_empty()).ok_or("the file is damaged UTF-16: save it as UTF-8")
    };

    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => wide(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => wide(rest, u16::from_be_bytes)?,
        [_, 0, ..] => wide(bytes, u16::from_le_bytes)?,
        [0, _, ..] => wide(bytes, u16::from_be_bytes)?,
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8_lossy(rest).into_owned(),
    };

    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    match text.lines().position(|line| without_comment(line).contains(char::REPLACEMENT_CHARACTER)) {
        Some(at) => Err(format!("line {} is not UTF-8: save the file in that encoding", at + 1)),
        None => Ok(text),
    }
}

fn without_comment(line: &str) -> &str {
    let mut quote = None;
    let mut is_escaped = false;
    for (at, c) in line.char_indices() {
        match (quote, c) {
            (None, '#') => return &line[..at],
            (None, '"' | '\'') => quote = Some(c),
            (Some(open), _) if c == open && !is_escaped => quote = None,
            _ => {}
        }
        is_escaped = quote == Some('"') && c == '\\' && !is_escaped;
    }

    line
}

/// A sentence on a character that only looks like TOML's own, in the line that has the byte `at`.
pub fn look_alike(text: &str, at: usize) -> Option<String> {
    let start = text.get(..at)?.rfind('\n').map_or(0, |end| end + 1);
    without_comment(text[start..].lines().next()?).chars().zip(1..).find_map(|(c, column)| {
        let (name, instead) = match c {
            '\u{a0}' | '\u{202f}' => ("a no-break space", "type a plain space"),
            '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => ("an invisible character", "delete it"),
            '\u{2018}'..='\u{201f}' => ("a typographic quote", "type \""),
            '\u{2010}'..='\u{2015}' => ("a typographic dash", "type -"),
            _ if c.is_whitespace() && !c.is_ascii() => ("a typographic space", "type a plain space"),
            _ => return None,
        };
        Some(format!("column {column} has {name} (U+{:04X}): {instead}", u32::from(c)))
    })
}
