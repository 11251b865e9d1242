//! [`StateFile`]: a small text that the agent keeps for its next start.

use std::path::PathBuf;

/// The agent goes on when its disk is full, so the text may be ahead of the file.
#[derive(Debug)]
pub struct StateFile {
    path: PathBuf,
    text: String,
    has_failed: bool,
}

impl StateFile {
    /// A file that cannot be read counts as empty.
    pub fn load(path: PathBuf) -> StateFile {
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        StateFile { path, text, has_failed: false }
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    /// Writes the text if it is new, or if the last write has failed. So callers also pass unchanged texts.
    pub fn save(&mut self, text: &str) {
        if text == self.text && !self.has_failed {
            return;
        }
        text.clone_into(&mut self.text);

        let written = runtime::write_secret(&self.path, text);
        match &written {
            Err(e) if !self.has_failed => tracing::warn!("{e:#}; the agent keeps trying"),
            Ok(()) if self.has_failed => tracing::info!("{} is written now", self.path.display()),
            _ => {}
        }
        self.has_failed = written.is_err();
    }
}
