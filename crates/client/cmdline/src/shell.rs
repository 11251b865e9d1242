//! Words of the commands that a user is told to run.

use std::path::Path;

/// A path as one word of a shell.
pub fn quote(path: impl AsRef<Path>) -> String {
    let text = path.as_ref().to_string_lossy();
    if text.chars().all(|c| c.is_alphanumeric() || "_-+.,:/@%".contains(c)) {
        return text.into_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn a_shell_reads_the_word_as_the_path() {
        assert_eq!(quote("/srv/büro-1"), "/srv/büro-1");
        for path in ["my cluster", "it's", "a&b (old)", "$HOME", "~", "*", "a\\b", "\"`x`\"!"] {
            let output =
                Command::new("sh").arg("-c").arg(format!("printf %s {}", quote(path))).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout), path);
        }
    }
}
