//! Makes JSON of what devices send in its place: a failed reading becomes null, and a value with a stray byte gets a mark.
//!
//! The mark is half of a surrogate pair. A parser passes over it, but no text can hold it, so only a use of that value fails.

use super::value::is_failed_reading;
use crate::limits::ESCAPED_BYTES_MAX;

/// The beginning of a marked string. Its stray bytes follow as the letters that they are in Latin-1.
const MARKED: &str = r#""\uDEaD"#;

/// `None` if there is nothing to repair. The result is not checked.
pub(super) fn repaired(payload: &[u8]) -> Option<String> {
    // A payload with a stray byte could not be decoded, so it still has its byte order mark.
    let mut rest = payload.strip_prefix("\u{feff}".as_bytes()).unwrap_or(payload).trim_ascii();
    if !matches!(rest.first()?, b'{' | b'[') {
        return str::from_utf8(rest).is_ok_and(is_failed_reading).then(|| "null".to_owned());
    }
    // Firmware that miscounts the length sends what follows in its buffer.
    let (content, tail) = rest.split_at(rest.iter().rposition(u8::is_ascii_graphic)? + 1);
    if tail.utf8_chunks().flat_map(|chunk| chunk.valid().bytes()).any(|byte| byte != 0 && !byte.is_ascii_whitespace()) {
        return None;
    }
    rest = content;
    let mut json = String::with_capacity(rest.len());
    while let Some(&first) = rest.first() {
        let token;
        (token, rest) = rest.split_at(token_length(rest)?);
        match (first, str::from_utf8(token)) {
            (b'"', Ok(string)) if !token.iter().any(|byte| *byte < b' ') => json.push_str(string),
            (b'"', _) => push_marked(&mut json, &token[1..token.len() - 1]),
            (_, Ok(word)) if is_failed_reading(word) => json.push_str("null"),
            (_, Ok(other)) => json.push_str(other),
            (_, Err(_)) => push_marked(&mut json, token),
        }
        if json.len() > ESCAPED_BYTES_MAX {
            return None;
        }
    }
    (json.as_bytes() != payload).then_some(json)
}

/// Whether any string in this JSON is marked.
pub(super) fn has_mark(json: &str) -> bool {
    json.contains(MARKED)
}

/// The text of the first marked string in this JSON, as it reads in Latin-1.
pub(super) fn first_marked(json: &str) -> Option<String> {
    let marked = &json[json.find(MARKED)?..];
    let rest = marked.get(MARKED.len()..token_length(marked.as_bytes())?)?;
    Some(serde_json::from_str(&format!("\"{rest}")).unwrap_or_else(|_| rest.to_owned()))
}

/// The bytes of the string, the word or the punctuation at the beginning. `None` if a string does not end.
fn token_length(json: &[u8]) -> Option<usize> {
    if json[0] != b'"' {
        let ends_word = |byte: &u8| b"{}[]:,\"".contains(byte) || byte.is_ascii_whitespace();
        return Some(json.iter().position(ends_word).unwrap_or(json.len()).max(1));
    }
    let mut end = 1;
    loop {
        match json.get(end)? {
            b'"' => return Some(end + 1),
            b'\\' => end += 2,
            _ => end += 1,
        }
    }
}

fn push_marked(json: &mut String, content: &[u8]) {
    json.push_str(MARKED);
    for chunk in content.utf8_chunks() {
        json.extend(chunk.valid().chars().map(|letter| if letter < ' ' { '?' } else { letter }));
        json.extend(chunk.invalid().iter().copied().map(char::from));
    }
    json.push('"');
}
