//! The rules of the classes of queues.

use std::collections::BTreeSet;

use crate::resources::Queues;

pub(super) fn check(queues: &Queues, report: &mut impl FnMut(&str, String)) {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    let mut names = BTreeSet::new();
    for (index, class) in queues.classes.iter().enumerate() {
        let (field, name) = (format!("spec.queues.classes[{index}]"), &class.name);
        if name.is_empty() || !name.chars().all(is_plain) {
            report(&field, format!("has the name {name:?}, which must hold only letters, digits, '-' and '_'"));
        }
        if !names.insert(name) {
            report(&field, format!("has the name {name:?} of an earlier class: give each a name of its own"));
        }
        if class.user.is_none() && class.client_id.is_none() {
            report(&field, "has no pattern: set user, clientId or both".to_owned());
        }
    }
}
