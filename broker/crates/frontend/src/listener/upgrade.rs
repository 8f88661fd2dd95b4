//! The HTTP request that starts MQTT over WebSocket (RFC 6455, section 4.2), and its answer.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::{IpAddr, SocketAddr};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio::time::timeout;

use super::settings::{ALL_ORIGINS, LOCAL_ORIGINS, Network};
use super::{HandshakeError, forwarded};
use crate::limits::{HTTP_DISCARD_TIMEOUT, HTTP_DISCARDED_BYTES_MAX, HTTP_HEAD_BYTES_MAX, HTTP_HEADERS_MAX};
use crate::transport::Stream;

/// Appended to the client's key (section 1.3).
const KEY_SUFFIX: &[u8] = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
/// Bytes of a decoded key.
const KEY_BYTES: usize = 16;

/// The path that most clients ask for by default. The others ask for `/`.
const USUAL_PATH: &str = "/mqtt";

/// Why a request is refused: the HTTP status and an explanation.
type Refusal = (&'static str, &'static str);

const TOO_LARGE: Refusal = (
    "431 Request Header Fields Too Large",
    "the request's head has more than 32 KiB or 64 headers; send fewer cookies to this host",
);
const _: () = assert!(HTTP_HEAD_BYTES_MAX == 32 << 10 && HTTP_HEADERS_MAX == 64, "TOO_LARGE names the limits");

/// The answer to a request.
#[derive(Debug, PartialEq, Eq)]
struct Accepted {
    /// Derived from the client's key.
    key: String,
    /// The subprotocol, spelled as in the request: browsers accept no other spelling.
    protocol: String,
    /// The client's address, if a trusted proxy has named it.
    client: Option<SocketAddr>,
}

/// Answers the request; returns the bytes that followed it. If it comes from one of the trusted `proxies`, also returns the address that
/// it names.
///
/// # Errors
/// If the request was refused; the client has got the answer.
pub async fn answer(
    stream: &mut Stream,
    path: &str,
    origins: Option<&[String]>,
    proxies: Option<&[Network]>,
) -> Result<(Vec<u8>, Option<SocketAddr>), HandshakeError> {
    let Some((head, early)) = read_head(stream).await? else {
        let refused = refuse(stream, TOO_LARGE).await;
        let _ = timeout(HTTP_DISCARD_TIMEOUT, discard(stream)).await;
        return Err(refused);
    };
    match accept(&head, path, origins, proxies) {
        Ok(Accepted { key, protocol, client }) => {
            let answer = format!(
                "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
                 Sec-WebSocket-Accept: {key}\r\nSec-WebSocket-Protocol: {protocol}\r\n\r\n"
            );
            write_all(stream, answer.as_bytes()).await?;
            Ok((early, client))
        }
        Err(refusal) => Err(refuse(stream, refusal).await),
    }
}

/// Sends the refusal and closes the stream for writing.
async fn refuse(stream: &mut Stream, (status, what): Refusal) -> HandshakeError {
    let length = what.len() + 1;
    let answer = format!(
        "HTTP/1.1 {status}\r\nConnection: close\r\nSec-WebSocket-Version: 13\r\nContent-Type: text/plain\r\n\
         Content-Length: {length}\r\n\r\n{what}\n"
    );
    if let Err(error) = write_all(stream, answer.as_bytes()).await {
        return error.into();
    }
    let _ = poll_fn(|context| stream.poll_shutdown(context)).await;
    HandshakeError::Upgrade(what)
}

/// Reads until the client closes the connection. Closing a socket with unread bytes resets it, and the client may lose the answer.
async fn discard(stream: &mut Stream) {
    let (mut chunk, mut discarded) = ([0; 1024], 0);
    while discarded < HTTP_DISCARDED_BYTES_MAX
        && let Ok(count @ 1..) = poll_fn(|context| stream.poll_read(context, &mut chunk)).await
    {
        discarded += count;
    }
}

