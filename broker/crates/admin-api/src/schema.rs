//! Enumerations that a newer broker may extend, and the schemas of texts with a syntax.

/// Declares an enumeration of answers, with `Unknown` for every other value. After `else` comes the meaning of `unknown`, if brokers
/// also answer with that.
macro_rules! enumeration {
    ($(#[$attribute:meta])+ $name:ident $variants:tt) => {
        enumeration! { $(#[$attribute])+ $name $variants else #[doc = "A value of a newer broker."] #[schemars(skip)] }
    };
    (
        $(#[$attribute:meta])+
        $name:ident { $($(#[doc = $meaning:literal])+ $variant:ident = $text:literal,)+ } else $($unknown:tt)+
    ) => {
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        $(#[$attribute])+
        pub enum $name {
            $($(#[doc = $meaning])+ #[serde(rename = $text)] $variant,)+
            $($unknown)+
            #[default]
            #[serde(other, rename = "unknown")]
            Unknown,
        }

        impl $name {
            /// The value as the API writes it.
            pub fn name(self) -> &'static str {
                match self {
                    $($name::$variant => $text,)+
                    $name::Unknown => "unknown",
                }
            }
        }
    };
}

/// Declares named schemas, for `#[schemars(with = …)]` and for the segments of paths.
macro_rules! schemas {
    ($($name:ident: $schema:tt)+) => {$(
        pub(crate) enum $name {}

        impl schemars::JsonSchema for $name {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!($schema)
            }
        }
    )+};
}
