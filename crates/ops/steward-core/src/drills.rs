//! What a drill decides without I/O: which projects are its own, and whether a guest has booted.

/// The tag of a drill's project, and the beginning of its name.
pub const TAG: &str = "loligo-drill";

/// A name for a project of the run at this instant. Two schedules may have the same instant.
pub fn project_name(at: i64, random: u64) -> String {
    format!("{TAG}-{at}-{random:016x}")
}

/// The instant in a name that [`project_name`] has made.
pub fn instant_of(project_name: &str) -> Option<i64> {
    let (at, random) = project_name.strip_prefix(TAG)?.strip_prefix('-')?.split_once('-')?;
    let is_random = random.len() == 16 && random.bytes().all(|byte| byte.is_ascii_hexdigit());
    at.parse().ok().filter(|_| is_random)
}

/// True if a serial console shows `HOST login:`. Other output may follow on that line.
pub fn has_login_prompt(console: &str) -> bool {
    console.lines().any(|line| line.split_whitespace().nth(1) == Some("login:"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_project_with_a_similar_name_is_no_drills() {
        assert_eq!(instant_of(&project_name(1_799_000_000, 1)), Some(1_799_000_000));
        for name in ["loligo-drill", "loligo-drill-2027", "loligo-drill-2027-", "loligo-drill-2027-01"] {
            assert_eq!(instant_of(name), None, "{name}");
        }
    }

    #[test]
    fn only_a_getty_is_a_login_prompt() {
        for console in ["Debian GNU/Linux 12 web ttyS0\r\n\r\nweb login: ", "web login: [  9.1] cloud-init"] {
            assert!(has_login_prompt(console), "{console}");
        }
        for console in ["No bootable device.", "grub rescue> ", "[FAILED] Failed to start login: timeout"] {
            assert!(!has_login_prompt(console), "{console}");
        }
    }
}
