//! [`Output`]: `--json`.

use runtime::say;
use serde::Serialize;

/// The form of a command's result. With `--json`, stdout gets one JSON document and nothing else. Warnings
/// and errors go to stderr in both forms, and the exit status is the same.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
#[group(skip)]
pub struct Output {
    /// Print the result as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

impl Output {
    /// Prints a line, unless JSON is asked for.
    pub fn line(self, text: &str) -> anyhow::Result<()> {
        if !self.json {
            say::line(text)?;
        }
        Ok(())
    }

    /// Prints the result, if JSON is asked for. A command calls this once.
    pub fn document(self, result: &impl Serialize) -> anyhow::Result<()> {
        if self.json {
            say::line(&serde_json::to_string_pretty(result)?)?;
        }
        Ok(())
    }

    /// Prints the result as JSON, or else lets `print_text` print it.
    pub fn print(
        self,
        result: &impl Serialize,
        print_text: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        if self.json { self.document(result) } else { print_text() }
    }
}
