//! Sends the requests of `object_store` with the broker's HTTP client. An answer is read in full, so one that breaks off is a failed
//! request, which the library repeats.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{CONTENT_RANGE, RANGE};
use hyper::{Method, Request, StatusCode};
use mqtt_http::HttpClient;
use object_store::ClientOptions;
use object_store::client::{self, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService};

use super::download::PIECE_BYTES;

/// The time for a request without its data.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Data that travels more slowly counts as stuck.
const BYTES_PER_SECOND_MIN: usize = 256 << 10;
/// While a server completes an upload, it may be silent for so long. S3 and MinIO send blanks meanwhile.
const COMPLETION_SILENCE_MAX: Duration = Duration::from_secs(90);
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(3600);
/// The time for a request that may as well fail.
const TRY_TIMEOUT: Duration = Duration::from_secs(5);
/// Bytes of an answer without data, such as a page of a listing.
const ANSWER_BYTES_MAX: usize = 4 << 20;

#[derive(Clone)]
pub(super) struct Transport(Arc<HttpClient>);

impl Transport {
    pub(super) fn new(client: HttpClient) -> Transport {
        Transport(Arc::new(client))
    }

    /// Asks once for a signed address. No error is told, since it might show the signature.
    pub(super) async fn try_get(&self, url: &str) -> Option<Bytes> {
        let request = Request::get(url).body(Bytes::new()).ok()?;
        let answer = self.0.send(request, ANSWER_BYTES_MAX, TRY_TIMEOUT).await.ok()?;
        answer.status().is_success().then(|| answer.into_body())
    }
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Transport")
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<client::HttpClient> {
        Ok(client::HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let body = axum::body::to_bytes(axum::body::Body::new(body), usize::MAX).await;
        let body = body.map_err(|error| HttpError::new(HttpErrorKind::InvalidRequest, error))?;
        let wanted = if head.headers.contains_key(RANGE) { PIECE_BYTES as usize } else { 0 };
        let timeout = TIMEOUT + Duration::from_secs(((body.len() + wanted) / BYTES_PER_SECOND_MIN) as u64);
        let completes =
            head.method == Method::POST && head.uri.query().is_some_and(|query| query.contains("uploadId="));
        let (silence_max, timeout) =
            if completes { (COMPLETION_SILENCE_MAX, COMPLETION_TIMEOUT) } else { (timeout, timeout) };
        let request = Request::from_parts(head, body);
        let answer = self.0.send_long(request, wanted + ANSWER_BYTES_MAX, silence_max, timeout).await;
        // This kind is always repeated, which no request of a backup minds.
        let failed = |error| HttpError::new_boxed(HttpErrorKind::Request, format!("{error:#}").into());
        let mut answer = answer.map_err(failed)?;
        // Some servers, such as rclone's, send a range with the status of a whole object.
        if answer.status() == StatusCode::OK && answer.headers().contains_key(CONTENT_RANGE) {
            *answer.status_mut() = StatusCode::PARTIAL_CONTENT;
        }
        Ok(answer.map(Into::into))
    }
}