/// Reads up to the empty line that ends the head of a request; also returns the bytes that followed it. `None` if the head is too long.
async fn read_head(stream: &mut Stream) -> Result<Option<(Vec<u8>, Vec<u8>)>, HandshakeError> {
    let mut bytes = Vec::new();
    let mut chunk = [0; 1024];
    while bytes.len() < HTTP_HEAD_BYTES_MAX {
        let room = chunk.len().min(HTTP_HEAD_BYTES_MAX - bytes.len());
        let count = poll_fn(|context| stream.poll_read(context, &mut chunk[..room])).await?;
        if count == 0 {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        // Refuse at once what does not look like HTTP.
        if bytes.is_empty() && !chunk[0].is_ascii_uppercase() {
            return Err(HandshakeError::Upgrade(match chunk[0] {
                0x10 => "MQTT where HTTP is expected; the client needs the mqtt listener",
                0x16 => "TLS where HTTP is expected; the client needs the wss or mqtts listener",
                _ => "what came is not HTTP",
            }));
        }
        let searched = bytes.len().saturating_sub(3);
        bytes.extend_from_slice(&chunk[..count]);
        if let Some(end) = bytes[searched..].windows(4).position(|window| window == b"\r\n\r\n") {
            let early = bytes.split_off(searched + end + 4);
            return Ok(Some((bytes, early)));
        }
    }
    Ok(None)
}

/// Checks the head of a request.
fn accept(
    head: &[u8],
    path: &str,
    origins: Option<&[String]>,
    proxies: Option<&[Network]>,
) -> Result<Accepted, Refusal> {
    const BAD_REQUEST: &str = "400 Bad Request";
    let mut headers = [httparse::EMPTY_HEADER; HTTP_HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    match request.parse(head) {
        Ok(httparse::Status::Complete(_)) => {}
        Err(httparse::Error::TooManyHeaders) => return Err(TOO_LARGE),
        _ => return Err((BAD_REQUEST, "this is not an HTTP request")),
    }
    if request.method != Some("GET") || request.version != Some(1) {
        return Err(("405 Method Not Allowed", "a WebSocket is asked for by GET in HTTP/1.1"));
    }
    let values = |name: &'static str| {
        let headers = request.headers.iter().filter(move |header| header.name.eq_ignore_ascii_case(name));
        headers.filter_map(|header| std::str::from_utf8(header.value).ok())
    };
    let listed = |name, word: &str| {
        values(name).flat_map(|value| value.split(',')).any(|listed| listed.trim().eq_ignore_ascii_case(word))
    };
    let is_upgrade = listed("upgrade", "websocket") && listed("connection", "upgrade");
    let asked = request.path.unwrap_or_default().split('?').next().unwrap_or_default();
    if !serves(path, asked, is_upgrade) {
        return Err(("404 Not Found", "MQTT is not at this path"));
    }
    if !is_upgrade {
        return Err(("426 Upgrade Required", "MQTT is spoken here over WebSocket"));
    }
    if values("sec-websocket-version").next().map(str::trim) != Some("13") {
        return Err(("426 Upgrade Required", "this server speaks version 13 of WebSocket"));
    }
    // Browsers send the origin of the web page; other clients send none, or the broker's own address. A page whose DNS name was
    // rebound to the broker has that origin too, but cannot remove the headers that its browser adds.
    let is_browser = || {
        let has = |name: &str| request.headers.iter().any(|header| header.name.eq_ignore_ascii_case(name));
        has("pragma") || has("sec-fetch-mode") || values("user-agent").any(|agent| agent.contains("Mozilla/"))
    };
    let is_own = |origin| values("host").next().is_some_and(|host| is_origin_of(origin, host.trim())) && !is_browser();
    if let Some(origins) = origins
        && !values("origin")
            .map(str::trim)
            .all(|origin| origins.iter().any(|allowed| admits(allowed, origin)) || is_own(origin))
    {
        return Err((
            "403 Forbidden",
            "web pages of this origin may not connect here; listeners[].origins has those that may",
        ));
    }
    // [MQTT-6.0.0-3]; clients of MQTT 3.1 use the other name.
    let offered = |name: &str| {
        let all = values("sec-websocket-protocol").flat_map(|value| value.split(',')).map(str::trim);
        all.into_iter().find(|offered| offered.eq_ignore_ascii_case(name)).map(str::to_owned)
    };
    let Some(protocol) = offered("mqtt").or_else(|| offered("mqttv3.1")) else {
        return Err((BAD_REQUEST, "offer the sub-protocol mqtt [MQTT-6.0.0-3]"));
    };
    let key = values("sec-websocket-key").next().unwrap_or_default().trim();
    if !STANDARD.decode(key).is_ok_and(|bytes| bytes.len() == KEY_BYTES) {
        return Err((BAD_REQUEST, "Sec-WebSocket-Key is missing or wrong"));
    }
    // With the proxy's address instead, the client would escape its bans and get the proxy's rights.
    let Ok(client) = proxies.map_or(Ok(None), |proxies| forwarded::client(request.headers, proxies)) else {
        return Err((
            BAD_REQUEST,
            "X-Forwarded-For has no IP address where a trusted proxy writes it; have the proxy append one",
        ));
    };
    let keyed = [key.as_bytes(), KEY_SUFFIX].concat();
    let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA1_FOR_LEGACY_USE_ONLY, &keyed);
    Ok(Accepted { key: STANDARD.encode(digest), protocol, client })
}

