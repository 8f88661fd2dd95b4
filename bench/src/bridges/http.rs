//! An HTTP server in this process, which counts the messages of each request and answers at once.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;

use super::contender::Destination;
use super::drain::Target;
use super::readings::{Counts, Tally};
use crate::running;

const ANSWER: &[u8] = b"HTTP/1.1 204 No Content\r\n\r\n";
/// The least room for a read.
const READ_BYTES: usize = 64 << 10;
/// More than the bridge puts into a request.
const REQUEST_BYTES_MAX: usize = 4 << 20;

/// The running server; it stops when this is dropped.
pub(super) struct Server {
    address: SocketAddr,
    received: Arc<Mutex<Received>>,
    _alive: oneshot::Sender<()>,
}

struct Received {
    tally: Tally,
    failure: Option<anyhow::Error>,
}

impl Server {
    pub(super) fn start(messages: u32) -> Result<Server> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"))?;
        let (address, (alive, dropped)) = (listener.local_addr()?, oneshot::channel::<()>());
        let received = Arc::new(Mutex::new(Received { tally: Tally::new(messages), failure: None }));
        runtime.spawn(accept(listener, received.clone()));
        std::thread::Builder::new().name("http".into()).spawn(move || runtime.block_on(dropped).unwrap_or(()))?;
        Ok(Server { address, received, _alive: alive })
    }

    fn read<T>(&self, read: impl FnOnce(&Tally) -> T) -> Result<T> {
        let received = lock(&self.received);
        if let Some(failure) = &received.failure {
            bail!("the HTTP server: {failure:#}");
        }
        Ok(read(&received.tally))
    }
}

impl Target for Server {
    fn destination(&self) -> Destination {
        Destination::Http(self.address)
    }

    fn cpu_time(&self) -> Result<Duration> {
        running::cpu_time_of(std::process::id())
    }

    fn progress(&self) -> Result<u64> {
        self.read(|tally| tally.arrived)
    }

    fn count(&self, _messages: u32) -> Result<Counts> {
        self.read(Tally::counts)
    }
}

fn lock(received: &Mutex<Received>) -> MutexGuard<'_, Received> {
    received.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn accept(listener: TcpListener, received: Arc<Mutex<Received>>) {
    let error = loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => break error,
        };
        let received = received.clone();
        tokio::spawn(async move {
            if let Err(error) = serve(stream, &received).await {
                lock(&received).failure = Some(error);
            }
        });
    };
    lock(&received).failure = Some(error.into());
}

/// Answers requests until the connection ends, which is no failure however it does.
async fn serve(mut stream: TcpStream, received: &Mutex<Received>) -> Result<()> {
    let mut input = Vec::<u8>::new();
    loop {
        input.reserve(READ_BYTES);
        let Ok(1..) = stream.read_buf(&mut input).await else { return Ok(()) };
        ensure!(input.len() <= REQUEST_BYTES_MAX, "a request has more than {REQUEST_BYTES_MAX} bytes");
        let is_complete = count_request(&input, &mut lock(received).tally)?;
        if is_complete {
            input.clear();
            let Ok(()) = stream.write_all(ANSWER).await else { return Ok(()) };
        }
    }
}

/// Counts the messages of a request in the format `single` or `jsonLines`. Returns false if it is incomplete.
fn count_request(input: &[u8], tally: &mut Tally) -> Result<bool> {
    let Some(end) = input.windows(4).position(|bytes| bytes == b"\r\n\r\n") else { return Ok(false) };
    let (head, body) = (str::from_utf8(&input[..end])?, &input[end + 4..]);
    let length: usize = header(head, "content-length").context("a request has no Content-Length")?.parse()?;
    if body.len() < length {
        return Ok(false);
    }
    if let Some(topic) = header(head, "mqtt-topic") {
        tally.note(topic.as_bytes(), body)?;
        return Ok(true);
    }
    for line in str::from_utf8(body)?.lines() {
        let (topic, payload) = topic_and_payload(line).with_context(|| format!("a line has no message: {line}"))?;
        tally.note(topic.as_bytes(), payload.as_bytes())?;
    }
    Ok(true)
}

fn header<'h>(head: &'h str, wanted: &str) -> Option<&'h str> {
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value.trim())
}

/// The payload is the last member of a line.
fn topic_and_payload(line: &str) -> Option<(&str, &str)> {
    let (topic, rest) = line.split_once(r#""topic":""#)?.1.split_once('"')?;
    Some((topic, rest.split_once(r#""payload":"#)?.1.strip_suffix('}')?))
}

#[cfg(test)]
mod tests {
    use super::super::readings::payload;
    use super::*;

    #[test]
    fn requests_of_both_formats_are_counted_once_they_are_complete() {
        let request = |headers: &str, body: String| {
            format!("POST / HTTP/1.1\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len()).into_bytes()
        };
        let line = |number: u32| format!(r#"{{"id":"i","topic":"backlog/{number}","payload":{}}}"#, payload(number));
        let mut tally = Tally::new(4);
        for whole in [request("mqtt-topic: backlog/0\r\n", payload(0)), request("", [line(1), line(2)].join("\n"))] {
            assert!(!count_request(&whole[..whole.len() - 1], &mut tally).unwrap());
            assert!(count_request(&whole, &mut tally).unwrap());
        }
        assert_eq!(tally.counts(), Counts { lost: 1, repeated: 0 });
    }
}
