//! [`Call`]: a request, and the type of its result.

use crate::api::Unauthorized;
use crate::{Api, Error, LocalFuture, Microversion, Request};
use cloud_api::{Decode, Invalid, Json, Minor};
use http_core::{Answer, Method};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The keys and values of a query. The values are encoded when they are sent.
pub type Query<'q> = &'q [(&'q str, &'q str)];

type Decoder<T> = fn(&Json, Minor) -> Result<T, Invalid>;

/// Text as one segment of a path, or as one value of a query.
pub(crate) fn escape(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    utf8_percent_encode(text, RESERVED).to_string()
}

/// An object without its null fields, so that the cloud gives them their defaults.
pub(crate) fn without_nulls(mut fields: Json) -> Json {
    if let Some(fields) = fields.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    fields
}

/// All of a call but the type of its result. It is not generic, so its code is compiled once.
pub(crate) struct Prepared<'a> {
    api: &'a Api,
    request: Request,
    unauthorized: Unauthorized,
    /// The key around the result in the response's body, if there is one.
    envelope: Option<&'static str>,
}

impl Api {
    /// In `path`, `{project}` stands for the session's project.
    pub(crate) fn prepare(&self, method: Method, path: &str) -> Prepared<'_> {
        let path = path.replace("{project}", &self.project);
        let request = Request { microversion: Microversion::of_path(&path), ..Request::new(method, path) };
        Prepared { api: self, request, unauthorized: Unauthorized::Token, envelope: None }
    }
}

impl<'a> Prepared<'a> {
    pub fn query(mut self, query: Query<'_>) -> Self {
        for (key, value) in query {
            let separator = if self.request.path.contains('?') { '&' } else { '?' };
            self.request.path += &format!("{separator}{key}={}", escape(value));
        }
        self
    }

    pub fn body(mut self, body: Json) -> Self {
        self.request.body = body.to_string().into();
        self
    }

    pub fn raw_body(mut self, media_type: &'static str, body: bytes::Bytes) -> Self {
        self.request.media_type = media_type;
        self.request.body = body;
        self
    }

    pub fn header(self, name: &'static str, value: &str) -> Self {
        Prepared { request: self.request.with_header(name, value), ..self }
    }

    pub fn without_microversion(mut self) -> Self {
        self.request.microversion = None;
        self
    }

    pub fn unauthorized(self, unauthorized: Unauthorized) -> Self {
        Prepared { unauthorized, ..self }
    }

    /// The result is the value of this key in the response's body. An empty key means the whole body.
    pub fn within(self, key: &'static str) -> Self {
        Prepared { envelope: Some(key).filter(|key| !key.is_empty()), ..self }
    }

    pub fn returning<T: Decode>(self) -> Call<'a, T::Value> {
        self.decoded_by(T::decode)
    }

    pub fn decoded_by<T>(self, decode: Decoder<T>) -> Call<'a, T> {
        Call { prepared: self, decode }
    }

    pub fn returning_nothing(self) -> Call<'a, ()> {
        self.returning::<()>()
    }

    pub fn send(&self) -> LocalFuture<'a, Result<Answer, Error>> {
        self.api.exchange(self.request.clone(), self.unauthorized)
    }

    /// Each status but 2xx is an error.
    pub fn accept(&self, response: Answer) -> Result<Answer, Error> {
        match response.status {
            200..300 => Ok(response),
            _ => Err(Error::Refused { request: self.request.to_string(), response }),
        }
    }

    /// The JSON of the result.
    fn unwrap(&self, response: Answer) -> Result<Json, Error> {
        let response = self.accept(response)?;
        let mut body = match &response.body[..] {
            [] => Json::Null,
            body => serde_json::from_slice(body).map_err(|e| self.malformed(e.to_string()))?,
        };

        let Some(key) = self.envelope else { return Ok(body) };
        body.get_mut(key).map(Json::take).ok_or_else(|| self.malformed(format!("it has no '{key}'")))
    }

    pub fn malformed(&self, reason: String) -> Error {
        Error::Malformed { request: self.request.to_string(), reason }
    }

    fn invalid(&self, invalid: Invalid) -> Error {
        self.malformed(match invalid.field {
            Some(field) => format!("{field}: {}", invalid.reason),
            None => invalid.reason,
        })
    }
}

/// A request whose result is a `T`. Awaiting it is [`Call::send`] and [`Call::read`].
#[must_use = "a call is sent when it is awaited"]
pub struct Call<'a, T> {
    prepared: Prepared<'a>,
    decode: Decoder<T>,
}

impl<'a, T> Call<'a, T> {
    /// Its request, without the session's token.
    pub fn request(&self) -> &Request {
        &self.prepared.request
    }

    /// Sends it. Each status is a response.
    pub fn send(&self) -> LocalFuture<'a, Result<Answer, Error>> {
        self.prepared.send()
    }

    /// The result in a response to it.
    pub fn read(&self, response: Answer) -> Result<T, Error> {
        let json = self.prepared.unwrap(response)?;
        let minor = self.request().microversion.map_or(0, Microversion::minor);
        (self.decode)(&json, minor).map_err(|invalid| self.prepared.invalid(invalid))
    }

    /// The same call in another microversion than this crate's own.
    pub fn in_microversion(mut self, microversion: Microversion) -> Self {
        self.prepared.request.microversion = Some(microversion);
        self
    }

    /// The same call with all fields of its result, for a caller that stores or compares them.
    pub fn undecoded(self) -> Call<'a, Json> {
        self.prepared.returning::<Json>()
    }
}

impl<'a, T: 'a> IntoFuture for Call<'a, T> {
    type Output = Result<T, Error>;
    type IntoFuture = LocalFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let response = self.send().await?;
            self.read(response)
        })
    }
}
