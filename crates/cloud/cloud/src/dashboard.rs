//! The web page at `/dashboard/`. Its requests to the API take the way of any client's.

use http::{Body, Handler};
use http_core::{Answer, Request};
use std::rc::Rc;
use web::cloud::{Api, Dashboard};
use web::{Frame, LocalFuture};

struct InProcess {
    handler: Handler,
    commits: Box<dyn Fn() -> u64>,
}

impl Api for InProcess {
    fn call(&self, request: Request, file: Option<Body>) -> LocalFuture<'_, Answer> {
        Box::pin(async move { (self.handler)(request, file).await.answer })
    }
    fn revision(&self) -> u64 {
        (self.commits)()
    }
}

/// The page on top of the API's handler. `commits` counts the changes that this member has applied.
pub fn new(handler: Handler, commits: impl Fn() -> u64 + 'static) -> Rc<Frame<Dashboard>> {
    let api = Rc::new(InProcess { handler, commits: Box::new(commits) });
    Frame::new(Dashboard::new(api, None), "loligo")
}

/// A handler for both the page and the API.
pub fn beside(page: Rc<Frame<Dashboard>>, api: Handler) -> Handler {
    Rc::new(move |request, file| match web::is_page(&request.path) {
        true => Box::pin(page.clone().serve(request, file)),
        false => api(request, file),
    })
}
