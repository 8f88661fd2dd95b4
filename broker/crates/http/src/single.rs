//! One request on a connection of its own.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use anyhow::Result;
use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::rt::{Read, Write};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

/// Sends a request on this connection, and closes it. The caller limits the time.
///
/// # Errors
/// If there is no complete answer of at most `bytes_max` bytes.
pub async fn send_over(
    connection: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    request: Request<Bytes>,
    bytes_max: usize,
) -> Result<Response<Bytes>> {
    let (reader, writer) = tokio::io::split(connection);
    let connection = TokioIo::new(tokio::io::join(reader, IgnoringFailures(writer)));
    let (head, body) = self::request(connection, request.map(Full::new)).await?.into_parts();
    Ok(Response::from_parts(head, crate::body(body, bytes_max).await?))
}

pub(crate) async fn request(
    connection: impl Read + Write + Send + Unpin + 'static,
    request: Request<Full<Bytes>>,
) -> Result<Response<Incoming>> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(connection).await?;
    // It ends when the request or its answer is dropped.
    tokio::spawn(connection);
    Ok(sender.send_request(request).await?)
}

/// The writing half of a connection whose failure only a read reports. A server that refuses a request may close the connection without
/// reading the body, and its answer says more than the failed write.
struct IgnoringFailures<W>(W);

impl<W: AsyncWrite + Unpin> AsyncWrite for IgnoringFailures<W> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes).map(|written| Ok(written.unwrap_or(bytes.len())))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context).map(|_| Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context).map(|_| Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex, join};

    use super::*;

    #[tokio::test]
    async fn a_refusal_is_read_although_the_body_cannot_be_written() {
        let ((from_server, mut to_client), (to_server, mut from_client)) = (duplex(1024), duplex(1024));
        tokio::spawn(async move {
            from_client.read_u8().await.unwrap();
            drop(from_client);
            // The client meets the failed write first.
            tokio::task::yield_now().await;
            to_client.write_all(b"HTTP/1.1 401 Unauthorized\r\ncontent-length: 2\r\n\r\nno").await.unwrap();
        });
        let request = Request::post("/").body(vec![0; 1 << 20].into()).unwrap();
        let answer = send_over(join(from_server, to_server), request, 2).await.unwrap();
        assert_eq!((answer.status().as_u16(), &answer.body()[..]), (401, &b"no"[..]));
    }
}
