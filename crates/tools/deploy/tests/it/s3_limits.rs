//! Which changes of S3's limits `apply` warns of.

use deploy::host::s3_limits::{self, Limits};
use deploy_core::spec::Spec;

fn file(limits: &str) -> String {
    format!("s3.limits = {{ {limits} }}\nhosts.a = {{ roles = ['mon', 's3'], osds = ['sdb'] }}")
}

/// Each warning, up to its advice.
fn undone(key: &str, in_force: Option<u64>, last: Option<&str>, next: &str) -> Vec<String> {
    let flags = Spec::parse(&file(next)).unwrap().s3.unwrap().limit_flags().unwrap();
    let in_force = Limits::from([(key.to_owned(), in_force)]);

    let warnings = s3_limits::undone(&in_force, last.map(file).as_deref(), &flags);
    warnings.iter().map(|warning| warning.split(';').next().unwrap().to_owned()).collect()
}

#[test]
fn a_limit_that_a_command_has_set_or_lifted_is_named() {
    let days = "deleted_project_days = 30";
    assert_eq!(
        undone("deleted_project_days", None, Some(days), days),
        ["S3's deleted_project_days was set to none, and this file makes it 30"]
    );
    assert_eq!(
        undone("user_size", Some(1024), None, days),
        ["S3's user_size was set to 1024, and this file makes it none"]
    );
}

#[test]
fn a_limit_that_only_the_files_have_set_is_not() {
    let small = "user_size = '1K'";
    let large = "user_size = '2KiB'";
    assert!(undone("user_size", None, None, small).is_empty());
    assert!(undone("user_size", Some(1024), Some(small), large).is_empty());
    assert!(undone("user_size", Some(2048), Some(small), large).is_empty());
}
