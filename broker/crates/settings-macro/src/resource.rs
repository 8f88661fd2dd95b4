//! The form that the operator reads from a resource, and from which it makes the schema.

use proc_macro2::{TokenStream, TokenTree};
use quote::{ToTokens as _, quote};
use syn::{Attribute, Error, Expr, Field, Item, ItemEnum, ItemStruct, Result, Variant};

use crate::{Program, file, named};

const UNSIGNED: [&str; 5] = ["u8", "u64", "usize", "NonZeroU16", "NonZeroU32"];

pub(crate) fn expand(items: &[Item], program: Program) -> Result<TokenStream> {
    let mut expanded = TokenStream::new();
    for item in items {
        expanded.extend(match item {
            Item::Struct(section) => expand_section(section),
            Item::Enum(choice) => expand_choice(choice),
            other => quote!(#other),
        });
        if program == Program::Broker {
            expanded.extend(implement_render(item)?);
        }
    }
    Ok(expanded)
}

fn expand_section(ItemStruct { attrs, ident, fields, .. }: &ItemStruct) -> TokenStream {
    let default =
        fields.iter().all(|field| file::option_content(&field.ty).is_some()).then(|| quote!(#[derive(Default)]));
    let (schema, fields) = (schema_attributes(attrs), fields.iter().map(expand_field));
    quote! {
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #default
        #[serde(rename_all = "camelCase")]
        #schema
        pub struct #ident { #(#fields),* }
    }
}

fn expand_field(Field { attrs, ident, ty, .. }: &Field) -> TokenStream {
    let (schema, serde) = (schema_attributes(attrs), named(attrs, "serde"));
    let optional = (serde.is_empty() && file::option_content(ty).is_some())
        .then(|| quote!(#[serde(default, skip_serializing_if = "Option::is_none")]));
    let ty = ty.to_token_stream().into_iter().map(|token| match token {
        TokenTree::Ident(name) if UNSIGNED.iter().any(|unsigned| name == unsigned) => quote!(i32),
        other => other.into(),
    });
    quote!(#schema #(#serde)* #optional pub #ident: #(#ty)*)
}

fn expand_choice(ItemEnum { attrs, ident, variants, .. }: &ItemEnum) -> TokenStream {
    let schema = schema_attributes(attrs);
    let variants = variants.iter().map(|Variant { attrs, ident, .. }| {
        let schema = schema_attributes(attrs);
        quote!(#schema #ident)
    });
    quote! {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #schema
        pub enum #ident { #(#variants),* }
    }
}

/// The first paragraph of the doc comment, and the attributes of schemars.
fn schema_attributes(attributes: &[Attribute]) -> TokenStream {
    let is_blank = |line: &Attribute| {
        line.meta.require_name_value().is_ok_and(|line| line.value.to_token_stream().to_string() == r#""""#)
    };
    let description = named(attributes, "doc").into_iter().take_while(|line| !is_blank(line));
    let schemars = named(attributes, "schemars");
    quote!(#(#description)* #(#schemars)*)
}

fn implement_render(item: &Item) -> Result<TokenStream> {
    let (ident, body) = match item {
        Item::Struct(ItemStruct { ident, fields, .. }) => {
            let keys = fields.iter().map(render_field).collect::<Result<Vec<_>>>()?;
            (ident, quote!(crate::render::section([#(#keys),*])))
        }
        Item::Enum(ItemEnum { ident, .. }) => (ident, quote!(crate::render::variant(self))),
        _ => return Ok(TokenStream::new()),
    };
    Ok(quote! {
        impl crate::render::Render for #ident {
            #[allow(unused_variables, reason = "an enum has no Secrets")]
            fn render(&self, mount: &mut crate::render::Mount<'_>) -> Option<serde_json::Value> {
                #body
            }
        }
    })
}

/// The key in the file, and its value.
fn render_field(field: &Field) -> Result<TokenStream> {
    let [Field { ident: Some(key), .. }] = &file::fields_of(field)?[..] else {
        return Err(Error::new_spanned(field, "a field that is rendered needs exactly one key in the file"));
    };
    let (key, name) = (key.to_string(), &field.ident);
    let value = match named(&field.attrs, "rendered").first() {
        Some(rendered) => rendered.parse_args::<Expr>()?.into_token_stream(),
        None => quote!(self.#name),
    };
    Ok(quote!((#key, crate::render::Render::render(&#value, mount))))
}
