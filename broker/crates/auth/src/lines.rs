//! The lines of password files and access control lists, however an editor has saved them.

/// A line that is accepted, but probably does not do what its author expects.
#[derive(Debug, derive_more::Display, PartialEq, Eq, Clone)]
#[display("line {line}: {what}")]
pub struct Warning {
    /// Line number, from 1.
    pub line: usize,
    /// Describes the effect and the remedy, without quoting the line.
    pub what: String,
}

impl Warning {
    /// Warns of a character in a name or filter that looks like a space or like nothing, so that the text is not what it seems.
    pub(super) fn of_invisible(line: usize, field: &str, text: &str) -> Option<Warning> {
        let is_invisible = |letter: &char| {
            (letter.is_whitespace() && *letter != ' ')
                || letter.is_control()
                || matches!(letter, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{feff}')
        };
        let code = u32::from(text.chars().find(is_invisible)?);
        let what = format!(
            "the {field} contains U+{code:04X}, a no-break space or other invisible character, and matches only text that has it too; \
             type it again"
        );
        Some(Warning { line, what })
    }
}

/// Splits at LF, CRLF and CR. Any line may begin with a byte order mark, since files get concatenated.
pub(super) fn lines(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().flat_map(|line| line.trim_end_matches('\r').split('\r'));
    lines.map(|line| line.trim_start_matches('\u{feff}'))
}

/// The number of lines, as errors and warnings count them.
pub fn line_count(text: &str) -> usize {
    lines(text).count()
}

/// The trimmed lines that are neither empty nor comments, with their numbers.
pub fn entries(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(lines(text).map(str::trim)).filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_line_end_gives_the_same_entries() {
        for end in ["\n", "\r\n", "\r", "\r\r\n"] {
            let text = ["\u{feff}# comment", "a", "", "\u{feff} b\u{a0}", ""].join(end);
            assert_eq!(entries(&text).collect::<Vec<_>>(), [(2, "a"), (4, "b")], "{end:?}");
        }
    }
}
