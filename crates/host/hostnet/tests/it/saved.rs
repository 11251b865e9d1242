//! The saved copy of the filters.

use hostnet::saved::Saved;
use std::fs;
use std::path::Path;
use std::process::Command;

#[test]
fn a_failed_write_is_repeated() {
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("filters-{}", std::process::id()));

    // A pipe cannot be synced, and its end shows that the first attempt is over.
    let pipe = file.with_extension("new");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let saved = Saved::new(file.clone()).unwrap();
    saved.replace(|| "rules".to_owned());
    let reader = fs::File::open(&pipe).unwrap();
    fs::remove_file(&pipe).unwrap();
    assert_eq!(std::io::read_to_string(reader).unwrap(), "rules");

    drop(saved);
    assert_eq!(fs::read_to_string(&file).unwrap(), "rules");
    fs::remove_file(file).unwrap();
}
