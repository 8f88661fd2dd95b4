//! An object in S3, for code that blocks. Requests run on a thread of their own, so one travels while the next is prepared.
//!
//! Each request has a bounded size and time, and is repeated as a whole.

mod completion;
mod download;
mod leftovers;
mod settings;
mod transport;
mod upload;

use std::fmt;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _};
use mqtt_runtime::mutex::lock;
use mqtt_runtime::terminal::printable;
use object_store::aws::AmazonS3;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore as _, ObjectStoreExt as _};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

pub(super) use self::download::Download;
use self::settings::Settings;
use self::transport::Transport;
use self::upload::PartSize;
pub(super) use self::upload::Upload;

/// So many characters of a server's words are shown.
const REASON_CHARACTERS_MAX: usize = 500;
/// A server might send empty pages without end.
const LIST_TIMEOUT: Duration = Duration::from_secs(600);

/// A key in a bucket. The object need not exist.
#[derive(Clone)]
pub(super) struct Object {
    bucket: Arc<Bucket>,
    key: Path,
}

struct Bucket {
    name: String,
    settings: Settings,
    transport: Transport,
    part_size: Mutex<PartSize>,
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
        Object::at(address, split(address))
    }

    /// The same for `BUCKET` or `BUCKET/PREFIX`, to be listed.
    pub(super) fn folder(address: &str) -> Result<Object> {
        let address = address.trim_end_matches('/');
        let whole = || check_bucket(address).map(|()| (address, Path::default()));
        Object::at(address, if address.contains('/') { split(address) } else { whole() })
    }

    fn at(address: &str, parsed: Result<(&str, Path)>) -> Result<Object> {
        let name = || format!("s3://{}", printable(address));
        let (bucket, key) = parsed.with_context(name)?;
        let settings = Settings::of(std::env::vars_os()).with_context(name)?;
        let (store, transport) = settings.store(bucket).with_context(name)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (handle, (running, ended)) = (runtime.handle().clone(), oneshot::channel());
        std::thread::Builder::new().name("s3".into()).spawn(move || runtime.block_on(ended))?;
        let (name, part_size) = (bucket.to_owned(), Mutex::default());
        let bucket = Bucket { name, settings, transport, part_size, store, runtime: handle, _running: running };
        Ok(Object { bucket: Arc::new(bucket), key })
    }

    /// The objects below this key, from as many pages as it takes.
    pub(super) fn list(&self, count_max: usize) -> Result<Vec<ObjectMeta>> {
        let listed = self.start(|store, key| async move {
            let all = store.list(Some(&key)).take(count_max).try_collect::<Vec<_>>();
            tokio::time::timeout(LIST_TIMEOUT, all).await.ok().transpose()
        });
        self.wait(listed)?.with_context(|| format!("it takes more than {LIST_TIMEOUT:?}; name a longer prefix"))
    }

    /// One of the listed objects, with its name below this key.
    pub(super) fn child(&self, key: Path) -> (String, Object) {
        let (whole, prefix): (&str, &str) = (key.as_ref(), self.key.as_ref());
        let name = whole.strip_prefix(prefix).unwrap_or(whole).trim_start_matches('/').to_owned();
        (name, Object { bucket: self.bucket.clone(), key })
    }

    /// Whether the last upload had too many parts, and the next one has larger ones.
    pub(super) fn enlarge_parts(&self) -> bool {
        lock(&self.bucket.part_size).enlarge()
    }

    pub(super) fn delete(&self) -> Result<()> {
        self.wait(self.start(|store, key| async move { store.delete(&key).await }))
    }

    fn start<T, F>(&self, request: impl FnOnce(AmazonS3, Path) -> F) -> Pending<T>
    where
        T: Send + 'static,
        F: Future<Output = object_store::Result<T>> + Send + 'static,
    {
        let ((answer, pending), request) = (mpsc::channel(), request(self.bucket.store.clone(), self.key.clone()));
        self.bucket.runtime.spawn(async move {
            // Nobody may want it any more.
            let _ = answer.send(request.await);
        });
        pending
    }

    fn wait<T>(&self, pending: Pending<T>) -> Result<T> {
        let answer = pending.recv().context("the thread for S3 has ended")?;
        answer.map_err(|error| anyhow!(self.bucket.settings.without_secrets(&error.to_string(), explain)))
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}/{} at {}", self.bucket.name, self.key, self.bucket.settings.endpoint())
    }
}

fn check_bucket(bucket: &str) -> Result<()> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    let is_bucket = bucket.starts_with(char::is_alphanumeric) && bucket.chars().all(is_allowed);
    ensure!(is_bucket, "it names no bucket; write s3://BUCKET/KEY, and set the server in AWS_ENDPOINT_URL");
    Ok(())
}

fn split(address: &str) -> Result<(&str, Path)> {
    let (bucket, key) = address.split_once('/').unwrap_or((address, ""));
    check_bucket(bucket)?;
    let parsed = Path::parse(key).ok().filter(|parsed| !key.is_empty() && parsed.as_ref() == key);
    Ok((bucket, parsed.context("it names no object; write s3://BUCKET/KEY, with no empty part, . or .. in KEY")?))
}

/// The text of an element of the XML in an error or an answer.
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
