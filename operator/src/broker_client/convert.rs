//! Makes the client's types from the answers of `mqtt_admin_api`.

/// Makes a struct from an answer. The fields before the semicolon have the same name in both.
macro_rules! conversions {
    ($($name:ident from $shared:ty as $answer:ident { $($same:ident),*; $($field:ident: $value:expr,)* })+) => {$(
        #[doc(hidden)]
        impl From<$shared> for $name {
            fn from($answer: $shared) -> Self {
                Self { $($same: $answer.$same.into(),)* $($field: $value,)* }
            }
        }
    )+};
}

/// Makes an enum from one with the same variants.
macro_rules! variants {
    ($name:ident from $module:ident::$shared:ident { $($variant:ident),+ }) => {
        #[doc(hidden)]
        impl From<$module::$shared> for $name {
            fn from(answer: $module::$shared) -> Self {
                match answer {
                    $($module::$shared::$variant => Self::$variant,)+
                }
            }
        }
    };
}

pub(crate) use {conversions, variants};
