//! Turns the settings of a resource into those of the broker's file. A Secret appears there only as the path of its mounted key.
//!
//! A change of the result restarts brokers, or has them reload, when the operator is upgraded.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use crate::secrets::SourceSecret;

/// Gives the path of a file for the name of a Secret and a key in it.
pub type Mount<'a> = dyn FnMut(&str, &str) -> String + 'a;

/// A part of a resource that has a counterpart in the broker's file.
pub trait Render {
    /// The counterpart, unless its key is left out.
    fn render(&self, mount: &mut Mount<'_>) -> Option<Value>;
}

/// The Secrets that these settings name, each with its key.
pub fn secrets(settings: &impl Render) -> Vec<(String, String)> {
    let mut secrets = Vec::new();
    settings.render(&mut |name, key| {
        secrets.push((name.to_owned(), key.to_owned()));
        String::new()
    });
    secrets
}

/// The variant of an enum as brokers spell it: `AllowKnown` becomes `allow_known`.
pub fn variant(field: &impl Serialize) -> Option<Value> {
    let mut name = String::new();
    for letter in json!(field).as_str()?.chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_lowercase());
    }
    Some(name.into())
}

/// The keys that have a value.
pub(crate) fn section<'a>(keys: impl IntoIterator<Item = (&'a str, Option<Value>)>) -> Option<Value> {
    Some(keys.into_iter().filter_map(|(key, value)| Some((key, value?))).collect())
}

/// A text or a list, if it has anything in it.
pub(crate) fn unless_empty<T: Default + PartialEq + Clone>(value: &T) -> Option<T> {
    (*value != T::default()).then(|| value.clone())
}

macro_rules! render_unchanged {
    ($($type:ty),*) => {$(
        impl Render for $type {
            fn render(&self, _: &mut Mount<'_>) -> Option<Value> {
                Some(json!(self))
            }
        }
    )*};
}

render_unchanged!(bool, i32, String, Value, crate::sources::Algorithm);

/// The name of a Secret and a key.
impl Render for (&str, &str) {
    fn render(&self, mount: &mut Mount<'_>) -> Option<Value> {
        Some(mount(self.0, self.1).into())
    }
}

impl Render for SourceSecret {
    fn render(&self, mount: &mut Mount<'_>) -> Option<Value> {
        self.name_and_key().render(mount)
    }
}

impl<T: Render> Render for Option<T> {
    fn render(&self, mount: &mut Mount<'_>) -> Option<Value> {
        self.as_ref()?.render(mount)
    }
}

impl<T: Render> Render for Vec<T> {
    fn render(&self, mount: &mut Mount<'_>) -> Option<Value> {
        self.iter().map(|element| element.render(mount)).collect()
    }
}

impl<T: Render> Render for BTreeMap<String, T> {
    fn render(&self, mount: &mut Mount<'_>) -> Option<Value> {
        section(self.iter().map(|(name, value)| (name.as_str(), value.render(mount))))
    }
}
