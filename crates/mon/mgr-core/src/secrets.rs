//! Options that hold a secret, and how their values are shown to those who may not see them.

/// Stands for a secret value.
pub const HIDDEN: &str = "***";

/// True for an option that by its name holds a secret (`mgr/influx/password`, `rgw_keystone_admin_token`).
/// Stock shows these to whoever may read; here only those see them who may set them.
pub fn is_secret(option: &str) -> bool {
    let last = option.rsplit('/').next().unwrap_or(option);
    ["password", "passwd", "secret", "token", "_key"].iter().any(|w| last.contains(w)) || last == "key"
}

/// A value for the eyes of somebody who may see secrets, or may not.
pub fn shown<'a>(option: &str, value: &'a str, secrets: bool) -> &'a str {
    if secrets || !is_secret(option) { value } else { HIDDEN }
}
