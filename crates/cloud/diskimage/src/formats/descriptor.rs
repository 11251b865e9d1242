//! The text in a VMDK that says what it is made of.
//!
//! It may name other files as the disk's parts, which is how hosts lost theirs (CVE-2022-47951). Every line
//! must be one that is understood here, and the only part must be the file itself.

use crate::Refusal;

/// Types of VMDKs that are one whole file.
const TYPES: &[&str] = &["monolithicsparse", "streamoptimized"];

/// Names another file as the disk's parent.
const PARENT: &[u8] = b"parentfilenamehint";

/// Checks a descriptor. It ends at its first zero byte.
pub(crate) fn check(text: &[u8]) -> Result<(), Refusal> {
    let text = text.split(|b| *b == 0).next().unwrap_or_default();
    // QEMU finds this word everywhere, in comments, too.
    if text.to_ascii_lowercase().windows(PARENT.len()).any(|w| w == PARENT) {
        return Err(Refusal::BackingFile);
    }

    let mut types = 0;
    let mut extents = 0;
    for line in String::from_utf8_lossy(text).lines().map(str::trim) {
        let refused = || Refusal::VmdkLine(line.chars().take(80).collect());
        if line.is_empty() || line.starts_with('#') {
            continue;
        }

        match line.split_once('=').map(|(name, value)| (name.trim(), value.trim().trim_matches('"'))) {
            Some((name, value)) if !name.contains(char::is_whitespace) => {
                match name.to_ascii_lowercase().as_str() {
                    "createtype" if TYPES.contains(&value.to_ascii_lowercase().as_str()) => types += 1,
                    "createtype" => return Err(Refusal::VmdkType(value.chars().take(40).collect())),
                    "parentcid" if !value.eq_ignore_ascii_case("ffffffff") => {
                        return Err(Refusal::BackingFile);
                    }
                    _ => {}
                }
            }
            _ if is_this_file(line) => extents += 1,
            _ => return Err(refused()),
        }
    }

    match (types, extents) {
        (1, 1) => Ok(()),
        (0, _) => Err(Refusal::Malformed("the VMDK descriptor has no type")),
        _ => Err(Refusal::Malformed("the VMDK descriptor has not one type and one extent")),
    }
}

/// Whether this is a line like `RW 20480 SPARSE "disk.vmdk"`, without a folder in the name.
fn is_this_file(line: &str) -> bool {
    let Some((words, name)) = line.split_once('"') else { return false };
    let words: Vec<String> = words.split_whitespace().map(str::to_ascii_lowercase).collect();
    let [access, sectors, kind] = &words[..] else { return false };
    ["rw", "rdonly"].contains(&access.as_str())
        && sectors.parse::<u64>().is_ok()
        && kind == "sparse"
        && name.strip_suffix('"').is_some_and(|name| !name.contains(['/', '\\', '"']))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = "# Disk DescriptorFile\nversion=1\nCID=7e8f4a1c\nparentCID=ffffffff\n\
        createType=\"streamOptimized\"\n\n# Extent description\nRDONLY 20480 SPARSE \"my disk.vmdk\"\r\n\n\
        #DDB\nddb.adapterType = \"lsilogic\"\nddb.geometry.heads = \"16\"\n";

    #[test]
    fn one_whole_file_is_taken() {
        assert_eq!(check(GOOD.as_bytes()), Ok(()));
        assert_eq!(check(&[GOOD.as_bytes(), b"\0\0RW 1 FLAT \"/etc/shadow\" 0"].concat()), Ok(()));
    }

    #[test]
    fn whatever_names_another_file_is_refused() {
        let with = |from: &str, to: &str| check(GOOD.replace(from, to).as_bytes()).unwrap_err();
        assert_eq!(with("streamOptimized", "monolithicFlat"), Refusal::VmdkType("monolithicFlat".into()));
        assert_eq!(with("parentCID=ffffffff", "parentCID=7e8f4a1c"), Refusal::BackingFile);
        assert_eq!(with("#DDB", "ParentFileNameHint=\"/etc/shadow\""), Refusal::BackingFile);

        for line in [
            "RDONLY 20480 FLAT \"my disk.vmdk\" 0",
            "RDONLY 20480 SPARSE \"../my disk.vmdk\"",
            "RDONLY 20480 SPARSE \"C:\\disk.vmdk\"",
            "RW 1 VMFS \"x\"",
            "something else",
        ] {
            let output = with("RDONLY 20480 SPARSE \"my disk.vmdk\"", line);
            assert_eq!(output, Refusal::VmdkLine(line.into()));
        }

        assert!(matches!(with("#DDB", "RW 1 SPARSE \"second.vmdk\""), Refusal::Malformed(_)));
        assert!(matches!(with("createType=\"streamOptimized\"", ""), Refusal::Malformed(_)));
        assert!(matches!(check(b""), Err(Refusal::Malformed(_))));
    }
}
