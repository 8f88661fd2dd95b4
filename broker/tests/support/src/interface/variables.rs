//! The environment variables that belong to no flag. No program lists them, so its source is read.

use std::path::Path;

use super::Interface;

impl Interface {
    /// Adds the variables of the Rust files below a path, without those of tests.
    pub fn add_variables(&mut self, program: &str, path: &Path) {
        if path.file_stem().is_some_and(|name| name == "tests") {
            return;
        }
        if path.is_dir() {
            path.read_dir().unwrap().for_each(|entry| self.add_variables(program, &entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = std::fs::read_to_string(path).unwrap();
            let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
            for variable in code.lines().flat_map(variables) {
                self.add(format!("variable {program} {variable}"));
            }
        }
    }
}

fn variables(line: &str) -> Vec<String> {
    let (parts, mut found) = (Vec::from_iter(line.split('"')), Vec::new());
    for [before, name] in parts.as_chunks().0 {
        let is_name = name.split('_').all(|word| !word.is_empty() && word.chars().all(char::is_alphanumeric));
        // A list of known names does not show that one is read. Only debug builds read `…_BREAK` and `MQTT_TEST_…`.
        let is_read = ["var(", "var_os(", "&str = "].iter().any(|mark| before.ends_with(mark));
        let is_own =
            name.starts_with("MQTT_") && is_read && !name.ends_with("_BREAK") && !name.starts_with("MQTT_TEST_");
        let is_proxy = ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"].contains(&name.to_uppercase().as_str());
        if before.ends_with("of_exporter(") {
            found.extend(["", "TRACES_"].map(|signal| format!("OTEL_EXPORTER_OTLP_{signal}{name}")));
        } else if is_name && (is_own || is_proxy || name.starts_with("AWS_") || name.starts_with("OTEL_")) {
            found.push((*name).to_owned());
        }
    }
    found
}
