//! Things that nobody can have here. Programs look for them before they delete a user or a role.

use super::edit::Edit;
use crate::error::{Code, Error, Result};
use serde_json::Value;

pub fn list(edit: &mut Edit<'_>) -> Result<Value> {
    let (name, filter) = match edit.action {
        "ListSigningCertificates" => ("Certificates", None),
        "ListServiceSpecificCredentials" => ("ServiceSpecificCredentials", Some("ServiceName")),
        "ListVirtualMFADevices" => ("VirtualMFADevices", Some("AssignmentStatus")),
        "ListInstanceProfiles" | "ListInstanceProfilesForRole" => ("InstanceProfiles", Some("PathPrefix")),
        other => (other.trim_start_matches("List"), None),
    };

    // It is used: nothing passes it.
    if let Some(filter) = filter {
        edit.parameters.get(filter);
    }
    edit.parameters.page(name, [])
}

pub fn login_profile(_: &mut Edit<'_>) -> Result<Value> {
    Err(Error::new(Code::NoSuchEntity, "No user has a password."))
}
