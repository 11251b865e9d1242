//! Calls of the image service.

use crate::resource::path_of;
use crate::{Api, Call};
use bytes::Bytes;
use cloud_api::identity::Project;
use cloud_api::image::{Image, NewImage};
use cloud_api::{IdOf, Render};
use http_core::Method;
use serde_json::json;

impl Api {
    /// Creates an image, which is queued until it gets its file.
    pub fn create_image(&self, new: NewImage) -> Call<'_, Image> {
        self.prepare(Method::Post, "/image/v2/images").body(NewImage::render(new, 0)).returning::<Image>()
    }

    /// Gives a queued image its file.
    pub fn upload_image(&self, id: &IdOf<Image>, file: Bytes) -> Call<'_, ()> {
        let call = self.prepare(Method::Put, &path_of(id, "/file"));
        call.raw_body("application/octet-stream", file).returning_nothing()
    }

    /// Gives an image to another project.
    pub fn set_image_owner(&self, id: &IdOf<Image>, owner: &IdOf<Project>) -> Call<'_, ()> {
        let patch = json!([{"op": "replace", "path": "/owner", "value": owner.as_str()}]);
        self.prepare(Method::Patch, &path_of(id, ""))
            .raw_body("application/openstack-images-v2.1-json-patch", patch.to_string().into())
            .returning_nothing()
    }

    /// Keeps an image from being used.
    pub fn deactivate_image(&self, id: &IdOf<Image>) -> Call<'_, ()> {
        self.prepare(Method::Post, &path_of(id, "/actions/deactivate")).body(json!({})).returning_nothing()
    }
}
