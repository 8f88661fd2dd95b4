//! Patterns for user names and client ids.

/// Whether a whole text matches a pattern in which `*` stands for any text. The first occurrence of each part is as good as any later
/// one, so the time is linear.
pub fn pattern_matches(pattern: &str, text: &str) -> bool {
    let Some((prefix, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, suffix) = rest.rsplit_once('*').unwrap_or(("", rest));
    let Some(text) = text.strip_prefix(prefix).and_then(|text| text.strip_suffix(suffix)) else { return false };
    middle.split('*').try_fold(text, |text, part| text.split_once(part).map(|(_, after)| after)).is_some()
}
