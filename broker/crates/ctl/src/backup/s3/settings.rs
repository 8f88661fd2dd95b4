//! The way to S3 and the credentials, from the variables `AWS_*`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use hyper::Uri;
use mqtt_http::HttpClient;
use mqtt_model::text;
use mqtt_runtime::{credential_variables, pem};
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::{BackoffConfig, RetryConfig};

use super::transport::Transport;

/// With their pauses, they outlast an outage of about a minute.
const ATTEMPTS_DEFAULT: usize = 15;
const BACKOFF: BackoffConfig =
    BackoffConfig { init_backoff: Duration::from_secs(1), max_backoff: Duration::from_secs(10), base: 4.0 };
/// No attempt at a request begins later than this after the first, whose signature they share.
const RETRY_TIMEOUT: Duration = Duration::from_secs(300);
/// The variables of each source of credentials. Without one, the library would ask an address that nobody has named.
const SOURCES: [&[&str]; 5] = [
    &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
    &["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"],
    &["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"],
    &["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"],
    &["AWS_METADATA_ENDPOINT"],
];
/// The first that is set names the server.
const ENDPOINTS: [&str; 3] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
const SECRETS: [&str; 3] = ["AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_SSE_CUSTOMER_KEY_BASE64"];
/// Secrets, and the variables that name a file with them. The id of the key has none: it is sent as it is, so whoever sets the variables
/// of a Job could have its admin token sent to a server of their own.
const SECRET_FILES: [(&str, &str); 2] =
    [("AWS_SECRET_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY_FILE"), ("AWS_SESSION_TOKEN", "AWS_SESSION_TOKEN_FILE")];

/// The variables that are not empty, without the blanks and line ends around their values.
pub(super) struct Settings(BTreeMap<String, String>);

impl Settings {
    pub(super) fn of(variables: impl IntoIterator<Item = (OsString, OsString)>) -> Result<Settings> {
        let mut settings = Settings(BTreeMap::new());
        for (name, value) in variables {
            let Some(name) = name.to_str().filter(|name| name.starts_with("AWS_")) else { continue };
            // Kubernetes sets a variable to the content of a file, with its byte order mark.
            let value = text::decode(value.as_encoded_bytes());
            let value = value.as_deref().with_context(|| format!("{name} is not UTF-8; set it again"))?.trim();
            if !value.is_empty() {
                ensure!(!value.contains(char::is_control), "{name} has a line break or a control character; remove it");
                settings.0.insert(name.to_owned(), value.to_owned());
            }
        }
        for (name, file) in SECRET_FILES {
            if let (None, Some(path)) = (settings.get(name), settings.get(file)) {
                let secret = credential_variables::read_file(Path::new(path)).context(file)?;
                ensure!(
                    !secret.0.contains(char::is_control),
                    "{file}: the file has a second line or a control character; remove it"
                );
                settings.0.insert(name.to_owned(), secret.0.trim().to_owned());
            }
        }
        ensure!(
            SOURCES.iter().any(|names| names.iter().all(|name| settings.get(name).is_some())),
            "there are no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_WEB_IDENTITY_TOKEN_FILE and \
             AWS_ROLE_ARN, or AWS_METADATA_ENDPOINT for the role of this machine"
        );
        let is_server = |uri: Uri| {
            let has_only_host = uri.authority().is_some_and(|authority| !authority.as_str().contains('@'));
            matches!(uri.scheme_str(), Some("http" | "https")) && has_only_host && uri.query().is_none()
        };
        // The value may have a password.
        ensure!(
            settings.endpoint().parse().is_ok_and(is_server),
            "{} gives no address like https://HOST:PORT, without user and query; correct it",
            ENDPOINTS.into_iter().find(|name| settings.get(name).is_some()).unwrap_or("AWS_REGION")
        );
        Ok(settings)
    }

    pub(super) fn endpoint(&self) -> String {
        let region = self.get("AWS_REGION").or(self.get("AWS_DEFAULT_REGION")).unwrap_or("us-east-1");
        let named = ENDPOINTS.into_iter().find_map(|name| self.get(name));
        named.map_or_else(|| format!("https://s3.{region}.amazonaws.com"), str::to_owned)
    }

