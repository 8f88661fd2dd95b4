//! The environment variables of OpenTelemetry. A platform may set them for every container, so none of them stops the start: what
//! cannot be honoured gets a warning. No warning has a value, which may be a secret.

use std::collections::BTreeMap;
use std::path::PathBuf;

use hyper::Uri;

use super::telemetry::PATH;

/// The beginning of the exporter's variables. Each also exists with `TRACES_` after it, which takes precedence.
const EXPORTER: &str = "OTEL_EXPORTER_OTLP_";
const DISABLED: &str = "OTEL_SDK_DISABLED";
const TRACES_EXPORTER: &str = "OTEL_TRACES_EXPORTER";
const SERVICE_NAME: &str = "OTEL_SERVICE_NAME";
const ATTRIBUTES: &str = "OTEL_RESOURCE_ATTRIBUTES";

/// The variables that begin with `OTEL_` and are not empty.
#[derive(Default)]
pub(super) struct Variables(BTreeMap<String, String>);

impl Variables {
    pub(super) fn of_process() -> Variables {
        let texts =
            std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Variables(texts.filter(|(name, value)| name.starts_with("OTEL_") && !value.trim().is_empty()).collect())
    }

    /// The variable that turns spans off.
    pub(super) fn disabled_by(&self) -> Option<&'static str> {
        if self.get(DISABLED).is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Some(DISABLED);
        }
        let has_otlp = |names: &str| names.split(',').any(|name| name.trim().eq_ignore_ascii_case("otlp"));
        self.get(TRACES_EXPORTER).is_some_and(|names| !has_otlp(names)).then_some(TRACES_EXPORTER)
    }

    /// The address for spans, if a variable names one, or why it cannot be used.
    pub(super) fn url(&self) -> Option<Result<String, &'static str>> {
        let url = match self.get("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") {
            Some(whole) => whole.to_owned(),
            None => format!("{}{PATH}", self.of_exporter("ENDPOINT")?.trim_end_matches('/')),
        };
        let has_host = url.parse::<Uri>().is_ok_and(|uri| uri.host().is_some_and(|host| !host.is_empty()));
        Some(if self.of_exporter("PROTOCOL") == Some("grpc") {
            Err("OTEL_EXPORTER_OTLP_PROTOCOL is grpc; choose http/protobuf and its port, usually 4318")
        } else if has_host && (url.starts_with("http://") || url.starts_with("https://")) {
            Ok(url)
        } else {
            Err("write http://HOST:PORT or https://HOST:PORT")
        })
    }

    pub(super) fn service_name(&self) -> Option<&str> {
        self.get(SERVICE_NAME).or_else(|| {
            let mut attributes = self.get(ATTRIBUTES)?.split(',').filter_map(|pair| pair.split_once('='));
            attributes.find(|(key, _)| key.trim() == "service.name").map(|(_, name)| name.trim())
        })
    }

    pub(super) fn ca_file(&self) -> Option<PathBuf> {
        self.of_exporter("CERTIFICATE").map(PathBuf::from).filter(|path| path.is_file())
    }

    /// Names the variables that have no effect although they are meant for spans.
    pub(super) fn warning(&self, has_spans: bool) -> Option<String> {
        if !has_spans {
            let why = self.url()?.err().filter(|_| self.disabled_by().is_none())?;
            return Some(format!("{EXPORTER}ENDPOINT is ignored, and no spans are sent: {why}"));
        }
        let is_ignored = |name: &&str| match name.strip_prefix(EXPORTER).map(|rest| rest.trim_start_matches("TRACES_"))
        {
            _ if name.contains("_METRIC") || name.contains("_LOGS_") => false,
            Some("ENDPOINT" | "HEADERS") => false,
            Some("PROTOCOL") => self.of_exporter("PROTOCOL") != Some("http/protobuf"),
            Some("CERTIFICATE") => self.ca_file().is_none(),
            _ => ![DISABLED, TRACES_EXPORTER, SERVICE_NAME, ATTRIBUTES].contains(name),
        };
        let ignored: Vec<&str> = self.0.keys().map(String::as_str).filter(is_ignored).collect();
        (!ignored.is_empty()).then(|| format!("{}: ignored, since not supported or not usable", ignored.join(", ")))
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.trim())
    }

    fn of_exporter(&self, name: &str) -> Option<&str> {
        self.get(&format!("{EXPORTER}TRACES_{name}")).or_else(|| self.get(&format!("{EXPORTER}{name}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::telemetry::spans;

    /// The address and the service name, and the warning. `~` stands for the beginning of the exporter's variables.
    fn outcome(file: &str, variables: &str) -> (String, String) {
        let pairs = variables.split_whitespace().map(|pair| pair.split_once('=').unwrap());
        let variables = Variables(pairs.map(|(name, value)| (name.replace('~', EXPORTER), value.to_owned())).collect());
        let settings = spans(serde_yaml::from_str(file).unwrap(), &variables).unwrap();
        let warning = variables.warning(settings.is_some()).unwrap_or_default();
        (settings.map(|settings| format!("{} {}", settings.url, settings.service_name)).unwrap_or_default(), warning)
    }

    #[test]
    fn variables_fill_in_for_the_file_and_never_stop_the_start() {
        let file = "{otlp_endpoint: 'http://f', service_name: f}";
        for (file, variables, expected, warning) in [
            ("{}", "~ENDPOINT=http://e/ OTEL_SERVICE_NAME=e", "http://e/v1/traces e", ""),
            ("{}", "~ENDPOINT=http://e ~TRACES_ENDPOINT=https://t/in", "https://t/in mqtt-broker", ""),
            ("{}", "~ENDPOINT=http://e OTEL_RESOURCE_ATTRIBUTES=a=b,service.name=r", "http://e/v1/traces r", ""),
            (file, "~ENDPOINT=http://e OTEL_SERVICE_NAME=e OTEL_SDK_DISABLED=false", "http://f/v1/traces f", ""),
            (file, "OTEL_SDK_DISABLED=TRUE", "", ""),
            (file, "OTEL_TRACES_EXPORTER=none", "", ""),
            (file, "~PROTOCOL=http/protobuf ~METRICS_PROTOCOL=grpc", "http://f/v1/traces f", ""),
            (
                file,
                "~PROTOCOL=grpc ~TIMEOUT=1",
                "http://f/v1/traces f",
                "PROTOCOL, OTEL_EXPORTER_OTLP_TIMEOUT: ignored",
            ),
            (file, "~CERTIFICATE=/nowhere", "http://f/v1/traces f", "CERTIFICATE: ignored"),
            ("{}", "~ENDPOINT=http://e:4317 ~PROTOCOL=grpc", "", "is grpc"),
            ("{}", "~ENDPOINT=e:4318", "", "write http://"),
            ("{}", "~TIMEOUT=1", "", ""),
        ] {
            let (settings, warned) = outcome(file, variables);
            assert_eq!(settings, expected, "{variables}");
            assert!(warned.contains(warning) && warned.is_empty() == warning.is_empty(), "{variables}: {warned}");
        }
    }
}
