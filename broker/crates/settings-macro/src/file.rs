//! The form that a program reads from its configuration file.

use proc_macro2::TokenStream;
use quote::quote;
use syn::parse::ParseStream;
use syn::{
    Error, Field, FieldsNamed, GenericArgument, Item, ItemStruct, PathArguments, Result, Token, Type, parse_quote,
};

use crate::{Program, has, named};

pub(crate) fn expand(items: &[Item], program: Program) -> Result<TokenStream> {
    let case = if program == Program::Bridge { "camelCase" } else { "snake_case" };
    let expand_item = |item: &Item| match item {
        Item::Struct(section) => expand_section(section, items, case),
        Item::Enum(choice) => Ok(quote! {
            #[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
            #[serde(rename_all = #case)]
            #choice
        }),
        other => Ok(quote!(#other)),
    };
    items.iter().map(expand_item).collect()
}

/// The fields that stand for a declared one.
pub(crate) fn fields_of(declared: &Field) -> Result<Vec<Field>> {
    let Field { attrs, ident, ty, .. } = declared;
    let fields: FieldsNamed = if has(attrs, "file", "default") {
        let ty = option_content(ty).ok_or_else(|| Error::new_spanned(ty, "`default` needs an `Option`"))?;
        parse_quote!({ #[serde(default)] #ident: #ty })
    } else if let Some(keys) = named(attrs, "file").first() {
        let keys =
            keys.parse_args_with(|input: ParseStream<'_>| input.parse_terminated(Field::parse_named, Token![,]))?;
        parse_quote!({ #keys })
    } else {
        let serde = named(attrs, "serde");
        parse_quote!({ #(#serde)* #ident: #ty })
    };
    Ok(fields.named.into_iter().collect())
}

/// The `T` of `Option<T>`.
pub(crate) fn option_content(ty: &Type) -> Option<&GenericArgument> {
    let Type::Path(ty) = ty else { return None };
    match &ty.path.segments.last().filter(|segment| segment.ident == "Option")?.arguments {
        PathArguments::AngleBracketed(arguments) => arguments.args.first(),
        _ => None,
    }
}

/// The struct is read through a private one of the same name, in which the keys of its flattened structs stand in their place.
fn expand_section(section: &ItemStruct, items: &[Item], case: &str) -> Result<TokenStream> {
    let ItemStruct { attrs, ident, .. } = section;
    let (docs, derives, serde) = (named(attrs, "doc"), named(attrs, "derive"), named(attrs, "serde"));
    let fields = all_fields(section)?.into_iter().map(|Field { ident, ty, .. }| quote!(pub #ident: #ty));
    let mut keys = Vec::new();
    let values = flatten(section, items, &mut keys)?;
    Ok(quote! {
        #(#docs)* #(#derives)*
        pub struct #ident { #(#fields),* }

        impl<'de> serde::Deserialize<'de> for #ident {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                #[derive(serde::Deserialize)]
                #[serde(deny_unknown_fields, rename_all = #case)]
                #(#serde)*
                struct #ident { #(#keys),* }

                #ident::deserialize(deserializer).map(|keys| Self { #values })
            }
        }
    })
}

/// Adds the keys of a struct to `keys`, and returns the code that fills its fields from them.
fn flatten(section: &ItemStruct, items: &[Item], keys: &mut Vec<Field>) -> Result<TokenStream> {
    let mut values = TokenStream::new();
    for field in all_fields(section)? {
        let Field { attrs, ident, ty, .. } = &field;
        if has(attrs, "serde", "flatten") {
            let inner = flatten(find_section(ty, items)?, items, keys)?;
            values.extend(quote!(#ident: #ty { #inner },));
        } else {
            values.extend(quote!(#ident: keys.#ident,));
            keys.push(field);
        }
    }
    Ok(values)
}

fn all_fields(section: &ItemStruct) -> Result<Vec<Field>> {
    Ok(section.fields.iter().map(fields_of).collect::<Result<Vec<_>>>()?.concat())
}

fn find_section<'a>(ty: &Type, items: &'a [Item]) -> Result<&'a ItemStruct> {
    let found = items.iter().find_map(|item| match (item, ty) {
        (Item::Struct(section), Type::Path(ty)) if ty.path.is_ident(&section.ident) => Some(section),
        _ => None,
    });
    found.ok_or_else(|| {
        Error::new_spanned(ty, "declare this struct in the same module, or list its keys in `#[file(…)]`")
    })
}
