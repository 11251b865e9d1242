//! Calls by path, for routes that have no typed call yet. They use each service's oldest microversion.

use crate::{Api, Call};
use cloud_api::Json;
use http_core::Method;

impl Api {
    /// The JSON at a path, which has its query encoded already.
    pub fn get_untyped(&self, path: &str) -> Call<'_, Json> {
        self.prepare(Method::Get, path).without_microversion().returning::<Json>()
    }

    /// The JSON of the response to a request with a body.
    pub fn send_untyped(&self, method: Method, path: &str, body: Json) -> Call<'_, Json> {
        self.prepare(method, path).without_microversion().body(body).returning::<Json>()
    }
}
