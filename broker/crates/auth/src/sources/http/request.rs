//! Makes a request of its settings and a client's values. Each value is encoded for its place, so none can add a field, a header or a
//! step of the path.

use std::collections::BTreeMap;
use std::path::PathBuf;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{Request, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value};

use super::{Encoding, Field, Format, HttpSettings, Method, RequestSettings};
use crate::sources::{Placeholder, Values};

/// All but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The HTTP client decides about these.
const TRANSPORT_HEADERS: [&str; 5] = ["connection", "content-length", "host", "keep-alive", "transfer-encoding"];

/// The contents of `header_files` and `field_files`.
pub(super) type Secrets = BTreeMap<PathBuf, String>;

/// A request that is ready to be sent.
pub(super) struct Rendered<'a> {
    pub(super) settings: &'a RequestSettings,
    uri: Uri,
    /// Of two with the same name, the later counts.
    headers: Vec<(HeaderName, HeaderValue)>,
    body: Bytes,
}

impl<'a> Rendered<'a> {
    /// `None` if a value has no encoding for its place.
    pub(super) fn new(
        server: &HttpSettings,
        settings: &'a RequestSettings,
        secrets: &Secrets,
        values: Values<'_>,
    ) -> Option<Rendered<'a>> {
        let url =
            settings.url.render_with(|placeholder| Some(escape(&values.get(placeholder).unwrap_or_default()).into()));
        let mut url = url?.into_owned();
        // Servers resolve these steps, also if they are percent-encoded.
        if url.split('?').next()?.split('/').any(|step| step == "." || step == "..") {
            return None;
        }
        let mut fields = render_object(&settings.fields, values);
        for (name, path) in &settings.field_files {
            fields.insert(name.clone(), secrets.get(path)?.as_str().into());
        }
        let (content_type, body) = match settings.encoding() {
            Encoding::Json => (Some("application/json"), Value::Object(fields).to_string()),
            Encoding::Form => (Some("application/x-www-form-urlencoded"), form(&fields)),
            Encoding::Query if fields.is_empty() => (None, String::new()),
            Encoding::Query => {
                url.extend([if url.contains('?') { "&" } else { "?" }, &form(&fields)]);
                (None, String::new())
            }
        };
        let defaults =
            [(CONTENT_TYPE, content_type), (ACCEPT, (server.format == Format::Emqx).then_some("application/json"))];
        let mut headers = Vec::from_iter(
            defaults.into_iter().filter_map(|(name, value)| Some((name, HeaderValue::from_static(value?)))),
        );
        let written = server.headers.iter().map(|(name, template)| (name, Some(values.render(template))));
        for (name, value) in
            written.chain(server.header_files.iter().map(|(name, path)| (name, secrets.get(path).map(Into::into))))
        {
            headers.push((name.try_into().ok()?, HeaderValue::try_from(&*value?).ok()?));
        }
        headers.retain(|(name, _)| !TRANSPORT_HEADERS.contains(&name.as_str()));
        Some(Rendered { settings, uri: url.parse().ok()?, headers, body: body.into() })
    }

    /// All that differs between two requests of the same `key`.
    pub(super) fn question<'q>(&'q self, key: &'q str) -> Vec<&'q [u8]> {
        let parts =
            [key.as_bytes(), self.uri.path().as_bytes(), self.uri.query().unwrap_or_default().as_bytes(), &self.body];
        parts.into_iter().chain(self.headers.iter().map(|(_, value)| value.as_bytes())).collect()
    }

    pub(super) fn request(&self) -> Request<Full<Bytes>> {
        let mut request = Request::new(Full::new(self.body.clone()));
        *request.uri_mut() = self.uri.clone();
        *request.method_mut() = match self.settings.method {
            Method::Post => hyper::Method::POST,
            Method::Get => hyper::Method::GET,
            Method::Put => hyper::Method::PUT,
        };
        // The client leaves it out for an empty body, which some servers refuse.
        if self.settings.method != Method::Get {
            request.headers_mut().insert(CONTENT_LENGTH, self.body.len().into());
        }
        for (name, value) in &self.headers {
            request.headers_mut().insert(name, value.clone());
        }
        request
    }
}

fn render_object(fields: &BTreeMap<String, Field>, values: Values<'_>) -> Map<String, Value> {
    fields.iter().map(|(name, field)| (name.clone(), render(field, values))).collect()
}

fn render(field: &Field, values: Values<'_>) -> Value {
    match field {
        // mosquitto-go-auth sends a number, and EMQX only texts.
        Field::Text(text) if text.is_only(&Placeholder::Acc) => values.render(text).parse::<u8>().ok().into(),
        Field::Text(text) => values.render(text).into(),
        Field::List(fields) => fields.iter().map(|field| render(field, values)).collect(),
        Field::Object(fields) => render_object(fields, values).into(),
        Field::Constant(value) => value.clone(),
    }
}

fn form(fields: &Map<String, Value>) -> String {
    let pair = |(name, value): (&String, &Value)| {
        format!("{}={}", escape(name), value.as_str().map_or_else(|| escape(&value.to_string()), escape))
    };
    fields.iter().map(pair).collect::<Vec<_>>().join("&")
}

fn escape(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}
