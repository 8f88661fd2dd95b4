//! Lists, which are read page by page.

use crate::limits::ADMIN_PAGE_MAX;

/// Declares the query of a list: these parameters, then `after` and `limit`.
macro_rules! paged_query {
    ($(#[$attribute:meta])+ $name:ident { $($fields:tt)* }) => {
        #[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        $(#[$attribute])+
        pub struct $name {
            $($fields)*
            /// The `next` of the page before, unchanged.
            #[serde(default, skip_serializing_if = "String::is_empty")]
            pub after: String,
            /// The most items of the page.
            #[schemars(with = "Option<crate::page::Limit>")]
            pub limit: Option<usize>,
        }
    };
}

/// Declares a page whose items are under this key.
macro_rules! page {
    ($(#[doc = $doc:literal])+ $name:ident { $key:ident: $item:ty }) => {
        $(#[doc = $doc])+
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        pub struct $name {
            /// The items, in the order of the list.
            pub $key: Vec<$item>,
            /// The `after` of the next page; null on the last.
            #[serde(default)]
            pub next: Option<String>,
            /// The members or shards that did not answer in time, and are missing here.
            #[serde(default)]
            pub missing: Vec<String>,
        }

        impl $crate::Page for $name {
            type Item = $item;

            const KEY: &str = stringify!($key);

            fn new(items: Vec<$item>, next: Option<String>, missing: Vec<String>) -> $name {
                $name { $key: items, next, missing }
            }

            fn into_parts(self) -> (Vec<$item>, Option<String>, Vec<String>) {
                (self.$key, self.next, self.missing)
            }
        }
    };
}

schemas! {
    Limit: { "type": "integer", "minimum": 1, "maximum": ADMIN_PAGE_MAX, "default": ADMIN_PAGE_MAX }
}

/// One page of a list.
pub trait Page {
    /// What the list consists of.
    type Item;

    /// The key of the items in JSON.
    const KEY: &str;

    /// A page of these items. `next` is where the next one begins, and `missing` is who did not answer.
    fn new(items: Vec<Self::Item>, next: Option<String>, missing: Vec<String>) -> Self;

    /// The arguments of [`Page::new`].
    fn into_parts(self) -> (Vec<Self::Item>, Option<String>, Vec<String>);
}

paged_query! {
    /// The query of a list that has no other parameters.
    Paging {}
}
