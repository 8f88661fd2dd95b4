//! An object in S3, for code that blocks. Requests run on a thread of their own, so one travels while the next is prepared.
//!
//! Each request has a bounded size and time, and is repeated as a whole.

mod download;
mod settings;
mod transport;
mod upload;

use std::fmt;
use std::sync::mpsc;

use anyhow::{Context as _, Result, anyhow, ensure};
use object_store::ObjectStoreExt as _;
use object_store::aws::AmazonS3;
use object_store::path::Path;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

pub(super) use self::download::Download;
use self::settings::Settings;
pub(super) use self::upload::Upload;
use crate::cli::ctl::table::printable;

/// So many characters of a server's words are shown.
const REASON_CHARACTERS_MAX: usize = 500;

/// A key in a bucket. The object need not exist.
pub(super) struct Object {
    bucket: String,
    key: Path,
    settings: Settings,
    store: AmazonS3,
    runtime: Handle,
    /// The thread ends with it.
    _running: oneshot::Sender<()>,
}

/// The answer to a request that is on its way.
type Pending<T> = mpsc::Receiver<object_store::Result<T>>;

impl Object {
    /// The object at `BUCKET/KEY`, with the settings of the environment. Nothing is sent yet.
    pub(super) fn new(address: &str) -> Result<Object> {
        let name = || format!("s3://{}", printable(address));
        let (bucket, key) = split(address).with_context(name)?;
        let settings = Settings::of(std::env::vars_os()).with_context(name)?;
        let store = settings.store(bucket).with_context(name)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (handle, (running, ended)) = (runtime.handle().clone(), oneshot::channel());
        std::thread::Builder::new().name("s3".into()).spawn(move || runtime.block_on(ended))?;
        Ok(Object { bucket: bucket.to_owned(), key, settings, store, runtime: handle, _running: running })
    }

    pub(super) fn delete(&self) -> Result<()> {
        self.wait(self.start(|store, key| async move { store.delete(&key).await }))
    }

    fn start<T, F>(&self, request: impl FnOnce(AmazonS3, Path) -> F) -> Pending<T>
    where
        T: Send + 'static,
        F: Future<Output = object_store::Result<T>> + Send + 'static,
    {
        let ((answer, pending), request) = (mpsc::channel(), request(self.store.clone(), self.key.clone()));
        self.runtime.spawn(async move {
            // Nobody may want it any more.
            let _ = answer.send(request.await);
        });
        pending
    }

    fn wait<T>(&self, pending: Pending<T>) -> Result<T> {
        let answer = pending.recv().context("the thread for S3 has ended")?;
        answer.map_err(|error| anyhow!(self.settings.without_secrets(&error.to_string(), explain)))
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}/{} at {}", self.bucket, self.key, self.settings.endpoint())
    }
}

fn split(address: &str) -> Result<(&str, Path)> {
    let (bucket, key) = address.split_once('/').unwrap_or((address, ""));
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    let is_bucket = bucket.starts_with(char::is_alphanumeric) && bucket.chars().all(is_allowed);
    ensure!(is_bucket, "it names no bucket; write s3://BUCKET/KEY, and set the server in AWS_ENDPOINT_URL");
    let parsed = Path::parse(key).ok().filter(|parsed| !key.is_empty() && parsed.as_ref() == key);
    Ok((bucket, parsed.context("it names no object; write s3://BUCKET/KEY, with no empty part, . or .. in KEY")?))
}

/// The text of an element of the XML in an error.
fn element<'e>(error: &'e str, name: &str) -> Option<&'e str> {
    Some(error.split_once(&format!("<{name}>"))?.1.split_once('<')?.0)
}

/// The cause and the remedy of an error. The rest of a server's answer is left out, since it may repeat the request's credentials.
fn explain(error: &str) -> String {
    let code = element(error, "Code");
    let remedy = match code.unwrap_or_default() {
        "NoSuchBucket" => "create the bucket, or check its name",
        "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "InvalidToken" | "ExpiredToken" => {
            "check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN"
        }
        "AccessDenied" => {
            "check the credentials, and allow them s3:ListBucket, GetObject, PutObject, AbortMultipartUpload and DeleteObject"
        }
        "AuthorizationHeaderMalformed" => "set AWS_REGION to the region of the bucket",
        "RequestTimeTooSkewed" => "set the clock of this machine",
        "NoSuchUpload" => "the server has given up the upload; take the backup again",
        _ => "check the server, AWS_ENDPOINT_URL, AWS_REGION and AWS_CA_BUNDLE, and try again",
    };
    let reason = match (code, element(error, "Message")) {
        (Some(code), Some(message)) => format!("the server answers {code} ({message})"),
        (Some(code), None) => format!("the server answers {code}"),
        (None, _) => error.trim_start_matches("Generic S3 error: ").to_owned(),
    };
    format!("{}; {remedy}", printable(&reason.chars().take(REASON_CHARACTERS_MAX).collect::<String>()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_names_exactly_one_object() {
        let (bucket, key) = split("my.bucket/a b/ü+%41?.zst").unwrap();
        assert_eq!((bucket, key.as_ref()), ("my.bucket", "a b/ü+%41?.zst"));
        for wrong in ["", "b", "b/", "/k", "b//k", "b/k/", "b/../k", "../k", "host:9000/b/k", "b/k\n"] {
            assert!(split(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn only_the_code_and_the_message_of_an_answer_are_shown() {
        let answer =
            "403: <Error><Code>ExpiredToken</Code><Message>Too old.</Message><Token-0>hidden</Token-0></Error>";
        let shown = explain(answer);
        assert!(shown.starts_with("the server answers ExpiredToken (Too old.); check") && !shown.contains("hidden"));
    }
}
