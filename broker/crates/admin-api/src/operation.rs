//! An operation is declared once. That gives clients a function which makes its [`Request`], and the OpenAPI document its entry.

use std::marker::PhantomData;
use std::ops::Deref;

use bytes::Bytes;
use http::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use schemars::JsonSchema;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// What the paths of all operations begin with.
pub(crate) const BASE_PATH: &str = "/api/v1";

/// All but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// Declares the operations of a module.
///
/// The first paragraph of a doc comment is the summary, and the name in camel case is the `operationId`. Each segment of the path
/// names the type that has its schema. An answer of `()` is empty or no JSON. `openapi` is merged into the operation's entry.
macro_rules! operations {
    ($(
        $(#[doc = $doc:literal])+
        $name:ident: $method:ident $path:literal {
            $(path: [$($segment:ident: $schema:ty),+],)?
            $(query: $query:ty,)?
            $(body: $body:ty,)?
            answer: $status:literal $answer:ty,
            $(openapi: $more:tt,)?
        }
    )+) => {
        $(
            $(#[doc = $doc])+
            pub fn $name($($($segment: &str,)+)? $(query: &$query,)? $(body: &$body,)?) -> $crate::Request<$answer> {
                $crate::Request::of(http::Method::$method, $path)
                    $($(.with_segment(stringify!($segment), $segment))+)?
                    $(.with_query::<$query>(query))?
                    $(.with_json::<$body>(body))?
            }
        )+

        pub(crate) fn describe(document: &mut $crate::openapi::Document) {
            $(
                document
                    .operation(stringify!($name), http::Method::$method, $path, &[$($doc),+])
                    $($(.segment::<$schema>(stringify!($segment)))+)?
                    $(.query::<$query>())?
                    $(.body::<$body>())?
                    .answer::<$answer>($status)
                    $(.merge(serde_json::json!($more)))?;
            )+
        }
    };
}

/// A request whose answer is an `A`.
#[derive(Clone, Debug)]
pub struct Request<A> {
    /// The method.
    pub method: Method,
    /// The path, with the query.
    pub target: String,
    /// The body; empty for none.
    pub body: Bytes,
    answer: PhantomData<fn() -> A>,
}

/// An answer together with its JSON, which also has what a newer broker has added.
#[derive(Clone, Debug)]
pub struct Verbatim<A> {
    /// What this release understands of the answer.
    pub answer: A,
    /// The whole answer.
    pub json: Value,
}

/// The body of every error response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Error")]
pub struct Refusal {
    /// What is wrong, and what to do.
    pub error: String,
}

impl<A> Request<A> {
    /// A `GET` of any path of the admin server, such as `/readyz`.
    pub fn get(target: &str) -> Request<A> {
        Request { method: Method::GET, target: target.to_owned(), body: Bytes::new(), answer: PhantomData }
    }

    /// The same request with this body: one that is no JSON, or a user's file, which the broker is to judge.
    pub fn with_body(self, body: impl Into<Bytes>) -> Request<A> {
        Request { body: body.into(), ..self }
    }

    /// The same request, whose answer keeps its JSON.
    pub fn verbatim(self) -> Request<Verbatim<A>> {
        self.answered_by()
    }

    /// The same request, whose answer is read as another type.
    pub fn answered_by<B>(self) -> Request<B> {
        Request { method: self.method, target: self.target, body: self.body, answer: PhantomData }
    }

    pub(crate) fn of(method: Method, path: &str) -> Request<A> {
        Request { method, ..Request::get(&format!("{BASE_PATH}{path}")) }
    }

    pub(crate) fn with_segment(self, name: &str, value: &str) -> Request<A> {
        let segment = utf8_percent_encode(value, ESCAPED).to_string();
        Request { target: self.target.replace(&format!("{{{name}}}"), &segment), ..self }
    }

    pub(crate) fn with_query<Q: Serialize>(self, query: &Q) -> Request<A> {
        match serde_urlencoded::to_string(query).expect("a query is a struct of plain values").as_str() {
            "" => self,
            query => Request { target: format!("{}?{query}", self.target), ..self },
        }
    }

    pub(crate) fn with_json<B: Serialize>(self, body: &B) -> Request<A> {
        self.with_body(serde_json::to_vec(body).expect("a body has only text for keys"))
    }
}

impl<A> Verbatim<A> {
    /// The JSON of the items of the list under this key.
    pub fn json_items(&self, key: &str) -> &[Value] {
        self.json.get(key).and_then(Value::as_array).map_or(&[], Vec::as_slice)
    }
}

impl<A> Deref for Verbatim<A> {
    type Target = A;

    fn deref(&self) -> &A {
        &self.answer
    }
}

impl<'de, A: DeserializeOwned> Deserialize<'de> for Verbatim<A> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Verbatim<A>, D::Error> {
        let json = Value::deserialize(deserializer)?;
        Ok(Verbatim { answer: A::deserialize(&json).map_err(D::Error::custom)?, json })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_is_one_segment_or_one_value() {
        let request = Request::<()>::of(Method::GET, "/a/{first}/{second}");
        let request = request.with_segment("first", "{second}/b c?ü").with_segment("second", "d");
        let request = request.with_query(&[("after", "x&y=#")]);
        assert_eq!(request.target, "/api/v1/a/%7Bsecond%7D%2Fb%20c%3F%C3%BC/d?after=x%26y%3D%23");
    }
}
