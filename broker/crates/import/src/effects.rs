//! What it means that a setting of the other broker is not carried over. Each importer has a table of its broker's settings, and only a
//! setting that is [`Effect::Lost`] fails the import.

use std::path::Path;

use crate::translation::{Placed, Translation};

/// Rows of keys, which spaces separate, with their effect. In a key, `*` stands for one of the levels that dots separate.
pub(crate) type Table = [(&'static str, Effect)];

/// The key and the value of each default that does not come along, and what happens instead.
pub(crate) type Defaults = [(&'static str, &'static str, &'static str)];

/// The effect of leaving a setting behind. All but the first have the explanation for the user.
#[derive(Clone, Copy)]
pub(crate) enum Effect {
    /// With one of these values, the setting asks for what this broker does anyway. With another value, a later row applies.
    SameIf(&'static str),
    /// The original does not act on it either.
    Ignored(&'static str),
    /// It changes only capacity, timing or logging.
    Tuning(&'static str),
    /// Clients keep working, with a difference that their owner should know.
    Differs(&'static str),
    /// Clients would miss something, or could do more than before.
    Lost(&'static str),
}

/// The effect in the first row that applies. `has_value` says whether the setting has one of some values.
pub(crate) fn lookup(table: &Table, key: &str, has_value: impl Fn(&str) -> bool) -> Option<Effect> {
    let matches = |pattern: &str| {
        pattern.split('.').count() == key.split('.').count()
            && pattern.split('.').zip(key.split('.')).all(|(one, level)| one == "*" || one == level)
    };
    let rows = table.iter().filter(|(patterns, _)| patterns.split(' ').any(matches));
    rows.map(|(_, effect)| *effect).find(|effect| !matches!(effect, Effect::SameIf(values) if !has_value(values)))
}

/// Names the defaults that are in force at a place, since their keys are not written.
pub(crate) fn name_defaults(
    defaults: &Defaults,
    (file, line): (&Path, usize),
    is_written: impl Fn(&str) -> bool,
    translation: &mut Translation<'_>,
) {
    for (key, value, instead) in defaults.iter().filter(|(key, ..)| !is_written(key)) {
        let what = format!("`{key}` is {value} by default, which has no effect: {instead}");
        translation.notes_of(file).add_setting(line, what, false);
    }
}

/// What happens instead of the limit that both originals have for queues.
pub(crate) const QUEUES_ARE_UNLIMITED: &str =
    "a queue drops nothing, and a full disk makes publishers wait, unless you set queues.messagesMax";

impl Effect {
    /// Adds the note about a setting with this effect.
    pub(crate) fn tell(self, setting: &impl Placed, translation: &mut Translation<'_>) {
        match self {
            Effect::SameIf(_) => translation.note(setting, "is not needed: that is how it works here"),
            Effect::Ignored(why) => translation.note(setting, &format!("is ignored: {why}")),
            Effect::Tuning(why) => translation.note(setting, &format!("is not needed: {why}")),
            Effect::Differs(why) => translation.note(setting, &format!("has no effect: {why}")),
            Effect::Lost(why) => translation.leave_out(setting, why),
        }
    }
}