    pub(super) fn store(&self, bucket: &str) -> Result<(AmazonS3, Transport)> {
        let mut builder = AmazonS3Builder::new();
        for (name, value) in &self.0 {
            if let Ok(key) = name.to_ascii_lowercase().parse() {
                builder = builder.with_config(key, value);
            }
        }
        let attempts = self.get("AWS_MAX_ATTEMPTS").map_or(Ok(ATTEMPTS_DEFAULT), |text| {
            text.parse().with_context(|| format!("AWS_MAX_ATTEMPTS is {text:?}; give a number"))
        })?;
        let retry =
            RetryConfig { backoff: BACKOFF, max_retries: attempts.saturating_sub(1), retry_timeout: RETRY_TIMEOUT };
        let is_plain = self.endpoint().starts_with("http://");
        let client = match self.get("AWS_CA_BUNDLE") {
            Some(file) => HttpClient::new(Some(pem::authorities(Path::new(file)).context("AWS_CA_BUNDLE")?))?,
            None if is_plain => HttpClient::new(None).or_else(|_| HttpClient::without_tls())?,
            None => HttpClient::new(None).context("nobody is trusted without AWS_CA_BUNDLE")?,
        };
        // Some servers can only delete single objects.
        let builder = builder.with_bucket_name(bucket).with_allow_http(is_plain).with_disable_bulk_delete(true);
        let transport = Transport::new(client);
        Ok((builder.with_retry(retry).with_http_connector(transport.clone()).build()?, transport))
    }

    /// Has `show` put an error into words, from a text without the secrets.
    pub(super) fn without_secrets(&self, error: &str, show: fn(&str) -> String) -> String {
        let secrets = SECRETS.into_iter().filter_map(|name| self.get(name));
        show(&secrets.fold(error.to_owned(), |text, secret| text.replace(secret, "…")))
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "\u{feff}id\r\n"), ("AWS_SECRET_ACCESS_KEY", "hidden\n")];

    /// Only reads the variables; nothing is sent.
    fn settings(variables: &[(&str, &str)]) -> Result<Settings, String> {
        Settings::of(variables.iter().map(|(name, value)| (name.into(), value.into())))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn credentials_come_only_from_a_source_that_is_named_in_full() {
        for lacking in [
            &[][..],
            &[KEYS[0], ("AWS_SECRET_ACCESS_KEY", " ")],
            &[("AWS_ROLE_ARN", "role")],
            &[("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1:1")],
        ] {
            assert!(settings(lacking).err().unwrap().contains("no credentials; set AWS_ACCESS_KEY_ID"), "{lacking:?}");
        }
        assert!(settings(&[("AWS_ROLE_ARN", "role"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "token")]).is_ok());
        let known = settings(&KEYS).unwrap();
        assert_eq!(known.get("AWS_ACCESS_KEY_ID"), Some("id"));
        assert_eq!(known.without_secrets("it is hidden", str::to_owned), "it is …");
    }

    #[test]
    fn a_secret_comes_from_its_file_unless_the_variable_has_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "of the file\r\n").unwrap();
        let named = ("AWS_SECRET_ACCESS_KEY_FILE", file.path().to_str().unwrap());
        assert_eq!(settings(&[KEYS[0], named]).unwrap().get("AWS_SECRET_ACCESS_KEY"), Some("of the file"));
        assert_eq!(settings(&[KEYS[0], KEYS[1], named]).unwrap().get("AWS_SECRET_ACCESS_KEY"), Some("hidden"));
    }

    #[test]
    fn an_endpoint_that_is_no_plain_address_is_refused_and_not_shown() {
        for wrong in ["127.0.0.1:9000", "ftp://127.0.0.1", "http://ann:hidden@127.0.0.1", "http://127.0.0.1/?hidden"] {
            let refusal = settings(&[KEYS[0], KEYS[1], ("AWS_ENDPOINT_URL", wrong)]).err().unwrap();
            assert!(refusal.starts_with("AWS_ENDPOINT_URL gives no") && !refusal.contains("hidden"), "{refusal}");
        }
    }
}
