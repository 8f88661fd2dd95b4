//! Bodies for the `From` and `TryFrom` implementations between a released type and its inner one.

/// Builds a struct from the fields of the same names in another, each through `Into`. Further fields, or `..base`, follow a semicolon.
macro_rules! fields {
    ($source:ident => $($target:ident)::+ { $($field:ident),* $(,)? $(; $($rest:tt)*)? }) => {
        $($target)::+ { $($field: $source.$field.into(),)* $($($rest)*)? }
    };
}

/// Maps the variants of an enum to those of the same names in another, each field through `Into`. Further match arms follow a semicolon.
macro_rules! variants {
    (
        $value:ident: $source:ty => $target:ty {
            $($variant:ident $(($($element:ident),*))? $({ $($field:ident),* })?),* $(,)? $(; $($arms:tt)*)?
        }
    ) => {{
        type Source = $source;
        type Target = $target;
        match $value {
            $(Source::$variant $(($($element),*))? $({ $($field,)* .. })? => {
                Target::$variant $(($($element.into()),*))? $({ $($field: $field.into()),* })?
            })*
            $($($arms)*)?
        }
    }};
}

pub(super) use {fields, variants};
