//! The terms on which a reader opens its group.

use std::fmt;

use mqtt_pages::Resume;
use serde::{Deserialize, Serialize};

/// What a reader asks for. Its flags need cluster version 6.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Option<Resume>", into = "Option<Resume>")]
pub struct Terms {
    /// How far its target is; `None` if that stores no position.
    pub resume: Option<Resume>,
    /// See [`mqtt_pages::STRICT_PROPERTY`].
    pub is_strict: bool,
    /// It is no bridge, so it does not reserve the group: the first member takes that over.
    pub is_transient: bool,
    /// It only asks what the answer would be. See [`mqtt_pages::CHECK_PROPERTY`].
    pub is_check: bool,
}

/// The position, and the flags that are set. The golden files hold this text.
impl fmt::Debug for Terms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Terms { resume, is_strict, is_transient, is_check } = self;
        resume.fmt(f)?;
        let flags = [(is_strict, "strict"), (is_transient, "transient"), (is_check, "check")];
        flags.into_iter().filter(|(is_set, _)| **is_set).try_for_each(|(_, name)| write!(f, ", {name}"))
    }
}