/// Whether a listener with this `path` serves the one that is asked for. Only WebSocket requests get further paths: the health check of a
/// load balancer may expect 404 there.
fn serves(path: &str, asked: &str, is_upgrade: bool) -> bool {
    match path {
        "" => asked == USUAL_PATH || is_upgrade,
        USUAL_PATH => asked == USUAL_PATH || (asked == "/" && is_upgrade),
        _ => asked == path,
    }
}

/// Whether an entry of `listeners[].origins` admits a page.
fn admits(allowed: &str, origin: &str) -> bool {
    let authority = origin.split_once("://").map_or("", |(_, authority)| authority);
    let host =
        authority.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()).map_or(authority, |(host, _)| host);
    let is_loopback = || host.trim_matches(['[', ']']).parse().is_ok_and(|address: IpAddr| address.is_loopback());
    match allowed {
        ALL_ORIGINS => true,
        LOCAL_ORIGINS => host == "localhost" || host.ends_with(".localhost") || is_loopback(),
        _ => allowed.eq_ignore_ascii_case(origin),
    }
}

/// Whether `origin` has the host and port of a `Host` header. Either may leave out the default port.
fn is_origin_of(origin: &str, host: &str) -> bool {
    let (authority, default_port) = match origin.split_once("://") {
        Some(("http" | "ws", authority)) => (authority, ":80"),
        Some(("https" | "wss", authority)) => (authority, ":443"),
        _ => return false,
    };
    let [authority, host] = [authority, host].map(|text| text.strip_suffix(default_port).unwrap_or(text));
    authority.eq_ignore_ascii_case(host)
}

