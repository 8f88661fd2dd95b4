//! The log filters of all programs, as people write them, and the few lines that no filter hides.
//!
//! Deliberately absent: the format of lines, and where a filter comes from.

use std::fmt::Display;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::{Directive, LevelFilter, ParseError};

/// What to write instead of an invalid directive.
pub const REMEDY: &str =
    "write a level (off, error, warn, info, debug, trace), or TARGET=LEVEL, with commas between several";

/// Our levels, with their names in Mosquitto, EMQX and syslog.
const SPELLINGS: [(&str, &[&str]); 5] = [
    ("off", &["none"]),
    ("error", &["err", "critical", "crit", "alert", "emergency", "emerg", "fatal"]),
    ("warn", &["warning"]),
    ("info", &["notice", "information", "informational"]),
    ("debug", &["verbose", "all"]),
];

/// The beginnings of the targets that log. Another word without a level is probably a mistyped level.
const MODULES: [&str; 17] = [
    "axum",
    "h2",
    "hyper",
    "i18n_embed",
    "kube",
    "librdkafka",
    "mio",
    "mqtt",
    "object_store",
    "openraft",
    "opentelemetry",
    "postgres",
    "rdkafka",
    "redis",
    "rustls",
    "tokio",
    "tower",
];

/// A filter, divided into what can be obeyed and what is wrong with it.
#[derive(Debug, Default)]
pub struct Filter {
    /// The valid directives, with our names of the levels.
    directives: Vec<String>,
    /// Those of them that are neither a level nor a known module. They stay in force, in case there is such a module.
    unknown_words: Vec<String>,
    /// The directives that are left out.
    invalid: Vec<(String, ParseError)>,
}

impl Filter {
    /// Reads directives with commas between them.
    pub fn parse(text: &str) -> Filter {
        let mut filter = Filter::default();
        for written in text.split(',').map(str::trim).filter(|written| !written.is_empty()) {
            let directive = with_our_level(written);
            if let Err(error) = directive.parse::<Directive>() {
                filter.invalid.push((written.to_owned(), error));
                continue;
            }
            if is_unknown_word(&directive) {
                filter.unknown_words.push(directive.clone());
            }
            filter.directives.push(directive);
        }
        filter
    }

    /// The same for the text of an environment variable.
    pub fn of_variable(name: &str) -> Filter {
        Filter::parse(&std::env::var_os(name).unwrap_or_default().to_string_lossy())
    }

    /// Refuses a filter with an invalid directive.
    ///
    /// # Errors
    /// The first of them.
    pub fn valid(mut self) -> Result<Filter, ParseError> {
        if self.invalid.is_empty() { Ok(self) } else { Err(self.invalid.remove(0).1) }
    }

    /// Whether any directive was understood.
    pub fn has_effect(&self) -> bool {
        self.directives.len() > self.unknown_words.len()
    }

    /// Puts `default` before a filter that is empty, or has a mistake and no general level. A mistake must not turn the log off.
    #[must_use]
    pub fn or_default(mut self, default: &str) -> Filter {
        let is_mistaken = !self.unknown_words.is_empty() || !self.invalid.is_empty();
        if self.directives.is_empty() || (is_mistaken && !self.directives.iter().any(|directive| is_level(directive))) {
            self.directives.splice(..0, Filter::parse(default).directives);
        }
        self
    }

    /// Names each mistake. `setting` is the variable or key that has the filter.
    pub fn warnings(&self, setting: &str) -> Vec<String> {
        let unknown = self.unknown_words.iter().map(|word| format!("{word:?} is neither a level nor a known module"));
        let invalid = self.invalid.iter().map(|(written, _)| format!("{written:?} is invalid, and is ignored"));
        unknown.chain(invalid).map(|mistake| format!("{setting}: {mistake}; {REMEDY}")).collect()
    }

    /// Logs the [warnings](Filter::warnings), whatever the filter in force is.
    pub fn log_warnings(&self, setting: &str) {
        self.warnings(setting).iter().for_each(|warning| tracing::warn!("{warning}"));
    }

    /// The filter for a subscriber. `paths` has module paths with their public paths; a directive for the second also selects the first.
    pub fn build(&self, paths: &[(&str, &str)]) -> EnvFilter {
        let mut by_target: Vec<(&str, &str)> =
            self.directives.iter().map(|directive| split_target(directive)).collect();
        // Of two directives for one module the later one counts, which must be the more specific one.
        by_target.sort_by_key(|(target, _)| target.len());
        let mut directives = self.directives.clone();
        for (target, rest) in by_target.into_iter().filter(|(target, _)| !target.is_empty()) {
            for (path, public) in paths {
                let is_above = public.starts_with(target) && !path.starts_with(target);
                let below = target.strip_prefix(public).or(is_above.then_some(""));
                directives.extend(below.map(|below| format!("{path}{below}{rest}")));
            }
        }
        // rustls warns of what any stranger can send, such as an IP address as the server's name. Its errors reach its callers.
        if !directives.iter().any(|directive| directive.starts_with("rustls")) {
            directives.push("rustls=off".to_owned());
        }
        directives.push(format!("{}=warn", module_path!()));
        EnvFilter::new(directives.join(","))
    }
}

