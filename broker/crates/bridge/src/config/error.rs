//! The errors of the YAML parser, with a remedy and without the values that it quotes: any of them may be a password.

use mqtt_runtime::yaml_lines::{line_of, repeated_key};

/// Keys of an `MqttBridge` that only the operator understands, and what to do without it.
const OF_THE_RESOURCE: [(&str, &str); 3] = [
    ("filters", "declare the queue with `mqtt-broker ctl queue declare QUEUE --filter FILTER --group GROUP`"),
    ("brokerRef", "write `broker: { url: \"mqtt://HOST:1883\" }`"),
    ("apiVersion", "this is a resource for `kubectl apply`, not a configuration of the program"),
];

/// Gives an error that names no line that of the key with which it begins. One about the whole file gets the first.
pub(super) fn with_line(said: &str, text: &str) -> String {
    if said.starts_with("line ") || said.contains(" at line ") {
        return said.to_owned();
    }
    let key = said.split([':', ' ', ',']).next().unwrap_or_default();
    format!("line {}: {said}", line_of(text, key).unwrap_or(1))
}

pub(super) fn explain(error: &serde_yaml::Error, text: &str) -> String {
    let said = error.to_string();
    if let Some((line, what)) = repeated_key(text, &said) {
        return format!("line {line}: {what}");
    }
    if said.contains("more than one document") {
        let content =
            (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty() && !line.trim().starts_with(['#', '%']));
        let end = content.skip(1).find(|(_, line)| line.starts_with("---") || line.starts_with("..."));
        return format!(
            "line {}: a second document begins, and a file is one bridge; remove it",
            end.map_or(1, |end| end.0)
        );
    }
    if let Some((what, position)) = said.rsplit_once(" at position ")
        && let Some(before) = position.parse().ok().and_then(|end: usize| text.get(..end))
    {
        return format!("line {}: {what}; remove the character", before.split('\n').count());
    }
    if let Some((above, rest)) = said.split_once("unknown field `")
        && let Some((written, known)) = rest.rsplit_once("`, expected ")
    {
        // Without a space after the colon, a value is part of its key.
        let key =
            written.split(|letter: char| !letter.is_alphanumeric() && !"_-".contains(letter)).next().unwrap_or("");
        let remedy = match OF_THE_RESOURCE.iter().find(|(name, _)| *name == key) {
            Some((_, remedy)) => format!("; {remedy}"),
            None if key != written => "; write a colon and a space after a key".to_owned(),
            None => suggestion(key, known.split('`').skip(1).step_by(2)),
        };
        return format!("{above}unknown key `{key}`, expected {known}{remedy}");
    }
    if let Some((above, rest)) = said.split_once("invalid type: ").or(said.split_once("invalid value: "))
        && let Some((_, expected)) = rest.rsplit_once(", expected ")
    {
        let remedy = if expected.starts_with("a string") { "; put the value in quotes" } else { "" };
        return format!("{above}expected {expected}{remedy}");
    }
    let line = error.location().and_then(|place| text.lines().nth(place.line().saturating_sub(1))).unwrap_or("");
    match () {
        () if said.contains("missing field") => format!("{}; add it", said.replace("missing field", "missing key")),
        () if line.trim_start_matches(' ').starts_with('\t') => format!("{said}; indent with spaces instead of tabs"),
        () if line.contains(['[', '?', '!', '"', '\'']) => format!("{said}; put the whole value in quotes"),
        () => said,
    }
}

/// A question that names the most similar of the known names; empty if none is similar.
pub(crate) fn suggestion<'a>(unknown: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let plain = |name: &str| name.replace(['_', '-'], "").to_lowercase();
    let distance = |name: &str| match (plain(unknown), plain(name)) {
        (unknown, name) if name.len() > 3 && unknown.starts_with(&name) && unknown != name => 2,
        (unknown, name) => strsim::damerau_levenshtein(&unknown, &name),
    };
    let nearest = known.into_iter().map(|name| (distance(name), name));
    // People seldom mistype the first letter.
    let nearest = nearest.min_by_key(|(distance, name)| (*distance, name.get(..1) != unknown.get(..1), *name));
    let similar = nearest.filter(|(distance, name)| *distance <= 2.max(name.len() / 3));
    similar.map_or_else(String::new, |(_, name)| format!("; did you mean `{name}`?"))
}