async fn write_all(stream: &mut Stream, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        let count = poll_fn(|context| stream.poll_write(context, &[IoSlice::new(bytes)])).await?;
        if count == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        bytes = &bytes[count..];
    }
    poll_fn(|context| stream.poll_flush(context)).await
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn head(change: impl Fn(&str) -> Option<String>) -> Vec<u8> {
        let lines = [
            "GET /mqtt HTTP/1.1",
            "Host: server.example.com",
            "Upgrade: websocket",
            "Connection: keep-alive, Upgrade",
            "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==",
            "Sec-WebSocket-Protocol: mqttv3.1, mqtt",
            "Sec-WebSocket-Version: 13",
        ];
        let changed: Vec<String> = lines.iter().filter_map(|line| change(line)).collect();
        format!("{}\r\n\r\n", changed.join("\r\n")).into_bytes()
    }

    #[test]
    fn the_key_of_the_standard_is_answered_as_there() {
        let accepted = accept(&head(|line| Some(line.to_owned())), "/mqtt", None, None);
        let key = "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=".to_owned();
        assert_eq!(accepted, Ok(Accepted { key, protocol: "mqtt".to_owned(), client: None }));
        let old = accept(&head(|line| Some(line.replace(", mqtt", ""))), "/mqtt", None, None);
        assert_eq!(old.map(|accepted| accepted.protocol), Ok("mqttv3.1".to_owned()));
    }

    #[test]
    fn a_sub_protocol_is_answered_as_it_was_spelled() {
        let shouted = accept(&head(|line| Some(line.replace("mqttv3.1, mqtt", "MQTT"))), "/mqtt", None, None);
        assert_eq!(shouted.map(|accepted| accepted.protocol), Ok("MQTT".to_owned()));
    }

    #[test]
    fn a_page_comes_from_an_allowed_origin_and_other_clients_say_none() {
        let allowed = ["https://app.example.com".to_owned()];
        let from = |origin: &str| {
            let origin = format!("Host: server.example.com\r\nOrigin: {origin}");
            let head = head(|line| Some(line.replace("Host: server.example.com", &origin)));
            accept(&head, "/mqtt", Some(&allowed), None).map_err(|(status, _)| status)
        };
        assert!(from("https://app.example.com").is_ok() && from("https://APP.example.com").is_ok());
        for other in
            ["https://evil.example.com", "null", "https://app.example.com.evil.example", "http://app.example.com"]
        {
            assert_eq!(from(other).unwrap_err(), "403 Forbidden", "{other}");
        }
        assert!(accept(&head(|line| Some(line.to_owned())), "/mqtt", Some(&allowed), None).is_ok());
    }

    #[test]
    fn localhost_stands_for_the_pages_of_this_machine() {
        for own in [
            "http://localhost",
            "https://app.localhost:3000",
            "http://127.0.0.1:2883",
            "http://[::1]",
            "http://[::1]:80",
        ] {
            assert!(admits(LOCAL_ORIGINS, own), "{own}");
        }
        for other in [
            "null",
            "localhost",
            "http://localhost.example",
            "http://127.0.0.1.example:80",
            "http://192.0.2.1",
            "file://",
        ] {
            assert!(!admits(LOCAL_ORIGINS, other) && admits(ALL_ORIGINS, other), "{other}");
        }
    }

    #[test]
    fn each_thing_that_is_missing_is_refused() {
        for (line, status) in [
            ("Upgrade", "426"),
            ("Connection", "426"),
            ("Sec-WebSocket-Key", "400"),
            ("Sec-WebSocket-Protocol", "400"),
            ("Sec-WebSocket-Version", "426"),
        ] {
            let without = head(|kept| (!kept.starts_with(line)).then(|| kept.to_owned()));
            let (refused, _) = accept(&without, "/mqtt", None, None).unwrap_err();
            assert!(refused.starts_with(status), "{line}: {refused}");
        }
        let whole = head(|line| Some(line.to_owned()));
        assert!(accept(&whole, "/elsewhere", None, None).unwrap_err().0.starts_with("404"));
        let posted = head(|line| Some(line.replace("GET", "POST")));
        assert!(accept(&posted, "/mqtt", None, None).unwrap_err().0.starts_with("405"));
    }

    #[test]
    fn a_listener_without_a_path_serves_all_and_the_usual_path_includes_the_root() {
        let status = |path, asked, upgrade| {
            let head = head(|line| Some(line.replace("/mqtt", asked).replace("websocket", upgrade)));
            accept(&head, path, None, None).map_or_else(|(status, _)| &status[..3], |_| "101")
        };
        for (path, of_websockets, of_others) in [
            ("", ["101", "101", "101"], ["404", "426", "404"]),
            ("/mqtt", ["101", "101", "404"], ["404", "426", "404"]),
            ("/ws", ["404", "404", "101"], ["404", "404", "426"]),
        ] {
            let statuses = |upgrade| ["/", "/mqtt", "/ws?a=b"].map(|asked| status(path, asked, upgrade));
            assert_eq!((statuses("websocket"), statuses("h2c")), (of_websockets, of_others), "{path:?}");
        }
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), cut in 0_usize..200) {
            let _ = accept(&bytes, "/mqtt", None, None);
            let mut whole = head(|line| Some(line.to_owned()));
            whole.truncate(cut);
            let _ = accept(&whole, "/mqtt", None, None);
        }
    }
}
