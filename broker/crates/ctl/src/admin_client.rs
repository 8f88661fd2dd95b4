//! The client of the admin API as the commands use it: it blocks, and its errors name flags.

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context as _, Result, anyhow};
use bytes::Bytes;
use hyper::StatusCode;
use mqtt_admin_api::{Client, Error, Request};
use mqtt_runtime::bounded_file;
use mqtt_runtime::limits::VALUE_FILE_BYTES_MAX;
use mqtt_runtime::terminal::printable;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// An error response of a broker.
#[derive(Debug, thiserror::Error)]
#[error("{what}")]
pub(crate) struct Refusal {
    /// The same request may succeed later.
    pub is_temporary: bool,
    pub what: String,
}

/// The admin API of one broker.
#[derive(Clone)]
pub(crate) struct AdminClient {
    pub address: SocketAddr,
    /// It is read for each request, since the token may be replaced during a long command.
    pub token_file: Option<PathBuf>,
}

impl AdminClient {
    /// Sends a request, and reads its answer.
    pub(crate) fn request<A: DeserializeOwned + Send>(&self, request: &Request<A>) -> Result<A> {
        let client = self.client()?;
        block_on(client.ask(request))?.map_err(|error| self.explain(error))
    }

    /// Sends a request, and returns the body of its answer.
    pub(crate) fn send<A>(&self, request: &Request<A>) -> Result<Bytes> {
        let client = self.client()?;
        block_on(client.send(request))?.map_err(|error| self.explain(error))
    }

    /// Sends a request with this body, which may be null.
    pub(crate) fn ask(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        self.request(&untyped(method, path, if body.is_null() { String::new() } else { body.to_string() })?)
    }

    /// Asks for a page of the messages of a queue.
    pub(crate) fn read_messages(&self, path: &str) -> Result<Value> {
        self.ask("GET", path, &Value::Null)
    }

    /// Sends a request whose answer is no JSON.
    pub(crate) fn text(&self, method: &str, path: &str, _: &Value) -> Result<String> {
        Ok(String::from_utf8(self.send(&untyped(method, path, "")?)?.into())?)
    }

    /// Posts bytes, and returns those of the answer.
    pub(crate) fn post_bytes(&self, path: &str, body: &[u8]) -> Result<Bytes> {
        self.send(&untyped("POST", path, body.to_vec())?)
    }

    fn client(&self) -> Result<Client> {
        let read = |path: &PathBuf| {
            bounded_file::read_to_string(path, VALUE_FILE_BYTES_MAX).with_context(|| path.display().to_string())
        };
        let token = self.token_file.as_ref().map(read).transpose()?;
        Ok(Client::new(self.address, token.map(|token| token.trim().to_owned())))
    }

    fn explain(&self, error: Error) -> anyhow::Error {
        let (address, Some(status)) = (self.address, error.status()) else { return error.into() };
        let what = match (status, &self.token_file) {
            (StatusCode::UNAUTHORIZED, None) => format!(
                "the broker at {address} needs the token of its admin.token_file; give --token-file, or its configuration with --config"
            ),
            (StatusCode::UNAUTHORIZED, Some(file)) => format!(
                "the token in {} is wrong for the broker at {address}; give --token-file with that of its admin.token_file",
                file.display()
            ),
            _ => printable(&error.to_string()),
        };
        Refusal { is_temporary: status.is_server_error(), what }.into()
    }
}

fn untyped(method: &str, path: &str, body: impl Into<Bytes>) -> Result<Request<Value>> {
    let mut request = Request::get(path).with_body(body);
    request.method = method.parse()?;
    Ok(request)
}

/// Runs a request on a thread of its own, since the caller may be within another runtime.
fn block_on<T: Send>(request: impl Future<Output = T> + Send) -> Result<T> {
    std::thread::scope(|scope| {
        let run = || Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(request));
        std::thread::Builder::new().spawn_scoped(scope, run)?.join().map_err(|_| anyhow!("the request has panicked"))?
    })
}
