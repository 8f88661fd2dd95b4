//! The attribute [`macro@forms`], with which the crate `mqtt-settings` declares each setting once, and
//! [`macro@api_fields`] for the structs that only a resource has.
//!
//! One generic type would not do for both forms. The keys of credentials have other names, a file refuses unknown keys while a resource
//! must ignore them, and serde's `flatten` loses the line numbers and the unknown keys of a file.

mod api_fields;
mod file;
mod resource;

use proc_macro::TokenStream;
use quote::quote;
use syn::{Attribute, Error, Field, Ident, Item, ItemMod, Result, parse_macro_input};

/// Replaces a module with two that have the same structs and enums: `resource` for the operator, and `file` for the program that is named,
/// `bridge` or `broker`. Both see the items of the module above.
///
/// | declared | `resource` | `file` |
/// | --- | --- | --- |
/// | a struct | camelCase keys; unknown ones are ignored | camelCase in the bridge, snake_case in the broker; unknown keys are refused |
/// | an enum | variants as they are declared | variants spelled like keys |
/// | an `Option` | is left out while unset; a struct of only these has `Default` | |
/// | an unsigned number | `i32`, as in Kubernetes | as declared |
/// | a doc comment | its first paragraph is the description | a second one is the text of the configuration reference |
/// | `#[schemars(…)]` | applies | |
/// | `#[derive(…)]` and `#[serde(…)]` on a type or a variant | | apply |
/// | `#[serde(…)]` on a field | applies, instead of the rule for an `Option` | applies; `flatten` needs a struct of the same module |
/// | `#[file(name: Type, …)]` on a field | | has these keys instead |
/// | `#[file(default)]` on an `Option<T>` | | has a `T` with its default |
/// | `#[only(resource)]` or `#[only(file)]` | has the item or field if named | has it if named |
///
/// The structs and enums of the broker's resource implement `Render`. `#[rendered(EXPRESSION)]` on a field gives what is rendered in its
/// place.
#[proc_macro_attribute]
pub fn forms(program: TokenStream, declaration: TokenStream) -> TokenStream {
    let (program, declaration) = (parse_macro_input!(program as Ident), parse_macro_input!(declaration as ItemMod));
    expand(&program, declaration).unwrap_or_else(Error::into_compile_error).into()
}

/// Gives the fields of a struct the conventions of Kubernetes. It stands before the struct's `derive`.
///
/// Keys are camelCase. An `Option`, a `Vec` or a `BTreeMap` may be absent, and is left out while it is empty, unless the field is marked
/// `#[required]` or has its own `#[serde(…)]`.
#[proc_macro_attribute]
pub fn api_fields(_: TokenStream, declaration: TokenStream) -> TokenStream {
    let section = api_fields::expand(parse_macro_input!(declaration as syn::ItemStruct));
    quote!(#section).into()
}

/// The program that reads the file.
#[derive(Clone, Copy, PartialEq)]
enum Program {
    Bridge,
    Broker,
}

fn expand(program: &Ident, declaration: ItemMod) -> Result<proc_macro2::TokenStream> {
    let program = match program.to_string().as_str() {
        "bridge" => Program::Bridge,
        "broker" => Program::Broker,
        _ => return Err(Error::new_spanned(program, "write `bridge` or `broker`")),
    };
    let items = declaration.content.map(|(_, items)| items).unwrap_or_default();
    let resource = resource::expand(&items_of("resource", &items)?, program)?;
    let file = file::expand(&items_of("file", &items)?, program)?;
    Ok(quote! {
        /// The settings as a resource has them.
        #[allow(missing_docs, reason = "doc comments of variants would change the schema")]
        pub mod resource {
            use super::*;
            #resource
        }

        /// The settings as a configuration file has them.
        #[allow(missing_docs, reason = "the declaration explains them")]
        pub mod file {
            use super::*;
            #file
        }
    })
}

/// The items and fields that a form has, without their marks `only`.
fn items_of(form: &str, declared: &[Item]) -> Result<Vec<Item>> {
    let mut items = Vec::new();
    for mut item in declared.iter().cloned() {
        let attributes = match &mut item {
            Item::Struct(section) => {
                let mut fields = Vec::<Field>::new();
                for mut field in section.fields.iter().cloned() {
                    if belongs_to(form, &mut field.attrs)? {
                        fields.push(field);
                    }
                }
                section.fields = syn::Fields::Named(syn::parse_quote!({ #(#fields),* }));
                &mut section.attrs
            }
            Item::Enum(choice) => &mut choice.attrs,
            Item::Type(alias) => &mut alias.attrs,
            Item::Use(import) => &mut import.attrs,
            other => return Err(Error::new_spanned(other, "move this out of the declaration")),
        };
        if belongs_to(form, attributes)? {
            items.push(item);
        }
    }
    Ok(items)
}

fn belongs_to(form: &str, attributes: &mut Vec<Attribute>) -> Result<bool> {
    let Some(mark) = attributes.extract_if(.., |attribute| attribute.path().is_ident("only")).next() else {
        return Ok(true);
    };
    match mark.parse_args::<Ident>()? {
        only if only == "file" || only == "resource" => Ok(only == form),
        other => Err(Error::new_spanned(other, "write `file` or `resource`")),
    }
}

/// The attributes with this name.
fn named<'a>(attributes: &'a [Attribute], name: &str) -> Vec<&'a Attribute> {
    attributes.iter().filter(|attribute| attribute.path().is_ident(name)).collect()
}

/// Whether there is the attribute `#[name(word)]`.
fn has(attributes: &[Attribute], name: &str, word: &str) -> bool {
    named(attributes, name).iter().any(|attribute| attribute.parse_args::<Ident>().is_ok_and(|found| found == word))
}
