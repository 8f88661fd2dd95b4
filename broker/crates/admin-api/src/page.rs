//! Lists, which are read page by page.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits::ADMIN_PAGE_MAX;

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

/// The query of a list that has no other parameters.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Paging {
    /// The `next` of the page before, unchanged.
    #[serde(default)]
    pub after: String,
    /// The most items of the page.
    #[schemars(range(min = 1, max = ADMIN_PAGE_MAX), extend("default" = ADMIN_PAGE_MAX))]
    pub limit: Option<usize>,
}
