//! Load balancers, as Octavia's API v2 has them.

mod forms;
mod requests;
mod responses;

pub use forms::*;
pub use requests::*;
pub use responses::*;