/// Logs the error that ends the program, whatever the filter is.
pub fn fatal(error: impl Display) {
    tracing::error!("{error:#}");
}

fn with_our_level(directive: &str) -> String {
    let (target, level) = directive.rsplit_once('=').map_or((None, directive), |(target, level)| (Some(target), level));
    let is_named = |names: &[&str]| names.iter().any(|name| name.eq_ignore_ascii_case(level.trim()));
    let level = SPELLINGS.iter().find(|(_, names)| is_named(names)).map_or(level.trim(), |(ours, _)| ours);
    target.map_or_else(|| level.to_owned(), |target| format!("{}={level}", target.trim_end()))
}

fn is_level(directive: &str) -> bool {
    directive.parse::<LevelFilter>().is_ok()
}

fn is_unknown_word(directive: &str) -> bool {
    let is_module = directive.contains("::") || MODULES.iter().any(|module| directive.starts_with(module));
    !directive.contains(['[', '=']) && !is_level(directive) && !is_module
}

fn split_target(directive: &str) -> (&str, &str) {
    directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len()))
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    /// How many of the five levels pass for the targets `mqtt_broker`, `openraft` and this crate.
    fn levels(text: &str) -> [usize; 3] {
        macro_rules! count {
            ($target:literal) => { count!($target: ERROR, WARN, INFO, DEBUG, TRACE) };
            ($target:literal: $($level:ident),*) => { 0 $(+ usize::from(tracing::enabled!(target: $target, Level::$level)))* };
        }
        let filter = Filter::parse(text).or_default("info,openraft=error").build(&[("mqtt_log", "mqtt_broker")]);
        tracing::subscriber::with_default(tracing_subscriber::registry().with(filter), || {
            [count!("mqtt_broker"), count!("openraft"), count!("mqtt_log")]
        })
    }

    #[test]
    fn levels_have_the_spellings_of_other_brokers_in_any_case() {
        let spellings = [
            "off none",
            "error err critical alert emergency",
            "warn warning",
            "info notice information",
            "debug verbose all",
            "trace",
        ];
        for (count, words) in spellings.into_iter().enumerate() {
            for word in words.split(' ').flat_map(|word| [word.to_owned(), word.to_uppercase()]) {
                assert_eq!(levels(&word), [count, count, 2], "{word}");
                assert_eq!(levels(&format!("error, mqtt_broker = {word}\r\n")), [count, 1, 2], "{word}");
                assert!(Filter::parse(&format!("{word},a={word}")).warnings("LOG").is_empty(), "{word}");
            }
        }
    }

    #[test]
    fn modules_spans_and_numbers_select_what_the_library_says() {
        for (text, expected) in [
            ("openraft", [0, 5, 2]),
            ("mqtt", [5, 0, 2]),
            ("warn,mqtt_broker", [5, 2, 2]),
            ("mqtt_broker=", [5, 0, 2]),
            ("4,openraft=0", [4, 0, 2]),
            ("debug,info", [3, 3, 2]),
            ("warn,[request{level=none}]", [2, 2, 2]),
        ] {
            assert_eq!(levels(text), expected, "{text}");
            assert!(Filter::parse(text).warnings("LOG").is_empty(), "{text}");
        }
    }

    #[test]
    fn the_warnings_of_rustls_are_logged_only_if_it_is_named() {
        for (text, expected) in [("info", false), ("warn,openraft=error", false), ("info,rustls=warn", true)] {
            let subscriber = tracing_subscriber::registry().with(Filter::parse(text).build(&[]));
            let warns = || tracing::enabled!(target: "rustls::msgs::handshake", Level::WARN);
            assert_eq!(tracing::subscriber::with_default(subscriber, warns), expected, "{text}");
        }
    }

    #[test]
    fn a_mistake_is_named_and_leaves_the_log_on() {
        for (text, mistake, expected, has_effect) in [
            ("loud", "loud", [3, 1, 2], false),
            ("mqtt_broker=loud", "mqtt_broker=loud", [3, 1, 2], false),
            ("warnign,openraft=debug", "warnign", [3, 4, 2], true),
            ("error,loud", "loud", [1, 1, 2], true),
        ] {
            let filter = Filter::parse(text);
            let warnings = filter.warnings("LOG");
            assert!(warnings.len() == 1 && warnings[0].starts_with(&format!("LOG: {mistake:?}")), "{warnings:?}");
            assert_eq!((levels(text), filter.has_effect()), (expected, has_effect), "{text}");
        }
    }
}
