//! The paths of images, each with its rule and its handler.

use crate::{data, images, members, patch, schemas};
use cloud_state::rights::Target;
use cloud_state::service::May::{Everybody, Rule};
use cloud_state::service::{Entry, change, read};
use cloud_state::{Ctx, Halt, Reply, State};
use http_core::Method::{Delete, Patch, Post, Put};
use http_core::{Fault, Route};

fn none(_: &Ctx<'_>, _: &State) -> Target {
    Target::default()
}
fn absent(_: &Ctx<'_>, _: &State) -> Reply {
    Err(Halt::Fault(Fault::absent("this part of the image API")))
}

/// See the module's documentation. The first that fits is taken.
pub const ROUTES: &[Route<Entry>] = &[
    read("/", Everybody, images::versions),
    read("/versions", Everybody, images::listed_versions),
    read("/v2", Rule("get_versions", none), images::root),
    read("/v2/images", Rule("get_images", none), images::list),
    change(Post, "/v2/images", Rule("add_image", none), images::create),
    read("/v2/images/{image_id}", Rule("get_image", none), images::show),
    change(Patch, "/v2/images/{image_id}", Rule("modify_image", none), patch::patch),
    change(Delete, "/v2/images/{image_id}", Rule("delete_image", none), images::delete),
    change(Put, "/v2/images/{image_id}/file", Rule("upload_image", none), data::upload),
    read("/v2/images/{image_id}/file", Rule("download_image", none), data::download),
    change(Put, "/v2/images/{image_id}/stage", Rule("upload_image", none), data::stage),
    change(Post, "/v2/images/{image_id}/import", Rule("upload_image", none), data::import),
    // (The ticket in the body is the right to do it.)
    change(Put, "/v2/uploads", Everybody, data::uploaded),
    change(Post, "/v2/images/{image_id}/actions/deactivate", Rule("deactivate", none), images::deactivate),
    change(Post, "/v2/images/{image_id}/actions/reactivate", Rule("reactivate", none), images::reactivate),
    change(Put, "/v2/images/{image_id}/tags/{tag}", Rule("modify_image", none), patch::add_tag),
    change(Delete, "/v2/images/{image_id}/tags/{tag}", Rule("modify_image", none), patch::remove_tag),
    read("/v2/images/{image_id}/members", Rule("get_members", none), members::list),
    change(Post, "/v2/images/{image_id}/members", Rule("add_member", none), members::add),
    read("/v2/images/{image_id}/members/{member_id}", Rule("get_members", none), members::show),
    change(Put, "/v2/images/{image_id}/members/{member_id}", Rule("modify_member", none), members::answer),
    change(Delete, "/v2/images/{image_id}/members/{member_id}", Rule("delete_member", none), members::remove),
    read("/v2/info/import", Rule("get_versions", none), data::methods),
    read("/v2/info/stores", Rule("get_versions", none), data::stores),
    read("/v2/info/usage", Rule("get_versions", none), data::usage),
    read("/v2/schemas/{name}", Rule("get_schema", none), schemas::show),
    read("/v2/tasks", Rule("tasks", none), absent),
    read("/v2/metadefs/namespaces", Rule("metadefs", none), absent),
    read("/v2/metadefs/resource_types", Rule("metadefs", none), absent),
    // (Whatever else somebody looks for, Glance tells where its API begins.)
    read("/{anything}", Everybody, images::versions),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::RULES;
    use std::collections::BTreeSet;

    #[test]
    fn each_route_has_its_rule_and_each_rule_a_route() {
        let may = |r: &Route<Entry>| match r.entry.may {
            Rule(name, _) => Ok(name),
            Everybody => Err(r.path),
        };
        let named: BTreeSet<&str> = ROUTES.iter().filter_map(|r| may(r).ok()).collect();
        assert_eq!(RULES.iter().map(|(name, _)| *name).collect::<BTreeSet<_>>(), named);
        let open: Vec<&str> = ROUTES.iter().filter_map(|r| may(r).err()).collect();
        assert_eq!(open, ["/", "/versions", "/v2/uploads", "/{anything}"]);
    }
}
