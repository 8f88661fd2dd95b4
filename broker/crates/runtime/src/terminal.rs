//! Text on its way to a terminal: what clients chose is made visible, and an output that is closed is no reason to panic.

use std::fmt::{self, Write as _};
use std::io::{self, Write as _};

use mqtt_model::protocol::is_control_character;

/// Writes a line to standard error.
#[macro_export]
macro_rules! note {
    ($($format:tt)*) => { $crate::terminal::note(format_args!($($format)*)) };
}

/// Writes lines to standard error, if anybody reads it.
pub fn note(lines: fmt::Arguments<'_>) {
    let _ = writeln!(io::stderr(), "{}", printable_lines(&lines.to_string()));
}

/// The same without a line break, for a question.
pub fn prompt(question: &str) {
    let _ = write!(io::stderr(), "{}", printable_lines(question));
}

/// Writes lines to standard output.
///
/// # Errors
/// If they cannot be written, unless the reader has gone, as after `| head`.
pub fn print(lines: &str) -> io::Result<()> {
    match writeln!(io::stdout(), "{}", printable_lines(lines)) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

/// Text from a client as one line in which every character can be seen.
pub fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for letter in text.chars() {
        if is_hidden(letter) { shown.extend(letter.escape_default()) } else { shown.push(letter) }
    }
    shown
}

fn printable_lines(text: &str) -> String {
    text.split('\n').map(printable).collect::<Vec<_>>().join("\n")
}

/// The same JSON with `\uXXXX` for the hidden characters that JSON allows in strings.
pub fn printable_json(json: &str) -> String {
    let mut shown = String::with_capacity(json.len());
    for letter in json.chars() {
        if letter < ' ' || !is_hidden(letter) {
            shown.push(letter);
            continue;
        }
        for unit in letter.encode_utf16(&mut [0; 2]) {
            // A string takes everything.
            let _ = write!(shown, "\\u{unit:04x}");
        }
    }
    shown
}

/// Whether a character controls a terminal, changes the direction of text, is ignored by default in Unicode, or looks like a space.
fn is_hidden(letter: char) -> bool {
    is_control_character(letter)
        || matches!(
            u32::from(letter),
            0xa0 | 0xad
                | 0x34f
                | 0x61c
                | 0x115f..=0x1160
                | 0x1680
                | 0x17b4..=0x17b5
                | 0x180b..=0x180f
                | 0x2000..=0x200f
                | 0x2028..=0x202f
                | 0x205f..=0x206f
                | 0x2800
                | 0x3000
                | 0x3164
                | 0xfe00..=0xfe0f
                | 0xfeff
                | 0xffa0
                | 0xfff0..=0xfffb
                | 0x1_3430..=0x1_343f
                | 0x1_bca0..=0x1_bca3
                | 0x1_d173..=0x1_d17a
                | 0xe_0000..=0xe_0fff
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_characters_are_shown_and_json_keeps_its_meaning() {
        let text = "ü日א \"\n\u{7f}\u{9b}\u{200b}\u{202e}\u{2028}\u{feff}\u{e0041}";
        assert_eq!(printable(text), r#"ü日א "\n\u{7f}\u{9b}\u{200b}\u{202e}\u{2028}\u{feff}\u{e0041}"#);
        let json = printable_json(&format!("{:#}", serde_json::json!([text])));
        assert_eq!(json, format!("[\n  {}\n]", r#""ü日א \"\n\u007f\u009b\u200b\u202e\u2028\ufeff\udb40\udc41""#));
        assert_eq!(serde_json::from_str::<[String; 1]>(&json).unwrap(), [text]);
    }
}
