//! Programs that were written against a release still compile. Nothing here runs.
//!
//! If this does not compile, restore the item. "Exported types" in `CONTRIBUTING.md` says where new fields and variants go.

#![allow(
    unused,
    irrefutable_let_patterns,
    rust_2018_idioms,
    clippy::all,
    clippy::undocumented_unsafe_blocks,
    reason = "the modules are generated"
)]

fn any<T>() -> T {
    unreachable!("nothing here runs")
}

#[rustfmt::skip]
mod release_0_5;
