//! The settings that a resource shares with the configuration file of a program: those of the [`bridge`], and of the [`sources`] of logins.
//!
//! Each is declared once, in a module with the attribute [`mqtt_settings_macro::forms`], which explains the marks. That gives two types
//! of the same name. The one in `resource` has a Secret for each credential, and the one in `file` has a path.
//!
//! Deliberately absent: Kubernetes' types, I/O, and the checks of values that only one program makes.

pub mod bridge;
pub mod sources;

pub mod render;
pub mod schema;
pub mod secrets;
pub mod template;

#[cfg(test)]
mod tests;
