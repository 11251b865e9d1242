//! The file with the hashes of passwords and application credentials: an id and a hash in each line.

use crate::check;
use std::collections::BTreeMap;

/// The beginnings of the hashes that the cloud can check.
pub const SCHEMES: [&str; 6] = ["$2a$", "$2b$", "$2y$", "$bcrypt-sha256$", "$scrypt$", "$pbkdf2-sha512$"];

/// By ids. It takes what the clients of MariaDB and PostgreSQL print: tabs, tables or CSV, with or without a
/// head. Of two lines with one id the later counts.
pub fn parse(text: &str) -> Result<BTreeMap<String, String>, String> {
    let is_frame = |c: char| c.is_whitespace() || "|,;\"'".contains(c);
    let mut hashes = BTreeMap::new();
    for (n, line) in text.lines().enumerate().filter(|(_, line)| !line.trim_start().starts_with('#')) {
        let Some(at) = line.find('$') else { continue };
        let [id, hash] = [&line[..at], &line[at..]].map(|part| part.trim_matches(is_frame));
        if id.is_empty() || id.contains(is_frame) || hash.contains(|c: char| c != ',' && is_frame(c)) {
            return Err(format!("line {} is not an id and a hash", n + 1));
        }
        hashes.insert(id.to_owned(), hash.to_owned());
    }

    check(!hashes.is_empty(), "it has no line with an id and a hash")?;
    Ok(hashes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_client_s_form_gives_the_same() {
        const HASH: &str = "$scrypt$ln=16,r=8,p=1$a/b$c+d";

        for form in [
            "id\thash\nab\t$2b$old\nab\tHASH\ncd\tNULL",
            "+--+\n| id | hash |\n+--+\n| ab | HASH |\n+--+\n",
            " id | hash\n----+----\n ab | HASH\n(1 row)\n\n",
            "\u{feff}id,hash\r\n\"ab\",\"HASH\"\r\n",
        ] {
            let text = crate::text(form.replace("HASH", HASH).as_bytes()).unwrap();
            assert_eq!(parse(&text).unwrap(), [("ab".to_owned(), HASH.to_owned())].into(), "{form}");
        }

        for (text, cause) in
            [("", "no line"), ("x\nname ab $2b$x", "line 2"), ("ab $2b$x cd $2b$y", "line 1")]
        {
            assert!(parse(text).unwrap_err().to_string().contains(cause), "{text}");
        }
    }
}
