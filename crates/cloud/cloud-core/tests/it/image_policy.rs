//! The rules of the image service's routes.

use cloud_image::routes::ROUTES;
use cloud_state::service::May::Everybody;

#[test]
fn only_versions_and_the_end_of_an_upload_need_no_token() {
    let open = ROUTES.iter().filter(|route| matches!(route.entry.may, Everybody));
    let open: Vec<&str> = open.map(|route| route.path).collect();
    assert_eq!(open, ["/", "/versions", "/v2/uploads", "/{anything}"]);
}
