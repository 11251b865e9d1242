//! The bodies of the cloud's requests and responses, as types.
//!
//! Ring 2. A field declares its wire name, bounds and microversions once. Parsing, output and the JSON schema
//! of each microversion follow from that:
//!
//! ```
//! use cloud_api::{Count, Parse, Text, Wire, request};
//! use serde_json::json;
//!
//! request! {
//!     /// A made-up body.
//!     pub struct Rename: Closed {
//!         name: Text<1, 255>,
//!         retries: Option<Count<0>> as "maxRetries" where 19..,
//!     }
//! }
//!
//! let body = json!({"name": "web", "maxRetries": "3"});
//! let Ok(Rename { name, retries }) = Rename::parse(&body, 19) else { panic!() };
//! assert_eq!((name.as_str(), retries), ("web", Some(3)));
//! assert!(Rename::parse(&body, 18).is_err());
//! assert_eq!(Rename::schema(19)["properties"]["name"]["maxLength"], 255);
//! ```
//!
//! A field's declared type names its form on the wire. The struct holds the plain [`Wire::Value`]: `name` is
//! a `String`. Not here, on purpose: stored records, checks that need the state, and the wording of errors.
//!
//! Some calls check the state between their fields. Such a field is [`Late`], and has its refusal in it.
//!
//! Our own clients read responses by [`Decode`]. A response that is declared `: Decode` is one type for its
//! handler and for them.

pub mod balancer;
pub mod compute;
mod containers;
mod decode;
pub mod identity;
mod ids;
pub mod image;
pub mod import;
mod late;
mod links;
mod macros;
pub mod network;
pub mod object;
pub mod quota_sets;
mod response;
mod scalars;
pub mod secret;
mod times;
pub mod volume;
mod wire;

pub use containers::{Defaulted, Entries, Flatten, List, MapOf, NonNull, Nullable, Omit, Rest, Selected};
pub use decode::Decode;
pub use ids::IdOf;
pub use late::{Check, Enveloped, Late};
pub use links::{Link, Relation};
pub use response::{Accepted, Created, NoContent, Response, Success};
pub use scalars::{
    Between, Count, Flag, Id, Ignored, Integer, SpelledFlag, Switch, Text, Uuid, is_uuid, parse_integer,
};
pub use serde_json::Value as Json;
pub use times::{NaiveTimestamp, SecondsTimestamp, Timestamp};
pub use wire::{Cause, Invalid, Minor, Parse, Render, Wire};

#[cfg(test)]
mod tests;
