//! The shapes that releases have exported, where the operator works with other types. Functions here convert and delegate.
//!
//! Nothing here gains a field or a variant, and the operator uses none of it. `tests/library.rs` runs it through the public paths.

pub(crate) mod broker_client;
pub(crate) mod certificate;
mod names;
pub(crate) mod resources;
pub(crate) mod stored;
pub(crate) mod validate;
