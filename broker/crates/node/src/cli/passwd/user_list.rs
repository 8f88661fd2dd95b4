//! A list of user names, as an editor or a spreadsheet saves it.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use mqtt_auth::{check_user_name, entries};
use mqtt_runtime::bounded_file;
use mqtt_runtime::note;
use mqtt_runtime::terminal::printable;

use crate::limits::{USERS_BYTES_MAX, USERS_LINES_MAX};

/// What spreadsheets put between columns.
const SEPARATORS: [char; 3] = [',', ';', '\t'];
/// A first line with one of these may be the heading of a column.
const HEADINGS: [&str; 7] = ["user", "users", "username", "user name", "name", "device", "id"];

/// The names in their order, each once. The path `-` is standard input.
pub(super) fn read(path: &Path) -> Result<Vec<String>> {
    let path = if path == Path::new("-") { Path::new("/dev/stdin") } else { path };
    let name = || path.display().to_string();
    let users = parse(&bounded_file::read_to_string(path, USERS_BYTES_MAX).with_context(name)?).with_context(name)?;
    if let Some(first) = users.first().filter(|first| HEADINGS.contains(&first.to_lowercase().as_str())) {
        note!("warning: {first:?} becomes a user; if it is a heading, remove it with `mqtt-broker passwd --delete`");
    }
    Ok(users)
}

fn parse(text: &str) -> Result<Vec<String>> {
    let (mut users, mut seen) = (Vec::new(), BTreeSet::new());
    for (line, entry) in entries(text) {
        ensure!(line <= USERS_LINES_MAX, "has more lines than the limit of {USERS_LINES_MAX}; remove some");
        let user = user_of(entry).with_context(|| format!("line {line}"))?;
        users.extend(user.filter(|user| seen.insert(*user)).map(str::to_owned));
    }
    ensure!(!users.is_empty(), "has no users; write one name per line");
    Ok(users)
}

/// `None` for a row of empty cells.
fn user_of(entry: &str) -> Result<Option<&str>> {
    let cell = entry.trim_end_matches(SEPARATORS).trim_end();
    let quoted = cell.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    let user = quoted.unwrap_or(cell).trim();
    if user.is_empty() {
        return Ok(None);
    }
    // The line is not shown, since its other columns may have a password.
    ensure!(
        !user.contains([':', '"']) && (quoted.is_some() || !user.contains(SEPARATORS)),
        "has a colon or several columns; write one name per line, in double quotes if it has a comma or semicolon"
    );
    ensure!(printable(user) == user, "user \"{}\" has an invisible character; type it again", printable(user));
    check_user_name(user)?;
    Ok(Some(user))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read_however_it_was_saved() {
        for text in ["zoë\nann", "\u{feff}# hall 1\r\n zoë \r\n\r\nann\r\nzoë\r\n", "\"zoë\";\r;\r\"\"\rann,,\r"] {
            assert_eq!(parse(text).unwrap(), ["zoë", "ann"], "{text:?}");
        }
        assert_eq!(parse("\"Lee, Ann\"").unwrap(), ["Lee, Ann"]);
    }

    #[test]
    fn a_line_that_is_no_name_is_refused_by_its_number() {
        for line in ["bob:s3cret", "bob,s3cret", "\"bob\";\"s3cret\"", "bob\ts3cret", "bob\u{200b}", "\"#bob\""] {
            let error = format!("{:#}", parse(&format!("ann\n{line}\n")).unwrap_err());
            assert!(error.starts_with("line 2: ") && !error.contains("s3cret"), "{error}");
        }
        assert!(parse("# nobody\n").is_err());
    }
}
