//! Commands, flags and variables of `kubectl mqtt`, from the patterns by which the script tells its arguments apart.

use super::{Interface, read};

pub(super) fn add(interface: &mut Interface) {
    let script = read("charts/kubectl-mqtt");
    let after = |begin: &str| script.split_once(begin).unwrap_or_else(|| panic!("the plugin has no {begin:?}")).1;
    let part = |begin, end| after(begin).split(end).next().unwrap();
    let parts = [
        part("\nowner_of() {", "\n}"),
        part("\ntake_operand() {", "\n}"),
        part("\nleft=$#", "owner=$(owner_of"),
        after("\ncase $command:$wants_help in\n"),
    ];
    interface.add("command kubectl-mqtt".to_owned());
    for pattern in parts.into_iter().flat_map(patterns) {
        match Vec::from_iter(pattern.split(':'))[..] {
            [flag] if flag.starts_with('-') => interface.add(format!("flag kubectl-mqtt {flag}")),
            [command, flag] if flag.starts_with('-') => interface.add(format!("flag kubectl-mqtt {command} {flag}")),
            [command, ""] => interface.add(format!("command kubectl-mqtt {command}")),
            [command, "2", action] => interface.add(format!("command kubectl-mqtt {command} {action}")),
            _ => {}
        }
    }
    // Under `set -u`, a variable of the environment needs a default.
    for (name, _) in script.split("${").filter_map(|rest| rest.split_once('-')) {
        let name = name.trim_end_matches(':');
        if name.contains('_') && name.chars().all(|letter| letter.is_ascii_uppercase() || letter == '_') {
            interface.add(format!("variable kubectl-mqtt {name}"));
        }
    }
}

/// The patterns of `case` that are a word, or the start of a flag.
fn patterns(code: &str) -> impl Iterator<Item = &str> {
    let words = code.split(['|', ')']).filter_map(|before| before.split_whitespace().next_back());
    let words = words.map(|word| if word.starts_with("--") { word.trim_end_matches('*') } else { word });
    words.filter(|word| word.chars().all(|letter| letter.is_ascii_alphanumeric() || "-:".contains(letter)))
}
