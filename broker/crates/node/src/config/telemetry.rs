//! Validates where spans are sent.

use hyper::header::{HeaderName, HeaderValue};
use hyper::{Uri, http};
use mqtt_runtime::spans::Settings;

use super::otel_variables::Variables;
use super::{ConfigError, file};

const SERVICE_NAME_DEFAULT: &str = "mqtt-broker";
/// The path for spans, as the protocol has it.
pub(super) const PATH: &str = "/v1/traces";

/// The file takes precedence over OpenTelemetry's variables, which a platform may set for every container.
pub(super) fn spans(file: file::Telemetry, variables: &Variables) -> Result<Option<Settings>, ConfigError> {
    let configured = file.otlp_endpoint.as_deref().map(url).transpose()?;
    let Some(url) = configured.or_else(|| variables.url()?.ok()) else { return Ok(None) };
    let service_name = variables.service_name().unwrap_or(SERVICE_NAME_DEFAULT);
    let settings = Settings {
        url,
        service_name: file.service_name.unwrap_or_else(|| service_name.to_owned()),
        headers: file.headers.into_iter().flatten().map(header).collect::<Result<_, _>>()?,
        ca_file: file.ca_file.or_else(|| variables.ca_file()),
    };
    Ok(variables.disabled_by().is_none().then_some(settings))
}

fn url(endpoint: &str) -> Result<String, ConfigError> {
    let base = endpoint.trim_end_matches('/');
    let is_address = |uri: Uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.host().is_some_and(|host| !host.is_empty())
            && uri.query().is_none()
            && !uri.path().ends_with(PATH)
    };
    match base.parse().is_ok_and(is_address) {
        true => Ok(format!("{base}{PATH}")),
        false => {
            let remedy = format!("write http://HOST:PORT or https://HOST:PORT, without {PATH}");
            Err(ConfigError::value("telemetry.otlp_endpoint", endpoint, &remedy))
        }
    }
}

fn header((name, value): (String, String)) -> Result<(HeaderName, HeaderValue), ConfigError> {
    let read = || -> Result<_, http::Error> {
        let mut value = HeaderValue::try_from(value)?;
        // It is left out where the configuration is printed.
        value.set_sensitive(true);
        Ok((HeaderName::try_from(&name)?, value))
    };
    read().map_err(|_| {
        let remedy = "a header of HTTP has a name of letters, digits and dashes, and a value without line breaks";
        ConfigError::value("telemetry.headers", format!("{name:?}"), remedy)
    })
}
