//! An HTTP server on loopback that records its requests, and answers as a test says.

use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use mqtt_runtime::pem;
use mqtt_test_support::broker::free_address;
use rustls::server::WebPkiClientVerifier;
use rustls::sign::SingleCertAndKey;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

#[derive(Clone, Debug)]
pub(super) struct Request {
    /// The request line and the headers, whose names the bridge writes in lower case.
    pub head: String,
    pub body: String,
    pub at: Instant,
    /// The status of its answer, or 0.
    pub status: u16,
}

/// The status, further lines of the head, and the body. The status 0 is no answer.
pub(super) type Answer = (u16, &'static str, String);

type Rule = Box<dyn FnMut(&Request) -> Answer + Send>;

pub(super) struct Server {
    pub address: SocketAddr,
    shared: Arc<Shared>,
    listener: Option<JoinHandle<()>>,
}

struct Shared {
    tls: Option<Arc<ServerConfig>>,
    rule: Mutex<Rule>,
    requests: Mutex<Vec<Request>>,
    connections: Mutex<Vec<TcpStream>>,
    is_up: AtomicBool,
}

pub(super) fn plain(status: u16) -> Answer {
    (status, "", String::new())
}

impl Request {
    pub(super) fn header(&self, name: &str) -> &str {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default()
    }
}

impl Server {
    pub(super) fn start() -> Server {
        Server::start_with(None)
    }

    /// One with `server.crt` of this folder, which demands a certificate of `ca.crt`.
    pub(super) fn start_with_tls(folder: &Path) -> Server {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let roots = Arc::new(pem::authorities(&folder.join("ca.crt")).unwrap());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider.clone()).build().unwrap();
        let key = pem::certified_key(&folder.join("server.crt"), &folder.join("server.key")).unwrap();
        let config = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let config =
            config.with_client_cert_verifier(verifier).with_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
        Server::start_with(Some(Arc::new(config)))
    }

    fn start_with(tls: Option<Arc<ServerConfig>>) -> Server {
        let (requests, connections, is_up) = Default::default();
        let shared = Shared { tls, rule: Mutex::new(Box::new(|_| plain(204))), requests, connections, is_up };
        let mut server = Server { address: free_address(), shared: Arc::new(shared), listener: None };
        server.run();
        server
    }

    pub(super) fn run(&mut self) {
        // A process that another test is just starting has a copy of the last listener.
        let deadline = Instant::now() + Duration::from_secs(10);
        let listener = loop {
            match TcpListener::bind(self.address) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && Instant::now() < deadline => {
                    std::thread::sleep(Duration::from_millis(10));
                }
                bound => break bound.unwrap(),
            }
        };
        let shared = self.shared.clone();
        shared.is_up.store(true, Ordering::SeqCst);
        self.listener = Some(std::thread::spawn(move || {
            for stream in listener.incoming().flatten().take_while(|_| shared.is_up.load(Ordering::SeqCst)) {
                shared.connections.lock().unwrap().push(stream.try_clone().unwrap());
                let shared = shared.clone();
                std::thread::spawn(move || {
                    let _ = match shared.tls.clone() {
                        Some(tls) => shared.serve(StreamOwned::new(ServerConnection::new(tls).unwrap(), &stream)),
                        None => shared.serve(&stream),
                    };
                    stream.shutdown(Shutdown::Both)
                });
            }
        }));
    }

    /// Closes the port and all connections, also in the middle of a request.
    pub(super) fn kill(&mut self) {
        let Some(listener) = self.listener.take() else { return };
        self.shared.is_up.store(false, Ordering::SeqCst);
        drop(TcpStream::connect(self.address));
        listener.join().unwrap();
        self.shared.connections.lock().unwrap().drain(..).for_each(|stream| drop(stream.shutdown(Shutdown::Both)));
    }

    pub(super) fn answer(&self, rule: impl FnMut(&Request) -> Answer + Send + 'static) {
        *self.shared.rule.lock().unwrap() = Box::new(rule);
    }

    pub(super) fn requests(&self) -> Vec<Request> {
        self.shared.requests.lock().unwrap().clone()
    }

    pub(super) fn connections(&self) -> usize {
        self.shared.connections.lock().unwrap().len()
    }

    /// The numbers of `Scene::publish_numbers` in the accepted requests, in their order and in any format.
    pub(super) fn numbers(&self) -> Vec<u32> {
        let requests = self.shared.requests.lock().unwrap();
        let lines = requests.iter().filter(|request| request.status == 204).flat_map(|request| request.body.lines());
        let number = |line: &str| {
            let (_, rest) = line.split_once("\"n\":").or(line.split_once(" n=")).unwrap();
            rest.split(['}', ',', ' ']).next().unwrap().parse::<u32>().unwrap()
        };
        lines.map(number).collect()
    }
}

impl Shared {
    fn serve(&self, stream: impl Read + Write) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        loop {
            let mut request = Request { head: String::new(), body: String::new(), at: Instant::now(), status: 0 };
            while !request.head.ends_with("\r\n\r\n") {
                if stream.read_line(&mut request.head)? == 0 {
                    return Ok(());
                }
            }
            let mut body = vec![0; request.header("content-length").parse().unwrap_or(0)];
            stream.read_exact(&mut body)?;
            (request.body, request.at) = (String::from_utf8_lossy(&body).into_owned(), Instant::now());
            let (status, lines, body) = self.rule.lock().unwrap()(&request);
            self.requests.lock().unwrap().push(Request { status, ..request });
            if status > 0 {
                let answer = format!("HTTP/1.1 {status} X\r\n{lines}content-length: {}\r\n\r\n{body}", body.len());
                stream.get_mut().write_all(answer.as_bytes())?;
            }
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}
