//! How the value of an option that holds a secret is shown to those who may not see it.

use types::options::is_secret;

/// Stands for a secret value.
pub const HIDDEN: &str = "***";

/// A value for the eyes of somebody who may see secrets, or may not.
pub fn shown<'a>(option: &str, value: &'a str, secrets: bool) -> &'a str {
    if secrets || !is_secret(option) { value } else { HIDDEN }
}
