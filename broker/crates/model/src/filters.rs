//! How two topic filters relate to each other. A topic is a filter without wildcards.

/// Whether a filter matches every topic that `asked` matches.
pub fn covers(filter: &str, asked: &str) -> bool {
    // [MQTT-4.7.2-1]
    if filter.starts_with('$') != asked.starts_with('$') {
        return false;
    }
    let (mut own, mut asked) = (levels(filter), levels(asked));
    loop {
        match (own.next(), asked.next()) {
            (Some(b"#"), _) | (None, None) => return true,
            (Some(own), Some(asked)) if asked != b"#" && (own == asked || own == b"+") => {}
            _ => return false,
        }
    }
}

/// Whether there is a topic that both filters match.
pub fn overlaps(left: &str, right: &str) -> bool {
    // [MQTT-4.7.2-1]
    if left.starts_with('$') != right.starts_with('$') {
        return false;
    }
    let (mut left, mut right) = (levels(left), levels(right));
    loop {
        match (left.next(), right.next()) {
            (Some(b"#"), _) | (_, Some(b"#")) | (None, None) => return true,
            (Some(left), Some(right)) if left == right || left == b"+" || right == b"+" => {}
            _ => return false,
        }
    }
}

/// Levels are too short for the search that `str::split` prepares.
fn levels(filter: &str) -> impl Iterator<Item = &[u8]> {
    filter.as_bytes().split(|byte| *byte == b'/')
}

/// The filter for the topics that both filters match; `None` if there is no such topic.
pub fn intersection(filter: &str, asked: &str) -> Option<String> {
    if !overlaps(filter, asked) {
        return None;
    }
    let (mut own, mut asked) = (filter.split('/'), asked.split('/'));
    let mut common: Vec<&str> = Vec::new();
    loop {
        match (own.next(), asked.next()) {
            (Some("#"), level) => break common.extend(level.into_iter().chain(asked)),
            (level, Some("#")) => break common.extend(level.into_iter().chain(own)),
            (Some("+"), Some(level)) | (Some(level), Some(_)) => common.push(level),
            _ => break,
        }
    }
    Some(common.join("/"))
}
