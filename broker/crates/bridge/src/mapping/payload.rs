//! A payload as text, and as the JSON that its device meant.

use std::borrow::Cow;
use std::cell::OnceCell;

use mqtt_model::text;

use super::value::quoted;
use super::{json, repair};

pub(crate) struct Payload<'a> {
    bytes: &'a [u8],
    text: Option<Cow<'a, str>>,
    /// What [`repair`] makes of a payload that is not JSON, which may be no JSON either.
    repaired: OnceCell<Option<String>>,
}

/// A payload in UTF-8, or in UTF-16 with a byte order mark, without that mark and without NULs and line breaks at its end.
pub(crate) fn text_of(payload: &[u8]) -> Option<Cow<'_, str>> {
    const END: [char; 3] = ['\0', '\r', '\n'];
    Some(match text::decode(payload)? {
        Cow::Borrowed(text) => text.trim_end_matches(END).into(),
        Cow::Owned(text) => text.trim_end_matches(END).to_owned().into(),
    })
}

impl<'a> Payload<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Payload<'a> {
        Payload { bytes, text: text_of(bytes), repaired: OnceCell::new() }
    }

    pub(super) fn text(&self) -> Result<&str, String> {
        self.text.as_deref().ok_or_else(|| "the payload is not text in UTF-8".to_owned())
    }

    /// What `read` makes of the text, or else of the repaired payload. So valid JSON is scanned only once.
    pub(super) fn read_json<'p, T>(&'p self, read: impl Fn(&'p str) -> Result<T, String>) -> Result<T, String> {
        let as_written = |text| read(text).map_err(|error| no_json(text, &error));
        self.text().and_then(as_written).or_else(|error| {
            let bytes = self.text.as_deref().map_or(self.bytes, str::as_bytes);
            self.repaired.get_or_init(|| repair::repaired(bytes)).as_deref().map_or(Err(error), as_written)
        })
    }

    /// The checked JSON, in which values may have the mark of a stray byte.
    pub(super) fn json(&self) -> Result<&str, String> {
        self.read_json(json::checked)
    }
}

fn no_json(text: &str, error: &str) -> String {
    format!("the payload is not JSON: {error} of {}", quoted(text))
}
