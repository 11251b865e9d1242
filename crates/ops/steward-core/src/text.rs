//! Text for people: cut between words, counted with its noun, quoted for a shell, and made inert for chats.

/// It is invisible, and keeps a chat from recognizing the characters around it as one token.
const ZERO_WIDTH_SPACE: char = '\u{200b}';
const ELLIPSIS: &str = " ...";

/// One line of at most `limit` characters. It ends between two words, unless the first is too long.
pub fn shorten(text: &str, limit: usize) -> String {
    let line = text.replace(char::is_control, " ");
    if line.chars().count() <= limit {
        return line;
    }

    let room = limit.saturating_sub(ELLIPSIS.len());
    let head: String = line.chars().take(room + 1).collect();
    let mut kept = match head.rsplit_once(' ') {
        Some((words, _)) => words.to_owned(),
        None => head.chars().take(room).collect(),
    };

    // Half of a parenthesis says nothing.
    if let Some(open) = kept.rfind(" (").filter(|open| !kept[*open..].contains(')')) {
        kept.truncate(open);
    }
    format!("{}{ELLIPSIS}", kept.trim_end_matches([' ', ',', ';', ':']))
}

/// As [`shorten`], for an error with its causes. The last of those says most, so the middle goes first.
pub fn shorten_error(error: &str, limit: usize) -> String {
    let causes: Vec<&str> = error.split(": ").collect();
    match causes[..] {
        [first, _, .., last] if error.chars().count() > limit => shorten(&format!("{first}: {last}"), limit),
        _ => shorten(error, limit),
    }
}

/// Such as `1 backup` or `3 backups`.
pub fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// A text as one word of a shell.
pub fn quote(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-+.,:/@%".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Takes the effect from what chats read as a mention, a link or the end of a code block.
pub fn defuse_markup(text: &str) -> String {
    let mut text = text.replace('<', "‹").replace('`', "'");
    for (before, after) in [("@", ""), ("]", "("), (":", "//"), ("www", ".")] {
        text = text.replace(&format!("{before}{after}"), &format!("{before}{ZERO_WIDTH_SPACE}{after}"));
    }
    text
}

/// The same for a chat that also makes a link of a bare domain, such as `example.org`.
pub fn defuse_markup_and_domains(text: &str) -> String {
    let mut inert = String::new();
    for part in defuse_markup(text).split_inclusive('.') {
        let may_be_top_level = part.chars().take(2).filter(|c| c.is_alphabetic()).count() == 2;
        if may_be_top_level && !inert.is_empty() {
            inert.push(ZERO_WIDTH_SPACE);
        }
        inert.push_str(part);
    }

    inert
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_ends_between_words_at_every_limit() {
        let text = "cannot write the file: Connection refused (os error 111) büro";
        for limit in 10..text.chars().count() {
            let cut = shorten(text, limit);
            assert!(cut.chars().count() <= limit, "{cut}");
            assert_eq!(cut.contains('('), cut.contains(')'), "{cut}");

            let rest = text.strip_prefix(cut.strip_suffix(ELLIPSIS).unwrap()).unwrap();
            assert!(rest.starts_with([' ', ':']), "{cut}");
        }

        assert_eq!(shorten("a\r\nb", 4), "a  b");
        assert_eq!(shorten("üüüüüüüüüüüü", 8), "üüüü ...");
    }

    #[test]
    fn a_long_error_keeps_its_item_and_its_last_cause() {
        let error = "rbd:p/d: cannot write s3:https://host/bucket/data/0a1b: Connection refused";
        assert_eq!(shorten_error(error, 40), "rbd:p/d: Connection refused");
        assert_eq!(shorten_error(error, 80), error);
    }

    #[test]
    fn no_mention_or_link_survives() {
        let name = "<!channel> <users/all> @all [a](b) ``` https://x.example www.y.example z.example osd.1";
        let inert = defuse_markup_and_domains(name);
        for token in ["<", "@all", "](", "`", "://", "www.", ".example"] {
            assert!(!inert.contains(token), "{token} in {inert}");
        }
        assert!(inert.ends_with(" osd.1"));
    }
}
