//! What precedes or surrounds MQTT: PROXY headers, the WebSocket request and its frames, SCRAM.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use mqtt_auth::{Exchange, ScramVerifier};
use mqtt_frontend::listener::{Accepted, ListenerState, proxy, upgrade};
use mqtt_frontend::transport::{Stream, WebSocket};
use mqtt_node::cli::Run;
use mqtt_node::config::Config;
use mqtt_test_support::authority::Authority;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::mutation::fuzz;

/// How many bytes of answers fit while a client does not read.
const ANSWER_BYTES_MAX: usize = 4096;

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async { tokio::time::timeout(Duration::from_secs(60), future).await }).expect("it waits for more")
}

/// A stream on which a client sends `bytes` and nothing else.
fn said(bytes: &[u8]) -> (tokio::io::DuplexStream, tokio::io::DuplexStream) {
    let (mut client, server) = tokio::io::duplex(bytes.len().max(ANSWER_BYTES_MAX));
    let written = std::pin::pin!(client.write_all(bytes)).poll(&mut Context::from_waker(Waker::noop()));
    assert!(matches!(written, Poll::Ready(Ok(()))));
    let shut = std::pin::pin!(client.shutdown()).poll(&mut Context::from_waker(Waker::noop()));
    assert!(matches!(shut, Poll::Ready(Ok(()))));
    (client, server)
}

#[test]
fn proxy_headers() {
    fuzz("proxy", Vec::new(), |bytes| {
        block_on(async {
            let (_client, mut server) = said(bytes);
            if proxy::read(&mut server).await.is_ok() {
                // The bytes after the header are still there.
                let mut rest = Vec::new();
                server.read_to_end(&mut rest).await.unwrap();
                assert!(bytes.ends_with(&rest) && rest.len() < bytes.len());
            }
        });
    });
}

#[test]
fn requests_for_websocket() {
    fuzz("upgrade", Vec::new(), |bytes| {
        block_on(async {
            let (mut client, server) = said(bytes);
            let mut server = Stream::other(server);
            let answered = upgrade::answer(&mut server, "/mqtt", None, None).await;
            let mut unread = Vec::new();
            let mut chunk = [0; 100];
            while let Ok(count @ 1..) = poll_fn(|context| server.poll_read(context, &mut chunk)).await {
                unread.extend_from_slice(&chunk[..count]);
            }
            drop(server);
            let mut answer = String::new();
            client.read_to_string(&mut answer).await.unwrap();
            match answered {
                Ok((early, _)) => {
                    assert!(answer.starts_with("HTTP/1.1 101 ") && answer.ends_with("\r\n\r\n"), "{answer}");
                    let after = [early, unread].concat();
                    let head = bytes.strip_suffix(&after[..]);
                    assert!(head.is_some_and(|head| head.ends_with(b"\r\n\r\n")), "{after:02x?}");
                }
                Err(_) => assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 4"), "{answer}"),
            }
        });
    });
}

/// Remembers that somebody was woken.
#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Reads the payload of a client's frames with reads of at most `size` bytes. Also returns whether it ended without a
/// violation.
fn unframe(stream: Stream, early: &[u8], size: usize) -> (Vec<u8>, bool) {
    let mut socket = WebSocket::new(stream, early.to_vec());
    let (mut data, mut buffer) = (Vec::new(), vec![0; size]);
    let woken = Arc::new(Woken::default());
    let waker = Waker::from(woken.clone());
    loop {
        match socket.poll_read(&mut Context::from_waker(&waker), &mut buffer) {
            Poll::Ready(Ok(0)) => return (data, true),
            Poll::Ready(Ok(count)) => data.extend_from_slice(&buffer[..count]),
            Poll::Ready(Err(error)) => {
                assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{error}");
                return (data, false);
            }
            // It lets others run, and goes on.
            Poll::Pending => assert!(woken.0.swap(false, Ordering::Relaxed), "the client has said everything"),
        }
    }
}

#[test]
fn websocket_frames() {
    fuzz("websocket", Vec::new(), |bytes| {
        // Smaller reads give the same data, except for what a large read loses together with the invalid frame.
        let (whole, kept) = unframe(Stream::other(said(&[]).1), bytes, 64 * 1024);
        assert!(whole.len() <= bytes.len());
        for size in [1, 2, 7, 100] {
            let half = bytes.len() / 2;
            let (_client, server) = said(&bytes[half..]);
            let (data, also_kept) = unframe(Stream::other(server), &bytes[..half], size);
            assert_eq!(also_kept, kept);
            assert!(data.starts_with(&whole) && (data == whole || !kept), "{data:02x?} and {whole:02x?}");
        }
    });
}

/// Everything that comes before MQTT on a listener with all layers: a PROXY header, TLS, the WebSocket upgrade.
#[test]
fn proxy_headers_before_tls() {
    let keys = tempfile::tempdir().unwrap();
    Authority::new(keys.path(), "ca").sign("node", &["localhost"]);
    let (certificate, key) = (keys.path().join("node.crt"), keys.path().join("node.key"));
    let config = keys.path().join("broker.yaml");
    let (certificate, key) = (certificate.display(), key.display());
    let tls = format!("{{ certificates: [{{ cert_file: {certificate}, key_file: {key} }}] }}");
    let listener =
        format!("{{ url: \"wss://127.0.0.1:0/mqtt\", proxy_protocol: true, allow_anonymous: true, tls: {tls} }}");
    std::fs::write(&config, format!("listeners: [{listener}]\n")).unwrap();
    let config = Config::load(&Run { config: Some(config), ..Run::default() }).unwrap();
    let state = Arc::new(ListenerState::new(&config.listeners[0], &Arc::default()).unwrap());
    let v1 = &b"PROXY TCP4 192.0.2.1 192.0.2.2 1000 8883\r\n"[..];
    // The beginning of a ClientHello of TLS 1.3.
    let hello = &[0x16, 3, 1, 0, 45, 1, 0, 0, 41, 3, 3][..];
    let grown = vec![[v1, hello, &[7; 32], &[0, 0, 2, 0x13, 1, 1, 0]].concat(), [v1, b"GET /mqtt"].concat()];
    fuzz("layers", grown, move |bytes| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let mut client = tokio::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let (socket, peer) = listener.accept().await.unwrap();
            client.write_all(bytes).await.unwrap();
            client.shutdown().await.unwrap();
            let accepted = Accepted::tcp(socket.into_std().unwrap(), peer, &state).unwrap();
            let mut pending = accepted.expect("there is no limit").arrive().unwrap();
            let steps = async {
                pending.read_proxy_header().await?;
                if let Some(hello) = pending.read_client_hello().await? {
                    pending.finish_tls(hello).await?;
                }
                pending.upgrade().await
            };
            assert!(
                tokio::time::timeout(Duration::from_secs(5), steps).await.is_ok(),
                "the client has said everything"
            );
        });
    });
}

/// The first or the final message of a client.
#[test]
fn scram_messages() {
    let verifier = ScramVerifier::of(b"secret", b"salt");
    fuzz("scram", Vec::new(), move |bytes| {
        if let Ok(exchange) = Exchange::begin(bytes, |_| Some(verifier.clone()), |_| verifier.clone()) {
            assert!(exchange.challenge().starts_with("r="));
            assert!(exchange.finish(bytes).is_err());
        }
        let exchange = Exchange::begin(b"n,,n=ann,r=abc", |_| Some(verifier.clone()), |_| verifier.clone()).unwrap();
        assert!(exchange.finish(bytes).is_err(), "nobody guesses a proof");
    });
}
