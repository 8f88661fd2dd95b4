//! The attributes of serde that a struct of a resource would otherwise repeat for most of its fields.

use syn::{Field, ItemStruct, Type, parse_quote};

use crate::named;

/// The types that can be empty, each with its test.
const CONTAINERS: [(&str, &str); 3] =
    [("Option", "Option::is_none"), ("Vec", "Vec::is_empty"), ("BTreeMap", "BTreeMap::is_empty")];

pub(crate) fn expand(mut section: ItemStruct) -> ItemStruct {
    section.attrs.push(parse_quote!(#[serde(rename_all = "camelCase")]));
    section.fields.iter_mut().for_each(omit_while_empty);
    section
}

fn omit_while_empty(field: &mut Field) {
    let is_exempt = ["serde", "required"].iter().any(|mark| !named(&field.attrs, mark).is_empty());
    field.attrs.retain(|attribute| !attribute.path().is_ident("required"));
    let Type::Path(ty) = &field.ty else { return };
    let container = CONTAINERS.into_iter().find(|(name, _)| ty.path.segments.iter().any(|one| one.ident == *name));
    if let Some((_, is_empty)) = container.filter(|_| !is_exempt) {
        field.attrs.push(parse_quote!(#[serde(default, skip_serializing_if = #is_empty)]));
    }
}
